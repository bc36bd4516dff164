"""Nodes of each earlier release are replaced by today's, one after the other, and one goes back.
Mounts of both versions work all the time, until `kvfs-admin upgrade` locks the old one out.

A test is skipped unless KVFS_RELEASES has the programs of its release; releases.py builds them."""

import json
import os
import unittest
from unittest import mock

import cluster_harness  # noqa: F401
import harness
import test_joining
from cluster_harness import Cluster, run, wait_for, write
from releases import programs_of
from test_trouble import Worker


def own_version():
    return run([harness.binary("kvfs"), "--version"]).stdout.split()[1]


class Upgrade(unittest.TestCase):
    def test_from_0_1(self):
        self.assert_upgrade_locks_out(self.one_node_after_the_other("0.1"))

    def test_from_0_2(self):
        self.assert_upgrade_locks_out(self.one_node_after_the_other("0.2"))

    def test_from_0_3(self):
        self.assert_upgrade_locks_out(self.one_node_after_the_other("0.3"))

    def one_node_after_the_other(self, version):
        """Returns the old mount, which still runs."""
        self.version = version
        self.cluster = Cluster(3)
        self.addCleanup(harness.tear_down, self.cluster.base)
        self.cluster.previous = programs_of(version)
        self.cluster.old_nodes = {1, 2, 3}
        self.cluster.start_all()
        with mock.patch.object(harness, "BIN", self.cluster.previous):
            old_mount = self.cluster.mount("old")
        new_mount = self.cluster.mount("new")
        workers = [Worker(os.path.join(old_mount.path, "old")),
                   Worker(os.path.join(new_mount.path, "new"))]
        for worker in workers:
            self.addCleanup(worker.stop.set)
            os.mkdir(worker.directory)
            worker.start()
        for node in (1, 2, 3):
            self.exchange(node, workers)
        self.exchange(3, workers)  # whoever regrets it may go back
        self.exchange(3, workers)
        for worker in workers:
            worker.stop.set()
        for worker, other in zip(workers, (new_mount, old_mount)):
            worker.join(60)
            self.assertIsNone(worker.failure)
            self.assertGreater(len(worker.took), 300)
            number = 0
            for folder, _, names in os.walk(worker.directory):
                for name in names:
                    with open(os.path.join(folder, name)) as file:
                        self.assertEqual(file.read(), os.path.join(folder, name))
                    number += 1
            # The mount of the other version reads the same.
            harness.compare_trees(self, worker.directory,
                                  os.path.join(other.path, os.path.basename(worker.directory)),
                                  times=False)
            harness.log(f"{number} files written while nodes were exchanged; longest operation "
                        f"{max(took for _, took in worker.took):.1f} s")
        new_mount.stop()
        self.cluster.admin(1, "wait-converged")
        return old_mount

    def assert_upgrade_locks_out(self, old_mount):
        self.assertEqual(json.loads(self.cluster.admin(1, "upgrade", "--json"))["level"], 3)
        self.assertRaises(OSError, os.mkdir, os.path.join(old_mount.path, "refused"))
        self.assertIn("refused a client", "".join(self.cluster.tail(node) for node in (1, 2, 3)))
        old_mount.kill()
        with mock.patch.object(harness, "BIN", self.cluster.previous):
            self.assertRaisesRegex(AssertionError, "too old", old_mount.start)
            self.assertIn("too old", self.cluster.admin(2, "status", check=False))
        self.cluster.old_nodes = {3, 4}
        self.assertRaisesRegex(AssertionError, "too old", self.cluster.join, 4)
        self.cluster.stop(3)
        self.assertRaisesRegex(AssertionError, "format 5|feature level 3", self.cluster.start, 3)
        for node in (1, 2):
            self.cluster.stop(node)

    def exchange(self, node, workers):
        self.cluster.stop(node)
        self.cluster.old_nodes ^= {node}
        self.cluster.start(node)
        # As the recipe says: the next one when all replicas are reachable again.
        wait_for("the cluster to be whole", lambda: "all replicas of all partitions are reachable"
                 in run([harness.binary("kvfs-admin"), "status", "--peer", self.cluster.addresses[1],
                         "--cluster", self.cluster.name], check=False).stdout, 60)
        versions = [f"{self.version}.0" if one in self.cluster.old_nodes else own_version()
                    for one in (1, 2, 3)]
        wait_for(f"the versions {versions}", lambda: versions == [
            one["version"] for one in json.loads(self.cluster.admin(1, "members", "--json"))["nodes"]])
        for worker in workers:
            done = len(worker.took)
            wait_for("work to go on", lambda: len(worker.took) > done + 100 or worker.failure, 30)
            self.assertIsNone(worker.failure)


