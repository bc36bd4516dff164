"""packaging/check ends with the reasons of its failure. It runs here on a tree of planted tests."""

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


def check(tests, lint):
    with tempfile.TemporaryDirectory() as root:
        packaging, build = Path(root, "packaging"), Path(root, "build/release")
        shutil.copytree(HERE, packaging)
        with open(packaging / "lib.sh", "a") as library:
            library.write("need_packages() { :; }; need_promtool() { :; }; build_preset() { :; }\n")
        (packaging / "lint").write_text(f"#!/bin/sh\n{lint}\n")
        build.mkdir(parents=True)
        (build / "CTestTestfile.cmake").write_text(tests)
        done = subprocess.run([packaging / "check"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=120, check=False)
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


if __name__ == "__main__":
    unittest.main()
