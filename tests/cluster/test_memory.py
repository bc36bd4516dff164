"""A joined machine keeps no more in memory than its present work needs."""

import json
import os
import unittest
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

MIB = 1 << 20


class Joined(unittest.TestCase):
    def start(self, *options):
        self.machines = JoinedMachines(2, options=options)
        self.addCleanup(self.machines.close)

    def metric(self, machine, name):
        metrics = self.machines.run(machine, "kvfs-admin", "metrics", "--data", self.machines.data(machine))
        return next(float(line.split()[1]) for line in metrics.stdout.splitlines() if line.split()[0] == name)

    def test_memory_returns_at_rest(self):
        self.start()
        files = {str(number): os.urandom(30_000) for number in range(3000)}
        for name, content in files.items():
            self.machines.path(1, name).write_bytes(content)
        self.machines.converge()

        def resident_mib(machine):
            return self.metric(machine, "process_resident_memory_bytes") / MIB

        def gets_huge_pages(machine):
            daemon = json.loads((self.machines.data(machine) / "kvfs.run").read_text())["pid"]
            return "THP_enabled:\t1" in Path(f"/proc/{daemon}/status").read_text()

        def check_files():
            self.assertTrue(all(self.machines.path(2, name).read_bytes() == files[name] for name in files))

        check_files()
        self.assertGreater(resident_mib(2), 100)
        eventually(lambda: self.assertLess(max(map(resident_mib, self.machines.all)), 60), seconds=120)
        eventually(lambda: self.assertFalse(gets_huge_pages(2)))  # they would fill the freed pages again
        check_files()
        eventually(lambda: self.assertTrue(gets_huge_pages(2)))
        self.machines.remount(2)
        check_files()

    def test_allocator_keeps_little_after_many_small_files(self):
        self.start()
        for number in range(10_000):
            directory = self.machines.path(1, str(number // 10))
            directory.mkdir(exist_ok=True)
            (directory / str(number)).write_bytes(os.urandom(1 + number * 7919 % 12_000))
        self.machines.converge()

        def heap_mib(machine):  # without the pages of the programs, which differ from build to build
            statuses = [Path(f"/proc/{pid}/status").read_text()
                        for pid in harness.kvfs_pids(str(self.machines.data(machine)))]
            return max(int(status.split("RssAnon:")[1].split()[0]) for status in statuses) / 1024

        eventually(lambda: self.assertLess(max(map(heap_mib, self.machines.all)), 35), seconds=180)

    def test_union_of_large_directories_stays_within_the_memory(self):
        self.start("-o", "memory=64M")
        entries = 15_000

        def peak_mib(machine):
            daemon = json.loads((self.machines.data(machine) / "kvfs.run").read_text())["pid"]
            with open(f"/proc/{daemon}/status") as status:
                return next(int(line.split()[1]) >> 10 for line in status if line.startswith("VmHWM"))

        for machine in self.machines.all:
            self.machines.path(machine, f"own{machine}").mkdir()
            for number in range(entries):
                os.mknod(self.machines.path(machine, f"own{machine}", f"{machine}-{number}"))
        with self.machines.apart():
            before = max(map(peak_mib, self.machines.all))
            for machine in self.machines.all:
                self.machines.path(machine, f"own{machine}").rename(self.machines.path(machine, "both"))
        self.assertLess(max(map(peak_mib, self.machines.all)), before + 64)
        for machine in self.machines.all:
            eventually(lambda: self.assertEqual(len(os.listdir(self.machines.path(machine, "both"))),
                                                2 * entries))

    @unittest.skipIf([int(part) for part in os.uname().release.split(".")[:2]] < [6, 18],
                     "the kernel cannot be asked to evict inodes")
    def test_the_kernel_remembers_no_more_inodes_than_the_memory_allows(self):
        self.start("-o", "memory=64M")
        limit, top = 64 * MIB // 2048, self.machines.path(2)
        self.machines.shell(2, "", "mkdir inside; echo kept > open")
        with open(top / "open") as file:
            for number in range(limit + 3000):
                os.mknod(top / "inside" / str(number))
            eventually(lambda: self.assertLessEqual(self.metric(2, "kvfs_mount_remembered_inodes"), limit))
            self.assertEqual(os.readlink(f"/proc/self/fd/{file.fileno()}"), str(top / "open"))
            self.assertEqual(file.read(), "kept\n")
        self.assertEqual(sum(entry.stat().st_size == 0 for entry in os.scandir(top / "inside")), limit + 3000)


if __name__ == "__main__":
    harness.main()