class OldHousehold(test_joining.Household):
    """Machines 1 and 2 run `version`, and have joined."""

    count = 3
    version = None

    def setUp(self):
        self.old = programs_of(self.version)
        self.programs = dict.fromkeys((1, 2, 3), self.old)
        super().setUp()
        self.join(2, self.invite())

    def start(self, machine, programs, code=0):
        self.programs[machine] = programs
        return self.kvfs(machine, "mount", self.path(machine), code=code)

    def features(self, machine):
        return json.loads(self.admin(machine, "status", "--json", code=None).stdout)["cluster"]["features"]

    def assert_one_tree(self):
        for machine in (1, 2, 3):
            wait_for("the sync", lambda: self.kvfs(machine, "sync", self.path(machine), code=None).returncode == 0)
        self.admin(1, "wait-converged", "--timeout", "100")
        for machine in (2, 3):
            harness.compare_trees(self, self.path(1), self.path(machine), times=False)

    def one_machine_after_the_other_while_the_rest_write(self):
        self.programs[3] = harness.BIN
        self.join(3, self.invite())
        for step, (machine, programs) in enumerate(((1, harness.BIN), (1, self.old), (2, harness.BIN),
                                                    (1, harness.BIN))):
            workers = [Worker(self.path(other, f"{step}-{other}")) for other in {1, 2, 3} - {machine}]
            for worker in workers:
                self.addCleanup(worker.stop.set)
                os.mkdir(worker.directory)
                worker.start()
            self.lose(machine)
            self.start(machine, programs)
            for worker in workers:
                worker.stop.set()
                worker.join(60)
                self.assertIsNone(worker.failure)
            self.assert_one_tree()
            self.assertIn("no problems", self.admin(machine, "fsck").stdout)


class LocalFirstFrom03(OldHousehold):
    version = "0.3"

    def test_one_machine_after_the_other_while_the_rest_write(self):
        self.one_machine_after_the_other_while_the_rest_write()
        workers = [Worker(self.path(machine, f"upgrade-{machine}")) for machine in (1, 2, 3)]
        for worker in workers:
            self.addCleanup(worker.stop.set)
            os.mkdir(worker.directory)
            worker.start()
        self.admin(1, "upgrade")
        for machine, worker in enumerate(workers, 1):
            wait_for("the new level", lambda machine=machine: self.features(machine)["level"] == 3)
            done = len(worker.took)
            wait_for("work to go on", lambda one=worker, done=done: len(one.took) > done + 1000 or one.failure)
        for worker in workers:
            worker.stop.set()
            worker.join(60)
            self.assertIsNone(worker.failure)
        self.assert_one_tree()
        self.assertIn("no problems", self.admin(1, "fsck").stdout)


class LocalFirstFrom02(OldHousehold):
    version = "0.2"

    def test_one_machine_after_the_other_while_the_rest_write(self):
        self.one_machine_after_the_other_while_the_rest_write()
        self.assertEqual(self.features(1)["level"], 1)

    def test_the_level_rises_although_two_machines_never_meet(self):
        self.lose(1)
        self.start(1, harness.BIN)
        self.assert_syncs(2, 1)
        self.join(3, self.invite())
        self.lose(3)
        self.assertIn("node 3 (tablet), last seen with kvfs 0.2.0",
                      " ".join(self.admin(1, "upgrade").stdout.split()))
        self.assert_syncs(2, 1)
        self.lose(2)
        self.start(2, harness.BIN)
        wait_for("the consent", lambda: len(self.features(1)["waiting_for"]) == 1)
        self.lose(2)
        self.assertIn("format 5", self.start(2, self.old, code=1).stderr)

        self.lose(1)
        self.start(3, self.old)
        write(self.path(3, "late"), "written by 0.2")
        self.lose(3)
        for machine in (1, 3):
            self.start(machine, harness.BIN)
        wait_for("the new level", lambda: self.features(1)["level"] == 3)
        wait_for("the file", lambda: test_joining.content(self.path(1, "late")) == "written by 0.2")
        self.programs[2] = self.old
        refused = self.kvfs(2, "join", self.invite(), self.path(2), "--data", self.data(2) + "2", code=1)
        self.assertIn("too old", refused.stderr)
        self.start(2, harness.BIN)
        self.assert_one_tree()


if __name__ == "__main__":
    harness.main()
