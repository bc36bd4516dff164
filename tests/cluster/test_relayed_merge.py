"""Merges in which one machine passes on the changes of another."""

import contextlib
import glob
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

WRITER, COURIER, RIVAL = 1, 2, 3


class RelayedMerge(unittest.TestCase):
    def test_copy_of_a_version_that_its_writer_has_replaced_goes(self):
        machines = self.enterContext(contextlib.closing(JoinedMachines(3)))

        def expect(machine, *contents):
            eventually(lambda: self.assertCountEqual(
                [path.read_text() for path in machines.path(machine).glob("plan*")], contents), 60)

        machines.path(WRITER, "plan").write_text("base")
        machines.converge()
        machines.network.partition([WRITER, COURIER], [RIVAL])
        machines.path(WRITER, "plan").write_text("draft")
        expect(COURIER, "draft")
        machines.separate()
        machines.path(WRITER, "plan").write_text("final")
        machines.path(RIVAL, "plan").write_text("rival")
        machines.network.reconnect([COURIER, RIVAL])
        expect(RIVAL, "draft", "rival")

        machines.converge()
        for machine in machines.all:
            expect(machine, "final", "rival")
        self.assertEqual(len(machines.conflicts(WRITER)), 1)
        eventually(lambda: machines.run(WRITER, "kvfs-admin", "fsck", machines.path(WRITER)), 30)

    def test_all_machines_show_a_merge_while_one_link_stays_down(self):
        machines = self.enterContext(contextlib.closing(JoinedMachines(3)))
        expected = set()

        def check(*readers):
            for machine in readers:
                self.assertEqual(set(glob.glob("*/*", root_dir=machines.path(machine))), expected)

        machines.separate()
        for machine in (WRITER, RIVAL):
            for number in range(30):
                machines.path(machine, f"d{number}").mkdir()
                machines.path(machine, f"d{number}/from{machine}").write_text("text")
                expected.add(f"d{number}/from{machine}")
        for machine in (WRITER, RIVAL):
            machines.network.reconnect([COURIER, machine])
        eventually(lambda: check(COURIER), 120)
        eventually(lambda: check(WRITER, RIVAL), 10)  # anti-entropy can take a minute
        eventually(lambda: machines.run(COURIER, "kvfs-admin", "fsck", machines.path(COURIER)), 30)


if __name__ == "__main__":
    harness.main()
