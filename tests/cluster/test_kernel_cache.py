"""The kernel keeps names, absent names, attributes and listings until the mount reports a change."""

import collections
import contextlib
import os
import subprocess
import sys
import threading
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import racing_readers
from joined_machines import JoinedMachines, eventually


class OnMachines(unittest.TestCase):
    def start(self, count=2, **options):
        self.machines = JoinedMachines(count, **options)
        self.addCleanup(self.machines.close)

    def requests(self, machine):
        """Counts the FUSE requests so far, by operation."""
        metrics = self.machines.run(machine, "kvfs-admin", "metrics", "--data", self.machines.data(machine))
        return collections.Counter({
            line.split('operation="')[1].split('"')[0]: int(line.split()[-1])
            for line in metrics.stdout.splitlines() if line.startswith("kvfs_fuse_operation_seconds_count")})

    def requests_of(self, machine, script):
        before = self.requests(machine)
        self.machines.shell(machine, "", script)
        return self.requests(machine) - before

    @contextlib.contextmanager
    def looking_at(self, machine):
        """Keeps the machine's kernel busy with caching its whole tree."""
        done = threading.Event()

        def look():
            while not done.is_set():
                for directory, _, names in os.walk(self.machines.path(machine)):
                    for name in names:
                        os.path.exists(f"{directory}/{name}")

        thread = threading.Thread(target=look)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    def assert_shows(self, machine, script, expected):
        eventually(lambda: self.assertEqual(self.machines.shell(machine, "", script), expected))


class WarmWalks(OnMachines):
    def check_requests_do_not_grow(self, machine):
        self.machines.shell(1, "", """git init -q big; cd big
            for d in $(seq 100); do mkdir $d; for f in 1 2 3 4 5; do echo $f > $d/$f; done; done
            touch -d yesterday */*; git add -A; git commit -qm all""")
        if machine != 1:
            self.machines.converge()
        # A walk that asked for each directory would take a hundred requests.
        for script, limit in (("find big -size +1k", 5), ("git -C big status -s", 70)):
            eventually(lambda: self.assertLess(self.requests_of(machine, script).total(), limit))
            # No time-out of a second may be what keeps the count low.
            counted = self.requests_of(machine, f"sleep 2.5; {script}")
            self.assertLess(counted.total(), limit, counted)

    def test_standalone(self):
        self.start(1)
        self.check_requests_do_not_grow(1)

    def test_files_of_another_machine(self):
        self.start()
        self.check_requests_do_not_grow(2)

    def test_an_explicit_time_out_keeps_its_meaning(self):
        self.start(options=("-o", "entry_timeout=0"))
        self.machines.shell(2, "", "mkdir d; touch d/f; ls d")
        counted = self.requests_of(2, "for i in $(seq 20); do test -e d/f; test ! -e d/absent; ls d; done")
        self.assertGreaterEqual(counted["lookup"], 80, counted)
        self.assertGreaterEqual(counted["opendir"], 20, counted)


