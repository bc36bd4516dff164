"""Commands that delete or overwrite touch only what they are meant for, and say what went."""

import glob
import json
import os
import time
import unittest

import harness
from harness import Mount, binary, run, wait_for


def write(path, data):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(data)


def read(path):
    with open(path, "rb") as file:
        return file.read()


@unittest.skipIf(harness.LOCAL, "nothing to test without kvfs")
class Deleting(unittest.TestCase):
    def setUp(self):
        self.mount = Mount()
        self.addCleanup(self.mount.close)
        self.mount.start("-o", "trash=7")
        self.addCleanup(self.mount.stop)

    def path(self, *names):
        return os.path.join(self.mount.path, *names)

    def command(self, program, *words, code=0):
        done = run([binary(program), *words], check=False, cwd="/")
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def admin(self, *words, code=0):
        return self.command("kvfs-admin", *words, code=code)


class Trash(Deleting):
    def test_empty_names_what_it_removes_and_spares_the_rest(self):
        write(self.path("deleted"), b"old")
        os.unlink(self.path("deleted"))
        (kept,) = glob.glob(self.path(".trash/*/deleted"))
        write(self.path(".trash/notes/mine"), b"not put here by kvfs")
        write(self.path("live/file"), b"never deleted")
        os.symlink(self.path("live"), self.path(".trash/20200101T00"))
        answer = json.loads(self.admin("trash", "empty", self.mount.path, "--json"))
        self.assertEqual(read(self.path("live/file")), b"never deleted")
        self.assertEqual(read(self.path(".trash/notes/mine")), b"not put here by kvfs")
        self.assertEqual(answer["removed"], [kept])
        self.assertEqual(sorted(os.listdir(self.path(".trash"))), ["20200101T00", "notes"])

    def test_expiry_spares_other_directories(self):
        self.mount.stop()
        self.mount.start("-o", "trash=0")
        write(self.path(".trash/1999 photos/mine"), b"a name as long as that of an hour")
        write(self.path(".trash/20000101T00/expired"), b"old")
        self.mount.stop()
        self.mount.start("-o", "trash=7")
        wait_for("the old hour to expire",
                 lambda: "20000101T00" not in os.listdir(self.path(".trash")), 90)
        self.assertEqual(os.listdir(self.path(".trash")), ["1999 photos"])

    def test_name_that_looks_like_a_version_is_restored_as_itself(self):
        for name, content in (("f", b"1"), ("f~2", b"2"), ("f", b"3"), ("f~2", b"4"), ("f~1", b"5")):
            write(self.path(name), content)
            os.unlink(self.path(name))
        self.admin("trash", "restore", self.mount.path)
        self.assertEqual([read(self.path(name)) for name in ("f", "f~2", "f~1")], [b"3", b"4", b"5"])

    def test_last_name_of_a_hard_linked_file_is_kept(self):
        write(self.path("first"), b"precious")
        os.link(self.path("first"), self.path("second"))
        os.unlink(self.path("first"))
        os.unlink(self.path("second"))
        self.admin("trash", "restore", self.path("second"))
        self.assertEqual(read(self.path("second")), b"precious")

    def test_overwritten_hard_linked_file_is_kept(self):
        write(self.path("first"), b"precious")
        os.link(self.path("first"), self.path("second"))
        write(self.path("first"), b"overwritten")
        self.assertEqual([read(path) for path in glob.glob(self.path(".trash/*/*"))], [b"precious"])


class Snapshots(Deleting):
    def test_remove_takes_only_snapshots(self):
        write(self.path("tree/file"), b"content")
        self.command("kvfs", "snapshot", self.path("tree"), "real")
        os.rename(self.path("tree"), self.path(".snapshots/moved"))
        remove = ("kvfs", "snapshot", "--remove", self.mount.path)
        self.assertIn("not a snapshot", self.command(*remove, "moved", code=1))
        self.assertEqual(read(self.path(".snapshots/moved/file")), b"content")
        self.assertEqual(self.command(*remove, "real"), f"removed {self.path('.snapshots/real')}\n")
        self.assertEqual(os.listdir(self.path(".snapshots")), ["moved"])


