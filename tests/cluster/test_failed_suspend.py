"""A mount names the call that has made a suspend fail. The kernel's count of failures is a mock."""

import fcntl
import itertools
import os
import signal
import subprocess
import threading
import time
import unittest
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually


class FailedSuspend(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if not os.path.isdir("/sys/power"):
            raise unittest.SkipTest("the kernel has no power management")
        harness.run(["mount", "-t", "tmpfs", "tmpfs", "/sys/power"])
        os.mkdir("/sys/power/suspend_stats")
        cls.counter = os.open("/sys/power/suspend_stats/failed_freeze", os.O_CREAT | os.O_WRONLY)
        cls.addClassCleanup(os.close, cls.counter)
        cls.failures = itertools.count(3)
        cls.count_failure()
        cls.machines = JoinedMachines(2)
        cls.addClassCleanup(cls.machines.close)

    @classmethod
    def count_failure(cls):
        os.pwrite(cls.counter, b"%12d\n" % next(cls.failures), 0)

    def log(self, machine):
        return (self.machines.data(machine) / "kvfs.log").read_text()

    def start_waiter(self, path):
        waiter = subprocess.Popen(["flock", path, "true"])
        self.addCleanup(waiter.wait)
        self.addCleanup(waiter.kill)
        # The second argument of the call is LOCK_EX.
        eventually(lambda: self.assertEqual(
            Path(f"/proc/{waiter.pid}/syscall").read_text().split()[1:3], ["0x3", "0x2"]))
        time.sleep(1.5)  # so that the daemon has read the call, and counts it as long
        return waiter

    def test_lock_wait_is_named_only_if_a_suspend_failed_during_it(self):
        path = self.machines.path(1, "locked")

        def check(counts_late):
            waiter = self.start_waiter(path)
            if not counts_late:
                self.count_failure()
            waiter.send_signal(signal.SIGTERM)  # the freezer interrupts the call too
            waiter.wait()
            if counts_late:
                self.count_failure()
            eventually(lambda: self.assertRegex(
                self.log(1), f"suspend failed.* process {waiter.pid} was waiting for a file lock"), 3)

        with open(path, "w") as holder:
            fcntl.flock(holder, fcntl.LOCK_EX)
            innocent = self.start_waiter(path)
            innocent.terminate()
            innocent.wait()
            time.sleep(1)  # the daemon takes a second look at the count
            self.assertNotIn("file lock", self.log(1))
            for counts_late in (False, True):
                eventually(lambda: check(counts_late))

    def test_echo_is_named(self):
        def keep_failing():
            while not stop.wait(0.0002):
                self.count_failure()

        def check():
            name = f"file-{time.monotonic()}"
            self.machines.path(1, name).touch()
            self.assertIn("the daemon was raising a file event", self.log(2))

        stop = threading.Event()
        thread = threading.Thread(target=keep_failing)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(stop.set)
        os.listdir(self.machines.path(2))
        eventually(check)


if __name__ == "__main__":
    harness.main()
