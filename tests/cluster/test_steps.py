"""History tells the commands of a busy folder apart, and does only what the user has confirmed."""

import json
import os
import signal
import subprocess
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually
from terminal import Terminal

# Each line of a script is a command of its own, as in a terminal.
APART = "setsid -w sh -ec"


class BusyFolder(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.machines = JoinedMachines(2)
        cls.addClassCleanup(cls.machines.close)

    def setUp(self):
        self.directory = self._testMethodName
        self.path = self.machines.path(1, self.directory)
        self.path.mkdir()

    def on(self, machine, script, code=0):
        return self.machines.shell(machine, self.directory, script, code)

    def commands(self, *lines, machine=1):
        self.on(machine, "; ".join(f"{APART} '{line}'" for line in lines) + "; kvfs sync .")

    def start(self, machine, script, **streams):
        process = subprocess.Popen([*self.machines.network.on(machine), "sh", "-c", script],
                                   cwd=self.machines.path(machine, self.directory), start_new_session=True,
                                   env={**os.environ, **self.machines.environment}, **streams)
        self.addCleanup(lambda: (os.killpg(process.pid, signal.SIGKILL), process.wait()))
        return process

    def start_log(self, machine, name):
        self.start(machine, f"exec >> {name}; n=0; while :; do echo $((n += 1)); sleep .3; done")
        eventually(lambda: self.assertGreater(len((self.path / name).read_text().split()), 5))

    def assert_whole_log(self, name):
        lines = (self.path / name).read_text().split()
        self.assertEqual(lines, [str(n + 1) for n in range(len(lines))])

    def steps(self, machine=1):
        return json.loads(self.on(machine, "kvfs history --json --groups"))["groups"]

    def test_removal_is_undone_beside_logs_on_both_machines(self):
        self.commands("mkdir -p project/src; echo 1 > project/src/main")
        self.start_log(1, "one.log")
        self.start_log(2, "two.log")
        self.commands("echo 2 > project/src/main", "echo 3 > project/new", "echo 4 > note")
        before = harness.describe_tree(self.path / "project", times=False)
        self.commands("exec rm -r project")
        self.assertRegex(self.on(2, "kvfs history"), r"rm +deleted project/ \(3 items\)")
        eventually(lambda: self.assertRegex(self.on(1, "kvfs history"), "since .* is writing one.log"))
        self.assertEqual(self.steps(1)[0]["id"], self.steps(2)[0]["id"])
        said = self.on(2, "kvfs undo; kvfs sync .")
        self.assertEqual(harness.describe_tree(self.path / "project", times=False), before)
        self.commands("echo 5 > later")
        self.on(2, said.partition("To take this back: ")[2].splitlines()[0] + "; kvfs sync .")
        self.assertEqual(self.on(1, "ls; cat note"), "later\nnote\none.log\ntwo.log\n4\n")
        self.assert_whole_log("one.log")
        self.assert_whole_log("two.log")

    def test_each_undo_goes_further_back_and_passes_over_minor_changes(self):
        self.on(1, "repository; echo 0 > log; kvfs sync .")
        self.commands("echo precious >> base; touch mark", "git reset -q --hard", "touch base")
        self.commands("git status -s", "echo 1 >> log", "cp base ../same; cp ../same base",
                      "echo x > .~lock.a#")
        said = self.on(1, "kvfs undo")
        for reason in ("lock or swap file", "saved a file unchanged", "appended lines", "2 more such steps"):
            self.assertIn(reason, said)
        self.assertEqual(self.on(1, "cat base log; git fsck"), "base\nprecious\n0\n1\n")
        self.on(1, "kvfs undo")
        self.assertEqual(self.on(1, "ls; cat base"), "base\nlog\nbase\n")

    def test_editor_that_adds_a_line_in_place_is_not_taken_for_a_log(self):
        self.commands("echo 1 > note", "seq 2 > note")
        self.assertNotIn("Passing over", self.on(1, "kvfs undo"))
        self.assertEqual(self.on(1, "cat note"), "1\n")

    def test_undo_follows_a_directory_that_was_renamed_since(self):
        self.commands("mkdir old; echo 1 > old/f", "echo 2 > old/f", "mkdir new; mv old new/name")
        self.on(1, "kvfs undo new/name/f")
        self.assertEqual(self.on(1, "find . -mindepth 1; cat new/name/f"),
                         "./new\n./new/name\n./new/name/f\n1\n")

    def test_moves_of_directories_are_undone_and_redone(self):
        for number, line in enumerate(("mkdir n; mv site n", "rm -r site; mv site.new site",
                                       "mv site old; mv site.new site",
                                       "mkdir z; mv site.new z; rm -r site")):
            with self.subTest(line):
                self.commands(f"rm -rf *; mkdir site site.new; echo old{number} | tee site/a site/b",
                              "echo new | tee site.new/a site.new/c")
                before = harness.describe_tree(self.path, times=False)
                self.commands(line)
                after = harness.describe_tree(self.path, times=False)
                said = self.on(1, "kvfs undo")
                self.assertEqual(harness.describe_tree(self.path, times=False), before)
                self.on(1, said.partition("To take this back: ")[2])
                self.assertEqual(harness.describe_tree(self.path, times=False), after)

    def test_directories_that_have_changed_places_stay_whole(self):
        self.commands("mkdir -p p/s; echo 1 > p/a; echo 2 > p/s/b", "mv p old; mv old/s p")
        after = harness.describe_tree(self.path, times=False)
        self.assertIn("kvfs rewind FILE", self.on(1, "kvfs undo", code=2))
        self.assertEqual(harness.describe_tree(self.path, times=False), after)

    def test_undo_takes_the_rest_of_a_step_that_was_undone_for_one_path(self):
        self.commands("echo 1 | tee f g", "echo 2 | tee f g")
        self.assertEqual(self.on(1, "kvfs undo f > /dev/null; kvfs undo > /dev/null; cat f g"), "1\n1\n")
        self.assertEqual(self.on(1, "kvfs undo > /dev/null; ls"), "")

    def test_line_of_a_rewind_gives_the_latest_local_file(self):
        self.commands("echo .env > .kvfsignore", "echo 1 > .env", "echo 2 > .env")
        step = self.steps()[0]["id"]
        self.on(1, f"kvfs rewind . --id {step} --dry-run; setsid -w sh -c 'echo 3 > .env'")
        said = self.on(1, f"kvfs rewind . --id {step}")
        self.assertEqual(self.on(1, "cat .env"), "1\n")
        self.on(1, said.partition("To undo this: ")[2])
        self.assertEqual(self.on(1, "cat .env"), "3\n")

    def test_local_file_returns_to_a_directory_that_another_undo_has_restored(self):
        self.commands("echo .env > .kvfsignore", "mkdir p; echo 1 | tee p/f p/.env", "rm -r p")
        step = self.steps()[0]["id"]
        self.on(2, "kvfs undo; kvfs sync .")
        self.assertEqual(self.on(1, f"kvfs undo --id {step} > /dev/null; cat p/.env"), "1\n")
        self.commands("rm p/.env", "rm -r p")
        self.assertEqual(self.on(1, "kvfs undo > /dev/null; ls -A p"), "f\n")
        self.assertEqual(self.on(1, "kvfs undo > /dev/null; cat p/.env; kvfs sync . > /dev/null"), "1\n")
        self.assertEqual(self.on(2, "ls -A p"), "f\n")

    def test_log_that_another_machine_is_writing_stays(self):
        self.commands("echo 1 > note")
        self.start(2, "exec >> log; rm note; n=0; while :; do echo $((n += 1)); sleep .3; done")
        eventually(lambda: self.assertGreater(len((self.path / "log").read_text().split()), 5))
        self.assertIn(f"NOT UNDONE {self.path}/log", self.on(1, "kvfs undo", code=2))
        self.assertEqual(self.on(1, "cat note"), "1\n")
        self.assert_whole_log("log")

    def test_rewind_asks_again_if_it_would_remove_more_than_it_has_shown(self):
        self.commands("echo 1 | tee f log", "echo 2 > f")
        with Terminal(self.machines, 1, "kvfs", "rewind", self.path, "--id", self.steps()[0]["id"]) as screen:
            self.assertIn(f"restore {self.path}/f", screen.read_until("[y/N]"))
            self.commands("echo unseen > new", machine=2)
            screen.type("y")
            question = screen.read_until("[y/N]")
            self.assertRegex(question, f"(?s)nothing was done.*:\n  remove {self.path}/new")
            self.assertEqual(self.on(1, "cat f new"), "2\nunseen\n")
            self.commands("echo line >> log")
            screen.type("y")
            self.assertEqual(screen.finish()[0], 0)
        self.assertEqual(self.on(1, "ls; cat f"), "f\nlog\n1\n")

    def test_plan_of_a_script_holds_only_while_the_step_has_done_no_more(self):
        writer = self.start(1, "touch a; read _; touch b; read _", stdin=subprocess.PIPE)
        self.addCleanup(writer.stdin.close)
        eventually(lambda: self.assertTrue((self.path / "a").exists()))
        plan = json.loads(self.on(1, "kvfs rewind . --json --dry-run --id " + self.steps()[0]["id"]))["plan"]
        step = self.steps()[0]["id"]
        os.write(writer.stdin.fileno(), b"\n")
        eventually(lambda: self.assertTrue((self.path / "b").exists()))
        done = json.loads(self.on(1, f"kvfs rewind . --json --id {step} --plan {plan}", code=2))
        self.assertTrue(done["is_outdated"])
        self.assertEqual(self.on(1, "ls"), "a\nb\n")

    def test_resolve_does_nothing_if_a_version_has_changed_since_its_plan(self):
        self.commands("echo 0 > f")
        with self.machines.apart():
            for machine in (1, 2):
                self.on(machine, "echo by $M > f")
        plan = json.loads(self.on(1, "kvfs resolve f --keep --dry-run --json"))["plan"]
        self.commands("echo unseen >> $(echo f.conflict-*)", machine=2)
        self.assertIn("changed since", self.on(1, f"kvfs resolve f --keep --plan {plan}", code=2))
        self.assertIn("unseen", self.on(1, "cat f.conflict-*"))

    def test_clean_and_purge_show_what_they_erase_and_ask(self):
        self.commands("echo .env > .kvfsignore", "echo 1 | tee .env f", "echo 2 > f")
        for words, name in ((["local", "clean"], ".env"), (["history", "--purge"], "f")):
            self.assertIn(f"{self.path}/{name}", self.on(1, f"kvfs {' '.join(words)} . --dry-run"))
            with Terminal(self.machines, 1, "kvfs", *words, self.path) as screen:
                self.assertIn(f"{self.path}/{name}", screen.read_until("[y/N]"))
                screen.type("")
                self.assertEqual(screen.finish()[0], 1)
        self.assertEqual(self.on(1, "kvfs undo f > /dev/null; cat .env f"), "1\n1\n")

    def test_tree_is_copied_to_another_filesystem(self):
        self.commands("mkdir -p d/e; seq 99999 > d/e/big; ln d/e/big d/link; ln -s e d/sym; chmod 750 d/e")
        before = harness.describe_tree(self.path / "d", times=False)
        self.commands("exec rm -r d")
        out, step = self.machines.base / "out", self.steps()[0]["id"]
        self.on(2, f"kvfs rewind d --id {step} --to {out} --dry-run; test ! -e {out}")
        self.on(2, f"kvfs rewind d --id {step} --to {out}")
        self.assertEqual(harness.describe_tree(out, times=False), before)
        (out / "link").write_text("mine")
        self.assertIn("in the way", self.on(2, f"kvfs rewind d --id {step} --to {out}", code=2))
        self.assertEqual((out / "link").read_text(), "mine")

    def test_mass_deletion_raises_an_event_whose_line_undoes_it(self):
        self.commands("touch $(seq 150)")
        events = self.machines.base / "events"
        with events.open("w") as output:
            self.start(2, "kvfs events --json .", stdout=output)
        eventually(lambda: self.assertIn("machine-online", events.read_text()))
        self.commands("exec rm $(seq 150)")
        eventually(lambda: self.assertIn("mass-change", events.read_text()))
        event = next(one for one in map(json.loads, events.read_text().splitlines())
                     if one["event"] == "mass-change")
        self.assertEqual(event["program"], "rm")
        self.assertIn("150 restored", self.on(2, event["undo"]))

    def test_space_does_not_advise_deleting_a_part_of_a_repository(self):
        self.on(1, "repository; head -c 2M /dev/urandom > big; git add big; git commit -qm big; git gc -q")
        said = self.on(1, "kvfs space .")
        self.assertIn(f"rm {self.path}/big", said)
        self.assertRegex(said, r"\.pack \(part of a repository")


class OneMachine(unittest.TestCase):
    def test_reading_a_directory_is_no_step(self):
        machines = JoinedMachines(1)
        self.addCleanup(machines.close)
        machines.shell(1, "", f"{APART} 'mkdir d; echo 1 > d/f'; {APART} 'rm d/f'; ls d")
        machines.remount(1)  # which stores the time of the read
        self.assertEqual(machines.shell(1, "", "kvfs undo > /dev/null; cat d/f"), "1\n")


if __name__ == "__main__":
    harness.main()
