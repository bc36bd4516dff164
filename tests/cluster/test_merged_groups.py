"""Programs can follow a merge: they notice what has arrived, and their files still fit together."""

import os

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from shared_partition import SharedPartition, across_partition


class DirectoryTimes(SharedPartition):
    def second(self, machine=1):
        return int(os.stat(self.path(machine)).st_mtime)

    @across_partition
    def test_earlier_entry_changes_the_mtime_for_good(self):
        yield
        self.on(2, "touch early")
        self.on(1, "touch late; sleep 1.1")
        scanned = self.second()
        yield
        self.assertEqual(self.names(), ["early", "late"])
        self.assertGreater(self.second(), scanned)
        self.on(2, "chmod 700 .")
        self.machines.converge()
        self.machines.remount(1)
        self.assertGreater(self.second(), scanned)

    @across_partition
    def test_time_that_is_set_afterwards_counts_everywhere(self):
        yield
        self.on(2, "touch a b; touch -d @1000 .; sleep 1.1")
        yield
        self.assertEqual([self.second(1), self.second(2)], [1000, 1000])


if __name__ == "__main__":
    harness.main()
