"""A directory of a million entries: made, listed, looked into, found again after a remount and
after a kill, and removed. Prints rates, and holds the last against the first. And as many files
in a tree.

Takes a quarter of an hour, so it runs only with KVFS_LONG=1, or with KVFS_ENTRIES=N for a
directory of another size."""

import os
import random
import statistics
import subprocess
import time
import unittest

import harness

ENTRIES = int(os.environ.get("KVFS_ENTRIES", "1000000"))
STEP = max(1, ENTRIES // 10)
FIRST = min(10_000, ENTRIES // 10)
STATS = min(100_000, ENTRIES)
MEMORY = 512  # the default of a mount, MiB


def name_of(number):
    return f"entry-{number:07}"


@unittest.skipUnless(harness.LONG or "KVFS_ENTRIES" in os.environ, "only with KVFS_LONG=1")
class Million(harness.MountedTest):
    def rate(self, what, count, function):
        started = time.monotonic()
        function()
        seconds = time.monotonic() - started
        memory = 0 if harness.LOCAL else harness.peak_memory(self.mount.pid())
        harness.log(f"{what}: {count} in {seconds:.1f} s, {count / seconds:.0f}/s; "
                    f"daemon's peak {memory:.0f} MiB, disk {self.mount.disk_use() >> 20} MiB")
        return count / seconds

    def make(self, begin, end):
        for number in range(begin, end):
            os.close(os.open(self.path(name_of(number)), os.O_CREAT | os.O_EXCL | os.O_WRONLY))

    def look(self, choose, count, among):
        for number in choose.sample(range(among), count):  # a name that came before the kernel knows
            os.stat(self.path(name_of(number)))

    def list(self, count):
        names = set()
        with os.scandir(self.dir) as entries:
            for entry in entries:
                names.add(entry.name)
        self.assertEqual(len(names), count)

    def remove(self):
        subprocess.run(["rm", "-rf", self.dir], check=True)
        os.mkdir(self.dir)

    def timed(self, what, function):
        started = time.monotonic()
        function()
        harness.log(f"{what}: {time.monotonic() - started:.2f} s")

    def small_rates(self, choose):
        """Entries per second in a directory of FIRST, which is left empty."""
        rates = {"create": self.rate("create", FIRST, lambda: self.make(0, FIRST)),
                 "list": self.rate("list", FIRST, lambda: self.list(FIRST))}
        self.mount.remount()
        rates["stat"] = self.rate("stat, cold", FIRST, lambda: self.look(choose, FIRST, FIRST))
        rates["rm -rf"] = self.rate("rm -rf", FIRST, self.remove)
        return rates

    def test_a_million_entries(self):
        choose = random.Random(1)
        small = [self.small_rates(choose) for _ in range(5)]  # each is over in a second
        small = {what: statistics.median(run[what] for run in small) for what in small[0]}
        large = {}
        self.make(0, FIRST)
        for begin in range(FIRST, ENTRIES, STEP):
            end = min(begin + STEP, ENTRIES)
            large["create"] = self.rate(f"create up to {end}", end - begin,
                                        lambda: self.make(begin, end))
        large["list"] = self.rate("list", ENTRIES, lambda: self.list(ENTRIES))
        self.rate("stat at random", STATS, lambda: self.look(choose, STATS, ENTRIES))
        self.timed("stop", self.mount.stop)
        self.timed("mount after a clean stop", self.mount.start)
        large["stat"] = self.rate("stat, cold", STATS, lambda: self.look(choose, STATS, ENTRIES))
        self.rate("list, cold", ENTRIES, lambda: self.list(ENTRIES))
        self.make(ENTRIES, ENTRIES + 1)
        self.timed("kill and mount", self.mount.crash)
        self.list(ENTRIES + 1)
        self.rate("ls -l", ENTRIES, lambda: subprocess.run(
            ["ls", "-lU", self.dir], stdout=subprocess.DEVNULL, check=True))
        large["rm -rf"] = self.rate("rm -rf", ENTRIES, self.remove)
        for what, rate in large.items():
            harness.log(f"{what}: {small[what]:.0f}/s at {FIRST}, {rate:.0f}/s at {ENTRIES}, "
                        f"ratio {rate / small[what]:.2f}")
        self.assertGreater(large["create"], small["create"] / 4, "creating has become much slower")
        if not harness.LOCAL:
            self.assertLess(harness.peak_memory(self.mount.pid()), MEMORY)

    def test_a_tree_of_a_million_files(self):
        def make():
            for number in range(ENTRIES):
                directory = self.path(f"{number // 10_000}/{number // 100}")
                if number % 100 == 0:
                    os.makedirs(directory)
                os.mknod(f"{directory}/{name_of(number)}")

        def walk():
            self.assertEqual(sum(len(files) for _, _, files in os.walk(self.dir)), ENTRIES)

        self.mount.remount()  # for a peak of memory of its own
        self.rate("make the tree", ENTRIES, make)
        if not harness.LOCAL:
            self.assertLess(harness.peak_memory(self.mount.pid()), MEMORY)
        self.timed("kill and mount", self.mount.crash)
        self.rate("walk", ENTRIES, walk)
        self.timed("stop", self.mount.stop)
        self.timed("mount after a clean stop", self.mount.start)


if __name__ == "__main__":
    harness.main()
