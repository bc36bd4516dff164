"""The sizes, stages and summary of packaging/check. It runs here on a tree of planted tests."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
PASSING = """
add_test(fine sh -c "echo all-is-well")
add_test(left_out sh -c "exit 77")
set_tests_properties(left_out PROPERTIES SKIP_RETURN_CODE 77)
"""
FAILING = """
add_test(verbose sh -c "seq 200000; echo the-reason; exit 1")
add_test(slow sh -c "echo last-words; exec sleep 600")
set_tests_properties(slow PROPERTIES TIMEOUT 5)
add_test(unbuilt /no/such/program)
add_test(jobs sh -c "echo '---- A.one: exit code 1 after 1 s'; echo first-reason
                     echo '---- A.two: exit code 1 after 1 s'; seq 100; exit 1")
"""
SIZES = """
add_test(unit sh -c "echo seeds-of-unit=$KVFS_SEED_COUNT. >> $LOG")
set_tests_properties(unit PROPERTIES LABELS unit)
add_test(long_run sh -c "echo long-run >> $LOG")
set_tests_properties(long_run PROPERTIES LABELS "sim;long")
add_test(whole_file sh -c "echo whole-file >> $LOG")
set_tests_properties(whole_file PROPERTIES LABELS cluster)
if(CTEST_CONFIGURATION_TYPE STREQUAL default)
  add_test(one_case sh -c "echo seeds-of-case=$KVFS_SEED_COUNT. >> $LOG; sleep 1; exit $CASE_EXIT")
  set_tests_properties(one_case PROPERTIES LABELS default)
endif()
"""
SEEDED = """
add_test(Sim.Planted sh -c "test $KVFS_FIRST_SEED != $FAILING_SEED")
add_test(other_stage false)
"""
# In the eyes of the script, each run of ctest takes 250 s.
STAND_INS = """
need_packages() { echo "packages: $*"; }; need_tool() { :; }; build_preset() { :; }
ctest() { echo "pass with seed ${KVFS_FIRST_SEED:-}."; SECONDS=$((SECONDS + 250)); command ctest "$@"; }
"""


def run_check(tests, lint, *words, program="packaging/check", **variables):
    with tempfile.TemporaryDirectory() as root:
        packaging, build = Path(root, "packaging"), Path(root, "build/release")
        shutil.copytree(HERE, packaging)
        shutil.copytree(HERE.parent / ".ci", Path(root, ".ci"))
        with open(packaging / "lib.sh", "a") as library:
            library.write(STAND_INS)
        (packaging / "lint").write_text(f"#!/bin/sh\n{lint}\n")
        build.mkdir(parents=True)
        Path(root, "tests/cluster").mkdir(parents=True)
        Path(root, "tests/cluster/releases.py").touch()
        (build / "CTestTestfile.cmake").write_text(tests)
        # This test itself runs under the check, and may do so without Node.js.
        environment = {name: value for name, value in os.environ.items() if not name.startswith("KVFS_")}
        Path(root, "node").write_text("#!/bin/sh\necho v26.0.0\n")
        Path(root, "node").chmod(0o755)
        environment["PATH"] = f"{root}:{environment['PATH']}"
        return subprocess.run([Path(root, program), *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=120, check=False, env={**environment, **variables})


def check(tests, lint):
    done = run_check(tests, lint, "--long", "release")
    return done.returncode, done.stdout.partition("check: what failed")[2]


class Check(unittest.TestCase):
    def test_passing_run_has_no_summary(self):
        self.assertEqual(check(PASSING, "true"), (0, ""))

    def test_summary_has_the_findings_and_the_end_of_each_failure(self):
        code, summary = check(PASSING + FAILING, "echo 'a.cc:1: finding'; false")
        self.assertEqual(code, 1)
        for wanted in ("a.cc:1: finding", "the-reason", "last-words", "unbuilt", "first-reason", "A.two"):
            self.assertIn(wanted, summary)
        for unwanted in ("all-is-well", "left_out"):
            self.assertNotIn(unwanted, summary)
        self.assertLess(len(summary.splitlines()), 120)


class Sizes(unittest.TestCase):
    def run_size(self, *words, lint="true", case_exit="0", **options):
        """Returns the result, and what the planted tests and linter have noted."""
        with tempfile.NamedTemporaryFile("r") as log:
            done = run_check(SIZES, f"echo lint >> $LOG; {lint}", *words, LOG=log.name, CASE_EXIT=case_exit,
                             **options)
            return done, sorted(log.read().split())

    def test_default_runs_one_seed_and_the_chosen_cases_and_names_the_slowest(self):
        done, ran = self.run_size()
        self.assertEqual((done.returncode, ran), (0, ["seeds-of-case=1.", "seeds-of-unit=1."]), done.stdout)
        self.assertRegex(done.stdout, r"slowest tests:\n +\d+\.\d s  one_case\n +\d+\.\d s  unit\n")
        self.assertNotRegex(done.stdout, "clang-tidy|syncthing")

    def test_all_runs_whole_files_with_their_usual_seeds(self):
        done, ran = self.run_size("--all")
        self.assertEqual((done.returncode, ran), (0, ["long-run", "seeds-of-unit=.", "whole-file"]))
        self.assertRegex(done.stdout, "packages: .*syncthing.*clang-tidy")

    def test_ci_adds_the_linters_and_fails_with_either(self):
        for lint, case_exit, code in (("true", "0", 0), ("false", "0", 1), ("true", "1", 1)):
            with self.subTest(lint=lint, case_exit=case_exit):
                done, ran = self.run_size(program=".ci/run", lint=lint, case_exit=case_exit)
                self.assertEqual(done.returncode, code)
                self.assertEqual(ran, ["lint", "seeds-of-case=1.", "seeds-of-unit=1."])


class Toolchain(unittest.TestCase):
    def test_older_program_is_named_before_anything_runs(self):
        for program, says, wanted in (("c++", "12", "GCC 16"), ("cmake", "cmake version 3.25.1", "CMake 4.4"),
                                      ("node", "v18.19.0", "Node.js 26")):
            with self.subTest(program), tempfile.TemporaryDirectory() as directory:
                Path(directory, program).write_text(f"#!/bin/sh\necho {says}\n")
                Path(directory, program).chmod(0o755)
                done = run_check(PASSING, "true", "--all", PATH=f"{directory}:{os.environ['PATH']}",
                                 CXX="")
                self.assertEqual(done.returncode, 1)
                self.assertRegex(done.stdout, rf"\Acheck: {re.escape(program)} is version .*{wanted} .*\n\Z")


class Hour(unittest.TestCase):
    def run_sim(self, failing_seed):
        return run_check(SEEDED, "false", "--hour", "sim", KVFS_FIRST_SEED="7", FAILING_SEED=failing_seed)

    def test_named_stage_takes_new_seeds_while_its_budget_lasts_and_prints_its_time(self):
        done = self.run_sim("0")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(re.findall(r"pass with seed (\d+)", done.stdout), ["7", "10007"])
        self.assertRegex(done.stdout, r"stage sim took [89]:\d\d min")

    def test_summary_names_the_first_seed_of_the_pass_that_failed(self):
        done = self.run_sim("10007")
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("sim, KVFS_FIRST_SEED=10007", done.stdout.partition("check: what failed")[2])

    def test_stage_of_the_long_check_is_refused(self):
        done = run_check(PASSING, "true", "--hour", "vm")
        self.assertEqual((done.returncode, done.stdout), (1, "check: unknown stage: vm (see --help)\n"))


if __name__ == "__main__":
    unittest.main()
