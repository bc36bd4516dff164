"""What two real machines make of everyday work that they did at the same time."""

import concurrent.futures
import contextlib
import errno
import json
import mmap
import os
import signal
import sqlite3
import subprocess
import sys

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import sqlite_files
from joined_machines import eventually
from programs import Lmdb, Program
from shared_partition import SharedPartition, across_partition

# Enough for several words in the bitmaps of a split index. git does not yet trust a very recent time.
MANY_FILES = "touch -d '2 days ago' base $(seq -f f%g 140); git add .; git commit -qm many; "


class Programs(SharedPartition):
    compares_trees = False  # closing a file would release the locks of an open database

    def stay_open(self, journal_mode, closed_on_2=True, synchronous="full"):
        """Both machines insert rows. Machine 1, which loses, stays open and tries once more."""
        sqlite_files.create(self.path(1, "n.db"), journal_mode)
        committed = {"one": 200, "two": 30}
        yield
        with sqlite_files.connect(self.path(1, "n.db")) as first:
            first.execute(f"pragma synchronous={synchronous}")
            sqlite_files.insert(first, "one", 200)
            with sqlite_files.connect(self.path(2, "n.db")) as second:
                sqlite_files.insert(second, "two", 30)
                if closed_on_2:
                    second.close()
                yield
            with contextlib.suppress(sqlite3.OperationalError):  # it may be refused, but not lost
                sqlite_files.insert(first, "late", 5)
                committed["late"] = 5
        self.machines.converge()
        for machine in (1, 2):
            eventually(lambda: sqlite_files.check_rows_kept(self.path(machine), committed), 10)
        self.assertNotEqual(self.conflicts(), [])

    @across_partition
    def test_sqlite_open_in_merge(self):
        yield from self.stay_open("delete")

    @across_partition
    def test_sqlite_wal_open_on_one_side(self):
        yield from self.stay_open("wal")

    @across_partition
    def test_sqlite_wal_open_on_both_sides(self):
        yield from self.stay_open("wal", closed_on_2=False)

    @across_partition
    def test_sqlite_wal_that_is_never_synced(self):
        yield from self.stay_open("wal", synchronous="off")

    @across_partition
    def test_sqlite_reader_causes_no_conflict(self):
        sqlite_files.create(self.path(1, "n.db"), "wal")
        yield
        with sqlite_files.connect(self.path(1, "n.db")) as writer:
            sqlite_files.insert(writer, "one", 200)
            with sqlite_files.connect(self.path(2, "n.db")) as reader:
                reader.execute("select * from t").fetchall()
                yield
        self.machines.converge()
        eventually(lambda: sqlite_files.check_rows_kept(self.path(2), {"one": 200}), 10)
        self.assertEqual((self.copies(), self.conflicts()), ([], []))

    @across_partition
    def test_sqlite_copy_can_be_kept_with_its_wal(self):
        sqlite_files.create(self.path(1, "n.db"), "wal")
        yield
        self.on_both("sqlite3 n.db '.dbconfig no_ckpt_on_close on' \"insert into t values('m$M', 0)\"")
        yield
        self.resolve("--keep n.conflict-*.db")
        self.assertEqual((sqlite_files.rows(self.path(1, "n.db")), self.copies()), ({"m1": 1}, []))

    def start(self, kind, machine, name):
        program = kind(self.path(machine, name))
        self.addClassCleanup(program.kill)
        return program

    def open_lmdb(self, machine, name):
        program = self.start(Lmdb, machine, name)
        eventually(lambda: self.assertEqual(program.connect(), "ok"))
        return program

    @across_partition
    def test_lmdb_written_on_both_sides(self):
        self.path(1, "db").mkdir()
        loser = self.open_lmdb(1, "db")
        loser.put("base")
        yield
        loser.put("one")
        winner = self.open_lmdb(2, "db")
        winner.put("two")
        winner.kill()
        yield
        eventually(lambda: self.assertEqual([name[:8] for name in self.copies()], ["db/data."]))
        self.assertNotEqual(loser.ask("put('late')"), "ok")
        loser.kill()
        versions = [self.open_lmdb(1, name).keys() for name in ("db", *self.copies())]
        self.assertEqual(versions, [["base", "two"], ["base", "one"]])

    @across_partition
    def test_lmdb_reader_causes_no_conflict(self):
        self.path(1, "db").touch()
        writer = self.open_lmdb(1, "db")
        writer.put("base")
        yield
        writer.put("one")
        writer.kill()
        reader = self.open_lmdb(2, "db")
        self.assertEqual(reader.keys(), ["base"])
        reader.kill()
        yield
        self.assertEqual(self.open_lmdb(2, "db").keys(), ["base", "one"])
        self.assertEqual((self.copies(), self.conflicts()), ([], []))

    def test_hot_super_journal_is_left_to_the_machine_that_wrote_it(self):
        for name in ("n.db", "o.db"):
            sqlite_files.create(self.path(1, name), "delete")
        rows = "select 'lost', randomblob(200) from generate_series(1, 300)"
        self.on(1, "strace -o /dev/null -P $PWD/n.db -e inject=pwrite64:signal=KILL:when=5 sqlite3 n.db "
                   f"\"attach 'o.db' as o; begin; insert into t {rows}; insert into o.t {rows}; commit\" "
                   "|| ls n.db-mj*")
        self.machines.converge()
        query = "sqlite3 -cmd '.timeout 60000' {} 'pragma integrity_check; select count(*) from t'".format
        self.assertIn("unable to open", self.on(2, "! " + query("n.db")))
        self.assertIn(f"wherever the filesystem is mounted at {self.machines.path(1)}",
                      (self.machines.data(2) / "kvfs.log").read_text())
        # The journal can be copied. Machine 1 then has the right mount point, though it is not the writer.
        self.on(2, "cp n.db-journal copy; mv copy n.db-journal")
        self.machines.converge()
        for machine in (1, 2):
            for name in ("n.db", "o.db"):
                self.assertEqual(self.on(machine, query(name)), "ok\n0\n")
            self.machines.converge()

    def test_sync_sends_what_running_programs_have_written_or_mapped(self):
        self.on(1, "echo none > mapped; echo none > written")
        self.start(Program, 1, "written").do("os.write(os.open(path, os.O_WRONLY), b'work')")
        self.start(Program, 1, "mapped").do("m = mmap.mmap(os.open(path, os.O_RDWR), 4); m[:] = b'work'")
        self.on(1, "kvfs sync ..")
        # The kernel would write the page back by itself only after 30 s.
        eventually(lambda: self.assertEqual(self.on(2, "cat mapped written"), "work\nwork\n"), 10)

    def assert_committer_undisturbed(self):
        self.assertEqual(self.on(1, "commit next; git show --format= --name-status"), "A\tnext\n")
        self.assertEqual((self.copies(), self.conflicts()), ([], []))

    @across_partition
    def test_git_status_offline(self):
        yield from self.look_while_apart("true")

    @across_partition
    def test_git_status_with_other_index_formats(self):
        yield from self.look_while_apart("export GIT_DEFAULT_HASH=sha256 GIT_INDEX_VERSION=4")

    @across_partition
    def test_git_status_with_split_index(self):
        yield from self.look_while_apart("true", MANY_FILES + "git config core.splitIndex true; "
                                         "git update-index --split-index; git rm -q f7; commit f70a")

    @across_partition
    def test_git_status_with_split_index_in_other_formats(self):
        yield from self.look_while_apart("export GIT_DEFAULT_HASH=sha256 GIT_INDEX_VERSION=4",
                                         MANY_FILES + "git update-index --split-index; touch -d yesterday f*")

    @across_partition
    def test_git_status_that_splits_the_index(self):
        yield from self.look_while_apart("true", look="git -c core.splitIndex=true status")

    @across_partition
    def test_git_status_that_joins_a_split_index(self):
        yield from self.look_while_apart("true", "git update-index --split-index",
                                         "git -c core.splitIndex=false status")

    @across_partition
    def test_git_status_that_replaces_the_shared_index(self):
        yield from self.look_while_apart(
            "true", MANY_FILES + "git config splitIndex.maxPercentChange 100; git update-index --split-index",
            "git -c splitIndex.maxPercentChange=0 status")

    @across_partition
    def test_git_status_with_sparse_index_and_caches(self):
        yield from self.look_while_apart(
            "true", "mkdir d; commit d/f; git sparse-checkout set --sparse-index; touch new; git add -N new; "
            "git config core.untrackedCache true; git config index.threads 2")

    @across_partition
    def test_index_lock_of_another_machine_blocks_nothing(self):
        self.on(1, "repository")
        yield
        self.on(2, "set -C; : > .git/index.lock")
        yield
        self.assert_committer_undisturbed()
        self.assertIn("index.lock", self.on(2, "git add base", code=128))
        self.on(2, "find .git -name index.lock -delete; git add base")

    def look_while_apart(self, settings, prepare="true", look="git status"):
        # The new time makes `git status` rewrite the index.
        self.on(1, f"{settings}; repository; {prepare}; touch -d yesterday base")
        yield
        self.on(1, "commit work")
        index = self.path(2, ".git/index").read_bytes()
        self.on(2, look)
        self.assertNotEqual(self.path(2, ".git/index").read_bytes(), index)
        yield
        self.assert_committer_undisturbed()

    def test_refreshed_index_does_not_replace_one_that_has_just_arrived(self):
        self.on(1, "repository")
        self.machines.converge()
        self.on(2, "set -C; cat .git/index > .git/index.lock")
        self.on(1, "commit work; kvfs sync ..")
        self.assertIn("busy", self.on(2, "mv .git/index.lock .git/index", code=1))

    def test_git_status_online(self):
        self.on(1, "repository")
        self.machines.converge()
        stop = self.machines.base / "stop"
        with concurrent.futures.ThreadPoolExecutor() as pool:
            looking = pool.submit(self.on, 2, f"until [ -e {stop} ]; do git status > /dev/null; echo; done")
            try:
                self.on(1, "for number in $(seq 40); do commit c$number; sleep 0.05; done")
            finally:
                stop.touch()
            self.assertGreater(looking.result().count("\n"), 5)
        self.machines.converge()
        self.assertEqual(self.on(1, "git log --format= --name-status | cut -f1").split(), ["A"] * 41)
        self.assert_committer_undisturbed()


