"""Datacentres and the number of replicas change on a running cluster, and a stuck change is aborted."""

import os

from cluster_harness import make_repository, make_source, wait_for
import harness
from operated_cluster import OperatedCluster, contents, fill
from test_growth import Work


class Reshaping(OperatedCluster):
    def under_load(self, *commands):
        """Runs the commands, each with --wait, while git and rsync work on the mount."""
        source = make_source(self.cluster.base, "source", ("kvcore/ring",))
        target = os.path.join(self.mount.path, "work")
        os.mkdir(target)
        work = Work(make_repository(self.cluster.base, source), source, target)
        self.addCleanup(work.process.kill)
        wait_for("the work to begin", lambda: os.listdir(target))
        layouts = []
        for command in commands:
            self.cluster.admin(1, *command, "--wait")
            layouts.append(self.members(1))
        self.assertGreater(work.finish(), 0)
        return layouts

    def test_second_datacentre_is_added_and_the_first_removed(self):
        self.start(2, attributes={1: "/datacentre=east", 2: "/datacentre=east"})
        for node in (3, 4):
            self.stage(node, "--datacentre", "west", "--zone", f"rack-{node}")
        self.assertIn("says that it is in datacentre west",
                      self.cluster.admin(1, "join", "3/datacentre=east", check=False))
        self.assertIn("west", self.cluster.admin(1, "plan", "--add", "3", "--add", "4"))
        self.assertEqual(self.members(1), {1: ("east", 256), 2: ("east", 256)})

        [layout] = self.under_load(("join", "3", "4"))
        self.assertEqual(layout, {1: ("east", 256), 2: ("east", 256), 3: ("west", 256), 4: ("west", 256)})
        self.assertEqual([member["zone"] for member in self.ask(1, "ring")["members"][2:]],
                         ["rack-3", "rack-4"])
        expected = contents(self.mount.path)

        self.cluster.admin(3, "apply", "--remove-datacentre", "east", "--wait")
        self.assertEqual(self.members(3), {3: ("west", 256), 4: ("west", 256)})
        self.mount.stop()
        for node in (1, 2):
            self.cluster.stop(node)
        self.cluster.peers = self.cluster.addresses[3]
        self.assertEqual(self.contents_of_a_new_mount(), expected)

    def test_number_of_replicas_goes_up_and_down(self):
        self.start(3, options=("--replicas", "1"))
        for word in ("0", "17", "three", "nowhere=2", "2x", ""):
            self.assertIn("--replicas", self.cluster.admin(1, "apply", "--replicas", word, check=False))
        layouts = self.under_load(("apply", "--replicas", "3"), ("apply", "--replicas", "2"))
        self.assertEqual([sum(count for _, count in layout.values()) for layout in layouts], [768, 512])
        self.cluster.admin(1, "wait-converged")
        self.assertEqual(self.contents_of_a_new_mount(), contents(self.mount.path))
        self.cluster.admin(1, "fsck")

    def test_change_whose_new_nodes_die_is_aborted(self):
        self.start(3)
        self.assertIn("no layout change", self.cluster.admin(1, "abort", check=False))
        for node in (4, 5):
            self.stage(node, "--move-rate", "64K")
        self.cluster.admin(1, "replace", "2=4", "3=5")
        self.assertIn("can still complete", self.cluster.admin(1, "abort", check=False))
        for node in (4, 5):
            self.cluster.kill(node)

        self.assertEqual(self.ask(1, "abort")["survivors"], [1, 2, 3])
        self.assertFalse(self.ask(2, "transfers")["in_transition"])
        expected = fill(self.mount.path, "later")
        self.assertEqual(len(expected), 48)
        self.cluster.admin(1, "apply", "--set", "2/weight=2", "--wait")
        self.cluster.admin(1, "wait-converged")
        self.assertEqual(self.contents_of_a_new_mount(), expected)


if __name__ == "__main__":
    harness.main()
