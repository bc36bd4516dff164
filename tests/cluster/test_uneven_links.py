"""A local-first machine receives the steps of one commit over links of different speed."""

import itertools
import os
import time

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from linked_machines import LinkedMachines

MOVER, DISTANT, WATCHER = 1, 2, 3


class UnevenLinks(LinkedMachines):
    def test_entry_that_has_left_one_directory_is_in_the_other(self):
        # A quorum mount commits in two phases, as conflict resolution does.
        self.mount(MOVER).stop()
        self.machines.start(MOVER)
        directories = [f"d{number}" for number in range(30)]  # each machine is the primary of some
        for directory in directories:
            os.mkdir(self.path(MOVER, directory))
        os.mkdir(self.path(MOVER, directories[0], "moved"))
        self.machines.admin(MOVER, "wait-converged", "--timeout", "60")
        self.network.limit_link(DISTANT, WATCHER, "256kbit")

        for source, target in itertools.pairwise(directories):
            os.rename(self.path(MOVER, source, "moved"), self.path(MOVER, target, "moved"))
            deadline = time.monotonic() + 90
            while os.listdir(self.path(WATCHER, source)):  # a pause would let the slow link catch up
                self.assertLess(time.monotonic(), deadline, f"the entry stays in {source}")
            self.assertEqual(os.listdir(self.path(WATCHER, target)), ["moved"], target)


if __name__ == "__main__":
    harness.main()
