"""The programs of 0.3 run the apart model, and are killed while they merge. Today's programs then convert
the stores, and are killed too. All checks of the model must hold afterwards.

It is skipped unless KVFS_RELEASES has the programs of 0.3. KVFS_SEEDS works as for the apart model."""

import contextlib
import dataclasses
import os
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import test_apart_model
from joined_machines import ENVIRONMENT
from model_features import FeaturedMachines, Features
from releases import programs_of

# The others need a later release, or programs that keep running.
WORKLOADS = ("Files", "Git", "Rollback", "Wal")


class OldMachines(FeaturedMachines):
    def __init__(self, features):
        self.environment = {**ENVIRONMENT, "PATH": f"{programs_of('0.3')}:{os.environ['PATH']}"}
        super().__init__(features)

    def has_converted(self, machine):
        return "converted the store" in (self.data(machine) / "kvfs.log").read_text()


class ConversionRun(test_apart_model.Run):
    def meet_briefly(self, seconds):
        self.machines.network.reconnect(self.random.sample(self.machines.all, 2))
        time.sleep(self.random.uniform(0, seconds))

    def work_apart(self):
        machines = self.machines
        machines.separate()
        self.each(lambda workload: workload.work())
        self.meet_briefly(3)
        machines.network.partition(*([machine] for machine in machines.all))
        machines.environment = ENVIRONMENT
        for machine in machines.all:
            machines.restart(machine, is_killed=True)
        for _ in range(6):
            self.meet_briefly(1)
            machines.restart(self.random.choice(machines.all), is_killed=True)

    def meet(self):
        machines = self.machines
        machines.network.heal()
        assert all(map(machines.has_converted, machines.all))
        machines.converge()


def run_seed(test, seed):
    features = dataclasses.replace(Features.draw(seed), pins=False, paused=(), restarts=True, off=(),
                                   joins_alone=False, removes=False)
    with contextlib.closing(OldMachines(features)) as machines:
        run = ConversionRun(machines, seed, WORKLOADS)
        try:
            run.run_round()
        finally:
            if run.failures:
                test.fail("\n".join([str(features), *run.failures]))


class ConversionModel(unittest.TestCase):
    pass


for chosen in harness.seeds(harness.size(4, long=12)):
    setattr(ConversionModel, f"test_seed_{chosen}", lambda test, seed=chosen: run_seed(test, seed))

if __name__ == "__main__":
    harness.main()
