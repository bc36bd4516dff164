"""A read that races a truncation returns only bytes that the file has had."""

import concurrent.futures
import os
import pathlib
import threading
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from cluster_harness import TwoMountTest, wait_for
from joined_machines import JoinedMachines

ROUNDS = 40
PATIENCE_SECONDS = 30


class Reader:
    """Keeps a READ in flight, and asks for the attributes as rarely as it can."""

    def __init__(self, read):
        self._read = read
        self._changed = threading.Condition()
        self._length = None
        self._zeros = 0
        self.is_stopping = False

    def run(self, fd):
        while not self.is_stopping:
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            content = self._read(fd)
            with self._changed:
                self._length = len(content)
                self._zeros += content.count(0)
                self._changed.notify()

    def zeros_until(self, length):
        """Waits for a read of this length or with zeros. Returns the zeros of all reads so far."""
        with self._changed:
            assert self._changed.wait_for(lambda: self._length == length or self._zeros,
                                          PATIENCE_SECONDS), f"read {self._length} of {length} bytes"
            return self._zeros


def by_sendfile(fd, length):
    with open(os.memfd_create("copy"), "r+b", buffering=0) as copy:
        os.sendfile(copy.fileno(), fd, 0, length)
        return os.pread(copy.fileno(), length, 0)


class Truncations:
    """The tests, for one directory that is `here` on one mount and `there` on another."""

    def race(self, long, short, read):
        here, there = (directory / self._testMethodName for directory in (self.here, self.there))
        here.write_bytes(b"x" * long)
        wait_for("the other mount to see the file", there.exists)
        reader = Reader(lambda fd: read(fd, long))
        with here.open("r+b", buffering=0) as written, there.open("rb", buffering=0) as file, \
                concurrent.futures.ThreadPoolExecutor() as pool:
            reading = pool.submit(reader.run, file.fileno())
            try:
                for number in range(ROUNDS):
                    os.pwrite(written.fileno(), b"x" * long, 0)
                    os.fsync(written.fileno())
                    self.assertEqual(reader.zeros_until(long), 0, f"growth {number}")
                    written.truncate(short)
                    os.fsync(written.fileno())
                    self.assertEqual(reader.zeros_until(short), 0, f"truncation {number}")
            finally:
                reader.is_stopping = True
                reading.result()

    def test_read_within_one_page(self):
        self.race(3000, 100, lambda fd, length: os.pread(fd, length, 0))

    def test_read_with_readahead(self):
        self.race(600_000, 5000, lambda fd, length: os.pread(fd, length, 0))

    def test_sendfile_of_an_emptied_file(self):
        self.race(20_000, 0, by_sendfile)

    def test_truncation_on_the_same_mount(self):
        self.here = self.there
        self.race(20_000, 100, lambda fd, length: os.pread(fd, length, 0))


class QuorumMounts(Truncations, TwoMountTest):
    def setUp(self):
        self.here, self.there = (pathlib.Path(mount.path) for mount in self.mounts)


class LocalFirstMounts(Truncations, unittest.TestCase):
    def setUp(self):
        machines = JoinedMachines(2)
        self.addCleanup(machines.close)
        self.here, self.there = machines.path(1), machines.path(2)


class StandaloneMount(Truncations, unittest.TestCase):
    def setUp(self):
        mount = harness.Mount().start()
        self.addCleanup(harness.tear_down, mount.base)
        self.here = self.there = pathlib.Path(mount.path)


if __name__ == "__main__":
    harness.main()
