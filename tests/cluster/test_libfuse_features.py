"""O_TMPFILE and statx on standalone, local-first and quorum mounts.

A test is skipped if libfuse or the kernel lacks its feature, unless KVFS_TEST_FEATURES names it."""

import errno
import json
import os
import stat
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from cluster_harness import TwoMountTest, binary, run, wait_for
from linked_machines import LinkedMachines
from test_coherence import get, put


def lacks(feature):
    if feature in os.environ.get("KVFS_TEST_FEATURES", "").split(","):
        raise AssertionError(f"the mount does not serve {feature}")
    raise unittest.SkipTest(f"libfuse or the kernel lacks {feature}")


def unnamed(directory, data=b"", flags=0):
    try:
        file = open(os.open(directory, os.O_TMPFILE | os.O_RDWR | flags, 0o666), "r+b", buffering=0)
    except OSError as error:
        if error.errno == errno.EOPNOTSUPP:
            lacks("tmpfile")
        raise
    file.write(data)
    return file


def link(file, path):
    # Python calls linkat only if it is given a directory, which an absolute path ignores.
    os.link(f"/proc/self/fd/{file.fileno()}", path, src_dir_fd=file.fileno(), follow_symlinks=True)


def admin(*words):
    return json.loads(run([binary("kvfs-admin"), *words, "--json"]).stdout)


def get_when_visible(path):
    wait_for(f"{path} to appear", lambda: os.path.exists(path))
    return get(path)


def stat_fields(path, fields):
    return run(["stat", "--cached=never", "-c", fields, path]).stdout.split()


class Cases:
    """`one` is the mount under test, and `two` shows the same files."""

    def setUp(self):
        self.a, self.b = (f"{mount.path}/{self._testMethodName}" for mount in (self.one, self.two))
        os.mkdir(self.a)

    def assert_consistent(self):
        self.assertEqual(admin("fsck", self.one.data)["problems"], [])

    def test_unnamed_file_leaves_its_directory_alone(self):
        before = stat_fields(self.a, "%y %z")
        with unnamed(self.a, b"scratch") as file:
            status = os.fstat(file.fileno())
            self.assertEqual((status.st_nlink, status.st_mode), (0, stat.S_IFREG | 0o644))
            self.assertEqual((os.listdir(self.a), stat_fields(self.a, "%y %z")), ([], before))
            os.rmdir(self.a)
            os.fsync(file.fileno())
            self.assertEqual(get(f"/proc/self/fd/{file.fileno()}"), b"scratch")
            link(file, self.a)
        self.assertEqual(get(self.a), b"scratch")
        self.assert_consistent()

    def test_name_appears_with_the_content(self):
        os.mkdir(f"{self.a}/sub")
        for size in (0, 100, 3 << 20):
            for name in (f"{size}", f"sub/{size}"):
                data = os.urandom(size)
                with unnamed(self.a, data) as file:
                    os.setxattr(file.fileno(), "user.note", b"kept")
                    link(file, f"{self.a}/{name}")
                    self.assertEqual(os.fstat(file.fileno()).st_nlink, 1)
                    self.assertTrue(get_when_visible(f"{self.b}/{name}") == data, name)
                    self.assertEqual(os.getxattr(f"{self.b}/{name}", "user.note"), b"kept")
                    link(file, f"{self.a}/{name}.second")
                    self.assertEqual(os.fstat(file.fileno()).st_nlink, 2)
        self.assert_consistent()

    def test_refused_links(self):
        put(f"{self.a}/taken", b"old")
        with unnamed(self.a, flags=os.O_EXCL) as file:
            self.assertRaises(FileNotFoundError, link, file, f"{self.a}/free")
        with unnamed(self.a, b"new") as file:
            self.assertRaises(FileExistsError, link, file, f"{self.a}/taken")
            link(file, f"{self.a}/free")
            os.unlink(f"{self.a}/free")
            self.assertRaises(FileNotFoundError, link, file, f"{self.a}/free")
        self.assertEqual(get(f"{self.a}/taken"), b"old")

    def test_group_and_default_acl_are_inherited(self):
        os.chown(self.a, -1, 61001)
        os.chmod(self.a, 0o2755)
        run(["setfacl", "-d", "-m", "u:61002:rw", self.a])
        with unnamed(self.a) as file:
            link(file, f"{self.a}/file")
        self.assertEqual(os.stat(f"{self.a}/file").st_gid, 61001)
        self.assertIn("user:61002:rw-", run(["getfacl", "-n", f"{self.a}/file"]).stdout)

    def test_quota_counts_from_the_link(self):
        admin("quota", self.a, "--bytes", "1M")
        with unnamed(self.a, b"x" * (640 << 10)) as one, unnamed(self.a, b"y" * (640 << 10)) as two:
            link(one, f"{self.a}/one")
            with self.assertRaises(OSError) as caught:
                link(two, f"{self.a}/two")
            self.assertEqual(caught.exception.errno, errno.EDQUOT)
            os.unlink(f"{self.a}/one")
            link(two, f"{self.a}/two")

    def test_crash_keeps_only_the_linked_file(self):
        data = os.urandom(300_000)
        files = [unnamed(self.a, data) for _ in range(2)]
        os.fsync(files[0].fileno())
        link(files[1], f"{self.a}/kept")
        self.one.kill()
        for file in files:
            self.assertRaises(OSError, file.close)
        self.one.start()
        self.assertEqual(os.listdir(self.a), ["kept"])
        self.assertTrue(get(f"{self.a}/kept") == data)
        self.assert_consistent()

    def test_statx_adds_the_birth_time(self):
        before = time.time()
        put(f"{self.a}/file", b"content")
        [birth] = stat_fields(f"{self.a}/file", "%.9W")
        if float(birth) == 0:
            lacks("statx")
        self.assertTrue(before <= float(birth) <= time.time())
        os.utime(f"{self.a}/file", (1, 2))
        os.chown(f"{self.a}/file", 61001, 61002)
        os.rename(f"{self.a}/file", f"{self.a}/moved")
        wait_for("the new name", lambda: os.path.exists(f"{self.b}/moved"))
        self.assertEqual(stat_fields(f"{self.b}/moved", "%.9W"), [birth])
        os.mknod(f"{self.a}/device", stat.S_IFCHR, os.makedev(300, 70_000))
        basic = "%i %f %h %u %g %t %T %s %b %o %x %y %z"
        for path in (self.a, f"{self.a}/moved", f"{self.a}/device"):
            self.assertEqual(stat_fields(path, "%W " + basic)[1:], stat_fields(path, basic))


