"""Machines with `-o local_first`, each in a network namespace of its own."""

import contextlib
import fcntl
import json
import os
import random
import re
import shutil
import sqlite3
import subprocess
import threading
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from cluster_harness import binary, read, run, wait_for, write
from linked_machines import LinkedMachines
from test_machines import Machines

GIT = ["git", "-c", "user.name=t", "-c", "user.email=t@t", "-c", "gc.auto=0"]


def content_or_none(path):
    try:
        return read(path)
    except FileNotFoundError:
        return None


class LocalFirstTest(LinkedMachines):
    def setUp(self):
        super().setUp()
        self.remounting = threading.Lock()

    def writing(self, step):
        """Repeats `step`, except while machine 1 remounts: it would write to the bare mount point."""
        def guarded():
            time.sleep(0.001)  # a Python lock is not fair
            with self.remounting:
                return step()

        return self.repeating(guarded)

    def check_at_pauses(self, progress, check):
        """Stops the stream to machine 3 at random moments, while machine 1 is cut off and killed."""
        for turn in range(harness.size(4, long=30)):
            before = progress()
            wait_for("machine 3 to see progress", lambda before=before: progress() != before, 120)
            time.sleep(random.random() / 2)
            if turn % 4 == 1:
                self.isolate(1)  # so that machine 3 is paused in the middle of a backlog
                time.sleep(2)
                self.network.heal()
                time.sleep(random.random() * 2)
            elif turn % 4 == 2:
                self.mount(1).kill()
                with self.remounting:
                    self.mount(1).start()
            self.isolate(3)
            self.wait_until_offline(3)
            check()
            self.network.heal()


class Standing(LocalFirstTest):
    def test_commands_tell_which_machines_have_the_changes(self):
        write(self.path(1, "shared"), "online")
        done = self.sync(1)
        self.assertEqual((done.returncode, done.stdout.splitlines()[:2]),
                         (0, ["node 2: up to date", "node 3: up to date"]))
        self.assertEqual(read(self.path(3, "shared")), "online")
        self.assertEqual(os.getxattr(self.path(1, "shared"), "user.kvfs.holders"), b"1,2,3")

        self.isolate(1)
        with open(self.path(1, "train"), "wb") as file:
            file.write(os.urandom(1 << 20))
            file.flush()  # still buffered in the daemon
            done = self.sync(1)
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stdout, r"node 2: unreachable; lacks \d+ changes \(1\.0+ MiB\) since 2")
        self.assertEqual(os.getxattr(self.path(1, "train"), "user.kvfs.holders"), b"1")
        explained = json.loads(run([binary("kvfs-admin"), "explain", self.path(1, "train"), "--json"]).stdout)
        self.assertEqual(explained["holders"], [1])
        self.assertRegex(self.admin(1, "status"), r"node 3: unreachable; lacks \d+ changes")
        metrics = self.admin(1, "metrics")
        self.assertRegex(metrics, r'kvfs_journal_behind_bytes\{node="2"\} 1\d{6}')
        manual = read(os.path.join(harness.SOURCE, "doc/reference/metrics.md"))
        self.assertEqual(*(set(re.findall(r"kvfs_journal_\w+", text)) for text in (metrics, manual)))

        done = run([binary("kvfs"), "umount", self.path(1)])
        self.assertRegex(done.stdout, r"\d+ changes have not left this machine")
        self.mount(1).start()
        self.assertEqual(self.journal(1)["peers"][0]["behind_changes"],
                         int(done.stdout.split()[2]))
        self.converge()
        self.assertEqual(os.path.getsize(self.path(2, "train")), 1 << 20)
        checked = run([binary("kvfs-admin"), "fsck", self.mount(1).data, "--json"])
        self.assertEqual(json.loads(checked.stdout)["problems"], [])
        self.machines.admin(1, "scrub")
        self.assertEqual(run([binary("kvfs"), "umount", self.path(1)]).stdout, "")

    def test_sync_waits_for_a_machine_that_has_just_come_back(self):
        self.isolate(1)
        self.wait_until_offline(1)
        write(self.path(1, "late"), "written offline")
        with subprocess.Popen([binary("kvfs"), "sync", self.path(1)], stdout=subprocess.DEVNULL) as sync:
            time.sleep(0.2)
            self.network.heal()
        self.assertEqual(sync.returncode, 0)

    def test_a_quorum_mount_works_beside(self):
        self.mount(3).stop()
        self.machines.start(3)
        os.makedirs(self.path(1, "a", "b"))
        write(self.path(1, "a", "b", "f"), "local-first")
        self.assertEqual(self.sync(1).returncode, 0)
        self.assertEqual(read(self.path(3, "a", "b", "f")), "local-first")
        write(self.path(3, "a", "b", "f"), "quorum")
        wait_for("the write of the quorum mount", lambda: read(self.path(2, "a", "b", "f")) == "quorum")
        refused = self.sync(3)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("not mounted with -o local_first", refused.stdout)


