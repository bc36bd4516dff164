"""What a rename, an unlink and a small overwrite cost a cluster of three nodes and its mount.

The bounds are counts. Those on system calls apply to the cheapest batch, because background work adds to
the others."""

import collections
import os
import re
import sys
import time
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import network
from cluster_harness import Cluster, together
from operated_cluster import OperatedCluster

COUNT = 400
BATCH = 20
METRICS_AGE = 1.2  # seconds for which a node caches its metrics
RENAMES = "import os, sys\nfor n in range(60): os.rename(f'{sys.argv[1]}{n}', f'{sys.argv[1]}{n}.r')"


class Costs(OperatedCluster):
    def count(self):
        total = collections.Counter()
        for pid in (self.mount.pid(), *(child.pid for child in self.cluster.children.values())):
            for line in Path(f"/proc/{pid}/io").read_text().splitlines():
                name, number = line.split(": ")
                total[name] += int(number)
        return total

    def requests(self):
        """Returns the number of requests that all nodes have served, by method."""
        time.sleep(METRICS_AGE)
        counts = collections.Counter()
        for node in self.cluster.children:
            text = self.cluster.admin(node, "metrics")
            for method, count in re.findall(r'kvfs_request_seconds_count\{method="(.*?)"\} (\S+)', text):
                counts[method] += float(count)
        return counts

    def assert_costs(self, operation, calls, written):
        """`calls` are reads and writes, by which threads also wake each other. `written` is in bytes."""
        batches = []
        for first in range(0, COUNT, BATCH):
            before = self.count()
            for number in range(first, first + BATCH):
                operation(number)
            batches.append(self.count() - before)
        self.assertLessEqual(min(used["syscr"] + used["syscw"] for used in batches) / BATCH, calls)
        self.assertLessEqual(min(used["wchar"] for used in batches) / BATCH, written)

    def test_rename_and_unlink(self):
        self.start()
        top = Path(self.mount.path)
        for number in range(COUNT):
            (top / str(number)).write_bytes(os.urandom(4096))
        self.assert_costs(lambda number: (top / str(number)).rename(top / f"{number}.r"), 48, 3000)
        self.assert_costs(lambda number: (top / f"{number}.r").unlink(), 48, 3000)

    def test_healthy_replicas_need_no_state_transfer(self):
        # On one processor, a replica often answers before the primary has sent to the other.
        processors = os.sched_getaffinity(0)
        self.addCleanup(os.sched_setaffinity, 0, processors)
        os.sched_setaffinity(0, {min(processors)})
        self.start()
        top = Path(self.mount.path)
        (top / "0").touch()
        before = self.requests()
        for number in range(2000):
            (top / str(number)).rename(top / str(number + 1))
        served = self.requests() - before
        self.assertGreaterEqual(served["submit"], 2000)
        self.assertGreaterEqual(served["apply"], 2 * 2000)
        self.assertLessEqual(served["page"], 2)  # a transfer of this small directory has one page

    def test_four_mounts_rename_in_one_directory(self):
        machines = network.Network(7)
        self.addCleanup(machines.close)
        self.cluster = Cluster(3, network=machines)
        self.addCleanup(self.cluster.close)
        self.cluster.start_all().wait_until_all_count()
        tops = {number: self.cluster.mount(f"mnt{number}", machine=number).path for number in (4, 5, 6, 7)}
        for number in range(1000):
            Path(tops[4], f"{4 + number % 4}-{number // 4}").write_bytes(b"")
        before, had = self.requests(), sum(map(machines.received, tops))
        commands = [[sys.executable, "-c", RENAMES, f"{top}/{number}-"] for number, top in tops.items()]
        together(*(lambda command=command: harness.run(command) for command in commands))
        self.assertLessEqual((sum(map(machines.received, tops)) - had) / 240, 8000)
        self.assertLessEqual((self.requests() - before)["read"] / 240, 6)

    def test_move_to_another_directory_needs_no_read(self):
        self.start()
        source, target = Path(self.mount.path, "source"), Path(self.mount.path, "target")
        source.mkdir()
        target.mkdir()
        for number in range(COUNT):
            (source / str(number)).touch()
        before = self.requests()
        for number in range(COUNT):
            (source / str(number)).rename(target / str(number))
        # Each second, the root is read again, and background jobs read too.
        self.assertLessEqual((self.requests() - before)["read"], COUNT / 4)

    def test_overwrite_and_fsync(self):
        self.start()
        with open(Path(self.mount.path, "file"), "wb", buffering=0) as file:
            file.write(os.urandom(4 << 20))
            os.fsync(file.fileno())

            def overwrite(number):
                os.pwrite(file.fileno(), os.urandom(4096), number * 37 % 1024 * 4096)
                os.fsync(file.fileno())

            self.assert_costs(overwrite, 90, 500_000)  # each replica stores a new chunk of 128 KiB


if __name__ == "__main__":
    harness.main()