class Outcomes(SharedPartition):
    def assert_prints(self, script, expected):
        for machine in (1, 2):
            eventually(lambda: self.assertEqual(self.on(machine, script).split(), expected), 10)


class Names(Outcomes):
    @across_partition
    def test_newest_keeps_content(self):
        old = self.machines.base / "old"
        self.on(1, f"mkdir {old}; echo old | tee saved > {old}/imported; touch -d 2020-01-01 {old}/imported")
        yield
        self.on(1, "echo work | tee touched saved imported")
        self.on(2, f"touch touched; echo old > saved; kvfs import {old} .")
        yield
        self.assert_prints("cat touched saved imported", ["work"] * 3)
        self.resolve("--newest .")
        self.assert_prints("cat *", ["work"] * 3)

    @across_partition
    def test_ancestor_is_kept_after_a_burst_of_saves(self):
        self.on(1, "for n in $(seq 300); do echo $n | tee f > g$((n % 100)); done")
        yield
        self.on(1, "echo work > f")
        self.on(2, "echo 300 > new; mv new f")
        yield
        self.assert_prints("cat f*", ["work"])

    @across_partition
    def test_later_wins_in_new_directory(self):
        yield
        self.on_both("mkdir d1 d2; echo earlier > d$M/f")
        self.on_both("echo later > d$((3 - M))/f")
        yield
        self.assert_prints("cat d?/f d?/f.conflict-*", ["later", "later", "earlier", "earlier"])

    @across_partition
    def test_merged_directory_is_no_more_open_than_either(self):
        yield
        self.on_both("mkdir -m 700 d$M; mkdir -m 755 d$((3 - M))")
        yield
        self.assert_prints("stat -c %a *", ["700", "700"])

    @across_partition
    def test_linked_file_keeps_name(self):
        self.on(1, "echo old > temporary; ln temporary f; rm temporary")
        yield
        self.on(1, "rm f")
        self.on(2, "echo new >> f")
        yield
        self.assert_prints("ls; cat f", ["f", "old", "new"])

    @across_partition
    def test_one_move_of_a_cycle_is_undone(self):
        self.on(1, "mkdir d1 d2; touch d1/f1 d2/f2")
        yield
        self.on_both("mv d$M d$((3 - M))")
        yield
        self.assert_prints("find * -printf '%f\\n' | sort", ["d1", "d2", "f1", "f2"])
        self.assertEqual(len(self.names()), 1)
        self.assertEqual(list(self.machines.path(1).glob("lost+found/*")), [])

    @across_partition
    def test_directories_removed_inside_each_other_return_to_a_former_place(self):
        self.on(1, "mkdir -p a/x b/y")
        yield
        self.on(1, "mv a b/y; rm -r b/y/a")
        self.on(2, "mv b a/x; rm -r a/x/b; echo text > a/f")
        yield
        self.assert_prints("cat b/y/a/f", ["text"])

    @across_partition
    def test_file_that_loses_one_name_to_an_equal_file_keeps_its_other(self):
        self.on(1, "mkdir d; echo text > f")
        yield
        self.on(1, "mv f a")
        self.on(2, "mv f d/b; echo text > a")
        yield
        self.assert_prints("grep -r . | sort", ["a:text", "d/b:text"])

    @across_partition
    def test_latest_rename_of_a_directory_wins_over_a_later_change(self):
        self.on(1, "mkdir old")
        yield
        self.on_both("mv old by$M")
        self.on(1, "mkdir by1/inner")
        yield
        self.assert_prints("find *", ["by2", "by2/inner"])

    @across_partition
    def test_appended_lines_are_joined(self):
        self.on(1, "echo base > log")
        yield
        self.on_both("echo first$M >> log; echo second$M >> log")
        yield
        self.assert_prints("ls; head -1 log; grep 1 log; grep 2 log; wc -l < log",
                           ["log", "base", "first1", "second1", "first2", "second2", "5"])
        self.assertEqual(self.conflicts(), [])


