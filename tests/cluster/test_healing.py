"""A machine that is a node and a mount works offline and comes back. While its link returns it
never reads anything older than it wrote, and never conflicts with itself, even if it restarts."""

import json
import os
import shutil
import time
import unittest

import cluster_harness  # noqa: F401
import harness
import network
from cluster_harness import read, wait_for, write
from test_machines import Machines

ROUNDS = 4 if harness.LONG else 1
# The faults depend on which replica a partition prefers, so each round uses several directories.
DIRECTORIES = [f"dir{number}" for number in range(6)]
AWAY, HOME = 1, 2


class Healing(unittest.TestCase):
    """Two machines: neither has a majority alone, so both write to branches of their own."""

    def setUp(self):
        self.network = network.Network(2)
        self.addCleanup(self.network.close)
        self.machines = Machines(2, self.network)
        self.addCleanup(harness.tear_down, self.machines.base)
        for mount in self.machines.mounts:
            self.addCleanup(mount.kill)
        self.path = self.machines.path
        self.machines.start(HOME)
        self.machines.start(AWAY, "--join", self.machines.addresses[HOME - 1])
        self.machines.wait_until_all_keep_everything(HOME, (1, 2))
        self.written = {}
        for directory in DIRECTORIES:
            os.mkdir(self.path(AWAY, directory))
        self.write_everywhere("notes", "old")
        self.converge()

    def converge(self):
        def is_merged():
            nodes = json.loads(self.machines.admin(HOME, "hints", "--json"))["nodes"]
            return [node.get("unmerged_keys") for node in nodes] == [0, 0]

        wait_for("all branches to be merged", is_merged, 60)
        self.machines.admin(HOME, "wait-converged", "--timeout", "120")

    def write_everywhere(self, name, text):
        for directory in DIRECTORIES:
            with open(self.path(AWAY, directory, name), "w") as file:
                file.write(text)
                file.flush()
                os.fsync(file.fileno())
        self.written[name] = text

    def work_apart(self, turn):
        self.network.partition([AWAY], [HOME])
        self.write_everywhere("notes", f"written while away, {turn}")
        self.write_everywhere(f"new{turn}", "made while away")
        for directory in DIRECTORIES:
            write(self.path(HOME, directory, f"other{turn}"), "made at home")

    def assert_shows_writes(self, machine):
        for directory in DIRECTORIES:
            names = {name for name in os.listdir(self.path(machine, directory))
                     if not name.startswith("other")}
            self.assertEqual(names, set(self.written), directory)
            for name, text in self.written.items():
                self.assertEqual(read(self.path(machine, directory, name)), text, directory)

    def watch_until_healed(self, turn):
        def is_healed():
            self.assert_shows_writes(AWAY)
            return all(f"other{turn}" in os.listdir(self.path(AWAY, directory))
                       for directory in DIRECTORIES)

        deadline = time.monotonic() + 60
        while not is_healed():
            self.assertLess(time.monotonic(), deadline, "the other machine's files do not appear")
            time.sleep(0.005)
        self.converge()
        self.assert_shows_writes(AWAY)

    def test_a_machine_reads_its_own_writes_while_its_link_returns(self):
        for turn in range(2 * ROUNDS):
            self.work_apart(turn)
            self.network.heal()
            self.watch_until_healed(turn)

    def test_a_machine_that_restarts_as_its_link_returns_does_not_conflict_with_itself(self):
        for turn, end in enumerate([harness.Mount.kill, harness.Mount.stop] * ROUNDS):
            self.work_apart(turn)
            end(self.machines.mounts[AWAY - 1])
            self.network.heal()
            self.machines.start(AWAY)
            self.assert_shows_writes(AWAY)
            self.write_everywhere("notes", f"written after restart {turn}")
            self.watch_until_healed(turn)
            self.assert_shows_writes(HOME)

    def test_names_of_directories_that_a_broken_merge_left_behind_can_be_used(self):
        parent, names = DIRECTORIES[0], [f"sub{number}" for number in range(60)]

        def fill(machine):
            for name in names:
                os.makedirs(self.path(machine, parent, name), exist_ok=True)
                write(self.path(machine, parent, name, f"by{machine}"), os.urandom(2000).hex())

        def is_united(machine):
            tree = {os.path.basename(path): sorted(files)
                    for path, _, files in os.walk(self.path(machine, parent))}
            return tree == {parent: ["notes"], **{name: ["by1", "by2"] for name in names}}

        def has_entries():  # a listing or lookup would have the subdirectories merged too
            os.stat(self.path(AWAY, parent))
            return os.stat(self.path(HOME, parent)).st_nlink > 2

        self.network.partition([AWAY], [HOME])
        fill(AWAY)
        self.network.limit_rate(AWAY, "1mbit")
        self.network.heal()
        wait_for("the parent to be merged", has_entries, 120)
        self.network.partition([AWAY], [HOME])
        fill(HOME)

        self.network.limit_rate(AWAY, "1gbit")
        self.network.heal()
        self.converge()
        wait_for("the directories to be united", lambda: is_united(HOME) and is_united(AWAY), 120)

    def test_a_tree_that_is_removed_after_a_broken_merge_stays_removed(self):
        birth, tree = DIRECTORIES[:2]

        def has_records():
            os.stat(self.path(AWAY, birth))
            return os.stat(self.path(HOME, birth)).st_nlink > 2

        self.network.partition([AWAY], [HOME])
        os.mkdir(self.path(AWAY, birth, "marker"))
        for number in range(40):
            write(self.path(AWAY, birth, "moved"), "moved")
            os.renames(self.path(AWAY, birth, "moved"), self.path(AWAY, tree, f"sub{number}", "moved"))
            write(self.path(AWAY, tree, f"sub{number}", "ballast"), os.urandom(2000).hex())
        self.network.limit_rate(AWAY, "1mbit")
        self.network.heal()
        wait_for("the records to be merged", has_records, 120)
        self.network.partition([AWAY], [HOME])
        self.assertTrue(list(os.walk(self.path(HOME, tree))))
        shutil.rmtree(self.path(AWAY, tree))

        self.network.limit_rate(AWAY, "1gbit")
        self.network.heal()
        self.converge()
        self.machines.admin(HOME, "fsck")
        wait_for("the tree to go", lambda: not any(
            tree in os.listdir(self.path(machine)) for machine in (AWAY, HOME)), 60)

    def test_a_change_restores_a_removed_directory_unless_the_remover_made_a_later_one(self):
        def path(machine, name):
            return self.path(machine, "parent", name)

        def change(machine, fate):
            os.chmod(path(machine, f"chmod-{fate}"), 0o700 if machine == HOME else 0o750)
            os.rename(path(machine, f"rename-{fate}"), path(machine, f"rename-{fate}{machine}"))

        def listings():
            return [sorted(os.listdir(self.path(machine, "parent"))) for machine in (AWAY, HOME)]

        for name in ("chmod-restored", "chmod-removed", "rename-restored", "rename-removed"):
            os.makedirs(path(AWAY, name))
        self.converge()
        self.network.partition([AWAY], [HOME])
        change(AWAY, "restored")
        change(HOME, "restored")
        change(HOME, "removed")
        change(AWAY, "removed")
        for name in os.listdir(self.path(AWAY, "parent")):
            os.rmdir(path(AWAY, name))

        self.network.heal()
        self.converge()
        expected = ["chmod-restored", f"rename-restored{HOME}"]
        wait_for("two of the directories to return", lambda: listings() == [expected] * 2, 60)
        self.machines.admin(HOME, "fsck")
        self.assertEqual(listings(), [expected] * 2)
        self.assertEqual(os.stat(path(AWAY, "chmod-restored")).st_mode & 0o777, 0o700)

    def test_files_stay_usable_when_a_merge_breaks_before_their_chunks_arrive(self):
        parent, names = DIRECTORIES[0], [f"file{number}" for number in range(40)]

        def fill(machine):
            texts = [os.urandom(100_000).hex() for _ in names]
            for name, text in zip(names, texts):
                write(self.path(machine, parent, name), text)
            return texts

        def has_records():
            os.stat(self.path(AWAY, parent))
            return os.stat(self.path(HOME, parent)).st_nlink > 2

        def contents(machine):
            return {read(self.path(machine, parent, name))
                    for name in os.listdir(self.path(machine, parent)) if name.startswith("file")}

        fill(HOME)
        self.converge()
        self.network.partition([AWAY], [HOME])
        away = fill(AWAY)
        os.mkdir(self.path(AWAY, parent, "marker"))
        fill(HOME)
        self.network.limit_rate(AWAY, "1mbit")
        self.network.heal()
        wait_for("the records to be merged", has_records, 120)
        self.network.partition([AWAY], [HOME])
        expected = {*away, *fill(HOME)}

        self.network.limit_rate(AWAY, "1gbit")
        self.network.heal()
        self.converge()
        self.machines.admin(HOME, "gc")
        wait_for("both versions of each file",
                 lambda: expected <= contents(HOME) == contents(AWAY), 120)
        self.machines.admin(HOME, "fsck")


if __name__ == "__main__":
    harness.main()