class Options(LocalFirstTest):
    options = "local_first,fsync=majority,locks=local"

    def test_fsync_waits_for_a_second_machine_and_locks_stay_local(self):
        with open(self.path(1, "file"), "wb", buffering=0) as file:
            file.write(os.urandom(4 << 20))
            os.fsync(file.fileno())
            self.assertRegex(os.getxattr(file.fileno(), "user.kvfs.holders"), rb"^1,[23]")
            self.converge()
            fcntl.flock(file, fcntl.LOCK_EX)
            with open(self.path(1, "file")) as here, self.assertRaises(BlockingIOError):
                fcntl.flock(here, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with open(self.path(2, "file")) as there:
                fcntl.flock(there, fcntl.LOCK_EX | fcntl.LOCK_NB)


class Prefixes(LocalFirstTest):
    def test_git_repository_is_sound_at_every_pause(self):
        repository = self.path(1, "repository")
        run([*GIT, "init", "-q", "-b", "main", repository])
        run([*GIT, "commit", "-q", "--allow-empty", "-m", "first"], cwd=repository)
        git = " ".join(GIT)
        # It first removes what a killed daemon may have interrupted.
        script = f"""cd {repository} && find .git -name '*.lock' -delete &&
            rm -rf .git/rebase-merge .git/gc.pid && {git} checkout -qf -B topic main && {git} clean -qfd &&
            head -c 200000 /dev/urandom > large && {git} add large && {git} commit -qm topic &&
            {git} checkout -q main && date +%N > small$((RANDOM % 5)) && {git} add . &&
            {git} commit -qm main && {git} rebase -q main topic && {git} checkout -q -B main topic &&
            {git} gc -q --prune=now"""
        # git repeats a failed readdir for ever, with a warning each time. SIGPIPE ends that.
        script = f"set -o pipefail; ({script}) 2>&1 | head -c 100000"

        def head():
            return run([*GIT, "rev-parse", "main"], cwd=self.path(3, "repository"), check=False).stdout

        def check():
            checked = run([*GIT, "fsck", "--full", "--no-dangling"], cwd=self.path(3, "repository"),
                          check=False)
            self.assertEqual(checked.returncode, 0, checked.stdout)

        self.assertEqual(self.sync(1).returncode, 0)
        with self.writing(lambda: run(["bash", "-c", script], check=False).returncode) as codes:
            self.check_at_pauses(head, check)
            wait_for("four complete rounds", lambda: codes.count(0) > 3, 120)
        self.converge()
        check()
        self.assert_one_tree()

    def test_sqlite_database_is_sound_at_every_pause(self):
        def transaction():
            try:
                with contextlib.closing(sqlite3.connect(self.path(1, "db"), timeout=30)) as db, db:
                    db.execute("create table if not exists t(id integer primary key, x)")
                    db.execute("create index if not exists i on t(x)")
                    db.executemany("insert or replace into t values(?, randomblob(500))",
                                   [(random.randrange(3000),) for _ in range(50)])
                return True
            except sqlite3.OperationalError:  # while the daemon is dead
                time.sleep(0.1)
                return False

        def check_file(path):
            with contextlib.closing(sqlite3.connect(path, timeout=120)) as db:
                self.assertEqual(db.execute("pragma integrity_check").fetchall(), [("ok",)])

        def check():
            # On a copy, because SQLite writes when it rolls an unfinished transaction back.
            copy = os.path.join(self.machines.base, "copy")
            shutil.rmtree(copy, ignore_errors=True)
            shutil.copytree(self.path(3), copy)
            check_file(os.path.join(copy, "db"))

        self.assertTrue(transaction())
        self.assertEqual(self.sync(1).returncode, 0)
        with self.writing(transaction) as commits:
            self.check_at_pauses(lambda: os.stat(self.path(3, "db")).st_mtime_ns, check)
            wait_for("four transactions", lambda: commits.count(True) > 3, 120)
        self.converge()
        check_file(self.path(2, "db"))

    def test_machines_take_turns_with_one_sqlite_database(self):
        with contextlib.closing(sqlite3.connect(self.path(1, "db"))) as db, db:
            db.execute("create table t(count)")
            db.execute("insert into t values(0)")
        self.assertEqual(self.sync(1).returncode, 0)
        script = ".timeout 120000\n" + "begin immediate; update t set count = count + 1; commit;\n" * 15

        def count_on(machine):
            return lambda: subprocess.run(["sqlite3", self.path(machine, "db")], input=script, text=True,
                                          capture_output=True, timeout=280).stderr

        self.assertEqual(cluster_harness.together(*map(count_on, (1, 2, 3))), ["", "", ""])
        self.converge()
        self.assertEqual(run(["sqlite3", self.path(2, "db"), "select count from t"]).stdout, "45\n")
        self.assertEqual(os.listdir(self.path(3)), ["db"])


class Offline(LocalFirstTest):
    def test_both_edits_of_one_file_are_kept_with_their_ancestor(self):
        write(self.path(1, "plan"), "ancestor\n")
        self.converge()
        self.isolate(1)
        self.wait_until_offline(1)
        write(self.path(1, "plan"), "on the train\n")
        write(self.path(2, "plan"), "at home\n")
        self.converge()
        names = wait_for("the conflict copy", lambda: sorted(os.listdir(self.path(3)))[1:])
        self.assertEqual([read(self.path(3, name)) for name in ("plan", *names)],
                         ["at home\n", "on the train\n"])
        self.assertEqual(run([binary("kvfs-admin"), "conflicts", "ancestor", self.path(3, names[0])]).stdout,
                         "ancestor\n")

    @unittest.skipUnless(harness.LONG, "a deleted file is kept for a minute; set KVFS_LONG=1")
    def test_deleted_files_free_space_and_the_absent_machine_loses_nothing(self):
        def used():
            return int(run(["du", "-sk", self.mount(1).data], check=False).stdout.split()[-2]) << 10

        content = os.urandom(200 << 20)  # the engine frees 64 MiB or more at once
        with open(self.path(1, "film"), "wb") as file:
            file.write(content)
        self.converge()
        before = used()
        self.isolate(3)
        os.rename(self.path(3, "film"), self.path(3, "kept"))
        os.unlink(self.path(1, "film"))
        wait_for("the space to come back", lambda: used() < before - len(content) // 2, 120)
        self.converge()
        wait_for("the file to come back", lambda: os.path.exists(self.path(1, "kept")))
        with open(self.path(1, "kept"), "rb") as file:
            self.assertTrue(file.read() == content)

    def test_a_small_edit_sends_little(self):
        with open(self.path(1, "image"), "wb") as file:
            for _ in range(harness.size(32, long=1024)):
                file.write(os.urandom(1 << 20))
        self.converge(timeout=600)
        before = self.network.received(3)
        with open(self.path(1, "image"), "r+b") as file:
            file.seek(20 << 20)
            file.write(b"edited")
        self.converge()
        self.assertLess(self.network.received(3) - before, 2 << 20)
        with open(self.path(3, "image"), "rb") as file:
            self.assertEqual(os.pread(file.fileno(), 6, 20 << 20), b"edited")


class Growth(LocalFirstTest):
    count = 4

    def test_a_fourth_machine_stores_everything_too(self):
        write(self.path(1, "old"), "before it joined")
        self.converge()
        self.join(4)
        write(self.path(2, "new"), "after it joined")
        wait_for("the new file", lambda: content_or_none(self.path(4, "new")) == "after it joined")
        self.isolate(4)
        self.wait_until_offline(4)
        self.assertEqual(read(self.path(4, "old")), "before it joined")
        write(self.path(4, "own"), "offline")
        self.network.heal()
        wait_for("its file", lambda: content_or_none(self.path(1, "own")) == "offline", 60)


class Enabling(unittest.TestCase):
    def test_a_larger_cluster_needs_all_replicas_first(self):
        machines = Machines(4)
        self.addCleanup(harness.tear_down, machines.base)
        machines.start(1)
        write(machines.path(1, "old"), "of a quorum mount")
        for machine in (2, 3, 4):
            machines.start(machine, "--join", machines.addresses[0])

        def is_settled():
            shares = [partitions for _, partitions in machines.members(4).values()]
            return (len(shares) == 4 and min(shares) > 0 and
                    not json.loads(machines.admin(4, "transfers", "--json"))["in_transition"])

        wait_for("four members", is_settled, 120)
        machines.mounts[3].stop()
        with self.assertRaisesRegex(AssertionError, "apply --replicas all"):
            machines.start(4, "-o", "local_first")
        machines.start(4)
        machines.admin(1, "apply", "--replicas", "all", "--wait")
        machines.wait_until_all_keep_everything(1, (1, 2, 3, 4))
        machines.wait_until_all_keep_everything(4, (1, 2, 3, 4))
        self.assertNotIn("are configured", machines.admin(1, "status"))
        machines.mounts[3].stop()
        machines.start(4, "-o", "local_first")
        self.assertEqual(read(machines.path(4, "old")), "of a quorum mount")


if __name__ == "__main__":
    harness.main()
