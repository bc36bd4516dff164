"""Programs can follow a merge: they notice what has arrived, and their files still fit together."""

import os

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import eventually
from shared_partition import SharedPartition, across_partition
from test_moments import LEVELDB


class DirectoryTimes(SharedPartition):
    def second(self, machine=1):
        return int(os.stat(self.path(machine)).st_mtime)

    @across_partition
    def test_earlier_entry_changes_the_mtime_for_good(self):
        yield
        self.on(2, "touch early")
        self.on(1, "touch late; sleep 1.1")
        scanned = self.second()
        yield
        self.assertEqual(self.names(), ["early", "late"])
        self.assertGreater(self.second(), scanned)
        self.on(2, "chmod 700 .")
        self.machines.converge()
        self.machines.remount(1)
        self.assertGreater(self.second(), scanned)

    @across_partition
    def test_time_that_is_set_afterwards_counts_everywhere(self):
        yield
        self.on(2, "touch a b; touch -d @1000 .; sleep 1.1")
        yield
        self.assertEqual([self.second(1), self.second(2)], [1000, 1000])


class Checkouts(SharedPartition):
    def assert_next_commit_has_only(self, name, subjects, where="."):
        self.assertEqual(self.on(1, f"cd {where}; git log --format=%s").split(), subjects)
        shown = self.on(1, f"cd {where}; git commit -qm next; git show --name-only --format=")
        self.assertEqual(shown.split(), [name])
        self.assertIn("two", self.on(1, "git log --branches --format=%s").split())

    @across_partition
    def test_staging_after_both_have_committed(self):
        self.on(1, "repository")
        yield
        self.on(1, "commit one")
        self.on(2, "commit two")
        self.on(1, "touch staged; git add staged")
        self.on(2, "git status")
        yield
        self.assert_next_commit_has_only("staged", ["one", "base"])

    @across_partition
    def test_commit_of_what_was_staged_earlier(self):
        self.on(1, "repository")
        yield
        self.on(1, "touch one; git add one")
        self.on(2, "commit two")
        self.on(1, "git commit -qm one")
        yield
        self.on(1, "touch staged; git add staged")
        self.assert_next_commit_has_only("staged", ["one", "base"])

    @across_partition
    def test_gc_after_the_later_commit(self):
        self.on(1, "repository")
        yield
        self.on(2, "commit two")
        self.on(1, "commit one; git gc -q")
        yield
        self.on(1, "touch staged; git add staged")
        self.assert_next_commit_has_only("staged", ["one", "base"])

    @across_partition
    def test_gc_on_both_sides(self):
        self.on(1, "repository; git gc -q")
        yield
        self.on(2, "commit two; git gc -q")
        self.on(1, "commit one; git gc -q")
        yield
        self.on(1, "touch staged; git add staged")
        self.assert_next_commit_has_only("staged", ["one", "base"])

    def test_packed_branches_can_be_changed_renamed_and_deleted(self):
        self.on(1, """repository; git branch old; git branch topic/x; git branch gone; git gc -q
                   git branch -m old new; git branch -qD gone topic/x; git branch topic
                   commit one; git pack-refs --all; git fsck""")
        self.machines.converge()
        for machine in (1, 2):
            listed = self.on(machine, "git branch --format='%(refname:short) %(subject)'")
            self.assertEqual(listed, "main one\nnew base\ntopic base\n")
            self.assertEqual(self.on(machine, "ls .git/refs/heads"), "main\nnew\ntopic\n")

    @across_partition
    def test_branch_of_a_linked_worktree(self):
        self.on(1, "repository; git worktree add -q -b topic/x w; echo gitdir: ../.git/worktrees/w > w/.git")
        yield
        self.on(2, "cd w; commit two")
        self.on(1, "cd w; touch staged; git add staged")
        yield
        self.assert_next_commit_has_only("staged", ["base"], where="w")


