"""A lock lasts exactly as long as it should: across dup, fork, late releases and a suspend."""

import contextlib
import fcntl
import os
import signal
import struct
import subprocess
import threading
import time
import unittest

import cluster_harness  # noqa: F401  (puts harness on the path)
import harness
from cluster_harness import TwoMountTest, binary, run, wait_for, write

LEASE_SECONDS = 4


def posix(fd, kind=fcntl.F_WRLCK):
    fcntl.fcntl(fd, fcntl.F_SETLK, struct.pack("hhqqi4x", kind, os.SEEK_SET, 0, 0, 0))


def ofd(fd, kind=fcntl.F_WRLCK):
    fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", kind, os.SEEK_SET, 0, 0, 0))


def flock(fd, kind=fcntl.F_WRLCK):
    fcntl.flock(fd, fcntl.LOCK_UN if kind == fcntl.F_UNLCK else fcntl.LOCK_EX | fcntl.LOCK_NB)


def gets(lock, fd):
    try:
        lock(fd)
    except BlockingIOError:
        return False
    return True


def is_free(lock, path):
    fd = os.open(path, os.O_RDWR)
    try:
        if not gets(lock, fd):
            return False
        lock(fd, fcntl.F_UNLCK)
        return True
    finally:
        os.close(fd)


@contextlib.contextmanager
def inherited(fd):
    """A child holds a copy of the descriptor until the block ends."""
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[fd]):
        yield


class LockLifetime(TwoMountTest):
    def make(self, suffix=""):
        """The paths of a new file on both mounts."""
        here, there = (f"{mount.path}/{self._testMethodName}{suffix}"
                       for mount in (self.one, self.two))
        write(there, "old")
        wait_for("the file", lambda: os.path.exists(here))
        return here, there

    def open(self, path):
        fd = os.open(path, os.O_RDWR)
        self.addCleanup(os.close, fd)
        return fd

    def test_late_release_of_an_earlier_descriptor_keeps_the_lock(self):
        for lock in (posix, ofd, flock):
            with self.subTest(lock.__name__):
                here, there = self.make(lock.__name__)
                earlier = os.open(here, os.O_RDWR)
                lock(earlier)
                lock(earlier, fcntl.F_UNLCK)
                with inherited(earlier):
                    os.close(earlier)
                    lock(self.open(here))
                time.sleep(0.3)  # the kernel sends RELEASE in the background
                self.assertFalse(is_free(lock, there))

    def test_reopened_file_keeps_its_lock(self):
        """The kernel reuses an open file's address, and so its owner number, right after close."""
        for lock in (posix, ofd, flock):
            with self.subTest(lock.__name__):
                here, there = self.make(lock.__name__)
                for _ in range(20):
                    fd = os.open(here, os.O_RDWR)
                    wait_for("the lock", lambda: gets(lock, fd))
                    os.close(fd)
                    fd = os.open(here, os.O_RDWR)
                    wait_for("the lock", lambda: gets(lock, fd))
                    self.assertFalse(is_free(lock, there))
                    os.close(fd)

    def test_lock_of_an_open_file_lasts_until_its_last_copy_is_closed(self):
        for lock in (ofd, flock):
            with self.subTest(lock.__name__):
                here, there = self.make(lock.__name__)
                fd = os.open(here, os.O_RDWR)
                lock(fd)
                os.close(os.dup(fd))
                with inherited(fd):
                    os.close(fd)
                    self.assertFalse(is_free(lock, there))
                wait_for("the lock to be free", lambda: is_free(lock, there))

    def test_lock_of_a_process_survives_a_child_and_ends_with_any_close(self):
        here, there = self.make()
        fd = self.open(here)
        posix(fd)
        with inherited(fd):
            pass
        self.assertFalse(is_free(posix, there))
        os.close(os.dup(fd))
        self.assertTrue(is_free(posix, there))

    def test_flock_on_a_directory_excludes_within_one_mount(self):
        os.mkdir(f"{self.one.path}/directory")
        fd = os.open(f"{self.one.path}/directory", os.O_RDONLY)
        self.addCleanup(os.close, fd)
        flock(fd)
        other = run(["flock", "-n", f"{self.one.path}/directory", "true"], check=False)
        self.assertEqual(other.returncode, 1)

    def start_laptop(self):
        """A mount that `suspended` can put to sleep."""
        base = os.path.join(self.cluster.base, self._testMethodName)
        os.mkdir(base)
        with open(f"{base}/lost", "wb") as file:
            file.write(struct.pack("q", 0))
        sanitizer = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        laptop = harness.Mount(base=base, on=[
            "env", f"LD_PRELOAD={binary('libkvfs_suspend_preload.so')}",
            f"KVFS_TEST_SUSPEND_FILE={base}/lost", f"ASAN_OPTIONS={sanitizer}"])
        self.addCleanup(laptop.kill)
        return laptop.start("--peers", self.cluster.peers, "--cluster", self.cluster.name,
                            "-o", f"lock_lease={LEASE_SECONDS}")

    @contextlib.contextmanager
    def suspended(self, laptop):
        pid = laptop.pid()
        try:
            harness.stop_process(pid)
            began = time.monotonic_ns()
            yield
            with open(f"{laptop.base}/lost", "r+b") as file:
                file.write(struct.pack("q", time.monotonic_ns() - began))
        finally:
            os.kill(pid, signal.SIGCONT)

    def test_woken_mount_does_not_grant_a_lock_that_it_has_lost(self):
        laptop = self.start_laptop()
        paths = [self.make(number)[1] for number in range(8)]
        asleep = [open(f"{laptop.path}/{os.path.basename(path)}") for path in paths]
        try:
            for file in asleep:  # the mount keeps these locks, and grants them again without asking
                flock(file)
                flock(file, fcntl.F_UNLCK)
            granted = []
            askers = [threading.Thread(target=lambda file=file: granted.append(gets(flock, file)))
                      for file in asleep]
            with self.suspended(laptop):
                takers = [threading.Thread(target=fcntl.flock, args=(self.open(path), fcntl.LOCK_EX))
                          for path in paths]
                for thread in takers:
                    thread.start()
                for thread in takers:
                    thread.join()
                # Queued in the kernel, these requests are ahead of the change notices, which a
                # real suspend would lose.
                for thread in askers:
                    thread.start()
                time.sleep(0.2)
            for thread in askers:
                thread.join()
            self.assertEqual(granted, [False] * len(asleep))
        finally:
            for file in asleep:
                file.close()

    @unittest.skipUnless(harness.LONG, "sleeps until the nodes drop the watch; set KVFS_LONG=1")
    def test_open_file_catches_up_after_a_suspend(self):
        laptop = self.start_laptop()
        _, there = self.make()
        # Writing the access time after waking would refresh the file by accident.
        fd = os.open(f"{laptop.path}/{os.path.basename(there)}", os.O_RDONLY | os.O_NOATIME)
        try:
            time.sleep(2)  # setting up the watch drops the pages once
            self.assertEqual(os.pread(fd, 3, 0), b"old")
            with self.suspended(laptop):
                time.sleep(35)
                with open(there, "r+") as other:
                    other.write("new")
            wait_for("the new content", lambda: os.pread(fd, 3, 0) == b"new", 5)
        finally:
            os.close(fd)


if __name__ == "__main__":
    harness.main()
