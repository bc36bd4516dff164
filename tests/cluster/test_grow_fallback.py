"""A file that another mount extends has its new size, however the kernel treats notifications.

The tests read with sendfile, which trusts the kernel's cached size."""

import fcntl
import os
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from cluster_harness import Cluster, binary, wait_for
from test_coherence import opened, put

WARNING = "the mount will stat files that other mounts change"


def send(fd):
    with open(os.memfd_create("copy"), "r+b", buffering=0) as copy:
        os.sendfile(copy.fileno(), fd, 0, 1 << 20)
        return os.pread(copy.fileno(), 1 << 20, 0)


class ThisKernel(unittest.TestCase):
    imitated = None  # see store_preload.cc

    @classmethod
    def setUpClass(cls):
        cluster = Cluster(1)
        cls.addClassCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        cls.writer = cluster.mount("writer")
        sanitizer = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        preload = ["env", f"LD_PRELOAD={binary('libkvfs_store_preload.so')}",
                   f"KVFS_TEST_STORE={cls.imitated}", f"ASAN_OPTIONS={sanitizer}"]
        cls.reader = harness.Mount(base=f"{cluster.base}/reader", on=preload if cls.imitated else ())
        cls.reader.start("--peers", cluster.peers, "--cluster", cluster.name)
        if cls.imitated:
            wait_for("the warning, before any file is used", lambda: WARNING in cls.reader.tail(1000))

    def setUp(self):
        self.here, self.there = (f"{mount.path}/{self._testMethodName}/file"
                                 for mount in (self.writer, self.reader))
        os.mkdir(os.path.dirname(self.here))
        self.content = b""
        self.extend()
        wait_for("the reader to see the file", lambda: os.path.exists(self.there))

    def extend(self):
        more = b"%d," % len(self.content) * 300
        put(self.here, more, "ab")
        self.content += more

    def check_opens(self):
        for _ in range(20):
            os.stat(self.there)
            self.extend()
            with opened(self.there, os.O_RDONLY) as fd:
                self.assertEqual(send(fd), self.content)

    def check_locks(self, fd):
        for _ in range(10):
            with opened(self.here, os.O_RDONLY) as locked:
                fcntl.flock(locked, fcntl.LOCK_EX)
                self.extend()
            fcntl.flock(fd, fcntl.LOCK_SH)
            self.assertEqual(send(fd), self.content)
            fcntl.flock(fd, fcntl.LOCK_UN)

    def test_open_sees_the_new_size(self):
        self.check_opens()

    def test_open_of_a_hard_link_sees_the_new_size(self):
        os.link(self.here, self.here + "2")
        self.check_opens()

    def test_lock_sees_the_new_size_also_after_a_rename(self):
        with opened(self.there, os.O_RDONLY) as fd:
            self.check_locks(fd)
            os.rename(self.here, self.here + "2")
            self.here += "2"
            self.check_locks(fd)

    def test_open_file_follows(self):
        with opened(self.there, os.O_RDONLY) as fd:
            self.assertEqual(send(fd), self.content)
            self.extend()
            wait_for("the new size", lambda: send(fd) == self.content)

    def test_only_the_fallback_warns_and_only_once(self):
        self.check_opens()
        self.assertEqual(self.reader.tail(1000).count(WARNING), 1 if self.imitated else 0)

    def test_probe_leaves_no_name(self):
        self.check_opens()
        self.assertEqual([name for name in os.listdir(self.reader.path) if "kvfs-probe" in name], [])


class KernelThatIgnoresTheStore(ThisKernel):
    imitated = "ignore"


class KernelThatStoresAZero(ThisKernel):
    imitated = "zero"


if __name__ == "__main__":
    harness.main()
