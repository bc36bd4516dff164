"""A locked file passes from one machine to the next whole: SQLite in WAL mode, LMDB, expired locks."""

import contextlib
import errno
import glob
import os
import signal
import time
import unittest

import cluster_harness
import harness
import test_joining
from cluster_harness import read, wait_for, write
from programs import Lmdb, Program

LEASE_SECONDS = 15  # the default
BUSY = "database is locked"
INSERT = "insert into t values (randomblob(300))"


class Scenarios:
    """Needs `path(machine, name)` and `daemon(machine)`, for the machines 1 and 2."""

    def program(self, machine, name, kind=Program):
        wait_for("the file", lambda: os.path.exists(self.path(machine, name)))
        program = kind(self.path(machine, name))
        self.addCleanup(program.kill)
        return program

    def connect(self, machine):
        program = self.program(machine, "db")
        program.do("db = sqlite3.connect(path, isolation_level=None, timeout=0)")
        return program

    def create_database(self, machine, mode="wal"):
        write(self.path(machine, "db"), "")
        program = self.connect(machine)
        self.assertEqual(program.sql(f"pragma journal_mode={mode}"), mode)
        self.assertEqual(program.sql("create table t(v)"), "ok")
        return program

    def insert(self, *programs):
        for program in programs:
            self.assertEqual(program.sql(INSERT), "ok")

    def assert_gets_rows(self, program, count):
        """Allows no error but SQLITE_BUSY on the way."""
        answers = []
        wait_for("the database", lambda: answers.append(program.sql("select count(*) from t")) or
                 answers[-1] != BUSY, 90)
        self.assertEqual(answers[-1], str(count))
        self.assertEqual(program.sql("pragma integrity_check"), "ok")

    def lock(self, machine, name):
        program = self.program(machine, name)
        program.do("fd = os.open(path, os.O_RDWR); fcntl.flock(fd, fcntl.LOCK_EX)")
        return program

    @contextlib.contextmanager
    def stopped(self, machine):
        daemon = self.daemon(machine)
        harness.stop_process(daemon)
        try:
            yield
        finally:
            os.kill(daemon, signal.SIGCONT)

    def test_wal_database_is_open_on_one_machine_at_a_time(self):
        first, second = self.create_database(1, "delete"), self.connect(2)
        self.insert(first, second, first)
        self.assertEqual(first.sql("pragma journal_mode=wal"), "wal")
        self.insert(first)
        self.assertEqual(second.sql(INSERT), BUSY)
        neighbour = self.connect(1)
        self.insert(neighbour, first)
        first.do("db.close()")
        self.assertEqual(second.sql("select count(*) from t"), BUSY)
        neighbour.do("db.close()")
        self.assert_gets_rows(second, 6)

        # The last rows of a killed program are still in its mount's write buffer.
        self.assertEqual(second.sql("pragma synchronous=off"), "ok")
        third = self.connect(1)
        self.assertEqual(third.sql(INSERT), BUSY)
        self.insert(second, second)
        second.kill()
        self.assert_gets_rows(third, 8)
        third.do("db.close()")

        racers = [self.program(machine, "db") for machine in (1, 2, 1, 2)]
        for _ in range(5):
            for racer in racers:
                racer.send(f"insert_in_new_connections({INSERT!r}, 2)")
            self.assertEqual([racer.answer() for racer in racers], ["ok"] * 4)
        self.assert_gets_rows(self.connect(2), 48)
        self.assertEqual(glob.glob(self.path(2, "*conflict*")), [])

    def test_wal_database_is_taken_from_a_stopped_machine(self):
        first, second = self.create_database(2), self.connect(1)
        self.insert(first, first)
        self.assertEqual(second.sql(INSERT), BUSY)
        with self.stopped(2):
            self.assert_gets_rows(second, 2)
            self.insert(second)
        self.await_reunion()
        self.assertEqual(first.sql(INSERT), "disk I/O error")
        first.do("db.close()")
        self.insert(second)
        second.do("db.close()")
        self.assert_gets_rows(self.connect(2), 4)

    def open_lmdb(self, machine, name, options=""):
        """Waits out refusals, which last until the previous machine's unlock has arrived."""
        program = self.program(machine, name, Lmdb)
        wait_for("the database", lambda: program.connect(options) == "ok", 90)
        return program

    def test_lmdb_is_open_on_one_machine_at_a_time(self):
        os.mkdir(self.path(1, "directory"))
        write(self.path(1, "file"), "")
        for name in ("directory", "file"):
            first = self.open_lmdb(1, name)
            first.put("a")
            self.await_reunion()
            second = self.program(2, name, Lmdb)
            self.assertEqual(second.connect(), "refused")
            neighbour = self.program(1, name, Lmdb)
            self.assertEqual(neighbour.connect(), "ok")
            neighbour.put("b")
            first.do("env.close()")
            self.assertEqual(second.connect("readonly=True"), "refused")
            neighbour.do("env.close()")

            # The last commit of a killed program is still in its mount's write buffer.
            second = self.open_lmdb(2, name, "sync=False")
            second.put("c")
            second.kill()
            reader = self.open_lmdb(1, name, "readonly=True")
            self.assertEqual(reader.keys(), ["a", "b", "c"])
            reader.kill()

        racers = [self.program(machine, "file", Lmdb) for machine in (1, 2, 1, 2)]
        keys = [f"r{number:02}" for number in range(20)]
        for start in range(0, len(keys), len(racers)):
            for racer, key in zip(racers, keys[start:]):
                racer.send(f"put_in_new_connection({key!r})")
            self.assertEqual([racer.answer() for racer in racers], ["ok"] * 4)
        self.assertEqual(self.open_lmdb(2, "file").keys(), ["a", "b", "c", *keys])
        self.assertEqual(glob.glob(self.path(1, "**/*conflict*"), recursive=True), [])

        # Other programs still share a file that has such a name.
        write(self.path(1, "job-lock"), "")
        for machine in (1, 2):
            self.program(machine, "job-lock").do(
                "fd = os.open(path, os.O_RDWR); fcntl.lockf(fd, fcntl.LOCK_SH, 1)")

    def test_expired_holder_cannot_change_the_file(self):
        write(self.path(1, "f"), "....")
        old = self.lock(2, "f")
        old.do("view = mmap.mmap(fd, 4); os.pwrite(fd, b'a', 0); view[1:2] = b'a'")
        with self.stopped(2):
            expiry = time.monotonic() + LEASE_SECONDS  # an offline machine does not wait for it
            new = self.lock(1, "f")
            new.do("os.pwrite(fd, b'bbbb', 0); os.fsync(fd)")
            time.sleep(max(0, expiry - time.monotonic()))
        self.await_reunion()
        wait_for("the stale descriptor", lambda: old.ask("os.pread(fd, 4, 0)") == "ESTALE")
        self.assertEqual(read(self.path(2, "f")), "bbbb")
        for call in ("pread(fd, 4, 0)", "pwrite(fd, b'a', 2)", "ftruncate(fd, 1)",
                     "posix_fallocate(fd, 0, 9)", "copy_file_range(fd, fd, 1, 0, 5)"):
            self.assertEqual(old.ask("os." + call), "ESTALE", call)
        self.assertEqual(old.ask("view[2:3] = b'a'"), f"exit {-signal.SIGBUS}")
        new.do("os.pwrite(fd, b'b', 4); os.close(fd)")
        self.assertEqual(self.lock(2, "f").ask("result = os.read(fd, 9).decode()"), "bbbbb")

    def await_reunion(self):
        for source, target in ((1, 2), (2, 1)):
            name = f"marker-{time.monotonic()}"
            write(self.path(source, name), "")
            wait_for("the marker", lambda: os.path.exists(self.path(target, name)), 90)


