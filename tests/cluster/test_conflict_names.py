"""The commands that report on a conflict escape control characters in the name of its file."""

import os
import unittest

import cluster_harness  # noqa: F401
import harness
from cluster_harness import binary, run, wait_for, write
from test_command_line import ESCAPED, NAME
from test_machines import Machines


class ConflictNames(unittest.TestCase):
    def assert_escaped(self, *words: str) -> None:
        done = run([binary("kvfs-admin"), *words], check=False)
        self.assertEqual(done.returncode, 0, ascii(done.stdout))
        self.assertIn(ESCAPED, done.stdout)
        self.assertNotRegex(done.stdout, r"[^\n -~]|(?m:^forged)")

    def test_names_are_escaped(self) -> None:
        machines = Machines(2)
        self.addCleanup(harness.tear_down, machines.base)
        names = (NAME + "1", NAME + "2")
        machines.start(1)
        machines.start(2, "--join", machines.addresses[0])
        machines.wait_until_all_keep_everything(1, (1, 2))
        for name in names:
            write(machines.path(1, name), "base")
        machines.admin(1, "wait-converged")
        machines.mounts[1].stop()
        for name in names:
            write(machines.path(1, name), "one")
        machines.mounts[0].stop()
        machines.start(2)
        for name in names:
            write(machines.path(2, name), "two")
        machines.start(1)
        root = machines.path(1)
        wait_for("two conflict copies", lambda: sum(".conflict-" in n for n in os.listdir(root)) == 2, 120)
        machines.admin(1, "wait-converged")

        first, second = (machines.path(1, name) for name in names)
        self.assert_escaped("conflicts", "list", root)
        self.assert_escaped("conflicts", "show", first)
        for command in ("explain", "trace", "wait-converged"):
            self.assert_escaped(command, first)
        self.assert_escaped("conflicts", "resolve", "--newest", first)
        self.assert_escaped("conflicts", "resolve", "--merge", "true", second)


if __name__ == "__main__":
    harness.main()
