"""`kvfs-admin conflicts` on git repositories, on SQLite databases, and on files that are in use."""

import hashlib
import json
import os
import re

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import sqlite_files
from joined_machines import eventually
from shared_partition import SharedPartition, across_partition

SIDES = r"If files belong together.*\n(  kvfs rewind .*\n){2}"
# What `git gc` does on a quorum mount, where a branch loses its file.
PACK = "git pack-refs --all; rm .git/refs/heads/*"


class Git(SharedPartition):
    def assert_repaired(self, *subjects, where="."):
        self.resolve(f"--git {where}")
        log = self.on(1, f"cd {where}; git fsck --no-dangling; git log --branches --format=%s")
        self.assertLessEqual(set(subjects), set(log.split()))
        self.assertEqual([copy for copy in self.copies()
                          if re.search(r"\.git/(?!refs/heads/|refs/tags/)", copy)], [])
        self.assertEqual([conflict for conflict in self.conflicts() if conflict["repository"]], [])
        self.assertIn("nothing was changed", self.resolve(f"--git {where}"))

    def assert_refused(self, command, saying):
        before = harness.describe_tree(self.path(1), times=False)
        self.assertIn(saying, self.on(1, command, code=1))
        self.assertEqual(harness.describe_tree(self.path(1), times=False), before)

    @across_partition
    def test_commit_hidden_by_gc(self):
        self.on(1, "repository")
        yield
        self.on(1, f"commit one; {PACK}")
        self.on(2, "commit two")
        yield
        self.assertNotIn("one", self.on(1, "git log --all --format=%s"))
        self.assertRegex(self.on(1, "kvfs-admin conflicts list ."),
                         rf"\Agit repository: /{self.directory} .*--git {self.path(1)}`\)\n{SIDES}\Z")
        self.assertGreater(len(self.conflicts()), 1)
        self.assertEqual({one["repository"] for one in self.conflicts()}, {f"/{self.directory}/.git"})
        self.assert_repaired("one", "two")
        self.on(1, "git add -A; git commit -qm both; git merge -q --no-edit $(git branch --no-merged)")

    @across_partition
    def test_object_in_a_directory_that_gc_removed_and_git_made_again(self):
        def store(text):
            return f"printf {text} | git hash-object -w --stdin"

        def id_of(text):
            return hashlib.sha1(f"blob {len(text)}\0{text}".encode()).hexdigest()

        old, first, second, *_ = (text for text in map(str, range(5000)) if id_of(text).startswith("ab"))
        self.on(1, f"repository; {store(old)}")
        yield
        self.on(1, f"git gc -q --prune=now; test ! -e .git/objects/ab; {store(first)}")
        self.on(2, store(second))
        yield
        for text in (first, second):
            eventually(lambda text=text: self.on(1, f"git cat-file -e {id_of(text)}"))

    @across_partition
    def test_branches_and_tags_packed_on_both_sides(self):
        self.on(1, "repository")
        yield
        self.on_both(f"git branch topic$M; commit c$M; git tag only$M; git tag -am by$M v1.0; {PACK}")
        yield
        self.assert_repaired("c1", "c2")
        self.on(1, "git rev-parse topic1 topic2 only1 only2")
        self.assertCountEqual(self.on(1, "git tag -l '*v1*' --format='%(subject)'").split(), ["by1", "by2"])

    @across_partition
    def test_index_of_the_other_side(self):
        self.on(1, "repository")
        yield
        self.on(1, "commit one")
        self.on(2, "echo staged > new; git add new")
        yield
        self.assertEqual(json.loads(self.resolve("--git . --json"))["reset"], [f"{self.path(1)}/.git/index"])
        self.assertEqual(self.on(1, "git status --porcelain"), "?? new\n?? one\n")
        self.assertEqual(self.on(1, "git log --format=%s --branches --not main"), "one\n")

    @across_partition
    def test_stashes(self):
        self.on(1, "repository")
        yield
        self.on_both("for name in old$M new$M; do echo $name > base; git stash -qm $name; done")
        yield
        self.assert_repaired("old1", "new1", "old2", "new2")

    @across_partition
    def test_detached_heads(self):
        self.on(1, "repository")
        yield
        self.on_both("git checkout -q --detach; commit c$M")
        yield
        self.assert_repaired("c1", "c2")

    @across_partition
    def test_bare_repository(self):
        self.on(1, "mkdir w1; cd w1; repository; cd ..; git clone -q --bare --no-local w1 r.git; cp -r w1 w2")
        yield
        self.on_both("cd w$M; commit c$M; git push -q ../r.git main; git -C ../r.git gc -q")
        yield
        self.assertRegex(self.on(1, "kvfs-admin conflicts list ."),
                         rf"\Agit repository: .*/r.git .*\n{SIDES}\Z")
        self.assert_repaired("c1", "c2", where="r.git")

    @across_partition
    def test_linked_worktree(self):
        self.on(1, "repository; git worktree add -q --detach w; echo gitdir: ../.git/worktrees/w > w/.git")
        yield
        self.on_both("cd w; commit c$M")
        self.on(1, "cd w; echo staged > new; git add new")
        yield
        self.assert_repaired("c1", "c2", where="w")
        self.assertEqual(self.on(1, "git -C w diff --cached"), "")

    @across_partition
    def test_root_acts_as_the_owner_and_runs_no_hook(self):
        self.on(1, "repository")
        yield
        self.on_both(f"commit c$M; {PACK}")
        yield
        self.on(1, "mkdir .git/hooks; ln -s /bin/false .git/hooks/reference-transaction; chown -hR 4242 .")
        self.assertIn("created refs/heads/rescued-main-", self.resolve("--git ."))
        self.assertEqual(self.on(1, "find . ! -uid 4242"), "")

    @across_partition
    def test_settings_and_working_files_stay_ordinary_conflicts(self):
        self.on(1, "repository")
        yield
        self.on_both("commit c$M; git config user.name by$M; echo $M > base")
        yield
        self.resolve("--git .git")
        self.assertEqual(sorted(os.path.basename(one["versions"][0]["path"]) for one in self.conflicts()),
                         ["base", "config"])
        self.resolve("--newest .")
        self.assertEqual(sorted(self.on(1, "git log --branches --format=%s").split()), ["base", "c1", "c2"])

    @across_partition
    def test_refusals_change_nothing(self):
        self.on(1, "repository")
        yield
        self.on_both(f"commit c$M; {PACK}")
        yield
        resolve = f"{harness.binary('kvfs-admin')} conflicts resolve"
        self.assert_refused(f"{resolve} --newest .", "--git")
        self.assert_refused(f"{resolve} --git ..", "not a git repository")
        self.assert_refused(f"PATH=/nonexistent {resolve} --git .", "install it")
        for name, saying in (("index.lock", "git is using"), ("MERGE_HEAD", "unfinished")):
            self.path(1, ".git", name).touch()
            self.assert_refused(f"{resolve} --git .", saying)
            self.path(1, ".git", name).unlink()
        self.on(1, f"echo {'a' * 40} refs/heads/late | tee -a .git/packed-refs.conflict-*")
        self.assert_refused(f"{resolve} --git .", "kvfs sync")

    def test_repository_without_conflict_keeps_its_index(self):
        self.on(1, "repository; git gc -q; git commit -q --amend -m new; echo more > base; git add base")
        self.assertIn("nothing was changed", self.resolve("--git ."))
        self.assertEqual(self.on(1, "git status --porcelain; git branch"), "M  base\n* main\n")


