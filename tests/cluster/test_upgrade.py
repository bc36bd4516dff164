"""Nodes of the oldest supported release are replaced by today's, one after the other, and one goes
back. A mount of each version works all the time.

KVFS_PREVIOUS_BIN says where that release's programs are; else they are built, with KVFS_LONG=1 only."""

import os
import unittest
from unittest import mock

import cluster_harness  # noqa: F401
import harness
from cluster_harness import Cluster, run, wait_for
from test_trouble import Worker

PREVIOUS = os.environ.get("KVFS_PREVIOUS_BIN", "")
RELEASE = "8a5aa48"  # doc/operations/upgrading.md


def build_previous():
    """Builds the release from the git history, and returns the directory of its programs."""
    source = os.path.join(harness.SOURCE, "build", f"source-{RELEASE}")
    os.makedirs(source, exist_ok=True)
    run(["bash", "-c", f"set -o pipefail; git -C '{harness.SOURCE}' archive {RELEASE} | tar -x -C '{source}'"])
    run(["cmake", "--preset", "release", "-DCMAKE_CXX_FLAGS=-O0"], cwd=source)  # quick to compile
    run(["cmake", "--build", "build/release", "--target", "kvfsd", "kvfs"], cwd=source, timeout=3000)
    return os.path.join(source, "build", "release", "bin")


@unittest.skipUnless(PREVIOUS or harness.LONG, "only with KVFS_PREVIOUS_BIN=DIR or KVFS_LONG=1")
class Upgrade(unittest.TestCase):
    def test_one_node_after_the_other(self):
        self.cluster = Cluster(3)
        self.addCleanup(harness.tear_down, self.cluster.base)
        self.cluster.previous = PREVIOUS or build_previous()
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
        old_mount.stop()
        new_mount.stop()
        self.cluster.admin(1, "wait-converged")
        for node in (1, 2, 3):
            self.cluster.stop(node)

    def exchange(self, node, workers):
        self.cluster.stop(node)
        self.cluster.old_nodes ^= {node}
        self.cluster.start(node)
        # As the recipe says: the next one when all replicas are reachable again.
        wait_for("the cluster to be whole", lambda: "all replicas of all partitions are reachable"
                 in run([harness.binary("kvfs-admin"), "status", "--peer", self.cluster.addresses[1],
                         "--cluster", self.cluster.name], check=False).stdout, 60)
        for worker in workers:
            done = len(worker.took)
            wait_for("work to go on", lambda: len(worker.took) > done + 100 or worker.failure, 30)
            self.assertIsNone(worker.failure)


if __name__ == "__main__":
    harness.main()
