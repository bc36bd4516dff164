"""`kvfs rebuild` replaces a damaged store, and keeps the work that only this machine has."""

import os
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

SHARED = """
echo .env > .kvfsignore; mkdir d; head -c 1M /dev/urandom > large
for i in $(seq 300); do head -c 3000 /dev/urandom > d/$i; done
"""
UNSENT = """
head -c 1M /dev/urandom > new; echo more >> large; mv d/1 moved; rm d/2; echo secret > d/.env
"""
LOCAL = """
echo top > .env; mkdir -p d/.env/sub; cd d/.env; head -c 1M /dev/urandom > large; ln large sub/link
head -c 1M /dev/urandom > rotten; ln -s large symlink; echo a > holes; truncate -s 3M holes; mkfifo fifo
setfattr -n user.a -v b large; chmod 2750 sub; chown 12:34 holes
"""


class Rebuild(unittest.TestCase):
    def start(self, damaged, thin=()):
        self.machines = JoinedMachines(2, thin=thin)
        self.addCleanup(self.machines.close)
        self.damaged = damaged
        self.on(1, SHARED)
        self.machines.converge()
        self.data = self.machines.data(damaged)
        peers = self.data / "kvfs.peers"
        harness.wait_for("the list of peers", lambda: peers.exists() and "=" in peers.read_text())
        self.machines.remount(damaged)  # so that the files so far have a table of their own

    def on(self, machine, script):
        return self.machines.shell(machine, "", script)

    def kvfs(self, *words, code=0):
        done = self.machines.run(self.damaged, "kvfs", *words, self.machines.path(self.damaged), code=code)
        return done.stdout + done.stderr

    def tree(self, machine):
        return harness.describe_tree(self.machines.path(machine), times=False)

    def tables(self):
        return sorted(self.data.glob("*.sst"))

    def work_apart(self):
        self.machines.separate()
        self.on(self.damaged, UNSENT)
        expected = self.tree(self.damaged)
        self.kvfs("umount")
        return expected

    def rebuild(self):
        self.machines.network.heal()
        self.assertIn("is mounted on a new store", self.kvfs("rebuild", "--data", self.data))
        self.machines.converge()
        eventually(lambda: self.assertIn("nodes 1, 2 show the same files",
                                         self.on(1, "kvfs-admin verify --data ../data")))
        self.kvfs("status")

    def test_missing_table_on_the_first_machine(self):
        self.start(1)
        table = max(self.tables(), key=lambda path: path.stat().st_size)
        expected = self.work_apart()
        table.unlink()
        self.assertIn("kvfs rebuild", self.kvfs("mount", "--data", self.data, code=1))
        before = sorted(os.listdir(self.data))
        self.assertIn("nothing was changed", self.kvfs("rebuild", "--data", self.data, code=1))
        self.assertEqual(sorted(os.listdir(self.data)), before)
        self.rebuild()
        self.assertEqual(self.tree(1), expected)
        self.assertEqual(self.on(2, "cat new large moved | cksum; ls -A d | wc -l"),
                         self.on(1, "cat new large moved | cksum; echo 298"))

    def test_only_full_copy_keeps_the_content_that_lost_tables_pointed_to(self):
        self.start(1, thin={2})
        self.on(1, "head -c 12M /dev/urandom > film")
        self.machines.converge()
        self.machines.remount(1)
        expected = self.tree(1)
        self.kvfs("umount")
        for table in self.tables():
            table.unlink()
        self.rebuild()
        self.assertEqual([self.tree(1), self.tree(2)], [expected] * 2)

    def test_lost_manifest_costs_no_unsent_work(self):
        self.start(2)
        expected = self.work_apart()
        for manifest in self.data.glob("MANIFEST-*"):
            manifest.write_bytes(bytes(manifest.stat().st_size))
        self.rebuild()
        self.assertEqual(self.tree(2), expected)

    def test_failure_while_building_leaves_the_folder_mounted_as_it_was(self):
        self.start(2)
        (self.data / "machine.allow.tmp").mkdir()
        self.assertIn("The store is unchanged", self.kvfs("rebuild", code=1))
        self.assertEqual(self.tree(2), self.tree(1))
        self.assertFalse({"rebuilding", "rebuilt", "damaged"} & set(os.listdir(self.data)))

    def test_unreadable_change_costs_only_itself(self):
        self.start(2)
        self.machines.separate()
        self.on(2, "for i in $(seq 200); do head -c 3000 /dev/urandom > unsent$i; done")
        marker = self.machines.path(2, "unsent100").read_bytes()[1000:1032]
        self.machines.remount(2)
        self.kvfs("umount")
        for table in self.tables():
            table.write_bytes(table.read_bytes().replace(marker, bytes(len(marker))))
        self.rebuild()
        kept = {path.name for path in self.machines.path(1).glob("unsent*") if path.stat().st_size == 3000}
        self.assertNotIn("unsent100", kept)
        self.assertLessEqual({f"unsent{i}" for i in (*range(1, 98), *range(103, 201))}, kept)
        self.machines.check_one_tree()

    def test_unsent_file_whose_content_is_damaged_is_reported(self):
        self.start(2)
        self.machines.separate()
        self.on(2, "head -c 1M /dev/urandom > unsent")
        marker = self.machines.path(2, "unsent").read_bytes()[500_000:500_032]
        self.kvfs("umount")
        for blob in self.data.glob("*.blob"):
            blob.write_bytes(blob.read_bytes().replace(marker, bytes(len(marker))))
        self.machines.network.heal()
        self.kvfs("rebuild", "--data", self.data)
        eventually(lambda: self.assertIn("unsent", self.kvfs("missing", code=None)))
        self.kvfs("status", code=2)

    def damage_local(self, pattern, marker):
        for file in (self.data / "local").glob(pattern):
            file.write_bytes(file.read_bytes().replace(marker, bytes(len(marker))))

    def test_local_store_is_rebuilt_alone_with_all_that_is_readable(self):
        self.start(2)
        self.machines.separate()
        self.on(2, LOCAL)
        marker = self.machines.path(2, "d/.env/rotten").read_bytes()[500_000:500_032]
        expected = self.tree(2)
        self.kvfs("umount")
        self.damage_local("*.blob", marker)
        self.assertIn("lost: d/.env/rotten\n", self.kvfs("rebuild", "--local", "--data", self.data))
        self.assertEqual(self.tree(2), {path: entry for path, entry in expected.items()
                                        if path != b"d/.env/rotten"})
        self.machines.converge()
        self.assertEqual(self.on(1, "find . -name .env"), "")
        self.kvfs("umount")
        self.machines.run(2, "kvfs-admin", "fsck", self.data)

    def test_local_files_outlive_the_table_with_their_directory(self):
        self.start(2)
        self.on(2, "mkdir d/.env; echo old > d/.env/old")
        self.machines.remount(2)
        oldest = list((self.data / "local").glob("*.sst"))
        self.on(2, "head -c 1M /dev/urandom > d/.env/new; echo top > .env")
        expected = self.machines.path(2, "d/.env/new").read_bytes()
        self.kvfs("umount")
        for table in oldest:
            table.unlink()
        self.assertIn("kvfs rebuild --local", self.kvfs("mount", "--data", self.data, code=1))
        self.kvfs("rebuild", "--local", "--data", self.data)
        self.assertEqual([path.read_bytes() for path in self.machines.path(2).rglob("*new")], [expected])
        self.assertEqual(self.on(2, "cat .env; echo more > d/.env2; kvfs status . > /dev/null"), "top\n")

    def test_local_store_that_does_not_open_stays_as_it_is(self):
        self.start(2)
        self.on(2, "echo secret > d/.env")
        self.kvfs("umount")
        (self.data / "local" / "CURRENT").write_text("garbage")
        before = sorted(self.data.rglob("*"))
        self.assertIn("Move that directory away",
                      self.kvfs("rebuild", "--local", "--data", self.data, code=1))
        self.assertEqual(sorted(self.data.rglob("*")), before)
        (self.data / "local").rename(self.data.parent / "aside")
        self.kvfs("mount", "--data", self.data)
        self.assertEqual(self.tree(2), self.tree(1))

    def test_mounted_folder(self):
        self.start(2)
        expected = self.tree(2)
        (self.data / "rebuilt").mkdir()  # of a killed run, and outdated by now
        self.assertIn("is mounted on a new store", self.kvfs("rebuild"))
        self.assertEqual(self.tree(2), expected)
        self.assertIn("rebuilt before", self.kvfs("rebuild", code=1))


if __name__ == "__main__":
    harness.main()
