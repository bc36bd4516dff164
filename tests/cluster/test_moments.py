"""A rewind gives a tree that the machine has shown, so programs find their files sound."""

from __future__ import annotations

import contextlib
import glob
import json
import os
import random
import re
import sqlite3
import subprocess
import time
import unittest
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

# Debian's Python has the binding.
LEVELDB = """
leveldb() { /usr/bin/python3 -c '
import plyvel, sys
database = plyvel.DB(sys.argv[1], create_if_missing=True, paranoid_checks=True, write_buffer_size=65536)
for who in sys.argv[2:]:
    for row in range(200):
        database.put(f"{who}-{row}".encode(), str(row).encode() * 200)
print(*sorted({key.split(b"-")[0].decode() for key, _ in database}))' "$@"; }
"""
# Each adds the word in $W. CHECK prints the words that each program finds.
PROGRAMS = ("cd git; commit $W", "cd git; commit $W; git gc -q", "leveldb level $W",
            "sqlite3 sqlite/db \"pragma journal_mode=wal; insert into t values('$W', randomblob(30000))\"")
CHECK = """
leveldb level; sqlite3 sqlite/db 'pragma integrity_check' 'select word from t'
cd git; git fsck --no-dangling; git status --porcelain; git log --format=%s
"""


def pause() -> str:
    """Returns a time in a pause."""
    time.sleep(1.2)
    return f"@{time.time():.6f}"


class SkewedMachines(JoinedMachines):
    """The daemon of machine 2 has a clock that is ahead."""

    AHEAD_SECONDS = 7200

    def run(self, machine: int, *command: str | Path, code: int | None = 0) -> subprocess.CompletedProcess:
        if machine == 2:
            library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0]
            command = ("env", f"LD_PRELOAD={library}", f"FAKETIME=+{self.AHEAD_SECONDS}",
                       "DONT_FAKE_MONOTONIC=1", "NO_FAKE_STAT=1", *command)
        return super().run(machine, *command, code=code)

    def now(self, machine: int) -> str:
        return f"@{time.time() + (self.AHEAD_SECONDS if machine == 2 else 0):.6f}"

    def join(self, machine: int, *words: str, inviter: int = 1) -> str:
        token = self.run(inviter, "kvfs", "invite", self.path(inviter), "--expires=1d").stdout.strip()
        return self.run(machine, "kvfs", "join", token, self.path(machine), "--data", self.data(machine),
                        *words).stdout


class Model(unittest.TestCase):
    maxDiff = None

    def test_each_rewind_equals_a_shown_tree(self):
        source = random.Random(int(os.environ.get("KVFS_SEED", "1")))
        machines = SkewedMachines(2)
        self.addCleanup(machines.close)
        machines.shell(1, "", "mkdir -p d/git d/sqlite; cd d; sqlite3 sqlite/db 'create table t(word, b)';"
                       + LEVELDB + "leveldb level base; cd git; repository")
        shown, words = [], {"base"}

        def look():
            for machine in machines.all:
                eventually(lambda: self.assertEqual(len(os.listdir(machines.path(machine, "d"))), 3))
            time.sleep(1.2)
            for machine in machines.all:
                tree = harness.describe_tree(machines.path(machine, "d"), times=False)
                shown.append((machine, machines.now(machine), tree, set(words)))

        machines.converge()
        for step, program in enumerate(source.sample(PROGRAMS * 2, 2 * len(PROGRAMS))):
            writer = source.choice(machines.all)
            machines.shell(writer, "d", f"{LEVELDB} W=w{step}; {program}")
            words.add(f"w{step}")
            machines.shell(writer, "", "kvfs sync .")
            look()
        nodes = json.loads(machines.shell(1, "", "kvfs machines . --json"))["nodes"]
        for number, (owner, at, tree, known) in enumerate(shown):
            asker = source.choice(machines.all) if owner == 1 else 2  # whose future it would be for 1
            name = nodes[owner - 1]["name"]
            machines.shell(asker, "", f"kvfs rewind d --at {at} --as {name} --to out{number}")
            self.assertEqual(harness.describe_tree(machines.path(asker, f"out{number}"), times=False), tree)
            if number % 3 == 0:
                found = machines.shell(asker, f"out{number}", LEVELDB + CHECK)
                self.assertEqual(set(found.split()), known | {"ok"})


