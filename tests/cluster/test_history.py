"""`kvfs history` and `kvfs rewind` on each kind of mount."""

import contextlib
import json
import os
import shlex
import sqlite3
import time
import unittest
from pathlib import Path

import cluster_harness
import harness
import test_id_mapping
from joined_machines import ENVIRONMENT, SHELL_FUNCTIONS, JoinedMachines, eventually

TREE = """
mkdir -p d/empty d/sub/deep; cd d
seq 200000 > large; echo one > small; : > nothing; echo deep > sub/deep/file; echo saved > saved
ln -s small symlink; ln large sub/link; mkfifo fifo; printf odd > "$(printf 'odd\\n\\033name')"
chown 12:34 small sub; chmod 2750 sub; setfattr -n user.a -v b small sub; setfacl -m d:u:7:r empty
touch -d 2001-02-03 small sub empty .
"""
MISTAKES = """
cd d; : > small; printf x | dd of=large bs=1 seek=9 conv=notrunc; sed -i s/saved/lost/ saved
mv sub/deep moved; chmod 777 sub nothing; setfattr -x user.a sub; rm symlink; mkdir symlink; echo new > new
rmdir empty; touch empty
"""


def moment():
    """Returns a time by which all that exists has lasted long enough to be kept."""
    time.sleep(1.1)
    return f"@{time.time():.6f}"


class OnAMount:
    """The tests of every kind of mount. A subclass sets `top`."""

    def shell(self, script, code=0):
        done = harness.run(["sh", "-ec", SHELL_FUNCTIONS + script], check=False, cwd=self.top,
                           env={**os.environ, **ENVIRONMENT})
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def test_longest_names_are_restored_and_removed(self):
        old, new = "o" * 255, "n" * 255
        self.shell(f"mkdir d; echo 1 | tee d/thesis d/{old}")
        then = moment()
        self.shell(f"rm d/thesis; echo 2 | tee d/{old} d/{new}; kvfs rewind d --at {then}")
        self.shell(f"rm d/{old}; kvfs rewind d/{old} --at {then}")
        self.assertEqual(self.shell("ls d; cat d/*"), f"{old}\nthesis\n1\n1\n")

    def test_tree_returns_and_the_rewind_is_undone(self):
        self.shell(TREE)
        then, original = moment(), harness.describe_tree(self.top / "d")
        self.shell(MISTAKES)
        spoilt = harness.describe_tree(self.top / "d")
        planned = json.loads(self.shell(f"kvfs rewind d --at {then} --dry-run --json"))
        self.assertEqual(harness.describe_tree(self.top / "d"), spoilt)
        said = self.shell(f"kvfs rewind d --at {then}")
        self.assertIn(f"{planned['restored']} restored, {planned['removed']} removed", said)
        self.assertRegex(said, r"restored .*/d/small \(version of 20")
        self.assertEqual(harness.describe_tree(self.top / "d", times=False),
                         {path: facts[:3] + facts[4:] for path, facts in original.items()})
        self.assertIn("0 restored, 0 removed", self.shell(f"kvfs rewind d --at {then}"))
        self.shell(said.partition("To undo this: ")[2])
        self.assertEqual(harness.describe_tree(self.top / "d", times=False),
                         {path: facts[:3] + facts[4:] for path, facts in spoilt.items()})

    def test_deleted_tree_returns_whole_or_in_part(self):
        self.shell(TREE)
        then, original = moment(), harness.describe_tree(self.top / "d")
        self.assertNotIn("\033", self.shell(f"rm -r d; kvfs history; kvfs rewind d --at {then} --to copy"))
        self.assertEqual(harness.describe_tree(self.top / "copy"), original)
        self.shell(f"kvfs rewind d/sub/deep/file --at {then}")
        self.assertEqual(self.shell("ls d; stat -c %a d/sub"), "sub\n2750\n")
        self.shell(f"kvfs rewind d --at {then}")
        self.assertEqual(harness.describe_tree(self.top / "d"), original)
        said = self.shell(f"echo mine > copy/small; kvfs rewind d --at {then} --to copy", code=2)
        self.assertRegex(said, "NOT RESTORED .*/copy/small: another file is in the way")
        eventually(self.check_store)