class RemoteChanges(OnMachines):
    def race(self, **options):
        self.start(**options)
        rounds = "600" if os.environ.get("KVFS_LONG") else "60"
        programs = [subprocess.Popen([sys.executable, racing_readers.__file__, role,
                                      self.machines.path(machine), rounds])
                    for machine, role in ((1, "write"), (2, "read"))]
        for program in programs:
            self.addCleanup(program.wait)
            self.addCleanup(program.kill)
        self.assertEqual([program.wait() for program in reversed(programs)], [0, 0])

    def test_readers_race_a_writer(self):
        self.race()

    def test_readers_race_a_writer_without_events(self):
        """The calls that raise events also refresh the kernel's caches, and could hide a lost change."""
        self.race(options=("-o", "noevents"))

    def test_a_burst_larger_than_any_queue_is_shown_whole(self):
        self.start(options=("-o", "noevents"))
        names = [str(number) for number in range(12_000)]
        here, there = (self.machines.path(machine, "d") for machine in (1, 2))
        here.mkdir()
        eventually(there.stat)
        self.assertFalse(any((there / name).exists() for name in names))
        self.assertEqual(os.listdir(there), [])
        self.machines.separate()
        for name in names:
            os.mknod(here / name)
        self.machines.converge()
        eventually(lambda: self.assertTrue(all((there / name).exists() for name in names)))
        self.assertCountEqual(os.listdir(there), names)

    def test_all_names_of_a_file_with_many_links_follow(self):
        self.start(options=("-o", "noevents"))
        self.machines.shell(1, "", "touch f; for i in $(seq 9); do ln f l$i; done")
        self.assert_shows(2, "stat -c %h f l? | uniq", "10\n")
        self.machines.shell(1, "", "rm l?")
        self.assert_shows(2, "for i in $(seq 9); do test ! -e l$i; done; stat -c %h f", "1\n")

    def test_a_merge_shows_to_readers_that_never_stop(self):
        self.start()
        self.machines.shell(1, "", "mkdir old; for i in $(seq 50); do echo base > old/$i; done")
        with self.looking_at(1), self.looking_at(2), self.machines.apart():
            for machine in self.machines.all:
                self.machines.shell(machine, "", """mkdir both; rm old/$M old/1$M; mv old/2$M both
                    for i in $(seq 30 50); do seq $M $i > old/$i; echo $M > both/$M.$i; done""")
        walk = "find . -mindepth 1 -printf '%p %y %m %n\\n' -type f -printf '%s\\n' | sort"
        self.machines.remount(1)  # so that its kernel has cached nothing
        self.assert_shows(2, walk, self.machines.shell(1, "", walk))
        self.assertEqual(len(os.listdir(self.machines.path(2, "both"))), 44)

    def test_a_program_inside_a_united_directory_sees_changes_by_either_way(self):
        self.start()
        inside = {}
        with self.machines.apart():
            for machine in self.machines.all:
                self.machines.shell(machine, "", "mkdir d; touch d/$M")
                inside[machine] = os.open(self.machines.path(machine, "d"), os.O_RDONLY)
                self.addCleanup(os.close, inside[machine])
        expected = {"1", "2"}

        def check():
            for machine, directory in inside.items():
                self.assertEqual(set(os.listdir(directory)), expected)
                self.assertEqual(set(os.listdir(self.machines.path(machine, "d"))), expected)
                for name in ("by-handle1", "by-handle2", "by-path1", "by-path2"):
                    self.assertEqual(os.access(name, os.F_OK, dir_fd=directory), name in expected)
                    self.assertEqual(self.machines.path(machine, "d", name).exists(), name in expected)

        for machine, directory in inside.items():
            eventually(check)
            os.mknod(f"by-handle{machine}", dir_fd=directory)
            expected.add(f"by-handle{machine}")
            eventually(check)
            os.mknod(self.machines.path(machine, "d", f"by-path{machine}"))
            expected.add(f"by-path{machine}")
        eventually(check)

    def test_a_directory_that_becomes_strong_is_asked_each_time(self):
        self.start()
        self.machines.shell(1, "", "mkdir d; touch d/f")
        look = "for i in $(seq 20); do test -e d/f; test ! -e d/absent; done"
        self.assert_shows(2, look, "")
        os.setxattr(self.machines.path(1, "d"), "user.kvfs.consistency", b"strong")
        eventually(lambda: self.assertGreaterEqual(self.requests_of(2, look)["lookup"], 40))
        for number in range(30):
            os.mknod(self.machines.path(1, "d", str(number)))
            self.assertIn(str(number), os.listdir(self.machines.path(2, "d")))

    def test_a_long_listing_of_shared_and_local_names_has_each_once(self):
        self.start()
        self.machines.shell(1, "", """echo '*.o' > .kvfsignore; mkdir d; cd d
            touch $(seq -f %g.o 1000) $(seq -f %g.c 300)""")
        local, shared = [f"{n}.o" for n in range(1, 1001)], [f"{n}.c" for n in range(1, 301)]
        self.assertCountEqual(os.listdir(self.machines.path(1, "d")), local + shared)
        eventually(lambda: self.assertCountEqual(os.listdir(self.machines.path(2, "d")), shared))
        self.machines.shell(1, "", "rm .kvfsignore")
        self.machines.converge()
        self.machines.shell(2, "d", "touch $(seq -f %g.o 500 1500)")  # the first half are hidden on machine 1
        names = shared + [f"{n}.o" for n in range(1, 1501)]
        eventually(lambda: self.assertCountEqual(os.listdir(self.machines.path(1, "d")), names))


if __name__ == "__main__":
    harness.main()