class Quorum(Scenarios, unittest.TestCase):
    def setUp(self):
        cluster = cluster_harness.Cluster()
        self.addCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        self.mounts = {1: cluster.mount("one"), 2: cluster.mount("two")}

    def path(self, machine, name):
        return os.path.join(self.mounts[machine].path, name)

    def daemon(self, machine):
        return self.mounts[machine].pid()


class LocalFirst(Scenarios, test_joining.Household):
    def setUp(self):
        super().setUp()
        self.join(2, self.invite())
        self.await_reunion()

    def daemon(self, machine):
        return max(harness.kvfs_pids(self.home(machine)))

    def read_versions(self):
        """Returns None if a version lost between open and read, after which a program opens it again."""
        try:
            return sorted(map(read, glob.glob(self.path(2, "f*"))))
        except OSError as error:
            if error.errno != errno.ESTALE:
                raise
            return None

    def test_writes_stay_apart_if_the_holder_returns_within_its_lease(self):
        write(self.path(1, "f"), "....")
        old = self.lock(2, "f")
        old.do("os.pwrite(fd, b'a', 0)")
        with self.stopped(2):
            self.lock(1, "f").do("os.pwrite(fd, b'bbbb', 0); os.close(fd)")
        self.await_reunion()
        is_kept = old.ask("os.fsync(fd)") == "ok"
        outcomes = [["a...", "bbbb"]] + ([] if is_kept else [["bbbb"]])
        wait_for("whole versions", lambda: self.read_versions() in outcomes)

    def test_offline_holder_goes_on_and_keeps_what_no_other_machine_took(self):
        database = self.create_database(2)
        write(self.path(2, "f"), "....")
        old = self.lock(2, "f")
        self.await_reunion()
        self.network.partition([1], [2])
        expiry, rows = time.monotonic() + LEASE_SECONDS, 0
        new = self.program(1, "f")
        new.send("fd = os.open(path, os.O_RDWR); fcntl.flock(fd, fcntl.LOCK_EX)")
        while time.monotonic() < expiry:
            self.insert(database)
            rows += 1
            time.sleep(0.5)
        self.assertEqual(new.answer(), "ok")
        old.do("os.pwrite(fd, b'a', 0); os.fsync(fd)")
        new.do("os.pwrite(fd, b'b', 3); os.close(fd)")
        self.network.heal()

        wait_for("both versions", lambda: self.read_versions() == ["...b", "a..."], 90)
        self.assertEqual(old.ask("os.pwrite(fd, b'a', 1)"), "ESTALE")
        self.insert(database)
        other = self.connect(1)
        self.assertEqual(other.sql(INSERT), BUSY)
        database.do("db.close()")
        self.assert_gets_rows(other, rows + 1)
        self.assertEqual(glob.glob(self.path(1, "db*conflict*")), [])


if __name__ == "__main__":
    harness.main()