class Pushes(SharedPartition):
    def prepare(self):
        self.on(1, "mkdir w1; cd w1; repository; git branch topic/x; cd ..; "
                   "git clone -q --bare --no-local w1 r.git; cp -r w1 w2")

    def push(self, machine, branch, then="true"):
        self.on(machine, f"cd w$M; commit c$M; git push -q ../r.git main:{branch}; cd ../r.git; {then}")

    def assert_both_are_kept(self):
        def check():
            self.machines.converge()
            self.assertCountEqual(self.on(2, "git -C r.git log --branches --format=%s").split(),
                                  ["base", "c1", "c2"])
            self.assertEqual(len(self.on(2, "git -C r.git branch --list '*.conflict-*'").split()), 1)
            self.assertTrue([one for one in self.conflicts() if "/refs/heads/" in one["versions"][0]["path"]])

        eventually(check)
        self.on(2, "git -C r.git gc -q --prune=now; git -C r.git fsck")
        self.assertCountEqual(self.on(2, "git -C r.git log --branches --format=%s").split(),
                              ["base", "c1", "c2"])

    @across_partition
    def test_packed_on_one_side(self):
        self.prepare()
        yield
        self.push(1, "main", then="git gc -q")
        self.push(2, "main")
        yield
        self.assert_both_are_kept()

    @across_partition
    def test_packed_on_both_sides(self):
        self.prepare()
        yield
        for machine in (1, 2):
            self.push(machine, "topic/x", then="git gc -q")
        yield
        self.assert_both_are_kept()

    @across_partition
    def test_different_branches_packed_on_both_sides(self):
        self.prepare()
        yield
        self.push(1, "main", then="git gc -q")
        self.push(2, "topic/x", then="git gc -q")
        yield
        self.assert_both_are_kept()

    @across_partition
    def test_not_packed(self):
        self.prepare()
        yield
        for machine in (1, 2):
            self.push(machine, "main")
        yield
        self.assert_both_are_kept()


class RemovedWhileUsed(SharedPartition):
    compares_trees = False

    def assert_prints(self, script, words):
        def check():
            self.machines.converge()
            self.machines.check_one_tree(self.directory)
            self.assertEqual(self.on(1, script).split(), words)

        eventually(check)

    @across_partition
    def test_repository(self):
        self.on(1, "mkdir r; cd r; repository; git gc -q; commit loose")
        yield
        self.on(1, "rm -rf r")
        self.on(2, "cd r; commit work")
        yield
        self.assert_prints("cd r; git fsck; git log --format=%s", ["work", "loose", "base"])

    @across_partition
    def test_objects_that_gc_prunes_while_the_other_side_builds_on_them(self):
        self.on(1, "repository; git checkout -qb topic; commit packed; git gc -q; commit loose")
        self.on(1, "git checkout -q main")
        yield
        self.on(1, "git branch -qD topic; git reflog expire --expire=now --all; git gc -q --prune=now")
        self.on(2, "git checkout -q topic; commit work")
        yield
        self.assert_prints("git fsck --no-dangling; git log --format=%s topic",
                           ["work", "loose", "packed", "base"])

    @across_partition
    def test_bare_repository_that_is_removed_after_the_push(self):
        self.on(1, "mkdir w; cd w; repository; git clone -q --bare --no-local . ../r")
        yield
        self.on(2, "cd w; commit work; git push -q ../r main")
        self.on(1, "rm -rf r")
        yield
        self.assert_prints("cd r; git fsck; git log --format=%s", ["work", "base"])

    @across_partition
    def test_database_of_the_machine_that_uses_it(self):
        self.on(2, LEVELDB + "leveldb db one; leveldb db two")
        yield
        self.on(1, "rm -r db")
        self.on(2, LEVELDB + "leveldb db work")
        yield
        read_copy = 'copy=$(mktemp -d); trap "rm -r $copy" EXIT; cp -r db $copy; leveldb $copy/db'
        self.assert_prints(LEVELDB + read_copy, ["one", "two", "work"])

    @across_partition
    def test_ordinary_directory_gets_only_its_changed_files_back(self):
        self.on(1, "mkdir d; echo 1 | tee d/config d/other")
        yield
        self.on(1, "rm -r d")
        self.on(2, "echo 2 > d/config")
        yield
        self.assert_prints("ls d", ["config"])


if __name__ == "__main__":
    harness.main()
