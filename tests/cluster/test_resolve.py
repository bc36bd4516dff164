"""`kvfs-admin conflicts resolve` removes only superseded versions, and names what it removes."""

import glob
import json
import os
import time
import unittest

import cluster_harness  # noqa: F401
import harness
from cluster_harness import binary, read, run, wait_for, write
from test_machines import Machines

# Each test has a directory of its name. In it, both machines write the file "f" while apart.
CREATED_ON_BOTH = ("name_conflict", "created_first_and_written_last", "directory_has_the_name",
                   "keep_a_name_conflicts_copy")
LINES = {"base": "a\nb\nc\nd\n", "one": "A\nb\nc\nd\n", "two": "a\nb\nc\nD\n"}


def version(case, name):
    return LINES[name] if case == "line_merge" else name


class Resolve(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        machines = cls.machines = Machines(2)
        cls.addClassCleanup(harness.tear_down, machines.base)
        cases = [name.removeprefix("test_") for name in dir(cls) if name.startswith("test_")]
        machines.start(1, "-o", "trash=1")
        machines.start(2, "--join", machines.addresses[0])
        machines.wait_until_all_keep_everything(1, (1, 2))
        for case in cases:
            os.mkdir(machines.path(1, case))
            if case not in CREATED_ON_BOTH:
                write(machines.path(1, case, "f"), version(case, "base"))
        machines.admin(1, "wait-converged")

        machines.mounts[1].stop()
        for case in cases:
            write(machines.path(1, case, "f"), version(case, "one"))
        machines.mounts[0].stop()
        machines.start(2)
        for case in cases:
            if case == "directory_has_the_name":
                os.mkdir(machines.path(2, case, "f"))
            elif case == "loser_written_last":  # a file that was replaced never gets its name back
                write(machines.path(2, case, "new"), "two")
                os.rename(machines.path(2, case, "new"), machines.path(2, case, "f"))
            else:
                write(machines.path(2, case, "f"), version(case, "two"))
        machines.mounts[1].stop()
        machines.start(1, "-o", "trash=1")
        for case in ("loser_written_last", "created_first_and_written_last"):
            write(machines.path(1, case, "f"), "one, and a day of work")
        machines.start(2)
        wait_for("a conflict copy in every directory",
                 lambda: all(glob.glob(machines.path(machine, case, "f.conflict-*"))
                             for case in cases for machine in (1, 2)), 120)
        machines.admin(1, "wait-converged")

    def setUp(self):
        self.case = self._testMethodName.removeprefix("test_")
        self.directory = self.machines.path(1, self.case)
        self.file = os.path.join(self.directory, "f")
        (self.copy,) = glob.glob(self.file + ".conflict-*")

    def admin(self, *words, code=0):
        # A merge that fails may keep its work directory.
        done = run([binary("kvfs-admin"), *words], check=False,
                   env={**os.environ, "TMPDIR": self.machines.base})
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def resolve(self, *options, code=0):
        return self.admin("conflicts", "resolve", self.copy, *options, code=code)

    def listed(self):
        conflicts = json.loads(self.admin("conflicts", "list", self.machines.path(1), "--json"))
        return [conflict for conflict in conflicts["conflicts"]
                if conflict["versions"][0]["path"] == f"/{self.case}/f"]

    def assert_newest_refuses(self, saying, content):
        message = self.resolve("--newest", code=1)
        self.assertIn(saying, message)
        self.assertIn(os.path.basename(self.copy), message)
        self.assertEqual(read(self.copy), content)
        self.assertEqual(len(self.listed()), 1)

    def assert_only_file_left(self, content):
        self.assertEqual(os.listdir(self.directory), ["f"])
        self.assertEqual(read(self.file), content)
        self.assertEqual(self.listed(), [])

    def test_untouched_copy(self):
        self.assertEqual(read(self.copy), "one")  # reading and chmod are not edits
        os.chmod(self.copy, 0o600)
        self.assertIn(f"removed {self.copy}\n", self.resolve("--newest"))
        self.assertFalse(os.path.exists(self.copy))
        self.assert_only_file_left("two")

    def test_whole_directory(self):
        listed = json.loads(self.admin("conflicts", "list", self.directory, "--json"))["conflicts"]
        self.assertEqual(listed, self.listed())
        said = self.admin("conflicts", "resolve", self.directory, "--newest")
        self.assertIn(f"removed {self.copy}\n", said)
        self.assert_only_file_left("two")

    def test_settled_by_hand(self):
        self.assertEqual(len(self.listed()), 1)
        os.unlink(self.copy)
        self.assertEqual(self.admin("conflicts", "list", self.directory), "no conflicts\n")
        self.assertIn("no longer there", self.admin("conflicts", "show", self.file))
        self.admin("conflicts", "resolve", self.directory, "--keep-both")
        self.assertEqual(self.admin("conflicts", "show", self.file), "no conflicts\n")

    def test_keep_the_file(self):
        self.admin("conflicts", "resolve", "--keep", self.file)
        self.assert_only_file_left("two")

    def test_keep_a_name_conflicts_copy(self):
        self.resolve("--keep")
        self.assert_only_file_left("one")

    def test_line_merge(self):
        self.assertIn("-A\n+a\n b\n c\n-d\n+D\n", self.admin("conflicts", "diff", self.file))
        self.admin("conflicts", "resolve", "--merge", self.file)
        self.assert_only_file_left("A\nb\nc\nD\n")

    def test_colliding_lines(self):
        write(self.file, "two\n")
        write(self.copy, "one\n")
        self.assertIn("--markers", self.resolve("--merge", code=2))
        self.assertEqual((read(self.file), read(self.copy)), ("two\n", "one\n"))
        self.resolve("--merge", "--markers", code=2)
        self.assert_only_file_left(f"<<<<<<< f\ntwo\n=======\none\n>>>>>>> {os.path.basename(self.copy)}\n")

    def test_name_conflict(self):
        answer = json.loads(self.resolve("--newest", "--json"))
        self.assertEqual(answer["removed"], [self.copy])
        self.assertEqual([conflict["kind"] for conflict in answer["conflicts"]], ["name"])
        self.assert_only_file_left("two")

    def test_removal_goes_through_trash_and_quota(self):
        self.admin("quota", self.directory, "--files", "3")
        self.resolve("--newest")
        self.assertEqual(json.loads(self.admin("quota", self.directory, "--json"))["used_files"], 2)
        self.admin("trash", "restore", self.copy)
        self.assertEqual(read(self.copy), "one")

    def test_file_saved_by_rename(self):
        write(self.file + ".new", "three")
        os.rename(self.file + ".new", self.file)
        self.resolve("--newest")
        self.assert_only_file_left("three")

    def test_only_version(self):
        os.unlink(self.file)
        self.assert_newest_refuses("only version", "one")
        os.rename(self.copy, self.file)
        self.assertIn("no file was removed", self.resolve("--newest"))
        self.assert_only_file_left("one")

    def test_name_is_a_symlink_to_the_copy(self):
        os.unlink(self.file)
        os.symlink(self.copy, self.file)
        self.assert_newest_refuses("differ in type", "one")

    def test_directory_has_the_name(self):
        self.assert_newest_refuses("directories", "one")

    def test_copy_edited_on_the_other_machine(self):
        # Size and mtime stay the same, and the file is written later still.
        there = self.machines.path(2, self.case, os.path.basename(self.copy))
        before = os.stat(there)
        write(there, "ONE")
        os.utime(there, ns=(before.st_atime_ns, before.st_mtime_ns))
        time.sleep(0.01)
        write(self.file, "three")
        self.assert_newest_refuses("edited", "ONE")
        self.assertEqual(json.loads(self.resolve("--keep-both", "--json"))["removed"], [])
        self.assertEqual((read(self.file), read(self.copy), self.listed()), ("three", "ONE", []))

    def test_copy_with_unflushed_writes(self):
        def edit():
            os.write(os.open(self.copy, os.O_WRONLY), b"ONE")

        with harness.Holder(edit):
            self.assertIn("edited", self.resolve("--newest", code=1))
        self.assertEqual(read(self.copy), "ONE")

    def test_loser_written_last(self):
        self.assert_newest_refuses("later than", "one, and a day of work")

    def test_created_first_and_written_last(self):
        self.resolve("--newest")
        self.assert_only_file_left("one, and a day of work")

    def merge(self, script, *options, code=0):
        """Runs a shell script, with MINE, BASE and THEIRS as $1, $2 and $3, as the merge tool."""
        return self.resolve("--merge", f"tool() {{ {script}; }}; tool", *options, code=code)

    def test_merge_of_an_edited_copy(self):
        write(self.copy, "one, edited")
        answer = json.loads(self.merge('cat "$3" >> "$1"', "--json"))
        self.assertEqual(answer["removed"], [self.copy])
        self.assert_only_file_left("twoone, edited")

    def test_merge_while_the_file_is_edited(self):
        self.assertIn("changed during", self.merge(f"printf TWO > {self.file}", code=2))
        self.assertEqual((read(self.file), read(self.copy)), ("TWO", "one"))

    def test_merge_while_the_copy_is_edited(self):
        self.assertIn("changed during", self.merge(f"printf ONE > {self.copy}", code=2))
        self.assertEqual((read(self.file), read(self.copy)), ("two", "ONE"))

    def test_merge_without_a_result(self):
        self.merge('rm "$1"', code=2)
        self.assertEqual((read(self.file), read(self.copy)), ("two", "one"))

    def test_merge_result_does_not_fit(self):
        self.admin("quota", self.directory, "--bytes", "1M")
        self.assertIn("nothing was changed", self.merge('yes | head -c 3000000 > "$1"', code=1))
        self.assertTrue(read(self.file) == "two")
        self.assertEqual(read(self.copy), "one")


if __name__ == "__main__":
    harness.main()
