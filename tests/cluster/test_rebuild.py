"""`kvfs rebuild` replaces a damaged store, and keeps the work that only this machine has."""

import os
import re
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
        output = self.kvfs("rebuild", "--data", self.data)
        self.assertIn("is mounted on a new store", output)
        self.machines.converge()
        eventually(lambda: self.assertIn("nodes 1, 2 show the same files",
                                         self.on(1, "kvfs-admin verify --data ../data")))
        self.kvfs("status")
        return output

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
        self.on(2, """for i in $(seq 200); do
            if [ $i -ge 96 -a $i -le 105 ]; then sleep .1; fi  # a burst is one change
            head -c 3000 /dev/urandom > unsent$i; done""")
        marker = self.machines.path(2, "unsent100").read_bytes()[1000:1032]
        self.machines.remount(2)
        self.kvfs("umount")
        for table in self.tables():
            table.write_bytes(table.read_bytes().replace(marker, bytes(len(marker))))
        self.rebuild()
        kept = {path.name for path in self.machines.path(1).glob("unsent*") if path.stat().st_size == 3000}
        self.assertNotIn("unsent100", kept)
        self.assertEqual(self.on(1, "find . -name 'unsent*' -empty"), "")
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
        self.assertIn("lost: unsent\n", self.kvfs("rebuild", "--data", self.data))
        eventually(lambda: self.assertIn("unsent", self.kvfs("missing", code=None)))
        self.kvfs("status", code=2)

    def marker(self, name):
        content = self.machines.path(self.damaged, name).read_bytes()
        return content[len(content) // 2:][:16]

    def flip(self, pattern, *markers):
        """Changes one byte of every copy of each marker."""
        for marker in markers:
            files = [file for file in self.data.glob(pattern) if marker in file.read_bytes()]
            self.assertTrue(files)
            for file in files:
                file.write_bytes(file.read_bytes().replace(marker, bytes([marker[0] ^ 1]) + marker[1:]))

    def unmount_and_damage_log(self, pattern, *names):
        """Damages the end of each file's content."""
        contents = [self.machines.path(self.damaged, name).read_bytes() for name in names]
        self.kvfs("umount")
        logs = b"".join(file.read_bytes() for file in self.data.glob(pattern))
        for content in contents:  # a border between the log's blocks may cut one marker in two
            self.flip(pattern, next(part for part in (content[-16:], content[-32:-16]) if part in logs))

    def test_damage_to_a_sent_change_in_the_log_costs_nothing(self):
        self.start(2)
        self.on(2, "head -c 2000 /dev/urandom > sent")
        self.machines.converge()
        self.machines.separate()
        self.on(2, UNSENT)
        expected = self.tree(2)
        self.unmount_and_damage_log("*.log", "sent")
        output = self.rebuild()
        self.assertEqual(self.tree(2), expected)
        self.assertNotRegex(output, "could not keep|lost:|may lack|may be lost")

    def test_unsent_saves_that_are_damaged_in_the_log_are_named_and_never_empty(self):
        self.start(2)
        expected = self.tree(2)
        self.machines.separate()
        self.on(2, """
            fill() { sleep .1; head -c 2000 /dev/urandom > $1; }  # a burst is one change
            : > empty; fill d/new; fill kept1; fill d/3; fill kept2
            fill temporary; chmod 600 temporary; mv temporary large
            sleep .1; head -c 1M /dev/urandom > kept3; fill last""")
        lost = ("d/new", "d/3", "large", "last")
        expected.update({path: entry for path, entry in self.tree(2).items()
                         if path.startswith((b"kept", b"empty"))})
        self.unmount_and_damage_log("*.log", *lost)
        output = self.rebuild()
        self.assertIn("could not keep", output)
        self.assertCountEqual(re.findall("^lost: (.*)", output, re.MULTILINE), lost)
        eventually(lambda: self.assertEqual([self.tree(1), self.tree(2)], [expected] * 2))

    def test_unsealed_burst_is_kept(self):
        self.start(2)
        marker = self.marker("large")
        self.machines.separate()
        closed = self.machines.kill_in_burst(2)
        self.flip("*.blob", marker)
        self.assertNotRegex(self.rebuild(), "could not keep|lost:|may lack")
        self.assertEqual({name: self.machines.path(1, name).read_bytes() for name in closed}, closed)

    def test_unsealed_burst_without_its_tree_is_named(self):
        self.start(2)
        self.machines.separate()
        closed = self.machines.kill_in_burst(2)
        for manifest in self.data.glob("MANIFEST-*"):
            manifest.write_bytes(bytes(manifest.stat().st_size))
        lost = set(re.findall("^lost: (.*)", self.rebuild(), re.MULTILINE))
        kept = {name: content for name, content in closed.items() if name not in lost}
        self.assertEqual({name: self.machines.path(1, name).read_bytes() for name in kept}, kept)

    def test_held_file_is_kept(self):
        self.start(2)
        marker = self.marker("large")
        self.machines.separate()
        content = self.machines.kill_in_hold(2, "held")
        self.flip("*.blob", marker)
        self.assertNotRegex(self.rebuild(), "could not keep|lost:|may lack")
        self.assertTrue(self.machines.path(1, "held").read_bytes() == content)

    def test_held_file_without_its_tree_is_named(self):
        self.start(2)
        self.machines.separate()
        self.machines.kill_in_hold(2, "held")
        for manifest in self.data.glob("MANIFEST-*"):
            manifest.write_bytes(bytes(manifest.stat().st_size))
        self.assertIn("lost: held\n", self.rebuild())

    def test_append_that_is_damaged_in_the_log_is_named(self):
        self.start(2)
        expected = self.tree(2)
        self.machines.separate()
        self.on(2, "head -c 500 /dev/urandom >> d/3")
        self.unmount_and_damage_log("*.log", "d/3")
        self.assertIn("may lack a change: d/3\n", self.rebuild())
        self.assertEqual(self.tree(2), expected)

    def test_status_fails_on_damaged_content_until_it_is_repaired(self):
        self.start(2)
        marker = self.marker("large")
        self.machines.separate()
        self.kvfs("umount")
        self.flip("*.blob", marker)
        self.machines.mount(2)
        self.assertIn("Input/output error", self.on(2, "! cat large 2>&1 > /dev/null"))
        self.assertRegex(" ".join(self.kvfs("status", code=2).split()), "[.]blob at .*`kvfs rebuild FOLDER`")
        self.machines.converge()
        eventually(lambda: self.kvfs("status"))
        self.assertEqual(self.tree(2), self.tree(1))

    def test_status_advises_a_rebuild_for_damaged_unsent_content(self):
        self.start(2)
        self.machines.separate()
        self.on(2, "head -c 1M /dev/urandom > unsent")
        marker = self.marker("unsent")
        self.kvfs("umount")
        self.flip("*.blob", marker)
        self.machines.mount(2)
        self.machines.network.heal()

        def check():
            status = " ".join(self.on(1, "! kvfs status .").split())
            self.assertRegex(status, "cannot fetch .*`kvfs rebuild FOLDER`")
            self.assertNotIn("fsck", status)
        eventually(check)

    def test_local_files_behind_damage_in_the_log_are_kept(self):
        self.start(2)
        self.on(2, """
            mkdir d/.env; cd d/.env; : > empty; echo gone > gone
            for i in $(seq 40); do head -c 2000 /dev/urandom > $i; done
            head -c 1M /dev/urandom > large; rm gone; mv 2 moved""")
        expected = self.tree(2)
        del expected[b"d/.env/1"]
        self.unmount_and_damage_log("local/*.log", "d/.env/1")
        self.assertIn(f"`kvfs rebuild --local {self.machines.path(2)}`",
                      self.kvfs("mount", "--data", self.data, code=1))
        self.assertIn("lost: d/.env/1\n", self.kvfs("rebuild", "--local", "--data", self.data))
        self.assertEqual(self.tree(2), expected)

    def test_read_and_scrub_report_damaged_local_content(self):
        self.start(2)
        self.on(2, "head -c 1M /dev/urandom > .env; kvfs-admin scrub .")
        marker = self.marker(".env")
        self.kvfs("umount")
        self.flip("local/*.blob", marker)
        for script, words in (("! cat .env 2>&1 > /dev/null", "Input/output error"),
                              ("! kvfs-admin scrub .", "kvfs rebuild --local")):
            self.machines.mount(2)
            self.assertIn(words, self.on(2, script))
            self.assertRegex(" ".join(self.kvfs("status", code=2).split()),
                             "machine-local files: .*[.]blob at .*`kvfs rebuild --local FOLDER`")
            self.kvfs("umount")
        self.assertIn("cannot read some machine-local files", (self.data / "kvfs.log").read_text())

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

    def test_local_store_without_its_manifest_is_rescued(self):
        self.start(2)
        self.on(2, "echo secret > d/.env")
        self.kvfs("umount")
        (self.data / "local" / "CURRENT").write_text("garbage")
        self.kvfs("rebuild", "--local", "--data", self.data)
        self.assertEqual(self.on(2, "cat d/.env"), "secret\n")

    def test_local_store_that_does_not_open_stays_as_it_is(self):
        self.start(2)
        self.on(2, "echo secret > d/.env")
        self.kvfs("umount")
        format_file = self.data / "local" / "FORMAT"
        format_file.write_text(format_file.read_text().strip() + "9\n")
        before = sorted(self.data.rglob("*"))
        self.assertIn("this version of kvfs reads format",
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
