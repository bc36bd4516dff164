"""Machines that have nothing to do, or are paused, send nothing and are back at once."""

import json
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import network
from joined_machines import JoinedMachines, eventually


class Machines(unittest.TestCase):
    def start(self, count, make_network=network.Network):
        self.machines = JoinedMachines(count, make_network)
        self.network = self.machines.network
        self.addCleanup(self.machines.close)

    def kvfs(self, machine, command, *words, code=0):
        done = self.machines.run(machine, "kvfs", command, self.machines.path(machine), *words, code=code)
        return done.stdout + done.stderr

    def await_quiet(self):
        def check():
            before = sum(map(self.network.received, self.machines.all))
            time.sleep(5)
            self.assertLess(sum(map(self.network.received, self.machines.all)) - before, 800)

        eventually(check, 120)

    def assert_arrives(self, name, reader):
        eventually(lambda: self.assertEqual(self.machines.path(reader, name).read_text(), name), 30)

    def save(self, writer, name):
        self.machines.path(writer, name).write_text(name)


class Resting(Machines):
    def test_link_returns_unannounced(self):
        self.start(2)
        self.machines.separate()
        self.save(1, "apart")
        self.await_quiet()
        self.network.heal()
        self.assert_arrives("apart", 2)

    def test_machine_changes_its_address(self):
        self.start(2)
        self.network.readdress(2, None)
        self.save(1, "moved")
        self.await_quiet()
        self.network.readdress(2, 77)
        self.assert_arrives("moved", 2)

    def test_two_machines_behind_nat(self):
        def make_network(count):
            made = network.Network(count)
            made.put_behind_nat(2)
            made.put_behind_nat(3)
            return made

        self.start(3, make_network)
        for writer, reader in ((1, 2), (2, 3)):
            self.await_quiet()
            self.save(writer, f"from {writer}")
            self.assert_arrives(f"from {writer}", reader)


class Pausing(Machines):
    def test_pause_outlasts_a_restart(self):
        self.start(2)
        self.kvfs(1, "pause")
        for restarts in (True, False):
            self.save(1, "here")
            self.save(2, "there")
            self.machines.shell(1, "", "flock here true")
            self.assertIn("paused", self.kvfs(1, "status"))
            self.assertTrue(json.loads(self.kvfs(1, "sync", "--json", code=2))["is_paused"])
            sockets = self.machines.run(1, "ss", "-Htn", "state", "established").stdout
            self.assertNotIn(self.network.address(2), sockets)
            self.assertFalse(self.machines.path(1, "there").exists())
            if restarts:
                self.kvfs(1, "umount")
                self.machines.mount(1)
        self.kvfs(1, "resume")
        self.assert_arrives("there", 1)
        self.assert_arrives("here", 2)
        eventually(lambda: self.assertIn("*:", self.machines.run(1, "ss", "-Htln").stdout), 10)

    def test_paused_mount_outlives_its_wait_for_the_other_machines(self):
        self.start(2)
        self.kvfs(2, "pause")
        self.kvfs(2, "umount")
        self.machines.mount(2)
        # A new daemon asks the others for their layouts for 4 s. A crash would break the descriptor.
        self.machines.shell(2, "", "exec 3> f; for i in 1 2 3 4 5 6; do echo $i >&3; sleep 1; done")
        self.assertEqual(self.machines.path(2, "f").read_text().split(), list("123456"))

    def test_standalone_mount_has_nothing_to_pause(self):
        self.start(1)
        self.assertIn("not shared", self.kvfs(1, "pause", code=1))


if __name__ == "__main__":
    harness.main()