class OpenFiles(Outcomes):
    @across_partition
    def test_descriptor_of_the_loser_never_meets_the_winner(self):
        self.on(1, "echo base > f")
        yield
        with open(self.path(1, "f"), "r+b", 0) as writer, open(self.path(1, "f"), "rb", 0) as reader:
            writer.write(b"loser\n")
            os.fsync(writer.fileno())
            self.on(2, "echo winner > f")
            yield
            self.assert_prints("cat f", ["winner"])
            for call in (reader.read, lambda: os.pread(writer.fileno(), 5, 0), lambda: writer.truncate(0)):
                with self.assertRaises(OSError) as raised:
                    call()
                self.assertEqual(raised.exception.errno, errno.ESTALE)
            writer.write(b"continued\n")
            self.on(1, "echo reopened >> f")
        self.assert_prints("cat f f.conflict-*", ["winner", "reopened", "loser", "continued"])

    @across_partition
    def test_mapping_of_the_loser_writes_to_its_copy(self):
        self.on(1, "echo one two > f")
        yield
        with open(self.path(1, "f"), "r+b") as file, mmap.mmap(file.fileno(), 0) as mapping:
            mapping[:3] = b"ONE"
            mapping.flush()
            self.on(2, "echo the winner > f")
            mapping[4:7] = b"TWO"
            yield
        self.assert_prints("cat * | sort -f", ["ONE", "TWO", "the", "winner"])

    @across_partition
    def test_mapping_of_the_loser_never_shows_the_winner(self):
        self.on(1, "echo base > f")
        yield
        self.on_both("echo $M > f")
        script = ("import mmap, os, sys; view = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0); "
                  "print(chr(view[0]), flush=True); sys.stdin.read(); print(chr(view[0]))")
        with subprocess.Popen(["prlimit", "--core=0", sys.executable, "-c", script, self.path(1, "f")],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as reader:
            self.assertEqual(reader.stdout.readline(), "1\n")
            yield
            self.assert_prints("cat f", ["2"])
            self.assertEqual((reader.communicate(timeout=30)[0], reader.returncode), ("", -signal.SIGBUS))

    @across_partition
    def test_descriptor_of_the_winner_goes_on(self):
        self.on(1, "echo base > f")
        yield
        self.on(2, "echo loser > f")
        with open(self.path(1, "f"), "r+b", 0) as file:
            file.write(b"winner\n")
            os.fsync(file.fileno())
            yield
            file.write(b"continued\n")
            self.assertEqual(os.pread(file.fileno(), 6, 0), b"winner")
        self.assert_prints("cat f f.conflict-*", ["winner", "continued", "loser"])

    @across_partition
    def test_conflict_of_a_truncated_open_file_ends_with_its_copy(self):
        self.on(1, "echo base > f")
        yield
        with open(self.path(1, "f"), "wb", 0) as file:
            self.on(2, "echo winner > f")
            yield
            file.write(b"loser\n")
        self.assert_prints("cat f f.conflict-*", ["winner", "loser"])
        self.assertEqual([os.path.basename(version["path"]) for version in self.conflicts()[0]["versions"]],
                         ["f", *self.copies()])
        self.on(1, "rm f.conflict-*")
        self.assertEqual(self.conflicts(), [])

    @across_partition
    def test_later_write_wins_within_one_millisecond(self):
        self.on(1, "for n in $(seq 20); do echo base > f$n; done")
        yield
        for name in self.names():
            with open(self.path(1, name), "r+b", 0) as later:
                self.path(2, name).write_text("loser\n")
                later.write(b"winner\n")
        yield
        self.assert_prints("cat f? f?? | uniq", ["winner"])

    @across_partition
    def test_log_that_was_empty_when_the_machines_met_is_joined(self):
        yield
        self.on(1, "echo first >> log")
        with open(self.path(2, "log"), "ab", 0) as log:
            yield
            self.assert_prints("cat log", ["first"])
            log.write(b"second\n")
        self.assert_prints("ls; cat log", ["log", "first", "second"])

    def test_shared_log_online(self):
        script = "for n in $(seq 150); do echo m$M-$n >> log; sleep 0.02; done"
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(self.on, (1, 2), [script] * 2))
        self.machines.converge()
        lines = [f"m{machine}-{number}" for machine in (1, 2) for number in range(1, 151)]
        self.assert_prints("ls; grep m1 log; grep m2 log", ["log", *lines])


