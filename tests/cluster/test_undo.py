"""`kvfs undo` takes back one command, and nothing else."""

import json
import sqlite3
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually
from terminal import Terminal

SHOW = "grep -r . . | LC_ALL=C sort"


def pause():
    time.sleep(2.2)


class Undo(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.machines = JoinedMachines(2)
        cls.addClassCleanup(cls.machines.close)
        cls.machines.shell(1, "", "echo .env > .kvfsignore")

    def setUp(self):
        self.directory = self._testMethodName
        self.path = self.machines.path(1, self.directory)
        self.path.mkdir()

    def on(self, machine, script, code=0):
        return self.machines.shell(machine, self.directory, script, code)

    def given(self, script):
        self.on(1, f"{script}; kvfs sync .")
        pause()

    def take_back(self, said):
        """Runs the line that an undo has printed."""
        return self.on(1, said.partition("To take this back: ")[2])

    def groups(self):
        return json.loads(self.on(1, "kvfs history --json --groups"))["groups"]

    def test_each_kind_of_change_is_undone_and_so_is_the_undo(self):
        self.given("mkdir -p tree/empty moved; echo 1 | tee tree/f moved/f saved renamed mode; "
                   "seq 99999 > big")
        before = harness.describe_tree(self.path, times=False)
        self.on(1, "rm -r tree; mv moved there; echo 2 > there/f; echo 2 > saved; mv renamed other; "
                   "chmod 600 mode; echo 2 >> big; mkdir new; echo 2 > new/f")
        after = harness.describe_tree(self.path, times=False)
        self.assertIn(f"restore {self.path}/tree/f", self.on(1, "kvfs undo --dry-run"))
        self.assertEqual(harness.describe_tree(self.path, times=False), after)
        said = "To take this back: kvfs undo"
        for wanted in (before, after, before):
            said = self.take_back(said)
            self.assertEqual(harness.describe_tree(self.path, times=False), wanted)
        eventually(lambda: self.machines.check_one_tree(self.directory))

    def test_move_goes_back_although_only_its_destination_is_named(self):
        self.given("mkdir a b a/d; echo 1 | tee a/f a/d/g")
        self.on(1, "mv a/f a/d b; kvfs undo b")
        self.assertEqual(self.on(1, SHOW), "./a/d/g:1\n./a/f:1\n")

    def test_other_machines_changes_of_the_same_period_stay(self):
        self.given("echo 0 | tee mine theirs both")
        self.on(1, "echo 1 | tee mine both; mkdir new; kvfs sync .")
        self.on(2, "echo 2 | tee theirs both new/f; kvfs sync .")
        own = next(group for group in self.groups() if not group["is_other_machine"])
        said = self.on(1, f"kvfs undo --id {own['id']}", code=2)
        self.assertIn(f"NOT UNDONE {self.path}/both", said)
        self.assertEqual(self.on(1, SHOW), "./both:2\n./mine:0\n./new/f:2\n./theirs:2\n")

    def test_other_machines_deletion_is_undone_here(self):
        self.given("mkdir d; echo 1 > d/f")
        self.on(2, "rm -r d; kvfs sync .")
        group = self.groups()[0]
        self.assertEqual([(one["change"], one["type"]) for one in group["changes"]],
                         [("deleted", "directory"), ("deleted", "file")])
        self.assertIn(f"2 changes by rm on {group['machine']}", self.on(1, "kvfs undo"))
        self.assertEqual(self.on(1, SHOW), "./d/f:1\n")

    def test_offline_work_is_undone_only_back_to_its_last_pause(self):
        self.given("echo 0 > note")
        with self.machines.apart():
            self.on(2, "echo 1 | tee note early; sleep 2.5; echo 2 | tee note late")
        self.on(1, "kvfs undo")
        self.assertEqual(self.on(1, SHOW), "./early:1\n./note:1\n")

    def test_offline_work_whose_earlier_version_never_arrives_stays(self):
        self.given("true")
        with self.machines.apart():
            # No other file has this content, or its chunks would be there already.
            self.on(2, "seq 7 99999 > big; echo 1 > early; sleep 2.5; seq 2 88888 > big; echo 2 > late")
            self.on(2, "kvfs sync --timeout 0.01 .", code=2)
            self.on(2, "kvfs history --purge big")  # or history could supply the version
            pause()
        said = self.on(1, "kvfs undo", code=2)
        self.assertRegex(said, f"NOT UNDONE {self.path}/big: .* {self.groups()[1]['machine']} has it")
        self.assertEqual(self.on(1, "ls; tail -n1 big"), "big\nearly\n88888\n")

    def test_long_history_counts_all_and_lists_the_newest(self):
        self.given("touch $(seq 50)")
        self.on(1, "rm $(seq 47); for i in 48 49 50; do sleep .3; rm $i; done")  # a burst has one time
        listing = json.loads(self.on(1, "kvfs history --json --limit 3"))
        self.assertEqual(listing["count"], 50)
        self.assertEqual([one["path"] for one in listing["versions"]],
                         [f"{self.path}/{i}" for i in (48, 49, 50)])

    def test_terminal_is_asked_and_saves_made_meanwhile_stay(self):
        self.given("echo 0 | tee a b")
        self.on(1, "echo 1 | tee a b")
        with Terminal(self.machines, 1, "kvfs", "undo", self.path) as terminal:
            self.assertIn(f"restore {self.path}/a", terminal.read_until("[y/N]"))
            terminal.type("")
            self.assertEqual(terminal.finish()[0], 1)
        self.assertEqual(self.on(1, SHOW), "./a:1\n./b:1\n")
        with Terminal(self.machines, 1, "kvfs", "undo", self.path) as terminal:
            terminal.read_until("[y/N]")
            self.on(1, "setsid -w sh -c 'echo 2 | tee b c'")  # another command, so another step
            terminal.type("y")
            self.assertEqual(terminal.finish()[0], 2)
        self.assertEqual(self.on(1, SHOW), "./a:0\n./b:2\n./c:2\n")

    def test_local_files_return_and_none_is_removed(self):
        self.given("mkdir old; echo 1 | tee old/f old/.env")
        self.on(1, "rm -r old; mkdir new; echo 2 | tee new/f new/.env")
        self.on(1, "kvfs undo", code=2)
        self.assertEqual(self.on(1, SHOW), "./new/.env:2\n./old/.env:1\n./old/f:1\n")

    def test_local_name_returns_after_it_got_a_shared_one(self):
        self.given("mkdir a b c c/.env d; echo 1 > a/.env; echo 2 > b/.env; echo 3 > c/.env/f; "
                   "echo 4 > d/.env; echo 5 > d/old")
        before = self.on(1, SHOW)
        self.on(1, "kvfs local share b/.env; kvfs undo")
        self.assertEqual(self.on(1, SHOW), before)
        self.on(1, "mv a/.env new; mv c/.env tree; mv d/.env d/old")
        after = self.on(1, SHOW)
        self.assertIn(f"restore {self.path}/a/.env", self.on(1, "kvfs undo --dry-run"))
        self.assertEqual(self.on(1, SHOW), after)
        self.on(1, "kvfs undo; kvfs sync .")
        self.assertEqual(self.on(1, SHOW), before)
        eventually(lambda: self.assertEqual(self.on(2, SHOW), "./d/old:5\n"))

    def test_local_files_that_were_deleted_or_overwritten_return(self):
        self.given("mkdir d; echo 1 | tee .env d/.env f")
        self.on(1, "echo 2 | tee f d/.env; rm .env; kvfs undo")
        self.assertEqual(self.on(1, SHOW), "./.env:1\n./d/.env:1\n./f:1\n")

    def test_step_that_only_made_a_local_file_is_passed_over(self):
        self.given("echo 1 > f")
        self.given("echo 2 > f")
        self.assertIn("only made machine-local files", self.on(1, "echo 3 > .env; kvfs undo"))
        self.assertEqual(self.on(1, SHOW), "./.env:3\n./f:1\n")

    def test_file_that_was_taken_home_is_not_shared_again(self):
        self.given("echo secret > key")
        self.assertIn("would share it", self.on(1, "kvfs local take --yes key; kvfs undo", code=2))
        self.on(1, "kvfs sync .")
        self.assertEqual((self.on(1, "cat key"), self.on(2, "ls")), ("secret\n", ""))

    def test_local_file_returns_without_its_directory_and_as_a_copy(self):
        self.given("mkdir p; echo 1 | tee p/.env p/f")
        self.on(1, "rm -r p")
        step = self.groups()[0]["id"]
        self.on(1, f"kvfs rewind p/.env --id {step} --to copy; kvfs rewind p/.env --id {step}; kvfs sync .")
        self.assertEqual(self.on(1, SHOW), "./copy:1\n./p/.env:1\n")
        self.assertEqual(self.on(2, "find . -type f"), "")

    def assert_linked(self, content, *names):
        self.assertEqual([(self.path / name).read_text() for name in names], [content] * len(names))
        self.assertEqual(len({(self.path / name).stat().st_ino for name in names}), 1)

    def test_write_is_undone_under_all_hard_links_and_so_is_the_undo(self):
        self.given("mkdir a b; echo 1 > a/f; ln a/f b/g")
        self.on(1, "echo 2 >> a/f")
        said = "To take this back: kvfs undo a/f"
        for content in ("1\n", "1\n2\n"):
            said = self.take_back(said)
            self.assert_linked(content, "a/f", "b/g")

    def test_write_and_removal_of_a_hard_link_are_undone_together(self):
        self.given("echo 1 > f; ln f g")
        self.on(1, "rm g; echo 2 >> f; kvfs undo")
        self.assert_linked("1\n", "f", "g")

    def test_file_that_got_a_hard_link_after_the_write_stays(self):
        self.given("echo 1 | tee f g; ln g g2")
        self.given("echo 2 | tee -a f g")
        self.on(1, "ln f f2; ln g g3")
        for name in "fg":
            self.assertIn(f"NOT UNDONE {self.path}/{name}", self.on(1, f"kvfs undo {name}", code=2))
        self.assert_linked("1\n2\n", "f", "f2")
        self.assert_linked("1\n2\n", "g", "g2", "g3")

    def test_repository_that_was_used_since_stays_whole(self):
        self.given("repository")
        self.given("commit one")
        first = self.groups()[0]["id"]
        self.on(1, f"commit two; kvfs undo --id {first}", code=2)
        self.assertEqual(self.on(1, "git fsck --no-dangling; git log --format=%s"), "two\none\nbase\n")

    def test_open_database_is_refused(self):
        self.given("sqlite3 db 'create table t(a)'")
        connection = sqlite3.connect(self.path / "db", isolation_level=None)
        connection.execute("insert into t values(1)")
        self.assertIn("Nothing was changed", self.on(1, "kvfs undo", code=1))
        connection.close()
        self.assertEqual(self.on(1, "kvfs undo > /dev/null; sqlite3 db 'select count(*) from t'"), "0\n")

    def test_file_that_is_open_for_writing_is_refused_and_a_reader_is_no_obstacle(self):
        self.given("echo 1 > f")
        with open(self.path / "f", "r+b", buffering=0) as writer:
            writer.write(b"2\n")
            self.assertIn("Nothing was changed", self.on(1, "kvfs undo", code=1))
            writer.write(b"3\n")
        self.assertEqual(self.on(1, "cat f"), "2\n3\n")
        with open(self.path / "f", "rb"):
            self.on(1, "kvfs undo f")
        self.assertNotIn("3", self.on(1, "cat f"))

    def test_edit_just_before_a_resolve_returns(self):
        self.assert_edit_returns_after("kvfs resolve")

    def test_edit_just_before_an_operators_resolve_returns(self):
        self.assert_edit_returns_after("kvfs-admin conflicts resolve")

    def assert_edit_returns_after(self, command):
        self.given("echo 0 > x")
        with self.machines.apart():
            for machine in (1, 2):
                self.on(machine, f"echo by {machine} > x")
        self.on(1, f"echo mine >> x; {command} x.conflict-* --keep")
        self.assertNotIn("mine", self.on(1, "cat x"))
        self.on(1, "kvfs undo")
        self.assertIn("mine", self.on(1, "cat x"))

    def test_resolve_is_undone_by_the_name_of_either_version(self):
        self.given("echo 0 | tee a.txt b c")
        with self.machines.apart():
            for machine in (1, 2):
                self.on(machine, "echo by $M | tee a.txt b c")
        before = self.on(1, SHOW)
        b_copy, c_copy = self.on(1, "ls b.conflict-* c.conflict-*").split()
        for kept, undone in (("a.txt", "a.txt"), (b_copy, "b"), (c_copy, c_copy)):
            self.on(1, f"kvfs resolve {kept} --keep")
            resolved = self.on(1, SHOW)
            self.assertNotEqual(resolved, before)
            said = f"To take this back: kvfs undo {undone}"
            for wanted in (before, resolved, before):
                said = self.take_back(said)
                self.assertEqual(self.on(1, SHOW), wanted)
            self.assertEqual(len(json.loads(self.on(1, "kvfs conflicts . --json"))["items"]), 3)

    def test_undone_resolve_can_be_merged(self):
        self.given("seq 9 > note")
        with self.machines.apart():
            self.on(1, "sed -i s/1/one/ note")
            self.on(2, "sed -i s/9/nine/ note")
        self.on(1, "kvfs resolve --newest note; kvfs undo; kvfs resolve --merge note")
        self.assertEqual(self.on(1, "ls; grep [a-z] note"), "note\none\nnine\n")

    def test_choice_without_a_path_resolves_the_current_directory(self):
        self.given("mkdir here; echo 0 | tee x here/x")
        with self.machines.apart():
            for machine in (1, 2):
                self.on(machine, "echo by $M | tee x here/x")
        self.assertIn("PATH is empty", self.on(1, "kvfs resolve --newest ''", code=1))
        self.assertNotIn("cannot be undone", self.on(1, "cd here; kvfs resolve --newest"))
        self.assertEqual(self.on(1, "ls here; ls x.conflict-* | wc -l"), "x\n1\n")

    def test_history_on_a_terminal_and_a_copy_of_one_file(self):
        self.given("echo 1 > f")
        self.on(1, "mv f f~; echo 2 > f; rm f~")
        with Terminal(self.machines, 1, "kvfs", "history", self.path / "f") as terminal:
            self.assertEqual([line.split()[5] for line in terminal.finish()[1].splitlines()[1:]],
                             ["saved", "created"])
        then = self.groups()[0]["before"]
        self.on(1, f"mkdir d; for to in old d new/; do kvfs rewind f --at {then} --to $to; done")
        self.assertEqual(self.on(1, SHOW), "./d/f:1\n./f:2\n./new/f:1\n./old:1\n")

    def test_bad_requests_change_nothing(self):
        self.assertIn("no such change", self.on(1, "kvfs undo nothing", code=1))
        self.assertIn("no such change", self.on(1, "kvfs undo --id 00000001", code=1))
        self.assertIn("is not an id", self.on(1, "kvfs undo --id latest", code=1))
        self.assertTrue(self.path.is_dir())


class WithoutHistory(unittest.TestCase):
    def test_resolve_warns_that_it_is_final_and_asks_on_a_terminal(self):
        machines = JoinedMachines(2)
        self.addCleanup(machines.close)
        machines.shell(1, "", "kvfs history --keep off .; echo 0 | tee a b c d")
        with machines.apart():
            for machine in machines.all:
                machines.shell(machine, "", "echo by $M | tee a b c d")
        for answer, code, copies in (("", 1, 1), ("y", 0, 0)):
            with Terminal(machines, 1, "kvfs", "resolve", "--newest", machines.path(1, "a")) as terminal:
                self.assertIn("cannot be undone", terminal.read_until("[y/N]"))
                terminal.type(answer)
                self.assertEqual(terminal.finish()[0], code)
            self.assertEqual(len(list(machines.path(1).glob("a.conflict-*"))), copies)
        for command in ("kvfs resolve b --keep", "kvfs-admin conflicts resolve c --newest"):
            self.assertIn("cannot be undone", machines.shell(1, "", command))
        self.assertNotIn("cannot be undone", machines.shell(1, "", "kvfs resolve d --keep-both"))


if __name__ == "__main__":
    harness.main()
