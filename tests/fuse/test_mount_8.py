"""kvfs as mount(8), fstab and scripts use it."""

import errno
import os
import shutil
import unittest

import harness
from harness import binary, run


@unittest.skipIf(harness.LOCAL, "nothing to test without kvfs")
class Mount8(unittest.TestCase):
    def setUp(self):
        self.base = harness.make_base()
        self.addCleanup(harness.tear_down, self.base)
        self.data = os.path.join(self.base, "data")
        self.path = os.path.join(self.base, "mnt")
        os.mkdir(self.path)
        self.environment = dict(os.environ, PATH=f"{harness.BIN}:{os.environ['PATH']}", HOME=self.base)

    def helper(self, *words, source=None, check=True):
        return run([os.path.join(harness.SOURCE, "packaging/mount.kvfs"), source or self.data, self.path,
                    *words], env=self.environment, check=check, cwd="/")

    def flags(self):
        return set(run(["findmnt", "-no", "OPTIONS", "-M", self.path]).stdout.strip().split(","))

    def test_generic_options(self):
        self.helper("-o", "nodiratime,strictatime,lazytime,nosymfollow")
        self.assertLessEqual({"nodiratime", "nosymfollow"}, self.flags())
        self.assertNotIn("relatime", self.flags())
        os.symlink(".", os.path.join(self.path, "link"))
        with self.assertRaises(OSError) as caught:
            os.listdir(os.path.join(self.path, "link"))
        self.assertEqual(caught.exception.errno, errno.ELOOP)

    def test_remount(self):
        self.helper("-o", "memory=128M")
        self.helper("-o", "remount,ro,noexec,memory=128M")
        self.assertLessEqual({"ro", "noexec"}, self.flags())
        with self.assertRaises(OSError) as caught:
            os.mkdir(os.path.join(self.path, "directory"))
        self.assertEqual(caught.exception.errno, errno.EROFS)
        self.helper("-o", "rw,remount")
        os.mkdir(os.path.join(self.path, "directory"))

    def test_sloppy(self):
        self.assertIn("no_such_option", self.helper("-o", "no_such_option", check=False).stdout)
        self.helper("-s", "-o", "no_such_option,other=1,ro")
        self.assertIn("ro", self.flags())

    def test_supervisor_keeps_nothing_of_its_caller(self):
        with open(os.path.join(self.base, "held"), "w") as held:
            run([binary("kvfs"), "mount", "--data", self.data, self.path], cwd=self.base,
                pass_fds=[held.fileno()])
        pids = harness.kvfs_pids(self.base)
        self.assertEqual(len(pids), 2)
        for pid in pids:
            self.assertEqual(os.readlink(f"/proc/{pid}/cwd"), "/")
            self.assertNotIn(held.name, run(["ls", "-l", f"/proc/{pid}/fd"], check=False).stdout)

    def test_relative_paths(self):
        run([binary("kvfs-admin"), "keygen", "--encryption", "secret"], cwd=self.base)
        run([binary("kvfs"), "mount", "--data", "data", "--encryption-key", "secret", "mnt"], cwd=self.base)
        self.assertTrue(harness.is_mounted(self.path))
        self.assertIn("KEY", os.listdir(self.data))

    def mount_use_and_unmount(self, *options):
        for _ in range(2):
            run([binary("kvfs"), "mount", *options, self.path], env=self.environment)
            os.makedirs(os.path.join(self.path, "directory"), exist_ok=True)
            for command in (["status"], ["status", "--json"], ["fsck"], ["config", "list", "--data"]):
                run([binary("kvfs-admin"), *command, self.path], env=self.environment)
            run([binary("kvfs"), "umount", self.path], env=self.environment)
            self.assertEqual(os.listdir(self.path), [])

    def test_long_data_path(self):
        parent = os.path.join(self.base, "a" * 200, "b" * 200)
        os.makedirs(parent)
        self.mount_use_and_unmount("--data", os.path.join(parent, "data"))

    def test_paths_that_are_not_utf_8(self):
        shutil.rmtree(self.path)
        self.path += os.fsdecode(b"-\xff\xe9")
        os.mkdir(self.path)
        self.mount_use_and_unmount("--data", self.data + os.fsdecode(b"-\xfe"))


if __name__ == "__main__":
    harness.main()
