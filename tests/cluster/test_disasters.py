"""The recipes of doc/operations/recovery.md for lost sites, lost majorities and bad disks."""

import errno
import glob
import json
import os
import select
import shutil
import subprocess
import time

from cluster_harness import CONTINUE, binary, run, wait_for, write
import harness
from network import Network
from operated_cluster import OperatedCluster, contents, fill
from test_machines import Machines


class Disasters(OperatedCluster):
    def make_strong(self):
        path = os.path.join(self.mount.path, "strong")
        os.mkdir(path)
        os.setxattr(path, "user.kvfs.consistency", b"strong")
        return path

    def recover(self, answer):
        return run([binary("kvfs-admin"), "recover", "--peer", self.cluster.addresses[1], "--cluster",
                    self.cluster.name], input=answer, check=False)

    def test_one_of_two_sites_is_lost(self):
        self.start(4, attributes={node: f"/datacentre={'east' if node < 3 else 'west'}"
                                  for node in (1, 2, 3, 4)})
        strong = self.make_strong()
        self.assertIn("nothing has to be forced", self.recover("yes\n").stdout)
        continuing = self.cluster.mount("continuing", options=CONTINUE)
        for node in (3, 4):
            self.cluster.kill(node)
        write(os.path.join(continuing.path, "dir0", "meanwhile"), "without a quorum")

        plan = self.ask(1, "recover", "--dry-run")
        self.assertEqual((plan["applied"], plan["lost"], plan["partitions_lost"]), (False, [3, 4], 0))
        refused = self.recover("no\n")
        self.assertEqual(refused.returncode, 1)
        self.assertIn("refused from now on: nodes 3, 4", refused.stdout)
        self.assertEqual(len(self.members(1)), 4)
        self.assertEqual(self.recover("yes\n").returncode, 0)

        self.assertEqual(self.members(2), {1: ("east", 256), 2: ("east", 256)})
        write(os.path.join(strong, "file"), "with a quorum")
        self.cluster.admin(1, "repair", check=False)
        self.cluster.admin(1, "wait-converged")
        self.cluster.admin(1, "fsck")
        expected = contents(self.mount.path)
        self.assertEqual(len(expected), 26)
        self.assertEqual(self.contents_of_a_new_mount(), expected)

    def test_majority_is_lost_and_one_of_it_is_salvaged(self):
        self.start(3)
        self.cluster.admin(1, "wait-converged")
        self.cluster.stop(1)
        everything = fill(self.mount.path, "late", 2)
        self.mount.stop()
        for node in (2, 3):
            self.cluster.stop(node)
        self.cluster.start(1)

        self.assertEqual(self.ask(1, "recover", "--yes")["partitions_at_risk"], 256)
        self.mount = self.cluster.mount("survivor")
        self.assertEqual(len(contents(self.mount.path)), 24)
        self.make_strong()
        self.stage(4)
        self.cluster.admin(1, "join", "4", "--wait")
        os.mkdir(os.path.join(self.mount.path, "second"))
        wait_for("the lost nodes to hold nothing up", lambda: run(
            ["setfattr", "-n", "user.kvfs.consistency", "-v", "strong", f"{self.mount.path}/second"],
            check=False).returncode == 0)

        returned = run(self.cluster.command(2), check=False, timeout=60)
        self.assertEqual(returned.returncode, 1)
        self.assertIn("declared this node lost", returned.stdout)
        self.assertEqual(sorted(self.members(1)), [1, 4])
        run([binary("kvfs-admin"), "salvage", self.cluster.data(2), "--yes"])
        salvaged = harness.Mount(base=os.path.join(self.cluster.base, "salvaged"), data=self.cluster.data(2))
        salvaged.start("--listen", self.cluster.addresses[2], "--cluster", self.cluster.name)
        self.assertEqual(contents(salvaged.path), everything)
        run([binary("kvfs"), "import", salvaged.path, self.mount.path])
        self.assertEqual(contents(self.mount.path), everything)

    def test_last_of_three_local_first_machines_carries_on(self):
        machines = Machines(3)
        self.addCleanup(harness.tear_down, machines.base)
        machines.start(1, "-o", "local_first")
        for machine in (2, 3):
            machines.start(machine, "--join", machines.addresses[0], "-o", "local_first")
        machines.wait_until_all_keep_everything(1, (1, 2, 3))
        fill(machines.path(2))
        run([binary("kvfs"), "sync", machines.path(2)])
        for mount in machines.mounts[1:]:
            mount.kill()
        expected = fill(machines.path(1), "alone")

        machines.admin(1, "recover", "--yes")
        machines.admin(1, "wait-converged", "--timeout", "60")
        os.mkdir(machines.path(1, "strong"))
        os.setxattr(machines.path(1, "strong"), "user.kvfs.consistency", b"strong")
        os.mkdir(machines.path(1, "strong", "below"))
        machines.mounts[0].remount()
        self.assertEqual((len(expected), contents(machines.path(1))), (48, expected))

    def test_restored_node_does_not_outvote_what_it_forgot(self):
        def restore(backup, data):
            os.rename(data, data + ".old")
            os.rename(backup, data)

        self.forget_a_write(restore)
        self.cluster.start(1).start(3)
        self.wait_for_state(1, "up", 3)
        self.assertEqual(self.recovering_partitions(1), 256)
        self.cluster.start(2)
        self.assert_write_is_back()

    def test_node_is_lost_while_another_recovers(self):
        expected = self.start(3)
        self.cluster.admin(1, "wait-converged")
        self.mount.stop()
        self.cluster.kill(3)
        self.cluster.stop(2)
        shutil.rmtree(self.cluster.data(2))
        self.cluster.start(2)
        self.wait_for_state(1, "up", 2)
        waited = self.cluster.admin(1, "wait-converged", "--timeout=0", "--json", check=False)
        self.assertEqual(json.loads(waited)["recovering"], 256)

        leave = [binary("kvfs-admin"), "leave", "3", "--wait", "--peer", self.cluster.addresses[1],
                 "--cluster", self.cluster.name]
        with subprocess.Popen(leave, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as leaving:
            try:
                self.assertTrue(select.select([leaving.stderr], [], [], 60)[0])
                self.assertRegex(leaving.stderr.readline(), "node [12] is waiting: ")
                plan = self.ask(1, "recover", "--yes")
                self.assertEqual(leaving.wait(60), 0)
            finally:
                leaving.kill()
        self.assertEqual((plan["lost"], plan["partitions_at_risk"]), ([3], 256))
        self.cluster.admin(1, "repair", check=False)
        self.cluster.admin(1, "wait-converged")
        self.assertEqual(self.contents_of_a_new_mount(), expected)

    def test_node_that_was_rolled_back_in_place_catches_up_first(self):
        def roll_back(backup, data):  # LOCK stays the same file, as in a disk image
            for path in set(glob.glob(f"{data}/*")) - {f"{data}/LOCK"}:
                os.remove(path)
            shutil.copytree(backup, data, dirs_exist_ok=True)

        self.forget_a_write(roll_back)
        self.cluster.start(2).start(1)
        wait_for("the log to say it", lambda: "rolled back" in self.cluster.tail(1))
        self.assertEqual(self.recovering_partitions(1), 256)
        self.cluster.start(3)
        self.assert_write_is_back()

    def recovering_partitions(self, node):
        status = wait_for("the status", lambda: self.cluster.admin(node, "status", "--json", check=False))
        return json.loads(status)["nodes"][node - 1]["suspect_partitions"]

    def assert_write_is_back(self):
        self.cluster.wait_until_all_count()
        self.cluster.admin(1, "wait-converged")
        self.cluster.stop(2)
        self.assertEqual(contents(os.path.join(self.cluster.mount("again").path, "strong")), self.expected)

    def forget_a_write(self, put_back):
        """Leaves all nodes stopped, node 1 put back to before a write that only node 2 has now."""
        self.start(3)
        strong = self.make_strong()
        self.cluster.admin(1, "wait-converged")
        self.cluster.stop(1)
        backup = self.cluster.data(1) + ".backup"
        shutil.copytree(self.cluster.data(1), backup)
        self.cluster.start(1).wait_until_all_count()
        self.cluster.stop(3)
        self.expected = fill(strong)  # only nodes 1 and 2 have this
        self.mount.stop()
        for node in (1, 2):
            self.cluster.stop(node)
        put_back(backup, self.cluster.data(1))

    def damage(self, node, pattern):
        """Overwrites 16 bytes near the start of the store's files with such names."""
        paths = glob.glob(os.path.join(self.cluster.data(node), pattern))
        self.assertTrue(paths)
        for path in paths:
            with open(path, "r+b") as file:
                file.seek(os.path.getsize(path) // 2 if pattern == "*.sst" else 20)
                file.write(b"#" * 16)

    def assert_is_rebuilt(self, node, expected):
        wait_for("the new store", lambda: "filling a new store" in self.cluster.tail(node), 60)
        self.cluster.wait_until_all_count()
        self.cluster.admin(node, "wait-converged")
        self.cluster.admin(node, "scrub")
        self.assertTrue(os.path.exists(os.path.join(self.cluster.data(node), "damaged", "FORMAT")))
        self.cluster.stop(node)
        self.cluster.start(node).stop(3)
        self.assertEqual(self.contents_of_a_new_mount(), expected)

    def test_node_with_a_damaged_table_is_rebuilt_when_all_others_are_up(self):
        expected = self.start(3)
        self.cluster.admin(1, "wait-converged")
        self.cluster.stop(1)
        self.cluster.start(1).wait_until_all_count()  # a start writes the log into a table
        for node in (3, 1):
            self.cluster.stop(node)
        self.damage(1, "*.sst")
        self.cluster.start(3).start(1, options=("--scrub-interval", "1"))
        self.assert_is_rebuilt(1, expected)

    def test_store_that_does_not_open_is_rebuilt_once_and_only_from_all_others(self):
        expected = self.start(3)
        self.cluster.admin(1, "wait-converged")
        for node in (1, 3):
            self.cluster.stop(node)
        self.damage(1, "MANIFEST-*")
        names = sorted(os.listdir(self.cluster.data(1)))
        refused = run(self.cluster.command(1), check=False, timeout=60)
        self.assertEqual((refused.returncode, sorted(os.listdir(self.cluster.data(1)))), (1, names))
        self.assertIn("node 3 is unreachable", refused.stdout)

        self.cluster.start(3).start(1)
        self.assert_is_rebuilt(1, expected)
        self.cluster.start(3).stop(1)
        self.damage(1, "MANIFEST-*")
        self.assertIn("rebuilt before", run(self.cluster.command(1), check=False, timeout=60).stdout)

    def test_directory_without_a_reachable_replica_fails_at_once(self):
        network = Network(4)
        self.addCleanup(network.close)
        self.start(4, network=network)
        replicas = {home["node_id"] for home in self.ask(1, "explain", "dir:1")["homes"]}
        [outsider] = {1, 2, 3, 4} - replicas
        mount = self.cluster.mount("outside", machine=outsider)
        network.partition([outsider], list(replicas))

        began = time.monotonic()
        with self.assertRaises(OSError) as caught:
            os.listdir(mount.path)
        self.assertLess(time.monotonic() - began, 20, "it has waited for the time-out of 30 s")
        self.assertEqual(caught.exception.errno, errno.ETIMEDOUT)
        wait_for("status to name it", lambda: "out-of-reach" in self.cluster.admin(
            outsider, "status", "--json", check=False))
        network.heal()
        wait_for("the root to be back", lambda: subprocess.run(
            ["ls", mount.path], capture_output=True, check=False).returncode == 0, 60)


if __name__ == "__main__":
    harness.main()
