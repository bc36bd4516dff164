"""Clones, snapshots, backups and the trash, with the commands that people use."""

import errno
import json
import mmap
import os
import subprocess
import unittest

import harness
from harness import Mount, binary, compare_trees, run


def kvfs(*arguments, check=True):
    return run([binary("kvfs"), *arguments], check=check, timeout=120, cwd="/")


def admin(*arguments, check=True):
    return run([binary("kvfs-admin"), *arguments], check=check, timeout=120, cwd="/")


def make_tree(top):
    """One of everything."""
    os.makedirs(os.path.join(top, "sub", "empty"))
    for name, data in (("small", b"a few bytes"), ("nothing", b""), ("sub/large", os.urandom(3 << 20))):
        with open(os.path.join(top, name), "wb") as file:
            file.write(data)
    with open(os.path.join(top, "sub/sparse"), "wb") as file:
        file.truncate(64 << 20)
        file.seek(40 << 20)
        file.write(b"far out")
    os.link(os.path.join(top, "sub/large"), os.path.join(top, "second name"))
    os.symlink("sub/large", os.path.join(top, "link"))
    os.mkfifo(os.path.join(top, "pipe"), 0o620)
    os.mknod(os.path.join(top, "null"), 0o20666, os.makedev(1, 3))
    os.setxattr(os.path.join(top, "small"), "user.colour", b"green")
    os.setxattr(os.path.join(top, "sub"), "trusted.secret", b"\0\1")
    os.chown(os.path.join(top, "small"), 1234, 5678)
    os.chmod(os.path.join(top, "small"), 0o4751)
    os.utime(os.path.join(top, "small"), ns=(10**18 + 1, 10**18 + 7))
    run(["cp", "-a", os.path.join(harness.SOURCE, "tools"), top])
    os.utime(os.path.join(top, "sub"), ns=(10**18, 10**18))


