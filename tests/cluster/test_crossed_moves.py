"""Two mounts behind a slow link move subdirectories between two parents, in opposite directions."""

import concurrent.futures
import os
import threading
import unittest

import cluster_harness
import harness
from slow_network import SlowNetwork

CLIENT = 4
MOVES = 4


class CrossedMoves(unittest.TestCase):
    def test_all_moves_succeed(self):
        base = cluster_harness.make_base()
        network = SlowNetwork(100, base, count=CLIENT, distant=CLIENT)
        self.addCleanup(network.close)
        cluster = cluster_harness.Cluster(3, base=base, network=network)
        self.addCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        routes = {"east": "west", "west": "east"}
        mounts = {source: cluster.mount(source, machine=CLIENT).path for source in routes}
        for source, mount in mounts.items():
            os.mkdir(f"{mount}/{source}")
            for number in range(MOVES):
                os.mkdir(f"{mount}/{source}/{source}{number}")
        together = threading.Barrier(len(routes))

        def move_all(source):
            for number in range(MOVES):
                together.wait(120)
                os.rename(f"{mounts[source]}/{source}/{source}{number}",
                          f"{mounts[source]}/{routes[source]}/{source}{number}")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(move_all, routes))
        for source, target in routes.items():
            self.assertCountEqual(os.listdir(f"{mounts[source]}/{target}"),
                                  [f"{source}{number}" for number in range(MOVES)])


if __name__ == "__main__":
    harness.main()
