"""Two to four machines that joined by token work apart on files, git and SQLite, and then meet.

Seed S runs on 2 + S % 3 machines, and fixes the operations but not their timing. Seeds share a
cluster and its partition, each in its own directories. To run many, on three clusters at once:

    KVFS_SEEDS=1..100 python3 tests/cluster/run_parallel.py tests/cluster/test_apart_model.py

KVFS_SEEDS_PER_CLUSTER (12) bounds the size of a merge, KVFS_ROUNDS (1) repeats the partition, and
KVFS_WORKLOADS (Files,Git,Rollback,Wal,Rewound,Watched) selects the work."""

import concurrent.futures
import contextlib
import os
import random
import sqlite3
import time
import unittest

import apart_workloads
import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

SEEDS_PER_CLUSTER = int(os.environ.get("KVFS_SEEDS_PER_CLUSTER", 12))
ROUNDS = int(os.environ.get("KVFS_ROUNDS", harness.size(1, long=3)))
WORKLOADS = os.environ.get("KVFS_WORKLOADS", "Files,Git,Rollback,Wal,Rewound,Watched").split(",")
SETTLE_SECONDS = 30


class Batch:
    """The workloads of several seeds on one cluster. One that fails drops out, and the rest go on."""

    def __init__(self, machines, seeds):
        self.machines = machines
        self.random = random.Random(seeds[0])
        self.running = {getattr(apart_workloads, name)(machines, seed): seed
                        for seed in seeds for name in WORKLOADS}
        self.failures = []

    def each(self, step):
        def attempt(workload):
            try:
                step(workload)
            except (AssertionError, OSError, sqlite3.Error) as error:
                replay = f"KVFS_SEEDS={self.running.pop(workload)} KVFS_ROUNDS={ROUNDS} python3 {__file__}"
                harness.log("\n  ".join([f"history of {workload.directory}:", *workload.history]))
                self.failures.append(f"{workload.directory}: {error}\n  replay: {replay}")

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(attempt, list(self.running)))

    def each_eventually(self, check):
        deadline = time.monotonic() + SETTLE_SECONDS
        self.each(lambda workload: eventually(lambda: check(workload), max(2, deadline - time.monotonic())))

    def meet(self):
        """Brings the machines back one by one, often while the others are still merging."""
        order = self.random.sample(self.machines.all, len(self.machines.all))
        for count in range(2, len(order)):
            self.machines.network.reconnect(order[:count])
            time.sleep(self.random.uniform(0, 4))
        self.machines.converge()

    def run_round(self):
        def check_one_tree(workload):
            self.machines.check_one_tree(workload.directory)

        self.machines.converge()
        self.machines.separate()
        self.each(lambda workload: workload.work())
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            meeting = pool.submit(self.meet)
            while concurrent.futures.wait([meeting], timeout=0.3).not_done:
                self.each(lambda workload: workload.watch())
            meeting.result()
        self.each(lambda workload: workload.watch())
        self.each(lambda workload: workload.finish())
        self.machines.converge()
        self.each_eventually(lambda workload: (check_one_tree(workload), workload.check()))
        eventually(lambda: self.machines.run(1, "kvfs-admin", "fsck", self.machines.path(1)), SETTLE_SECONDS)


class ApartModel(unittest.TestCase):
    def run_seeds(self, count, thin=()):
        seeds = [seed for seed in harness.seeds(harness.size(3, long=36)) if 2 + seed % 3 == count]
        if not seeds:
            self.skipTest(f"no chosen seed runs on {count} machines")
        for first in range(0, len(seeds), SEEDS_PER_CLUSTER):
            chosen = seeds[first:first + SEEDS_PER_CLUSTER]
            with self.subTest(seeds=chosen), contextlib.closing(JoinedMachines(count, thin=thin)) as machines:
                for machine in thin:  # the workloads read everything offline
                    machines.shell(machine, "", "kvfs pin .")
                batch = Batch(machines, chosen)
                try:
                    for _ in range(ROUNDS):
                        batch.run_round()
                    for machine in thin:  # the full machines must have all that these wrote
                        machines.shell(machine, "", "kvfs unpin .; kvfs evict .")
                    if thin:
                        machines.check_one_tree()
                finally:
                    if batch.failures:
                        self.fail("\n" + "\n".join(batch.failures))

    def test_two_machines(self):
        self.run_seeds(2)

    def test_three_machines(self):
        self.run_seeds(3)

    def test_three_machines_of_which_two_are_thin(self):
        self.run_seeds(3, thin=(2, 3))

    def test_four_machines(self):
        self.run_seeds(4)


if __name__ == "__main__":
    harness.main()
