"""No command calls a cluster healthy, or a change complete, before the copies exist."""

import json
import os
import shutil

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from operated_cluster import OperatedCluster, contents


class Copies(OperatedCluster):
    def start_with_content(self, nodes, **arguments):
        self.start(nodes, **arguments)
        for number in range(30):
            with open(os.path.join(self.mount.path, str(number)), "wb") as file:
                file.write(os.urandom(128_000))
        self.cluster.admin(1, "wait-converged")

    def chunks(self):
        return {node["node_id"]: node["chunks"] for node in self.ask(1, "scrub")["nodes"]}

    def succeeds(self, command):
        admin = cluster_harness.binary("kvfs-admin")
        return harness.run([admin, command, "--peer", self.cluster.addresses[1],
                            "--cluster", self.cluster.name], check=False).returncode == 0

    def status(self):
        return json.loads(self.cluster.admin(1, "status", "--json", check=False))["cluster"]

    def replace_disk(self, node, *options):
        self.cluster.kill(node)
        shutil.rmtree(self.cluster.data(node))
        self.cluster.start(node, options=options)

    def test_status_and_verify_wait_for_the_content_of_a_new_disk(self):
        self.start_with_content(3)
        expected = self.chunks()
        self.assertEqual(self.status()["copies"], {"wanted": 3, "fewest": 3, "partitions_lacking": 0})
        self.replace_disk(3, "--bwlimit", "512K")
        copies = harness.wait_for("a time",
                                  lambda: "seconds_left" in (now := self.status()["copies"]) and now, 60)
        self.assertEqual(copies["fewest"], 2)
        harness.wait_for("status or verify to succeed",
                         lambda: self.succeeds("status") or self.succeeds("verify"), 180)
        self.assertEqual(self.chunks(), expected)

    def test_lost_content_is_not_healthy(self):
        self.start_with_content(3)
        for node in (3, 2, 1):  # each before the last has its content
            self.replace_disk(node, "--bwlimit", "64K")
            self.cluster.wait_until_all_count()
        for node in (1, 2, 3):
            self.cluster.stop(node)
            self.cluster.start(node)
        harness.wait_for("the loss to be named", lambda: "no node has the content" in str(self.status()), 120)
        self.assertEqual(self.status()["copies"]["fewest"], 0)
        for node in (1, 2, 3):  # the loss must not be forgotten, even for a moment
            self.cluster.stop(node)
        self.cluster.start_all()
        for _ in range(20):
            self.assertFalse(self.succeeds("status") or self.succeeds("verify"))
        harness.run(["find", self.mount.path, "-type", "f", "-delete"])
        harness.wait_for("status to succeed", lambda: self.succeeds("status"), 120)

    def test_dead_node_is_rebuilt_on_the_others_and_takes_its_share_again(self):
        self.start_with_content(4, options=("--rebuild-after", "1"))
        files = contents(self.mount.path)
        before = sum(self.chunks().values())
        self.cluster.stop(4)
        harness.wait_for("the rebuild", lambda: 4 not in self.members(1)
                         and self.status()["copies"]["fewest"] == 3, 120)
        self.assertIn("kvfs-admin leave 4", str(self.status()["warnings"]))
        self.assertEqual(self.contents_of_a_new_mount(), files)
        self.cluster.start(4)
        harness.wait_for("its return", lambda: self.members(1).get(4) == ("here", 192)
                         and not self.ask(1, "transfers")["in_transition"], 120)
        harness.wait_for("three copies of each chunk", lambda: sum(self.chunks().values()) == before, 120)
        self.assertEqual(self.contents_of_a_new_mount("back"), files)

    def test_node_on_a_new_disk_after_its_rebuild_is_told_to_join(self):
        self.start(4, options=("--rebuild-after", "1"))
        self.cluster.kill(4)
        harness.wait_for("the rebuild", lambda: 4 not in self.members(1)
                         and not self.ask(1, "transfers")["in_transition"], 120)
        for _ in range(4):  # the order of the other nodes' replies matters
            shutil.rmtree(self.cluster.data(4), ignore_errors=True)
            started = harness.run(self.cluster.command(4), check=False, timeout=60)
            self.assertGreater(started.returncode, 0, started.stdout)
            self.assertIn("start this node with --join", started.stdout)

    def test_join_ends_only_when_the_new_node_has_its_share(self):
        self.start_with_content(6)
        before = sum(self.chunks().values())
        self.cluster.addresses[7] = f"127.0.0.1:{cluster_harness.free_ports(1)[0]}"
        self.cluster.joined.add(7)
        staged = self.cluster.command
        self.cluster.command = lambda *words: [word for word in staged(*words) if word != "--staged"]
        self.cluster.start(7, options=("--move-rate", "256K", "--bwlimit", "256K"))

        def is_complete():
            transfers = self.ask(1, "transfers")
            return transfers["layout_number"] > 1 and not transfers["in_transition"]
        harness.wait_for("the join to end", is_complete, 180)
        partitions = self.members(1)[7][1]
        moved = next(node for node in self.ask(7, "transfers")["nodes"] if node["node_id"] == 7)
        self.assertGreater(moved["moved_bytes"], 128_000, f"for {partitions} partitions")
        harness.wait_for("the old copies to go", lambda: sum(self.chunks().values()) <= before, 120)
        self.assertEqual(sum(self.chunks().values()), before)


if __name__ == "__main__":
    harness.main()
