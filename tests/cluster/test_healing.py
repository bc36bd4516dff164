"""A machine that is a node and a mount works offline and comes back. While its link returns it
never reads anything older than it wrote, and never conflicts with itself, even if it restarts."""

import json
import os
import time
import unittest

import cluster_harness
import harness
import network
from cluster_harness import binary, read, run, wait_for, write

ROUNDS = 4 if harness.LONG else 1
# The faults depend on which replica a partition prefers, so each round uses several directories.
DIRECTORIES = [f"dir{number}" for number in range(6)]
AWAY, HOME = 1, 2


class Healing(unittest.TestCase):
    """Two machines: neither has a majority alone, so both write to branches of their own."""

    def setUp(self):
        self.network = network.Network(2)
        self.addCleanup(self.network.close)
        base = cluster_harness.make_base()
        self.addCleanup(harness.tear_down, base)
        self.cluster = os.path.basename(base)
        self.mounts = {machine: harness.Mount(base=os.path.join(base, f"m{machine}"),
                                              on=self.network.on(machine))
                       for machine in (AWAY, HOME)}
        self.start(HOME)
        self.start(AWAY, "--join", self.address(HOME))

        def has_joined():
            nodes = json.loads(self.admin("members", "--json"))["nodes"]
            moves = json.loads(self.admin("transfers", "--json"))
            return ([(node["code"], node["partitions"]) for node in nodes] == [("UN", 256)] * 2 and
                    not moves["in_transition"] and
                    all(node["in_transition"] is False for node in moves["nodes"]))

        wait_for("both machines to keep everything", has_joined, 120)
        self.written = {}
        for directory in DIRECTORIES:
            os.mkdir(self.path(AWAY, directory))
        self.write_everywhere("notes", "old")
        self.converge()

    def tearDown(self):
        for mount in self.mounts.values():
            mount.kill()

    def address(self, machine):
        return f"{self.network.address(machine)}:7101"

    def start(self, machine, *options):
        self.mounts[machine].start("--listen", self.address(machine), "--insecure", "--cluster",
                                   self.cluster, *options)

    def admin(self, *command):
        return run([*self.network.on(HOME), binary("kvfs-admin"), *command, "--peer",
                    self.address(HOME), "--cluster", self.cluster], timeout=180).stdout

    def converge(self):
        def is_merged():
            nodes = json.loads(self.admin("hints", "--json"))["nodes"]
            return [node.get("unmerged_keys") for node in nodes] == [0, 0]

        wait_for("all branches to be merged", is_merged, 60)
        self.admin("wait-converged", "--timeout", "120")

    def path(self, machine, *names):
        return os.path.join(self.mounts[machine].path, *names)

    def write_everywhere(self, name, text):
        for directory in DIRECTORIES:
            with open(self.path(AWAY, directory, name), "w") as file:
                file.write(text)
                file.flush()
                os.fsync(file.fileno())
        self.written[name] = text

    def work_apart(self, turn):
        self.network.partition([AWAY], [HOME])
        self.write_everywhere("notes", f"written while away, {turn}")
        self.write_everywhere(f"new{turn}", "made while away")
        for directory in DIRECTORIES:
            write(self.path(HOME, directory, f"other{turn}"), "made at home")

    def assert_shows_writes(self, machine):
        for directory in DIRECTORIES:
            names = {name for name in os.listdir(self.path(machine, directory))
                     if not name.startswith("other")}
            self.assertEqual(names, set(self.written), directory)
            for name, text in self.written.items():
                self.assertEqual(read(self.path(machine, directory, name)), text, directory)

    def watch_until_healed(self, turn):
        def is_healed():
            self.assert_shows_writes(AWAY)
            return all(f"other{turn}" in os.listdir(self.path(AWAY, directory))
                       for directory in DIRECTORIES)

        deadline = time.monotonic() + 60
        while not is_healed():
            self.assertLess(time.monotonic(), deadline, "the other machine's files do not appear")
            time.sleep(0.005)
        self.converge()
        self.assert_shows_writes(AWAY)

    def test_a_machine_reads_its_own_writes_while_its_link_returns(self):
        for turn in range(2 * ROUNDS):
            self.work_apart(turn)
            self.network.heal()
            self.watch_until_healed(turn)

    def test_a_machine_that_restarts_as_its_link_returns_does_not_conflict_with_itself(self):
        for turn, end in enumerate([harness.Mount.kill, harness.Mount.stop] * ROUNDS):
            self.work_apart(turn)
            end(self.mounts[AWAY])
            self.network.heal()
            self.start(AWAY)
            self.assert_shows_writes(AWAY)
            self.write_everywhere("notes", f"written after restart {turn}")
            self.watch_until_healed(turn)
            self.assert_shows_writes(HOME)


if __name__ == "__main__":
    harness.prepare()
    reason = network.missing()
    if reason:
        harness.log(f"SKIPPED: {reason}")
        raise SystemExit(harness.SKIP)
    harness.main()
