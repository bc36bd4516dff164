"""Two machines make a directory of one name while apart. What refers to either of them follows the union."""

import json
import os
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually


class Unions(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)

    def test_descriptors_history_and_snapshots_follow_both_members(self):
        machines, descriptors = self.machines, {}
        with machines.apart():
            for machine in machines.all:
                machines.shell(machine, "", "mkdir d; echo $M > d/own$M; echo gone$M > d/gone$M; "
                                            "kvfs snapshot d from$M; sleep 3; rm d/gone$M")
                descriptors[machine] = os.open(machines.path(machine, "d"), os.O_RDONLY)
                self.addCleanup(os.close, descriptors[machine])

        for machine, descriptor in descriptors.items():
            os.mkdir(f"late{machine}", dir_fd=descriptor)
        for machine, descriptor in descriptors.items():
            eventually(lambda one=descriptor: self.assertCountEqual(
                os.listdir(one), ["own1", "own2", "late1", "late2"]))
            self.assertEqual(os.stat("own1", dir_fd=descriptor).st_size, 2)
            self.assertIn(f"gone{machine}", machines.shell(machine, "", "kvfs history d --versions"))
            listed = json.loads(machines.shell(machine, "", "kvfs snapshot --list . --json"))
            self.assertEqual([one["of"] for one in listed["snapshots"]], ["/d", "/d"])
        self.assertIn("no problems", machines.run(1, "kvfs-admin", "fsck", "--data", machines.data(1)).stdout)


if __name__ == "__main__":
    harness.main()
