"""No command calls a cluster healthy, or a change complete, before the copies exist."""

import os
import shutil

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from operated_cluster import OperatedCluster


class Copies(OperatedCluster):
    def start_with_content(self, nodes):
        self.start(nodes)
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

    def test_status_and_verify_wait_for_the_content_of_a_new_disk(self):
        self.start_with_content(3)
        expected = self.chunks()
        self.cluster.kill(3)
        shutil.rmtree(self.cluster.data(3))
        self.cluster.start(3, options=("--bwlimit", "512K"))
        harness.wait_for("status or verify to succeed",
                         lambda: self.succeeds("status") or self.succeeds("verify"), 180)
        self.assertEqual(self.chunks(), expected)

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