@unittest.skipIf(harness.LOCAL, "nothing to test without kvfs")
class Keep(harness.MountedTest):
    options = ("-o", "trash=7")

    def stored(self):
        """Returns the engine's counters. Its files also grow by the zeros written ahead of the log."""
        return json.loads(admin("engine", "stats", "--json", "--data", self.mount.data).stdout)

    def test_clone_has_what_was_written_through_a_mapping(self):
        run(["sh", "-ec", "mkdir mapped; printf none > mapped/f"], cwd=self.path())
        command = [binary("kvfs"), "clone", self.path("mapped"), self.path("copy")]
        # Started first, because a child that closes a descriptor of the file would write the page back.
        with subprocess.Popen(["sh", "-c", 'read line; exec "$@"', "sh", *command], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as clone:
            with open(self.path("mapped/f"), "r+b") as file, mmap.mmap(file.fileno(), 0) as view:
                view[:] = b"work"
                clone.communicate(b"\n", timeout=120)
        with open(self.path("copy/f"), "rb") as copy:
            self.assertEqual(copy.read(), b"work")

    def test_clone_and_snapshot(self):
        make_tree(self.path("tree"))
        self.assertFalse(os.path.exists(self.path("copy")))  # which the kernel remembers
        # A memtable flush moves large values into blob files. Flush now, so that a background flush
        # during the clone has none of the original's left to move.
        admin("gc", "--data", self.mount.data)
        before = self.stored()
        kvfs("clone", self.path("tree"), self.path("copy"))
        compare_trees(self, self.path("tree"), self.path("copy"))
        after = self.stored()
        self.assertLessEqual(after["blob_bytes"], before["blob_bytes"], "content was copied")
        self.assertLess(after["user_bytes_written"] - before["user_bytes_written"], 2 << 20)
        self.assertEqual(kvfs("clone", self.path("tree"), self.path("copy/tree"), check=False).returncode, 0)
        refused = kvfs("clone", self.path("tree"), self.path("tree/sub/inside"), check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("is inside the source", refused.stdout)

        shown = json.loads(kvfs("snapshot", self.path("tree"), "one", "--json").stdout)["path"]
        compare_trees(self, self.path("tree"), shown)
        with open(self.path("tree/small"), "w") as file:
            file.write("changed")
        with open(os.path.join(shown, "small")) as file:
            self.assertEqual(file.read(), "a few bytes")
        self.assertErrno(errno.EROFS, open, os.path.join(shown, "small"), "r+")
        self.assertErrno(errno.EROFS, open, os.path.join(shown, "new"), "w")
        self.assertErrno(errno.EROFS, os.unlink, os.path.join(shown, "small"))
        self.assertErrno(errno.EROFS, os.rename, self.path("copy"), os.path.join(shown, "copy"))
        self.assertIn(self.path("tree").removeprefix(self.mount.path),
                      kvfs("snapshot", "--list", self.mount.path).stdout)
        kvfs("snapshot", "--remove", self.mount.path, "one")
        self.assertFalse(os.path.exists(shown))
        self.assertIn("the snapshot one does not exist",
                      kvfs("snapshot", "--remove", self.mount.path, "one", check=False).stdout)

    def test_backup_into_a_new_store(self):
        make_tree(self.path("tree"))
        repository = os.path.join(self.mount.base, "backups")
        first = json.loads(admin("backup", self.path("tree"), repository, "--json").stdout)
        self.assertGreater(first["new_bytes"], 3 << 20)
        self.write("tree/more", os.urandom(200_000))
        second = json.loads(admin("backup", self.path("tree"), repository, "--name", "two",
                                  "--json").stdout)
        self.assertEqual(second["read_bytes"], 200_000)
        self.assertEqual(kvfs("snapshot", "--list", self.mount.path).stdout, "")
        admin("backups", repository, "--verify")

        other = Mount().start()
        try:
            restored = os.path.join(other.path, "restored")
            admin("restore", repository, restored)
            compare_trees(self, self.path("tree"), restored)
            self.assertEqual(os.stat(os.path.join(restored, "sub/sparse")).st_blocks,
                             os.stat(self.path("tree/sub/sparse")).st_blocks)
            self.assertEqual(admin("restore", repository, restored, check=False).returncode, 1)
            other.stop()
        finally:
            other.close()

    def test_trash(self):
        self.write("file", b"precious")
        os.unlink(self.path("file"))
        self.assertIn(self.path("file"), admin("trash", "list", self.mount.path).stdout)
        admin("trash", "restore", self.path("file"))
        self.assertEqual(self.read("file"), b"precious")
        self.write("file", b"overwritten")
        self.assertEqual(admin("trash", "restore", self.path("file"), check=False).returncode, 2)
        os.makedirs(self.path("a/b"))
        self.write("a/b/c", b"deep")
        run(["rm", "-rf", self.path("a")])
        admin("trash", "restore", self.path("a"))
        self.assertEqual(self.read("a/b/c"), b"deep")
        admin("trash", "empty", self.mount.path)
        self.assertIn(f"nothing from {self.mount.path} is in the trash",
                      admin("trash", "list", self.mount.path).stdout)

    def test_quota(self):
        admin("quota", self.dir, "--bytes", "1M", "--files", "4")
        self.write("file", b"y" * 700_000)
        with self.assertRaises(OSError) as caught:
            self.write("more", b"x" * 700_000)
        self.assertEqual(caught.exception.errno, errno.EDQUOT)
        os.mkdir(self.path("directory"))
        self.assertErrno(errno.EDQUOT, os.mkdir, self.path("too many"))
        self.assertEqual(json.loads(admin("quota", self.dir, "--json").stdout)["used_files"], 4)
        os.unlink(self.path("file"))
        self.write("more", b"x" * 700_000)
        run(["mv", self.path("more"), self.mount.path])
        admin("quota", self.dir, "--remove")
        self.assertIn("no quota", admin("quota", self.dir).stdout)

    def test_asking_a_file_and_the_daemon(self):
        self.write("file", os.urandom(500_000))
        self.assertEqual(os.getxattr(self.path("file"), "user.kvfs.chunks"), b"4")
        self.assertEqual(os.getxattr(self.path("file"), "user.kvfs.replicas"), b"1")
        self.assertEqual(os.listxattr(self.path("file")), [])
        self.assertIn("every chunk on 1 node", admin("explain", self.path("file")).stdout)
        data = ["--data", self.mount.data]
        admin("config", "set", "slow_log_millis", "250", *data)
        self.assertEqual(admin("config", "get", "slow_log_millis", *data).stdout, "250\n")
        for name, value, words in (("slow_log_millis", "soon", "milliseconds"),
                                   ("memory", "1G", "restart it"), ("colour", "red", "unknown option")):
            refused = admin("config", "set", name, value, *data, check=False)
            self.assertEqual(refused.returncode, 1)
            self.assertIn(words, refused.stdout)


@unittest.skipIf(harness.LOCAL, "nothing to test without kvfs")
class KilledClone(harness.MountedTest):
    def written(self):
        stats = json.loads(admin("engine", "stats", "--json", "--data", self.mount.data).stdout)
        return stats["user_bytes_written"]

    def test_next_mount_removes_the_partial_tree_and_no_other(self):
        os.makedirs(self.path("tree", "0"))
        os.mkdir(self.path(".kvfs-copy-1"))
        for number in range(1, 14):  # each doubles the tree
            before = self.written()
            kvfs("clone", self.path("tree"), self.path("half"))
            size = self.written() - before
            os.rename(self.path("half"), self.path("tree", str(number)))
        before = self.written()
        with subprocess.Popen([binary("kvfs"), "clone", self.path("tree"), self.path("copy")],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as clone:
            while clone.poll() is None and self.written() < before + size / 8:
                pass
            self.mount.crash()
        # On a busy machine the clone may have ended before the kill.
        harness.wait_for("the removal",
                         lambda: set(os.listdir(self.dir)) - {"copy"} == {".kvfs-copy-1", "tree"}, 60)


if __name__ == "__main__":
    harness.main()
