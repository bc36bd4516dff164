"""Writes to open files become durable when the writers pause, and show elsewhere no sooner for it."""

import contextlib
import os
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually
from volatile_disk import VolatileDisk

# Buffers are committed for their age after 2.5 s at the earliest.
AGE_SECONDS = 2.5


class PowerCut(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(1)
        self.addCleanup(self.machines.close)
        self.machines.run(1, "kvfs", "umount", self.machines.path(1))
        self.disk = VolatileDisk(self, str(self.machines.base / "disk"))
        self.data, self.top = f"{self.disk.path}/data", self.machines.base / "folder"
        self.top.mkdir()
        self.mount()

    def mount(self):
        self.machines.run(1, "kvfs", "mount", "--replace", "--data", self.data, self.top)

    def check_open_files_survive(self, names):
        for name in names:
            (self.top / name).write_bytes(b"old")
        content = os.urandom(200_000)
        self.disk.sync()

        def write():
            for name in names:
                os.write(os.open(self.top / name, os.O_WRONLY), content)

        with harness.Holder(write):
            time.sleep(1)  # it cannot be polled: looking takes the power away
            killed = harness.kill_all(self.data)
            harness.wait_for("the daemon to end", lambda: all(map(harness.has_ended, killed)))
        self.disk.cut_power()
        self.mount()
        self.assertEqual([name for name in names if (self.top / name).read_bytes() != content], [])

    # A busy machine may miss the second, so these try again.
    def test_standalone(self):
        eventually(lambda: self.check_open_files_survive(["file"]))

    def test_local_first(self):
        self.machines.run(1, "kvfs", "invite", self.top)
        (self.top / ".kvfsignore").write_text("local\n")
        eventually(lambda: self.check_open_files_survive(["shared", "local"]))


class OtherMachine(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)

    def assert_arrives(self, name, content):
        eventually(lambda: self.assertTrue(self.machines.path(2, name).read_bytes() == content))

    def test_short_pause_shows_no_half_file(self):
        old, half = os.urandom(600_000), os.urandom(200_000)
        before = {"new": None, "overwritten": old, "patched": old}
        for name in ("overwritten", "patched"):
            self.machines.path(1, name).write_bytes(old)
        self.machines.converge()
        began = time.monotonic()
        with contextlib.ExitStack() as stack:
            files = [stack.enter_context(self.machines.path(1, name).open(mode, buffering=0))
                     for name, mode in zip(before, ("wb", "wb", "r+b"))]
            for _ in range(3):
                for file in files:
                    file.write(half)
                time.sleep(0.6)
                paths = {name: self.machines.path(2, name) for name in before}
                shown = {name: path.read_bytes() if path.exists() else None for name, path in paths.items()}
                self.assertTrue(shown == before or time.monotonic() - began > AGE_SECONDS)
        for name in before:
            self.assert_arrives(name, 3 * half)
        self.machines.converge()
        self.assertEqual(self.machines.conflicts(1), [])

    def test_file_that_stays_open_keeps_flowing(self):
        with self.machines.path(1, "log").open("wb", buffering=0) as log:
            def has_arrived():
                log.write(b"line\n")
                time.sleep(0.4)
                return self.machines.path(2, "log").exists() and self.machines.path(2, "log").read_bytes()

            harness.wait_for("the first lines", has_arrived)

    def test_rename_after_a_pause_brings_the_content(self):
        with self.machines.path(1, "new").open("wb", buffering=0) as file:
            file.write(b"whole")
            time.sleep(0.6)
            os.rename(self.machines.path(1, "new"), self.machines.path(1, "final"))
            harness.wait_for("the name", self.machines.path(2, "final").exists)
            self.assertEqual(self.machines.path(2, "final").read_bytes(), b"whole")


if __name__ == "__main__":
    harness.main()
