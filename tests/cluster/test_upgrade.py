"""Today's programs replace those of an earlier release. Nothing is lost, and the two work together only if
they have the same protocol number.

A test is skipped unless KVFS_RELEASES has the programs of its release; releases.py builds them."""

import glob
import os
import shutil
import unittest
from unittest import mock

import cluster_harness  # noqa: F401
import harness
import test_joining
from cluster_harness import Cluster, read, run, wait_for, write
from releases import programs_of


class Servers(unittest.TestCase):
    def test_from_0_1(self):
        self.upgrade_from("0.1")

    def test_from_0_3(self):
        self.upgrade_from("0.3")

    def test_from_0_5(self):
        self.upgrade_from("0.5")

    def test_from_0_6_one_node_at_a_time(self):
        old = programs_of("0.6")
        cluster = Cluster(3)
        self.addCleanup(cluster.close)
        cluster.previous, cluster.old_nodes = old, {1, 2, 3}
        cluster.start_all().wait_until_all_count()
        with mock.patch.object(harness, "BIN", old):
            mount = cluster.mount("old")
        for node in (1, 2, 3):
            cluster.stop(node)
            write(os.path.join(mount.path, str(node)), f"without {node}" * 9999)
            cluster.old_nodes.remove(node)
            cluster.start(node).wait_until_all_count()
            cluster.admin(node, "wait-converged")
        new = cluster.mount("new")
        for node in (1, 2, 3):
            self.assertEqual(read(os.path.join(new.path, str(node))), f"without {node}" * 9999)
        mount.stop()
        new.stop()

    def upgrade_from(self, version):
        old = programs_of(version)
        cluster = Cluster(3)
        self.addCleanup(cluster.close)
        cluster.previous, cluster.old_nodes = old, {1, 2, 3}
        cluster.start_all()
        with mock.patch.object(harness, "BIN", old):
            mount = cluster.mount("old")
        write(os.path.join(mount.path, "file"), version)
        mount.stop()
        self.assertRaisesRegex(AssertionError, "runs an older kvfs", cluster.mount, "too-early")
        for node in (1, 2, 3):
            cluster.stop(node)

        cluster.old_nodes = {3}  # as if the operator had forgotten it
        cluster.start_all()
        wait_for("the warning", lambda: "Upgrade node 3" in cluster.admin(1, "status", check=False), 60)
        cluster.stop(3)
        cluster.old_nodes = set()
        cluster.start(3).wait_until_all_count()
        self.assertNotIn("Upgrade", cluster.admin(1, "status", check=False))
        mount = cluster.mount("new")
        self.assertEqual(read(os.path.join(mount.path, "file")), version)
        mount.stop()

        cluster.stop(3)
        cluster.old_nodes = {3}
        self.assertRaisesRegex(AssertionError, "format 6", cluster.start, 3)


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


class LocalFirstFrom06(OldHousehold):
    version = "0.6"

    def test_upgraded_machine_keeps_syncing_with_the_others(self):
        self.join(3, self.invite())
        write(self.path(1, "both"), "old")
        self.assert_one_tree()
        self.network.partition([1], [2], [3])
        for machine in (1, 2):
            write(self.path(machine, "both"), f"by {machine}")
        self.lose(1)
        self.start(1, harness.BIN)
        self.network.heal()
        for machine in (1, 2, 3):
            write(self.path(machine, f"from-{machine}"), str(machine) * 99999)
        self.assert_one_tree()
        self.assertEqual(sorted(map(read, glob.glob(self.path(3, "both*")))), ["by 1", "by 2"])
        self.assertEqual(len(glob.glob(self.path(3, "from-*"))), 3)


class LocalFirstFrom05(OldHousehold):
    version = "0.5"

    def test_each_machine_is_upgraded_alone_while_the_others_have_unsent_work(self):
        self.join(3, self.invite())
        write(self.path(1, "both"), "old")
        self.assert_one_tree()
        self.network.partition([1], [2], [3])
        for machine in (1, 2):
            write(self.path(machine, f"unsent-{machine}"), "before the upgrade" * 9999)
        self.programs[1] = harness.BIN
        self.assertIn("still runs an older kvfs", self.kvfs(1, "status", self.path(1), code=1).stderr)
        self.lose(1)  # today's command ends the old daemon
        self.start(1, harness.BIN)
        self.network.heal()
        for machine in (1, 2):
            write(self.path(machine, "both"), f"by {machine}")
            write(self.path(machine, f"only-{machine}"), "apart")
        self.assert_syncs(2, 3, 60)
        for name in ("laptop", "tablet"):
            wait_for(f"the warning about {name}", lambda: f"Upgrade {name} to kvfs" in self.status(1), 60)
        self.kvfs(1, "status", self.path(1), code=2)
        self.kvfs(1, "sync", self.path(1), "--timeout=1", code=2)
        self.assertEqual({"only-2", "unsent-2"} & set(os.listdir(self.path(1))), set())

        self.lose(2)
        self.start(2, harness.BIN)
        self.assert_syncs(2, 1, 60)
        self.assertNotIn("Upgrade laptop", self.status(1))
        write(self.path(3, "only-3"), "apart")
        self.lose(3)
        self.start(3, harness.BIN)
        self.assert_one_tree()
        self.assertEqual(sorted(map(read, glob.glob(self.path(3, "both*")))), ["by 1", "by 2"])
        self.assertEqual([read(self.path(3, f"unsent-{machine}")) for machine in (1, 2)],
                         ["before the upgrade" * 9999] * 2)
        self.assertEqual([read(self.path(1, f"only-{machine}")) for machine in (1, 2, 3)], ["apart"] * 3)
        self.assertIn("no problems", self.admin(1, "fsck").stdout)
        self.assertNotIn("cannot sync", self.kvfs(1, "status", self.path(1)).stdout)
        self.lose(3)
        self.assertIn("format 6", self.start(3, self.old, code=1).stderr)

    def test_token_stays_valid_until_the_inviter_is_upgraded(self):
        token = self.invite()
        self.programs[3] = harness.BIN
        self.assertIn("runs an older kvfs", self.join(3, token, code=1).stderr)
        self.lose(1)
        self.start(1, harness.BIN)
        self.lose(2)
        self.start(2, harness.BIN)
        self.join(3, token)
        self.assert_syncs(3, 1, 60)


class LocalFirstFrom03(LocalFirstFrom05):
    version = "0.3"
    test_token_stays_valid_until_the_inviter_is_upgraded = None  # its tokens share one key, and have ended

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
