"""A laptop syncs with a server and leaves. It works on while the server merges that with a desktop's work."""

import collections
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

SERVER, DESKTOP, LAPTOP = 1, 2, 3

# Each case starts with a file `f`. `merged` and `final` are the output of LIST.
Case = collections.namedtuple("Case", "on_desktop on_laptop merged after_leaving final")
LIST = "find * -type f -exec grep -H . {} + | sed 's/.conflict-[^:/]*/~/' | LC_ALL=C sort"
CASES = {
    "write": Case("echo edit > f", "chmod 600 f", "f:edit", "rm f", "f:edit"),
    "append": Case("echo d >> f", "echo l >> f", "f:base f:d f:l", "rm f", "f:base f:d f:l"),
    "rename": Case("mv f kept", "echo edit > f", "kept:edit", "rm f", "kept:edit"),
    "winner": Case("echo d > t", "echo l > t", "f:base t:l t~:d", "mv t f", "f:l t:d"),
    "loser": Case("mkdir t", "echo l > t", "f:base t~:l", "mv t f", "f:l"),
    "union": Case("mkdir d; echo d > d/own", "mkdir d; echo l > d/t", "d/own:d d/t:l f:base",
                  "echo more >> d/t; rm d/t", "d/own:d f:base"),
    "subdirectory": Case("mkdir d", "mkdir -p d/t; echo l > d/t/g", "d/t/g:l f:base",
                         "mv d/t d/done", "d/done/g:l f:base"),
}


class LateChanges(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(3)
        self.addCleanup(self.machines.close)

    def run_step(self, machine, step):
        for name, case in CASES.items():
            self.machines.shell(machine, name, getattr(case, step))

    def listings(self, machine):
        return {name: " ".join(self.machines.shell(machine, name, LIST).split()) for name in CASES}

    def await_listings(self, machine, step):
        expected = {name: getattr(case, step) for name, case in CASES.items()}
        eventually(lambda: self.assertEqual(self.listings(machine), expected))

    def test_a_deletion_or_rename_affects_only_what_the_laptop_has_seen(self):
        self.maxDiff = None
        for name in CASES:
            self.machines.shell(SERVER, "", f"mkdir {name}; echo base > {name}/f")
        with self.machines.apart():
            self.run_step(DESKTOP, "on_desktop")
            self.run_step(LAPTOP, "on_laptop")
            self.machines.network.reconnect([SERVER, LAPTOP])
            eventually(lambda: self.assertEqual(self.listings(SERVER), self.listings(LAPTOP)))
            self.machines.separate()
            self.run_step(LAPTOP, "after_leaving")
            self.machines.network.reconnect([SERVER, DESKTOP])
            self.await_listings(SERVER, "merged")
        for machine in self.machines.all:
            self.await_listings(machine, "final")


if __name__ == "__main__":
    harness.main()