class Snapshots(Outcomes):
    @across_partition
    def test_snapshot_same_name(self):
        self.on(1, "kvfs snapshot . first")
        yield
        self.on_both("echo by$M > only$M; kvfs snapshot . daily; rm only$M")
        yield
        self.assert_prints("cat ../.snapshots/daily*/only* | sort", ["by1", "by2"])
        self.on(1, "for name in $(ls ../.snapshots | grep daily); do kvfs snapshot --remove .. $name; done")
        self.assert_prints("ls ../.snapshots", ["first"])

    @across_partition
    def test_clones_of_one_name_are_merged(self):
        self.on(1, "mkdir d; seq 100000 > d/large")
        yield
        self.on_both("echo by$M > d/only$M; kvfs clone d copy; rm -r d")
        yield
        self.assert_prints("ls copy*; tail -1 copy/large", ["large", "only1", "only2", "100000"])


class TrashAndQuotas(Outcomes):
    @across_partition
    def test_trash_keeps_the_versions_of_both_sides(self):
        for machine in (1, 2):
            mount, data = self.machines.path(machine), self.machines.data(machine)
            self.machines.run(machine, "kvfs", "umount", mount)
            self.machines.run(machine, "kvfs", "mount", "--data", data, "-o", "trash=7", mount)
        yield
        self.on_both("echo by$M > f; rm f")
        yield
        self.assert_prints("find ../.trash -name '*conflict*'; cat ../.trash/*/*/f* | sort", ["by1", "by2"])

    @across_partition
    def test_new_quota_counts_the_files_of_both_sides(self):
        def check():
            quota = json.loads(self.on(2, "kvfs-admin quota . --json"))
            self.assertEqual((quota.get("limit_files"), quota.get("used_files")), (50, 3))

        yield
        self.on_both("touch f$M")
        self.on(1, "kvfs-admin quota . --files 50")
        yield
        eventually(check)


class FirstSnapshots(Outcomes):
    @across_partition
    def test_both_sides_take_their_first_snapshot(self):
        yield
        self.on_both("echo by$M > only$M; kvfs snapshot . from$M")
        yield
        self.assert_prints("cat ../.snapshots/from?/only?", ["by1", "by2"])
        self.on(1, "kvfs snapshot --remove .. from1; kvfs snapshot --remove .. from2")
        self.assert_prints("ls -A ../.snapshots*", [])


if __name__ == "__main__":
    harness.main()