class Standalone(OnAMount, unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.machines = JoinedMachines(1)
        self.addCleanup(self.machines.close)
        self.top = self.machines.path(1)
        self.assertIn("for 7 days", self.shell("kvfs status ."))
        self.assertIn("--keep 7d", self.shell("kvfs history --keep off .; kvfs history .", code=1))
        self.assertIn("for 30 days", self.shell("kvfs history --keep 30d ."))

    def check_store(self):
        self.shell("kvfs-admin fsck .")

    def test_versions_are_listed_printed_compared_and_purged(self):
        for script in ("echo 1 > f; echo other > g", "echo 22 > f", "echo 3 >> f", "sed -i 1d f", "rm f g"):
            moment()
            self.shell(f"setsid -w sh -c '{script}'")  # each is a step
        versions = json.loads(self.shell("kvfs history f --json"))["versions"]
        self.assertEqual([(one["change"], one["size"]) for one in versions],
                         [("truncated", 2), ("written", 3), ("replaced", 5), ("deleted", 2)])
        steps = [line.split() for line in self.shell("kvfs history f").splitlines()[1:]]
        self.assertEqual(self.shell(f"kvfs history f --print --id {steps[0][0]}"), "3\n")
        lines = self.shell("kvfs history f --versions").splitlines()[:0:-1]
        self.assertEqual([line.split()[2] for line in lines],
                         ["created", "saved", "saved", "saved", "deleted"])
        listed = [shlex.quote(line[:19]) for line in lines[1:]]
        self.assertEqual([self.shell(f"kvfs history f --print --at {when}") for when in listed],
                         ["1\n", "22\n", "22\n3\n", "3\n"])
        self.assertIn("-1\n+4\n", self.shell(f"echo 4 > f; kvfs history f --diff --at {listed[0]}", code=1))
        self.assertIn("would erase 4 earlier versions", self.shell("kvfs history --purge f --dry-run"))
        self.assertIn("4 versions purged", self.shell("kvfs history --purge f"))
        self.assertEqual(self.shell(f"kvfs rewind f --at {listed[0]} > /dev/null; cat f"), "4\n")
        self.assertEqual(json.loads(self.shell("kvfs status . --json"))["history"]["entries"], 1)
        self.assertIn("for 30 days", self.machines.run(1, "kvfs", "invite", self.top).stderr)
        self.assertEqual(self.shell(f"kvfs history g --print --at {listed[0]}"), "other\n")

    def test_bad_requests_change_nothing(self):
        self.shell("echo 1 > f")
        for words, reason in (("rewind . --at 2h", "reaches back only to"), ("rewind f --at 5", "ambiguous"),
                              ("rewind f --at now --to ''", "is empty"),
                              ("rewind f --at now --to f/d", "in the place of a directory"),
                              ("history nothing", "neither exists"), ("history /", "not on a kvfs mount"),
                              ("history --keep 3m", "ambiguous"), ("history --purge", "PATH")):
            self.assertIn(reason, self.shell(f"kvfs {words}", code=1))
        self.assertEqual(self.shell("ls -A"), "f\n")

    def test_reading_a_file_ends_no_pause(self):
        for name in "abc":
            self.shell(f"echo 1 > {name}; cat {name}; ls")
            then = moment()
            self.shell(f"echo 2 >> {name}; kvfs rewind {name} --at {then}")
            self.assertEqual(self.shell(f"cat {name}"), "1\n")

    def test_repository_returns_sound_once_the_database_is_closed(self):
        self.shell("repository")
        with contextlib.closing(sqlite3.connect(self.top / "db", isolation_level=None)) as database:
            database.executescript("pragma journal_mode=wal; create table t(a); insert into t values(1); "
                                   "pragma wal_checkpoint")
            self.shell("sync db-shm")  # or the kernel may write the mapping back during the pause
            then = moment()
            database.executescript("insert into t values(zeroblob(99999)); delete from t where a = 1")
            self.shell("commit later; git gc -q; kvfs snapshot . kept")
            self.assertRegex(self.shell(f"kvfs rewind . --at {then}", code=1), "db.* is open on this machine")
            self.shell("test -e later")
            database.execute("insert into t values(3)")
        self.shell(f"kvfs rewind . --at {then}")
        self.assertEqual(self.shell("sqlite3 db 'pragma integrity_check; select a from t'; git fsck; "
                                    "git log --format=%s; ls .snapshots"), "ok\n1\nbase\nkept\n")

    def test_oldest_goes_before_a_write_fails(self):
        self.machines.run(1, "kvfs", "mount", "--replace", "--capacity=256M", "--data",
                          self.machines.data(1), self.top)
        self.shell("for i in 1 2 3 4 5 6 7; do mkdir $i; head -c 20M /dev/urandom | split -b 4M - $i/; done")
        moment()
        self.shell("rm -r 1 2 3 4 5 6")
        then = moment()
        self.assertIn("No space", self.shell("rm -r 7; fallocate -l 1G huge", code=1))
        self.shell("kvfs history 1/aa; head -c 90M /dev/urandom > new; sync new")
        for name in ("aa", "ab", "ac", "ad", "ae"):
            self.shell(f"kvfs history 1/{name}", code=1)
        self.assertIn("6 restored", self.shell(f"kvfs rewind 7 --at {then}"))


class Quorum(OnAMount, unittest.TestCase):
    maxDiff = None

    def setUp(self):
        cluster = cluster_harness.Cluster()
        self.addCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        self.top = Path(cluster.mount().path)
        eventually(lambda: self.shell("kvfs history --keep 1d ."))

    def check_store(self):
        self.shell("kvfs-admin fsck .")


class LocalFirst(OnAMount, unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)
        self.top = self.machines.path(1)

    def check_store(self):
        self.machines.converge()
        self.machines.check_one_tree()
        self.machines.shell(1, "", "kvfs-admin fsck .")

    def test_another_machine_rewinds_offline(self):
        def tree():  # on the other machine, a directory may have shown the time at which a change arrived
            return harness.describe_tree(self.top / "d", directory_times=False)

        self.shell(TREE)
        then, original, touched = moment(), tree(), (self.top / "d/sub").stat().st_mtime
        self.shell("rm -r d")
        eventually(lambda: self.assertRegex(self.machines.shell(2, "", "kvfs status ."),
                                            "History: 1.. MiB, .* for 7 days"))
        with self.machines.apart():
            self.machines.shell(2, "", f"kvfs rewind d --at {then}")
        eventually(lambda: self.assertEqual(tree(), original))
        eventually(lambda: self.assertEqual((self.top / "d/sub").stat().st_mtime, touched))

    def test_machine_local_files_return_and_stay_here(self):
        self.shell("printf '.env\\ntarget/\\n' > .kvfsignore; mkdir -p p/target q; echo code > p/code\n"
                   "echo secret | tee p/.env q/.env; seq 100000 > p/target/large")
        then, original = moment(), harness.describe_tree(self.top / "p", times=False)
        self.shell("rm -r p; echo spoilt > q/.env; mkdir q/target")
        self.machines.remount(1)
        self.assertRegex(self.shell("kvfs history p --versions"), "deleted .*/p/.env")
        self.assertEqual(self.shell(f"kvfs history p/.env --print --at {then}"), "secret\n")
        self.assertIn("/p/.env", self.shell(f"kvfs rewind . --at {then} --dry-run; test ! -e p"))
        self.shell(f"kvfs rewind . --at {then}")
        self.assertEqual(harness.describe_tree(self.top / "p", times=False), original)
        self.assertEqual(self.shell("cat q/.env; ls q"), "secret\ntarget\n")
        again = moment()
        self.shell(f"rm p/.env; kvfs rewind p/.env --at {again}; kvfs rewind p --at {again} --to copy")
        self.assertEqual(self.shell("cat p/.env copy/.env"), "secret\nsecret\n")

        first = json.loads(self.shell("kvfs status . --json"))["machines"][0]["name"]
        self.machines.converge()
        self.machines.shell(2, "", f"kvfs rewind p --at {again} --as {first} --to theirs")
        self.assertEqual(self.machines.shell(2, "", "find . -name .env -o -name target"), "")
        self.shell("kvfs local clean q")
        self.assertNotIn(".env", self.shell("kvfs history q --versions"))

    def test_local_files_return_in_a_directory_that_moves_back(self):
        self.shell("echo '.env*' > .kvfsignore; mkdir -p p/old; echo 1 | tee p/old/.env1 > p/old/.env2")
        then = moment()
        self.shell("mv p/old p/new; echo 2 > p/new/.env1; rm p/new/.env2; kvfs local list .")
        self.assertEqual(self.shell(f"kvfs rewind p --at {then} > /dev/null; cat p/old/.env?"), "1\n1\n")

    def test_versions_between_two_moments_take_no_space(self):
        self.shell("for i in $(seq 40); do head -c 1M /dev/urandom > f; done")
        self.machines.converge()
        for machine in (1, 2):
            def check():
                kept = json.loads(self.machines.shell(machine, "", "kvfs status . --json"))["history"]
                # A moment can fall into a save, and then has the old version and a part of the new.
                self.assertLess(kept["bytes"], (2 * kept["entries"] + 3) << 20)

            time.sleep(2)  # for the jobs that release the former contents
            eventually(check)

    def test_what_another_machine_erases_waits_until_it_is_repeated(self):
        self.shell("echo 1 > f; echo 2 > g")
        then = moment()
        self.machines.converge()
        self.machines.shell(2, "", "rm f g; kvfs history --purge f; kvfs history --keep off .")
        self.machines.converge()
        self.machines.remount(1)

        def advice():
            problems = json.loads(self.shell("kvfs status . --json"))["problems"]
            return [one["advice"].split("`")[1] for one in problems if one["kind"] == "history-held"]

        self.assertEqual(self.shell(f"kvfs history f --print --at {then}"), "1\n")
        turn_off, purge = advice()
        self.assertIn("1 version purged", self.shell(purge))
        self.assertEqual(advice(), [turn_off])
        self.assertEqual(self.shell(f"kvfs history g --print --at {then}"), "2\n")
        self.shell(turn_off)
        self.assertEqual(advice(), [])
        self.assertIn("keeps no history", self.shell("kvfs history g", code=1))

    def test_version_that_resolve_removed_returns(self):
        self.shell("echo base > f")
        with self.machines.apart():
            for machine in (1, 2):
                self.machines.shell(machine, "", "echo $M > f")
        eventually(lambda: self.shell("cat f.conflict*"))
        then = moment()
        self.machines.shell(1, "", "kvfs-admin conflicts resolve --newest .; test ! -e f.conflict*")
        self.shell(f"kvfs rewind . --at {then}")
        self.assertEqual(self.shell("cat f.conflict* f"), "1\n2\n")


class Newcomer(unittest.TestCase):
    def test_gets_no_history_from_before_it_joined(self):
        machines = JoinedMachines(2)
        self.addCleanup(machines.close)
        machines.shell(1, "", "mkdir d; echo secret > d/private; echo 1 > d/open")
        before = moment()
        machines.shell(1, "", "rm d/private")
        moment()
        token = machines.run(1, "kvfs", "invite", machines.path(1)).stdout.strip()
        folder = machines.base / "m2" / "other"
        machines.run(2, "kvfs", "join", token, folder, "--data", f"{folder}.data", "--name", "newcomer")
        after = moment()
        machines.shell(1, "", "rm d/open")
        first = json.loads(machines.shell(1, "", "kvfs status . --json || :"))["machines"][0]["name"]
        rewind = f"kvfs rewind d --as {first} --to old --at "
        eventually(lambda: machines.shell(2, "../other", rewind + after))
        self.assertIn("reaches back only", machines.shell(2, "../other", rewind + before, code=1))
        self.assertEqual(os.listdir(folder / "old"), ["open"])


class OrdinaryUser(test_id_mapping.Person):
    users = {2: test_id_mapping.BOB}

    def test_reads_only_what_was_readable(self):
        self.shell(1, "mkdir -m 700 closed; echo secret | tee closed/name private > public")
        self.shell(1, "chmod 600 private")
        self.join(2, self.invite(), "-o", "idmap=none")
        then = moment()
        self.shell(1, "rm -r closed private public")
        self.assert_shows(2, "ls", "")
        self.assertNotIn("closed/name", self.kvfs(2, "history", "--json", self.path(2)).stdout)
        for name, code in (("public", 0), ("private", 1), ("closed/name", 1)):
            done = self.kvfs(2, "history", self.path(2, name), "--print", "--at", then, code=code)
            self.assertIn("Permission denied" if code else "secret", done.stdout + done.stderr)
        self.kvfs(2, "rewind", self.path(2, "closed/name"), "--at", then, "--to", self.path(2), code=1)
        self.kvfs(2, "history", self.path(1, "public"), code=1)  # the mount of another user


if __name__ == "__main__":
    harness.main()
