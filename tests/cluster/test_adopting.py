"""`kvfs adopt`, `kvfs join --adopt` and `kvfs leave`."""

import contextlib
import json
import os
import shutil
import sqlite3
from pathlib import Path

from folders import Folders  # first, because it makes the next one importable
import harness
from joined_machines import eventually

MIB = 1 << 20


class Adopt(Folders):
    def test_folder_becomes_a_mount_and_plain_files_again(self):
        self.assertIn("kvfs adopt", self.kvfs(1, "mount", code=1))
        with_times = harness.describe_tree(self.folders[1])
        self.kvfs(1, "adopt")
        self.assertEqual(self.beside(1), ["My files", "My files.before-kvfs"])
        self.assertEqual(harness.describe_tree(f"{self.folders[1]}.before-kvfs"), with_times)
        self.assertIn("already", self.kvfs(1, "adopt", code=1))
        self.kvfs(1, "umount")
        self.kvfs(1, "mount")
        self.assertEqual(harness.describe_tree(self.folders[1]), with_times)
        self.run_on(1, "kvfs", "snapshot", self.folders[1])
        self.kvfs(1, "leave")
        self.assertFalse(harness.is_mounted(str(self.folders[1])))
        self.assertEqual(self.describe(1), self.original)
        self.assertIn("rename that", self.kvfs(1, "adopt", code=1))
        shutil.rmtree(f"{self.folders[1]}.before-kvfs")
        self.kvfs(1, "adopt")

    def test_each_goes_on_after_a_kill(self):
        expected = self.kill_while_copying(1, "adopt", ".My files.kvfs-adopt")
        self.kill_daemon_of(".My files.kvfs-adopt")
        self.assertEqual(self.describe(1), expected)
        self.shell(1, "echo new > holes; rm fifo")  # both are copied before `many`
        expected = self.describe(1)
        self.kvfs(1, "adopt")
        self.assertEqual(self.describe(1), expected)
        self.shell(1, "rm -r many")
        self.kill_while_copying(1, "leave", ".My files.kvfs-plain")
        self.kill_daemon_of(".My files.kvfs-leave")
        self.kvfs(1, "leave")
        self.assertEqual(self.describe(1), expected)
        self.assertEqual(self.beside(1), ["My files", "My files.before-kvfs"])

    def test_refusal_changes_nothing(self):
        small = self.base / "small"
        small.mkdir()
        harness.run(["mount", "-t", "tmpfs", "-o", "size=20M", "small", small])
        self.addCleanup(harness.run, ["umount", small])
        self.assertIn("needs about", self.kvfs(1, "adopt", "--data", small / "data", code=1))
        self.assertIn("inside", self.kvfs(1, "adopt", "--data", self.folders[1] / "data", code=1))
        self.assertIn("token", self.kvfs(1, "join", "--adopt", "kvfs1_wrong", code=1))
        with open(self.folders[1] / "large"):
            self.assertIn("is using the file large", self.kvfs(1, "adopt", code=1))
        self.assertIn("mount it first", self.kvfs(1, "leave", code=1))
        self.assertEqual((self.beside(1), self.describe(1)), (["My files"], self.original))
        self.assertEqual(os.listdir(small), [])

    def test_stranded_files_stop_leave(self):
        self.shell(2, "echo '*.tmp' > .stignore")
        self.kvfs(1, "adopt")
        self.join()
        self.shell(2, "echo stranded > sub/empty/x.tmp")
        self.shell(1, "rmdir sub/empty; kvfs sync .")
        eventually(lambda: self.assertIn("stranded", self.kvfs(2, "local", "list")))
        self.assertIn("exist nowhere else", self.kvfs(2, "leave", code=1))

    def test_what_goes_in_comes_out(self):
        self.shell(1, """mkdir .trash .snapshots; echo note > .trash/note; echo '*.tmp' > .stignore
                         for i in $(seq 0 19); do echo x | dd of=sparse bs=1M seek=$i status=none; done""")
        self.shell(1, "mkdir .snapshots/1 .snapshots/empty; echo old > .snapshots/1/old")
        self.kvfs(1, "adopt", "-o", "trash=7")
        self.shell(1, "echo deleted > deleted; rm deleted; kvfs snapshot . s; echo own > .snapshots/own")
        self.assertEqual(self.shell(1, "cd .snapshots/s; find .trash"), ".trash\n.trash/note\n")
        own = ".snapshots\n.snapshots/1\n.snapshots/1/old\n.snapshots/empty\n.snapshots/own\n"
        self.shell(1, "kvfs snapshot . t")
        self.assertEqual(self.shell(1, "cd .snapshots/t; find .snapshots | sort"), own)
        listed = json.loads(self.kvfs(1, "snapshot", "--list", "--json"))["snapshots"]
        self.assertEqual([snapshot["name"] for snapshot in listed], ["s", "t"])
        self.run_on(1, "kvfs-admin", "backup", self.folders[1], self.base / "backups")
        self.run_on(1, "kvfs-admin", "restore", self.base / "backups", self.base / "restored")
        self.assertEqual(self.shell(1, f"cd {self.base}/restored; find .snapshots | sort"), own)
        self.kvfs(1, "leave")
        self.assertEqual(self.shell(1, "find .trash -type f; find .snapshots | sort; cat .stignore"),
                         f".trash/note\n{own}*.tmp\n")
        self.assertLess((self.folders[1] / "sparse").stat().st_blocks * 512, MIB)

    def test_snapshot_in_the_users_open_directory_exposes_nothing(self):
        self.shell(1, "mkdir -m755 .snapshots open sub/hidden; echo own > .snapshots/own")
        self.kvfs(1, "adopt")
        self.token()  # a shared mount also checks that no other one has changed the tree meanwhile
        self.shell(1, "chmod 700 sub; kvfs snapshot . all; kvfs snapshot open a; kvfs snapshot sub/hidden b")
        self.assertEqual(self.shell(1, "cd .snapshots; stat -c %a a b; cat all/.snapshots/own"),
                         "755\n700\nown\n")

    def test_no_acl_is_inherited_or_outlives_its_removal(self):
        self.shell(1, "setfacl -d -m u:7:rwX ..; setfacl -m u:7:r large")
        self.kill_while_copying(1, "adopt", ".My files.kvfs-adopt")
        self.shell(1, "setfacl -b large")
        for command in ("adopt", "leave"):
            self.kvfs(1, command)
            self.assertEqual(self.shell(1, "getfacl -Rs ."), "")

    def test_interrupted_run_does_not_go_on_with_another_ignore_list(self):
        self.kill_while_copying(1, "adopt", ".My files.kvfs-adopt")
        self.shell(1, "echo large > .kvfsignore")
        self.assertIn("another ignore list", self.kvfs(1, "adopt", code=1))
        shutil.rmtree(self.folders[1].parent / ".My files.kvfs-data")
        self.kvfs(1, "adopt")
        self.assertTrue(self.kvfs(1, "local", "list").count("large"))

    def test_work_between_an_interrupted_run_and_the_next_is_kept(self):
        self.kill_at_rename("adopt", 2)
        Path(f"{self.folders[1]}.before-kvfs/first").touch()
        self.kvfs(1, "adopt")
        self.kill_at_rename("leave", 1)
        self.run_on(1, "kvfs", "mount", "--data", self.base / "m1/.My files.kvfs-data", self.folders[2])
        self.shell(2, "mv first second")
        self.assertIn("is now mounted at", self.kvfs(1, "leave", code=1))
        self.kvfs(2, "umount")
        self.kvfs(1, "leave")
        self.assertEqual(self.describe(1).keys() - self.original.keys(), {b"second"})

    def test_failed_leave_mounts_the_folder_as_before(self):
        self.kvfs(1, "adopt")
        self.kill_while_copying(1, "leave", ".My files.kvfs-plain")
        self.assertIn("has not finished", self.kvfs(1, "mount", code=1))
        log = self.folders[1].parent / ".My files.kvfs-data/leave.log"
        log.unlink()
        log.mkdir()
        self.assertIn("is mounted as before", self.kvfs(1, "leave", code=1))
        self.assertEqual(self.beside(1), ["My files", "My files.before-kvfs"])
        self.shell(1, "rm -r many")
        self.kvfs(1, "umount")
        self.assertEqual(os.listdir(self.folders[1]), [".kvfs-store"])
        self.kvfs(1, "mount")
        self.assertEqual(self.describe(1), self.original)

    def test_what_is_written_to_the_bare_mount_point_is_set_aside(self):
        self.kvfs(1, "adopt")
        self.kill_while_copying(1, "leave", ".My files.kvfs-plain")
        self.folders[1].mkdir()
        self.shell(1, "echo stray > log")
        self.assertIn("written-meanwhile", self.kvfs(1, "leave"))
        self.assertEqual(Path(f"{self.folders[1]}.written-meanwhile/log").read_text(), "stray\n")
        self.assertEqual(self.shell(1, "cat sub/small"), "small\n")

    def test_further_folders_get_their_own_stores_and_ports(self):
        self.kvfs(1, "adopt")
        self.assertIn("port 7101", self.kvfs(1, "invite"))
        self.kvfs(1, "umount")
        for port, name in enumerate(("a", "b"), 7102):
            (self.base / name).mkdir()
            self.run_on(1, "kvfs", "mount", self.base / name)
            (self.base / name / name).touch()
            self.assertIn(f"port {port}", self.run_on(1, "kvfs", "invite", self.base / name))
        for command in ("umount", "mount"):
            for name in "ba":
                self.run_on(1, "kvfs", command, self.base / name)
        self.assertEqual([os.listdir(self.base / name) for name in "ab"], [["a"], ["b"]])
        self.kvfs(1, "mount")


