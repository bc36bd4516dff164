"""Two to four machines that joined by token work apart on files, git and SQLite, and then meet.

Each seed has its own machines, and draws the features that they use (model_features.py). It fixes the
operations but not their timing. To run many seeds, four at a time:

    KVFS_SEEDS=1..100 python3 tests/cluster/run_parallel.py --slots 1 tests/cluster/test_apart_model.py

KVFS_ROUNDS (1) repeats the partition, and KVFS_WORKLOADS (Files,Saved,Git,Rollback,Wal,Rewound,Watched)
selects the work."""

import concurrent.futures
import contextlib
import dataclasses
import os
import random
import sqlite3
import time
import unittest

import apart_workloads
import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import eventually
from model_features import FeaturedMachines, Features

DEFAULT_SEEDS = 4
ROUNDS = int(os.environ.get("KVFS_ROUNDS", harness.size(1, long=3)))
WORKLOADS = os.environ.get("KVFS_WORKLOADS", "Files,Saved,Git,Rollback,Wal,Rewound,Watched").split(",")
SETTLE_SECONDS = 30


class Run:
    """The workloads of one seed. One that fails drops out, and the rest go on."""

    def __init__(self, machines, seed, workloads=WORKLOADS):
        self.machines = machines
        self.features = machines.features
        self.random = random.Random(seed)
        kinds = [getattr(apart_workloads, name) for name in workloads]
        self.running = [kind(machines, seed) for kind in kinds if kind.works_with(self.features)]
        self.failures = []
        machines.converge()
        self.each(lambda workload: workload.keep_offline())

    def each(self, step):
        def attempt(workload):
            try:
                step(workload)
            except (AssertionError, OSError, sqlite3.Error) as error:
                self.running.remove(workload)
                harness.log("\n  ".join([f"history of {workload.directory}:", *workload.history]))
                self.failures.append(f"{workload.directory}: {error}")

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(attempt, list(self.running)))

    def each_eventually(self, check):
        deadline = time.monotonic() + SETTLE_SECONDS
        self.each(lambda workload: eventually(lambda: check(workload), max(2, deadline - time.monotonic())))

    def restart_some(self, candidates):
        if self.features.restarts:
            for machine in self.random.sample(candidates, self.random.randint(1, len(candidates))):
                self.machines.restart(machine, is_killed=self.random.random() < 0.5)

    def work_apart(self):
        self.machines.converge()
        self.machines.leave()
        self.restart_some(self.machines.all)
        self.each(lambda workload: workload.work())
        self.restart_some(self.machines.all[:-1])  # `Watched` keeps its watches on the last one
        has_written = "Saved" in WORKLOADS  # it writes on every machine
        for machine in self.machines.all:
            eventually(lambda: self.machines.check_status_when_alone(machine, has_written))
        self.machines.resume()

    def meet_without_the_removed(self):
        """The removed machine is connected to the others from before they hear of its removal."""
        machines = self.machines
        first, *others, removed = machines.all
        machines.remove_last("--force")
        secret = f"secret-{self.random.random()}"
        machines.path(first, secret).write_text("written after the removal")
        machines.network.reconnect([*others, removed])
        machines.network.heal()
        for machine in others:
            eventually(machines.path(machine, secret).stat)

        def check_refused():
            assert "refused" in [problem["kind"] for problem in machines.status(removed)["problems"]]

        eventually(check_refused)
        assert secret not in os.listdir(machines.path(removed)), "the removed machine has a later record"
        machines.remove_last("--undo")

    def meet_without_a_majority(self):
        on = [machine for machine in self.machines.all if machine not in self.features.off]
        for machine in self.features.off:
            self.machines.kvfs(machine, "umount")
        self.machines.network.reconnect(on)
        self.each_eventually(lambda workload: workload.check_among(on))
        for machine in self.features.off:
            self.machines.mount(machine)

    def meet(self):
        """Brings the machines back one by one, often while the others are still merging."""
        order = self.random.sample(self.machines.all, len(self.machines.all))
        for count in range(2, len(order)):
            self.machines.network.reconnect(order[:count])
            time.sleep(self.random.uniform(0, 4))
        self.machines.converge()

    def check_thin_machines_offline(self):
        """Runs before the other checks, whose reads would fetch what is missing."""
        self.each_eventually(lambda workload: workload.check_fetched())
        for machine in self.features.thin:
            self.machines.kvfs(machine, "pause")
            self.each(lambda workload: workload.check_offline(machine))
            self.machines.kvfs(machine, "resume")

    def check_one_tree(self, workload):
        self.machines.check_one_tree(workload.directory)

    def run_round(self):
        self.work_apart()
        if self.features.off:
            self.meet_without_a_majority()
        elif self.features.removes:
            self.meet_without_the_removed()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            meeting = pool.submit(self.meet)
            while concurrent.futures.wait([meeting], timeout=0.3).not_done:
                self.each(lambda workload: workload.watch())
            meeting.result()
        self.each(lambda workload: workload.watch())
        self.check_thin_machines_offline()
        self.machines.converge()
        self.each(lambda workload: workload.finish())
        self.machines.converge()
        self.each_eventually(lambda workload: (self.check_one_tree(workload), workload.check()))
        eventually(lambda: self.machines.run(1, "kvfs-admin", "fsck", self.machines.path(1)), SETTLE_SECONDS)
        for machine in self.machines.all:
            eventually(lambda: self.machines.check_status_when_in_sync(machine), SETTLE_SECONDS)

    def check_that_full_machines_have_everything(self):
        self.each(lambda workload: workload.unpin())
        for machine in self.features.thin:
            self.machines.shell(machine, "", "kvfs evict .")
        self.each(self.check_one_tree)


def run_seed(test, seed):
    features = Features.draw(seed)
    harness.log(f"{features}\nreplay: KVFS_SEEDS={seed} KVFS_ROUNDS={ROUNDS} python3 {__file__}")
    with contextlib.closing(FeaturedMachines(features)) as machines:
        run = Run(machines, seed)
        try:
            for _ in range(ROUNDS):
                run.run_round()
            run.check_that_full_machines_have_everything()
        finally:
            if run.failures:
                test.fail("\n".join([str(features), *run.failures]))


class ApartModel(unittest.TestCase):
    def test_default_seeds_use_each_feature_and_also_go_without_it(self):
        drawn = [Features.draw(seed) for seed in range(1, DEFAULT_SEEDS + 1)]
        self.assertEqual({features.count for features in drawn}, {2, 3, 4})
        for field in dataclasses.fields(Features)[1:]:
            self.assertEqual({bool(getattr(features, field.name)) for features in drawn}, {False, True},
                             field.name)


for chosen in harness.seeds(harness.size(DEFAULT_SEEDS, long=12)):
    setattr(ApartModel, f"test_seed_{chosen}", lambda test, seed=chosen: run_seed(test, seed))

if __name__ == "__main__":
    harness.main()