class Standalone(Cases, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.one = cls.two = harness.Mount()
        cls.addClassCleanup(cls.one.close)
        cls.one.start()

    def test_snapshot_refuses_unnamed_files(self):
        unnamed(self.a).close()
        taken = json.loads(run([binary("kvfs"), "snapshot", self.a, "one", "--json"]).stdout)
        with self.assertRaises(OSError) as caught:
            unnamed(taken["path"])
        self.assertEqual(caught.exception.errno, errno.EROFS)


class Quorum(Cases, TwoMountTest):
    def test_ids_are_mapped_and_setuid_is_not_stored(self):
        unnamed(self.a).close()
        mapped = self.cluster.mount("mapped", options=("-o", "idmap=0:0/61001:61002"))
        self.addCleanup(mapped.stop)
        directory = f"{mapped.path}/{self._testMethodName}"
        with open(os.open(directory, os.O_TMPFILE | os.O_RDWR, 0o6755), "rb") as file:
            link(file, f"{directory}/file")
        self.assertEqual(stat_fields(f"{directory}/file", "%W %u %g")[1:], ["0", "0"])
        get_when_visible(f"{self.a}/file")
        self.assertEqual(stat_fields(f"{self.a}/file", "%u %g %a"), ["61001", "61002", "755"])


class LocalFirst(Cases, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.linked = LinkedMachines()
        cls.addClassCleanup(cls.linked.doCleanups)
        cls.linked.setUp()
        cls.one, cls.two = cls.linked.mount(1), cls.linked.mount(2)

    def assert_consistent(self):
        self.linked.converge()
        super().assert_consistent()

    def test_link_while_offline_is_no_conflict(self):
        data = os.urandom(2 << 20)
        with unnamed(self.a, data) as early:
            os.fsync(early.fileno())
            self.linked.converge()
            self.linked.isolate(1)
            self.addCleanup(self.linked.network.heal)
            self.linked.wait_until_offline(1)
            link(early, f"{self.a}/early")
        with unnamed(self.one.path, data[1:]) as late:
            link(late, f"{self.a}/late")
        self.assert_consistent()
        self.assertTrue(get_when_visible(f"{self.b}/early") == data)
        self.assertTrue(get_when_visible(f"{self.b}/late") == data[1:])
        self.assertEqual(admin("conflicts", "list", self.one.path)["conflicts"], [])


if __name__ == "__main__":
    harness.main()