class Bench(Deleting):
    def test_directory_of_the_same_name_is_left_alone(self):
        # A process on another machine of a cluster can have the same pid.
        script = 'mkdir "$1/.kvfs-bench-$$" && exec "$0" bench "$1" --size 1M --files 1'
        done = run(["sh", "-c", script, binary("kvfs-admin"), self.mount.path], check=False)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertEqual(len(glob.glob(self.path(".kvfs-bench-*"))), 1)


class Backups(Deleting):
    def setUp(self):
        super().setUp()
        self.repository = os.path.join(self.mount.base, "backups")
        self.restored = self.path("restored")
        self.large = os.urandom(400_000)
        write(self.path("tree/large"), self.large)

    def backup(self, name):
        self.admin("backup", self.path("tree"), self.repository, "--name", name)

    def frames(self, name):
        return os.path.join(self.repository, "backups", name + ".kvfsb")

    def test_remove_makes_no_repository(self):
        self.admin("backups", self.repository, "--remove", "one", code=1)
        self.assertFalse(os.path.exists(self.repository))

    def test_remove_keeps_the_only_intact_backup(self):
        for name in ("good", "bad", "worse"):
            self.backup(name)
        for name in ("bad", "worse"):
            os.truncate(self.frames(name), os.path.getsize(self.frames(name)) - 3)
        self.admin("backups", self.repository, "--remove", "good", code=1)
        self.assertTrue(os.path.exists(self.frames("good")))
        for name in ("bad", "worse"):
            self.admin("backups", self.repository, "--remove", name)
        self.admin("restore", self.repository, self.restored)
        self.assertTrue(read(self.path("restored/large")) == self.large)

    def test_remove_between_an_interrupted_backup_and_the_next(self):
        self.backup("old")
        write(self.path("tree/new"), os.urandom(400_000))
        # The state of a run that was killed just before it named its backup.
        self.backup("killed")
        os.rename(self.frames("killed"), os.path.join(self.repository, "backups/unfinished"))
        write(os.path.join(self.repository, "RUNNING"), read("/proc/sys/kernel/random/boot_id"))
        self.admin("backups", self.repository, "--remove", "old")
        self.backup("next")
        self.admin("restore", self.repository, self.restored)
        harness.compare_trees(self, self.path("tree"), self.restored)

    def test_latest_backup_of_a_copied_repository(self):
        self.backup("old")
        time.sleep(1.1)  # backups record whole seconds
        self.backup("new")
        later = time.time() + 5
        os.utime(self.frames("old"), (later, later))  # as `cp -r` may leave it
        answer = json.loads(self.admin("restore", self.repository, self.restored, "--json"))
        self.assertEqual(answer["name"], "new")

    def test_resumed_restore_keeps_what_was_edited_meanwhile(self):
        for name in ("edited", "grown", "cut"):
            write(self.path("tree", name), self.large)
        write(self.path("tree/small"), b"small")
        write(self.path("tree/unwritten"), b"small")
        for name in ("link", "link-replaced"):
            os.link(self.path("tree/cut"), self.path("tree", name))
        os.symlink("large", self.path("tree/symlink"))
        self.backup("one")
        # The state of a run that a crash ended, and what the user did afterwards.
        self.admin("restore", self.repository, self.restored)
        write(self.path("restored/.kvfs-restore"), f"{self.repository} one\n".encode())
        os.truncate(self.path("restored/cut"), 200_000)
        os.truncate(self.path("restored/unwritten"), 0)
        os.unlink(self.path("restored/large"))
        os.unlink(self.path("restored/link-replaced"))
        os.unlink(self.path("restored/symlink"))
        edits = {"edited": self.large[:300_000] + b"edit" + self.large[300_004:],
                 "grown": self.large + b"more", "link-replaced": b"mine", "small": b"SMALL",
                 "symlink": b"a file now"}
        for name, content in edits.items():
            write(self.path("restored", name), content)

        output = self.admin("restore", self.repository, self.restored, code=2)
        for name, content in edits.items():
            self.assertTrue(read(self.path("restored", name)) == content, name)
            self.assertIn(self.path("restored", name) + " was changed", output)
        harness.compare_trees(self, self.path("tree/"), self.restored,
                              without=[*map(os.fsencode, edits), b"cut", b"link"])
        self.assertTrue(read(self.path("restored/cut")) == self.large)
        self.assertTrue(os.path.samefile(self.path("restored/cut"), self.path("restored/link")))


if __name__ == "__main__":
    harness.main()
