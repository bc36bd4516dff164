"""Nodes of an earlier release are replaced by today's, one after the other, and one goes back, while mounts
of both versions work. Where a release is too old for that, nothing is lost.

A test is skipped unless KVFS_RELEASES has the programs of its release; releases.py builds them."""

import glob
import json
import os
import shutil
import unittest
from unittest import mock

import cluster_harness  # noqa: F401
import harness
import test_joining
from cluster_harness import Cluster, read, run, wait_for, write
from releases import programs_of
from test_trouble import Worker


def own_version():
    return run([harness.binary("kvfs"), "--version"]).stdout.split()[1]


class Upgrade(unittest.TestCase):
    def test_from_0_1(self):
        self.all_nodes_at_once("0.1")

    def test_from_0_2(self):
        self.all_nodes_at_once("0.2")

    def test_from_0_3(self):
        self.assert_upgrade_locks_out(self.one_node_after_the_other("0.3"))

    def test_from_0_4(self):
        self.one_node_after_the_other("0.4").stop()

    def start_old_cluster(self, version):
        """Returns a mount of that version."""
        self.version = version
        self.cluster = Cluster(3)
        self.addCleanup(harness.tear_down, self.cluster.base)
        self.cluster.previous = programs_of(version)
        self.cluster.old_nodes = {1, 2, 3}
        self.cluster.start_all()
        with mock.patch.object(harness, "BIN", self.cluster.previous):
            return self.cluster.mount("old")

    def all_nodes_at_once(self, version):
        old_mount = self.start_old_cluster(version)
        write(os.path.join(old_mount.path, "file"), version)
        old_mount.stop()
        for node in (1, 2, 3):
            self.cluster.stop(node)
        self.cluster.old_nodes = set()
        self.cluster.start_all()
        new_mount = self.cluster.mount("new")
        self.assertEqual(read(os.path.join(new_mount.path, "file")), version)
        new_mount.stop()
        with mock.patch.object(harness, "BIN", self.cluster.previous):
            self.assertRaisesRegex(AssertionError, "too old", old_mount.start)

    def one_node_after_the_other(self, version):
        """Returns the old mount, which still runs."""
        old_mount = self.start_old_cluster(version)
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
        self.assertEqual(json.loads(self.cluster.admin(1, "upgrade", "--json"))["level"], 4)
        self.assertRaises(OSError, os.mkdir, os.path.join(old_mount.path, "refused"))
        self.assertIn("refused a client", "".join(self.cluster.tail(node) for node in (1, 2, 3)))
        old_mount.kill()
        with mock.patch.object(harness, "BIN", self.cluster.previous):
            self.assertRaisesRegex(AssertionError, "too old", old_mount.start)
            self.assertIn("too old", self.cluster.admin(2, "status", check=False))
        self.cluster.old_nodes = {3, 4}
        self.assertRaisesRegex(AssertionError, "too old", self.cluster.join, 4)
        self.cluster.stop(3)
        self.assertRaisesRegex(AssertionError, "format 5|feature level [34]", self.cluster.start, 3)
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

    def assert_one_tree(self):
        for machine in (1, 2, 3):
            wait_for("the sync", lambda: self.kvfs(machine, "sync", self.path(machine), code=None).returncode == 0)
        self.admin(1, "wait-converged", "--timeout", "100")
        for machine in (2, 3):
            harness.compare_trees(self, self.path(1), self.path(machine), times=False)


class LocalFirstFrom04(OldHousehold):
    version = "0.4"

    def test_one_machine_after_the_other_while_the_rest_write(self):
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

    def test_each_machine_converts_alone_and_names_those_that_are_too_old(self):
        self.join(3, self.invite())
        write(self.path(1, "both"), "old")
        self.assert_one_tree()
        self.lose(2)
        write(self.path(1, "unsent"), "before the conversion")
        self.lose(1)
        self.start(1, harness.BIN)
        self.start(2, self.old)
        for machine in (1, 2):
            write(self.path(machine, "both"), f"by {machine}")
            write(self.path(machine, f"only-{machine}"), "apart")
        self.assert_syncs(2, 3)
        status = " ".join(self.kvfs(1, "status", self.path(1), code=None).stdout.split())
        self.assertRegex(status, r"cannot sync with node 2 \(laptop\).*node 3 \(tablet\)")
        self.assertEqual(os.listdir(self.path(1)).count("only-2"), 0)

        self.lose(2)
        self.start(2, harness.BIN)
        self.assert_syncs(2, 1)
        self.assertNotIn("cannot sync with node 2", self.kvfs(1, "status", self.path(1), code=None).stdout)
        write(self.path(3, "only-3"), "apart")
        self.lose(3)
        self.start(3, harness.BIN)
        self.assert_one_tree()
        self.assertEqual(sorted(map(read, glob.glob(self.path(3, "both*")))), ["by 1", "by 2"])
        self.assertEqual(read(self.path(3, "unsent")), "before the conversion")
        self.assertEqual([read(self.path(1, f"only-{machine}")) for machine in (1, 2, 3)], ["apart"] * 3)
        self.assertIn("no problems", self.admin(1, "fsck").stdout)
        self.assertNotIn("cannot sync", self.kvfs(1, "status", self.path(1)).stdout)
        self.lose(3)
        self.assertRegex(self.start(3, self.old, code=1).stderr, "format 5|feature level [34]")

    def test_store_that_is_too_full_to_convert_stays_as_it_was(self):
        run(["mount", "-t", "tmpfs", "-o", "size=400M", "tmpfs", self.home(3)])
        self.addCleanup(run, ["umount", "-l", self.home(3)])
        self.join(3, self.invite())
        for number in range(4000):
            write(self.path(3, str(number)), os.urandom(2000).hex())
        self.assert_one_tree()
        self.lose(3)
        filler = os.path.join(self.home(3), "filler")
        run(["fallocate", "-l", str(shutil.disk_usage(self.home(3)).free - (30 << 20)), filler])
        self.assertRegex(self.start(3, harness.BIN, code=1).stderr, r"needs \d+ MiB .* free some space")
        self.start(3, self.old)
        self.assertEqual(len(os.listdir(self.path(3))), 4000)
        self.lose(3)
        os.unlink(filler)
        self.assertIn("converting the store", self.start(3, harness.BIN).stderr)
        harness.compare_trees(self, self.path(1), self.path(3), times=False)
        self.lose(3)


class LocalFirstFrom02(LocalFirstFrom03):
    version = "0.2"


if __name__ == "__main__":
    harness.main()