class Files(SharedPartition):
    def diverge(self, journal_mode, wal_of=()):
        """Makes n.db conflict, and returns the name of the copy, which is machine 1's version.

        The versions of the machines `wal_of` get a WAL with further rows."""
        self.path(1, "n.db").write_text("base")
        yield
        for machine in (1, 2):
            source = self.machines.base / f"{self.directory}{machine}"
            sqlite_files.create(source, journal_mode)
            with sqlite_files.connect(source) as database:
                sqlite_files.insert(database, f"file{machine}", 50)
                database.execute("pragma wal_checkpoint(truncate)")
                self.path(machine, "n.db").write_bytes(source.read_bytes())
                if machine in wal_of:
                    sqlite_files.insert(database, f"wal{machine}", 50)
                    self.on(machine, f"cp {source}-wal wal$M")
        yield
        (copy,) = self.copies()
        for machine in wal_of:
            self.on(1, f"mv wal{machine} {copy if machine == 1 else 'n.db'}-wal")
        return copy

    def assert_left(self, names, labels):
        self.assertEqual((self.names(), self.conflicts()), (names, []))
        self.assertEqual(sqlite_files.rows(self.path(1, "n.db")), dict.fromkeys(labels, 50))

    @across_partition
    def test_newest_removes_companions(self):
        copy = yield from self.diverge("wal", wal_of=(1, 2))
        self.path(1, copy + "-shm").write_text("left by a reader")
        self.assertEqual(json.loads(self.resolve("--newest . --json"))["removed"],
                         [str(self.path(1, copy + suffix)) for suffix in ("", "-wal", "-shm")])
        self.assert_left(["n.db", "n.db-wal"], ["file2", "wal2"])

    @across_partition
    def test_newest_keeps_copy_whose_wal_was_written(self):
        copy = yield from self.diverge("wal", wal_of=(1,))
        self.on(1, f"echo frame >> {copy}-wal")
        self.assertIn("edited", self.resolve("--newest .", code=1))
        self.assertEqual(self.copies(), [copy, copy + "-wal"])

    @across_partition
    def test_kept_copy_brings_its_wal(self):
        copy = yield from self.diverge("wal", wal_of=(1, 2))
        self.path(1, "n.db-shm").write_text("index of the other WAL")
        self.resolve(f"--keep {copy}")
        self.assert_left(["n.db", "n.db-wal"], ["file1", "wal1"])

    @across_partition
    def test_kept_copy_does_not_get_the_other_wal(self):
        copy = yield from self.diverge("wal", wal_of=(2,))
        self.resolve(f"--keep {copy}")
        self.assert_left(["n.db"], ["file1"])

    @across_partition
    def test_failed_keep_is_undone(self):
        copy = yield from self.diverge("wal", wal_of=(1,))
        self.path(1, "n.db-wal").mkdir()
        before = harness.describe_tree(self.path(1), times=False)
        self.assertIn("nothing was changed", self.resolve(f"--keep {copy}", code=1))
        self.assertEqual(harness.describe_tree(self.path(1), times=False), before)

    @across_partition
    def test_merge_refuses_pending_wal(self):
        yield from self.diverge("wal", wal_of=(1,))
        self.assertIn("-wal file", self.resolve("n.db --merge true", code=1))
        self.resolve("--keep n.db")
        self.assert_left(["n.db"], ["file2"])

    @across_partition
    def test_database_in_use_is_refused(self):
        copy = yield from self.diverge("delete")
        for machine, name, begin in ((1, "n.db", ""), (1, copy, ""), (2, "n.db", "begin;")):
            with sqlite_files.connect(self.path(machine, name)) as database:
                database.executescript(f"{begin} select * from t")
                for arguments in ("--newest .", f"--keep {copy}"):
                    self.assertIn("in use", self.resolve(arguments, code=1))
        eventually(lambda: self.resolve("--newest ."))
        self.assert_left(["n.db"], ["file2"])

    def write_during(self, option):
        self.on(1, "echo base > f")
        yield
        self.on_both("echo $M > f")
        yield
        (copy,) = self.copies()
        with open(self.path(2, copy), "r+") as file:
            self.resolve(f"{option} f")
            eventually(lambda: self.assertEqual(self.names(2), ["f"]))
            file.write("more work")
        for machine in (1, 2):
            eventually(lambda: self.assertEqual(self.path(machine, copy).read_text(), "more work"), 30)

    @across_partition
    def test_late_write_survives_newest(self):
        yield from self.write_during("--newest")

    @across_partition
    def test_late_write_survives_keep(self):
        yield from self.write_during("--keep")

    @across_partition
    def test_status_leaves_out_what_was_settled_by_hand(self):
        def check_count():
            status = self.machines.run(1, "kvfs-admin", "status", "--json", "--data", self.machines.data(1))
            self.assertEqual(json.loads(status.stdout)["filesystem"]["unresolved_conflicts"],
                             len(self.machines.conflicts(1)))

        yield
        self.on_both("for name in $(seq 30); do echo $M > $name; done")
        yield
        self.on(1, "rm 1?.conflict-*; mv 1.conflict-* kept")
        self.assertEqual(len(self.conflicts()), 19)
        eventually(check_count, 10)


if __name__ == "__main__":
    harness.main()