class FirstInvitation(Folders):
    def test_folder_with_an_ignore_list_takes_a_name_and_addresses_once(self):
        self.shell(1, "echo '*.key' > .kvfsignore")
        self.kvfs(1, "adopt")
        with open(self.folders[1] / "large"):
            self.assertIn("is in use", self.kvfs(1, "invite", "--name=early", code=1))
        said = self.kvfs(1, "invite", "--name=desk", "--listen=0.0.0.0:7555")
        self.assertIn("listens on port 7555 as desk", said)
        self.assertIn("only to the first invitation", self.kvfs(1, "invite", "--name=late", code=1))
        self.kvfs(2, "join", said.split()[-1])
        self.assertIn("desk", self.kvfs(2, "machines"))
        self.assertEqual(self.describe(2), self.describe(1))


class Join(Folders):
    def setUp(self):
        super().setUp()
        harness.run(["cp", "-aT", self.folders[1], self.folders[2]])
        self.kvfs(1, "adopt")

    def names(self, machine):
        return [one["name"] for one in json.loads(self.kvfs(machine, "status", "--json"))["machines"]]

    def test_equal_files_do_not_travel_and_others_are_merged(self):
        self.shell(1, "head -c 300K /dev/urandom > only1; echo one > differs")
        self.shell(2, "echo 2 > only2; echo two > differs")
        self.assertIn("kept both versions of 1 file", self.join())
        eventually(lambda: self.assertEqual([self.cache(machine)["full_copies"] for machine in (1, 2)],
                                            [2, 2]))
        self.kvfs(2, "sync")
        self.assertLess(self.network.received(1) + self.network.received(2), 3 * MIB)  # of 13
        (conflict,) = json.loads(self.kvfs(1, "conflicts", "--json"))["conflicts"]
        self.assertEqual(conflict["versions"][0]["path"], "/differs")
        self.network.partition([1], [2])
        self.assertEqual(self.describe(2), self.describe(1))

    def test_later_file_has_the_name_and_an_empty_one_never(self):
        self.shell(1, "for f in older newer emptied; do echo one > $f; done; touch -d 2020-01-01 *er emptied")
        self.shell(2, "echo two | tee older newer; touch -d 2019-01-01 older; touch emptied")
        self.join()
        self.kvfs(2, "sync")
        for machine in (1, 2):
            self.assertEqual(self.shell(machine, "cat older older.* newer newer.* emptied").split(),
                             ["one", "two", "two", "one", "one"])
        self.assertEqual(len(json.loads(self.kvfs(1, "conflicts", "--json"))["conflicts"]), 3)

    def test_group_and_others_get_only_what_both_gave(self):
        self.shell(1, "chmod 700 sub; chmod 644 large; chmod 600 holes")
        self.shell(2, "chmod 755 . sub; chmod 640 large; setfacl -m u:7:r holes")
        self.join()
        self.kvfs(2, "sync")
        self.assertEqual(self.shell(1, "stat -c %a . sub large holes").split(), ["750", "700", "640", "600"])

    def test_interrupted_join_goes_on_only_with_the_same_filesystem(self):
        self.kill_while_copying(2, "join", ".My files.kvfs-adopt", "--adopt", self.token())
        other = self.base / "other"
        other.mkdir()
        self.run_on(1, "kvfs", "mount", other)
        for words in (["adopt"], ["join", "--adopt", self.run_on(1, "kvfs", "invite", other).split()[-1]]):
            self.assertIn("into another filesystem", self.kvfs(2, *words, code=1))
        self.join()

    def test_databases_stay_whole(self):
        for machine in (1, 2):
            self.shell(machine, f"""mkdir level same project project/data; touch project/README project/config
                for d in level same; do touch $d/LOCK $d/0.log; echo x > $d/CURRENT; done
                echo {machine} | tee level/CURRENT level/{machine}.ldb project/{machine}""")
            live = sqlite3.connect(self.base / f"{machine}.db", isolation_level=None)
            live.executescript(f"pragma journal_mode=wal; create table t(x); insert into t values({machine})")
            for suffix in ("", "-wal"):
                shutil.copy(self.base / f"{machine}.db{suffix}", self.folders[machine] / f"a.db{suffix}")
            live.close()
        self.assertIn("kept both versions of 2 files", self.join())
        self.assertEqual(self.shell(2, "cat level/CURRENT level/*.ldb level.*/CURRENT level.*/*.ldb").split(),
                         ["1", "1", "2", "2"])
        self.shell(2, "test -e project/1 -a -e project/2")
        rows = []
        for path in self.folders[2].glob("a*.db"):
            with contextlib.closing(sqlite3.connect(path)) as database:
                rows += database.execute("select x from t")
        self.assertEqual(sorted(rows), [(1,), (2,)])

    def test_thin_machine_that_is_alone_leaves_with_what_it_has(self):
        self.join("--cache=32M")
        self.shell(1, "head -c 1M /dev/urandom > film; kvfs sync .")
        self.kvfs(2, "pause")
        self.shell(2, "head -c 1M /dev/urandom > mine")
        expected = self.shell(2, "md5sum mine large")
        self.assertIn("is not on this machine: film", self.kvfs(2, "leave", "--force"))
        self.assertEqual(self.shell(2, "md5sum mine large"), expected)
        self.assertFalse((self.folders[2] / "film").exists())

    def test_thin_machine_leaves_with_everything_and_is_removed(self):
        self.join("--cache=32M")
        self.assertEqual(self.cache(2)["limit_bytes"], 32 * MIB)
        self.assertIn("no other machine has all content", self.kvfs(1, "leave", code=1))
        eventually(lambda: self.kvfs(2, "evict"))
        self.kvfs(2, "pause")
        self.shell(2, "echo last > last")
        self.assertIn("kvfs resume", self.kvfs(2, "leave", code=1))
        self.kvfs(2, "resume")
        eventually(lambda: self.kvfs(2, "sync"))
        self.assertIn("second has left", self.kvfs(2, "leave"))
        self.assertEqual(self.describe(2), self.describe(1))
        self.assertEqual(self.shell(1, "cat last"), "last\n")
        eventually(lambda: self.assertNotIn("second", self.names(1)))

    def test_machine_leaves_while_the_other_keeps_writing(self):
        self.join()
        eventually(lambda: self.assertEqual(self.cache(2)["full_copies"], 2))
        writer = self.start(1, "sh", "-c", 'while :; do date >> "$0"; sleep 0.02; done',
                            self.folders[1] / "log")
        self.addCleanup(lambda: (writer.kill(), writer.communicate()))
        eventually((self.folders[2] / "log").stat)
        self.assertIn("second has left", self.kvfs(2, "leave"))
        self.assertTrue((self.folders[1] / "log").read_text().startswith(
            (self.folders[2] / "log").read_text()))

    def test_leaver_keeps_good_files_when_the_other_copy_has_rotted(self):
        self.join()
        eventually(lambda: self.assertEqual(self.cache(2)["full_copies"], 2))
        marker = (self.folders[1] / "large").read_bytes()[5_000_000:5_000_032]
        self.kvfs(1, "umount")
        eventually(lambda: self.assertIn("unreachable", self.kvfs(2, "sync")))
        rotten = [file for file in (self.folders[1].parent / ".My files.kvfs-data").iterdir()
                  if file.suffix == ".blob" and marker in file.read_bytes()]
        self.assertTrue(rotten)
        for file in rotten:
            file.write_bytes(file.read_bytes().replace(marker, bytes(len(marker))))
        self.kvfs(1, "mount")
        # `sync` also succeeds before they have reconnected, since the other machine lacks nothing.
        eventually(lambda: self.assertNotIn("unreachable", self.kvfs(2, "sync")))
        self.kvfs(2, "leave")
        self.assertEqual(self.describe(2), self.original)

    def test_narrowed_mode_of_the_folder_is_announced(self):
        self.folders[2].chmod(0o705)
        self.assertIn("now has mode 700 on all machines, because it had 705 here and 750 on", self.join())

    def test_inviter_leaves_and_the_other_goes_on(self):
        self.join()
        eventually(lambda: self.assertEqual(self.cache(1)["full_copies"], 2))
        self.kvfs(1, "leave")
        eventually(lambda: self.assertEqual(self.names(2), ["second"]))
        self.assertEqual((self.describe(1), self.describe(2)), (self.original, self.original))
        self.kvfs(2, "leave")
        self.assertEqual(self.describe(2), self.original)


if __name__ == "__main__":
    harness.main()