class TwoMachines(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)

    def test_conflict_list_gives_each_side_of_a_directory_whole(self):
        self.machines.shell(1, "", "mkdir d; cd d; echo 0 | tee index part0")
        with self.machines.apart():
            for machine in self.machines.all:
                self.machines.shell(machine, "d", "mv part0 part$M; echo $M > index; echo $M > more$M")
        commands = re.findall(r"kvfs rewind .*", self.machines.shell(1, "", "kvfs conflicts ."))
        self.assertEqual(len(commands), 2)
        sides = set()
        for command in commands:
            self.machines.shell(1, "", command)
            sides.add(self.machines.shell(1, "", f"cd {command.partition('--to ')[2]}; echo * $(cat index)"))
        self.assertEqual(sides, {"index more1 part1 1\n", "index more2 part2 2\n"})

    def test_rewind_refuses_a_database_that_another_machine_has_locked(self):
        self.machines.shell(1, "", "sqlite3 db 'create table t(a)'; echo 1 > f")
        then = pause()
        self.machines.shell(1, "", "sqlite3 db 'insert into t values(1)'; echo 2 > f; kvfs sync .")
        with contextlib.closing(sqlite3.connect(self.machines.path(2, "db"), isolation_level=None)) as db:
            db.execute("begin exclusive")
            self.assertRegex(self.machines.shell(1, "", f"kvfs rewind . --at {then}", code=1),
                             r"db is locked on \w")
            self.assertEqual(self.machines.shell(1, "", "cat f"), "2\n")
        eventually(lambda: self.machines.shell(1, "", f"kvfs rewind . --at {then}"))
        self.assertEqual(self.machines.shell(1, "", "cat f; sqlite3 db 'select count(*) from t'"), "1\n0\n")

    def test_lock_that_an_absent_machine_has_given_up_stops_no_rewind(self):
        self.machines.shell(1, "", "echo 1 > f")
        then = pause()
        self.machines.shell(1, "", "echo 2 > f; flock f true; kvfs sync .; kvfs pause .")
        self.assertEqual(self.machines.shell(2, "", f"kvfs rewind f --at {then} > /dev/null; cat f"), "1\n")

    def test_machine_that_is_off_is_named(self):
        then = pause()
        other = json.loads(self.machines.shell(1, "", "kvfs machines . --json"))["nodes"][1]["name"]
        self.machines.separate()
        self.assertIn(f"{other} does not answer",
                      self.machines.shell(1, "", f"kvfs rewind . --at {then} --as {other} --to x", code=1))
        self.assertIn(other, self.machines.shell(1, "", f"kvfs rewind . --at {then} --as nobody", code=1))


class Thin(unittest.TestCase):
    def test_rewinds_offline_and_keeps_its_pin(self):
        machines = JoinedMachines(2, thin=[2])
        self.addCleanup(machines.close)
        machines.shell(1, "", "mkdir d; seq 200000 > d/f; kvfs sync .")
        machines.shell(2, "", "kvfs pin d; kvfs sync .")
        then = pause()
        machines.shell(1, "", "seq 9 200000 > d/f; kvfs sync .")
        machines.shell(2, "", "mv d e; kvfs sync .")
        with machines.apart():
            machines.shell(2, "", f"kvfs rewind . --at {then}; seq 200000 | cmp - d/f")
        self.assertIn(b"pinned", os.getxattr(machines.path(2, "d/f"), "user.kvfs.cached"))
        machines.check_one_tree()

    def test_rewinds_a_file_that_it_lacks_and_evicts_a_restored_one(self):
        machines = JoinedMachines(2, thin=[2])
        self.addCleanup(machines.close)
        machines.shell(1, "", "seq 200000 > absent; seq 5 300000 > read; kvfs sync .")
        machines.shell(2, "", "kvfs evict .; cat read")
        then = pause()
        machines.shell(1, "", "echo mistake > absent; rm read")
        with machines.apart():
            machines.shell(2, "", f"kvfs rewind absent --at {then}; kvfs rewind read --at {then}")
        machines.shell(2, "", "kvfs evict .")
        self.assertEqual(os.getxattr(machines.path(2, "read"), "user.kvfs.cached"), b"none")
        machines.shell(2, "", "seq 200000 | cmp - absent; seq 5 300000 | cmp - read")


if __name__ == "__main__":
    harness.main()
