"""A folder knows its store: `mount`, `adopt`, `join` and `leave` never pick up another folder's."""

import os
import shutil
import unittest
from pathlib import Path

from folders import NOBODY, Folders  # first, because it makes the next one importable
import harness
from joined_machines import eventually


class Stores(Folders):
    def mount_with(self, name, machine=1):
        """Returns a new, unmounted folder whose filesystem has one file of the same name."""
        folder = self.base / name
        folder.mkdir()
        self.run_on(machine, "kvfs", "mount", folder)
        (folder / name).write_text(name)
        self.run_on(machine, "kvfs", "umount", folder)
        return folder

    def test_store_follows_its_folder_and_no_other(self):
        first, second = self.mount_with("a"), self.mount_with("b")
        first.rename(self.base / "moved")
        first.mkdir()
        self.assertIn("moved or deleted", self.run_on(1, "kvfs", "mount", first, code=1))
        for folder in (self.base / "moved", first, second):
            self.run_on(1, "kvfs", "mount", folder)
        self.assertEqual([os.listdir(folder) for folder in (self.base / "moved", first, second)],
                         [["a"], [], ["b"]])

    def test_store_beside_its_folder_moves_with_their_parent(self):
        self.assertIn(f"{self.base}/m1/.My files.kvfs-data", self.kvfs(1, "adopt"))
        self.kvfs(1, "umount")
        self.folders[1] = (self.base / "m1").rename(self.base / "moved") / "My files"
        self.kvfs(1, "mount")
        self.assertEqual(self.describe(1), self.original)

    def test_first_invitation_follows_a_parent_that_was_renamed_meanwhile(self):
        self.kvfs(1, "adopt", "--data", self.base / "data")
        self.folders[1] = (self.base / "m1").rename(self.base / "moved") / "My files"
        self.kvfs(2, "join", self.token())
        self.assertEqual([self.describe(1), self.describe(2)], [self.original] * 2)
        self.kvfs(1, "umount")
        self.kvfs(1, "mount")
        self.assertEqual(self.describe(1), self.original)

    def test_commands_find_a_store_whose_parent_was_renamed(self):
        self.kvfs(1, "adopt")
        self.folders[1] = (self.base / "m1").rename(self.base / "moved") / "My files"
        self.assertIn(str(self.folders[1]), self.kvfs(1, "status"))
        self.kvfs(2, "join", self.token())
        self.folders[1] = (self.base / "moved").rename(self.base / "again") / "My files"
        self.kvfs(1, "pause")
        self.assertTrue((self.base / "again" / ".My files.kvfs-data" / "paused").exists())
        self.kvfs(1, "resume")
        self.shell(1, "kvfs local list")
        eventually(lambda: self.kvfs(1, "sync"))
        self.kvfs(1, "leave")
        self.assertEqual([self.describe(1), self.describe(2)], [self.original] * 2)

    def test_store_goes_on_writing_when_its_parent_is_renamed(self):
        self.kvfs(1, "adopt")
        self.folders[1] = (self.base / "m1").rename(self.base / "moved") / "My files"
        self.shell(1, "head -c 100M /dev/urandom > more; sync more; seq 3000 | xargs touch")
        expected = self.describe(1)
        self.kvfs(1, "umount")
        self.kvfs(1, "mount")
        self.assertEqual(self.describe(1), expected)

    def test_copy_of_a_store_or_of_a_folder_takes_nothing_over(self):
        folder = self.mount_with("a")
        harness.run(["cp", "-a", "/var/lib/kvfs", self.base])
        harness.run(["cp", "-a", folder, self.base / "copy"])
        self.assertIn("is a copy of", self.run_on(1, "kvfs", "mount", self.base / "copy", code=1))
        self.run_on(1, "kvfs", "mount", "--data", self.base / "kvfs", folder)
        self.run_on(1, "kvfs", "umount", folder)
        self.run_on(1, "kvfs", "mount", folder)
        self.assertEqual(os.getxattr(folder, "user.kvfs.data"), b"/var/lib/kvfs")

    def test_copy_of_a_folder_with_its_store_has_that_copy(self):
        self.kvfs(1, "adopt")
        self.kvfs(1, "umount")
        harness.run(["cp", "-a", self.base / "m1", self.base / "copy"])
        self.run_on(1, "kvfs", "mount", self.base / "copy/My files")
        (self.base / "copy/My files/large").unlink()
        self.kvfs(1, "mount")
        self.assertEqual(self.describe(1), self.original)

    def test_unmarked_folder_with_a_remembered_store_is_not_adopted(self):
        self.kvfs(2, "mount", "--data", self.base / "data")
        self.kvfs(2, "invite")
        self.kvfs(2, "umount")
        self.shell(2, "touch stray")
        for command in ("mount", "adopt"):
            self.assertIn(f"mount point of the store {self.base}/data", self.kvfs(2, command, code=1))

    def test_store_of_the_usual_place_is_on_the_same_filesystem(self):
        self.folders[1] = Path("/var/lib/mine")
        self.folders[1].mkdir(exist_ok=True)
        self.addCleanup(harness.tear_down_mounts, "/var/lib/mine")
        self.assertIn("/var/lib/kvfs-stores/var-lib-mine", self.kvfs(1, "adopt"))
        self.kvfs(1, "umount")

    def test_no_store_goes_into_a_folder_that_syncthing_syncs(self):
        (self.base / ".stfolder").mkdir()
        self.assertIn("--data", self.kvfs(1, "adopt", code=1))
        self.assertEqual(self.beside(1), ["My files"])

    def test_default_store_without_a_folder_gets_the_next_one(self):
        self.run_on(1, "kvfs", "mount", self.folders[2])
        self.shell(2, "touch kept")
        self.kvfs(2, "umount")
        shutil.rmtree(self.folders[2])
        self.run_on(1, "sh", "-ec", "rm /var/lib/kvfs/kvfs.folder; rm -r /var/lib/kvfs-mounts")
        folder = self.mount_with("a")
        self.run_on(1, "kvfs", "mount", self.mount_with("b"))
        self.run_on(1, "kvfs", "mount", folder)
        self.assertEqual([sorted(os.listdir(self.base / name)) for name in "ab"], [["a", "kept"], ["b"]])

    def test_missing_store_is_reported_and_join_replaces_it(self):
        self.kvfs(2, "mount")
        self.kvfs(2, "umount")
        shutil.rmtree("/var/lib/kvfs")
        self.assertIn("is missing", self.kvfs(2, "mount", code=1))
        self.assertFalse(os.path.exists("/var/lib/kvfs"))
        self.kvfs(1, "adopt")
        self.kvfs(2, "join", self.token())
        self.kvfs(2, "umount")
        self.kvfs(2, "mount")
        self.assertEqual(self.describe(2), self.original)

    def test_join_leaves_the_private_store_alone(self):
        private = self.mount_with("private", machine=2)
        self.kvfs(1, "adopt")
        self.kvfs(2, "join", self.token())
        self.kvfs(2, "sync")
        self.assertEqual(self.describe(1), self.original)
        self.run_on(2, "kvfs", "mount", private)
        self.assertEqual(os.listdir(private), ["private"])

    def test_repeated_leave_takes_no_other_store(self):
        other = self.mount_with("other")
        self.kvfs(1, "adopt")
        self.kvfs(1, "leave")
        (self.base / "m1" / ".My files.kvfs-leave").mkdir()
        self.assertIn("mount it first", self.kvfs(1, "leave", code=1))
        self.run_on(1, "kvfs", "mount", other)
        self.assertEqual((self.describe(1), os.listdir(other)), (self.original, ["other"]))

    def test_what_root_saves_meanwhile_is_brought_in_and_replaces_nothing(self):
        self.kvfs(1, "adopt")
        self.kvfs(1, "umount")
        self.shell(1, "mkdir sub; echo new > sub/new; echo other > sub/small")
        self.assertIn("kvfs mount", self.kvfs(1, "adopt", code=1))
        with open(self.folders[1] / "sub/new"):
            self.assertIn("stays hidden", self.kvfs(1, "mount"))
        self.kvfs(1, "umount")
        self.assertIn("brought in 2 files", self.kvfs(1, "mount"))
        self.assertEqual(self.shell(1, "cat sub/new sub/small sub/small.conflict-*; stat -c %a . sub"),
                         "new\nsmall\nother\n750\n750\n")
        self.kvfs(1, "umount")
        self.assertEqual(os.listdir(self.folders[1]), [".kvfs-store"])
        self.shell(1, "mkdir store; touch store/FORMAT store/kvfs.log")
        self.assertIn("must not be synced", self.kvfs(1, "mount"))
        self.kvfs(1, "umount")
        self.shell(1, "rm -r store; echo later > later")
        daemon = self.start(1, "kvfs", "mount", "--foreground", self.folders[1])
        self.assertTrue(any("brought in 1 file" in line for line in daemon.stdout))
        self.assertEqual(self.shell(1, "cat later"), "later\n")
        self.kvfs(1, "umount")
        daemon.communicate()

    def test_daemon_that_is_killed_while_it_mounts_ends_and_frees_its_store(self):
        self.hand_to_a_user("")
        home = self.folders[1].parent
        for user, number in (("root", 0), ("nobody", NOBODY)):
            (home / user).mkdir()
            shutil.chown(home / user, user)
            mount = ["env", f"HOME={home}", "XDG_DATA_HOME=", home / "kvfs", "mount",
                     "--data", home / f"{user}.data", home / user]
            # The first writev is the reply to its own first call.
            self.run_on(1, "strace", "-u", user, "-fo", os.devnull, "-e", "inject=writev:signal=KILL",
                        *mount, "-f", code=-9)
            self.run_on(1, "setpriv", f"--reuid={number}", f"--regid={number}", "--clear-groups", *mount)

    def test_files_below_a_nonempty_mount_stay_hidden(self):
        for _ in range(2):
            self.kvfs(1, "mount", "-o", "nonempty")
            self.assertEqual(os.listdir(self.folders[1]), [])
            self.kvfs(1, "umount")
        self.assertEqual(self.describe(1), self.original)

    def hand_to_a_user(self, fuse_conf):
        """Returns a function that runs a script as the folder's new owner, in its parent."""
        (self.base / "fuse.conf").write_text(fuse_conf)
        if os.path.exists("/etc/fuse.conf"):
            harness.run(["mount", "--bind", self.base / "fuse.conf", "/etc/fuse.conf"])
            self.addCleanup(harness.run, ["umount", "/etc/fuse.conf"])
        home = self.folders[1].parent
        self.base.chmod(0o755)
        harness.run(["cp", harness.binary("kvfs"), home])
        harness.run(["chown", "-R", f"{NOBODY}:{NOBODY}", home])

        def as_user(script, code=0):
            return self.run_on(1, "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups",
                               "env", "-C", home, f"HOME={home}", "XDG_DATA_HOME=", "sh", "-ec", script,
                               code=code)
        return as_user

    @unittest.skipUnless(os.path.exists("/etc/fuse.conf"), "the system has no /etc/fuse.conf to cover")
    def test_root_and_no_other_user_enters_where_the_system_allows_it(self):
        self.folders[1].chmod(0o755)
        as_user = self.hand_to_a_user("  user_allow_other  # for backups\n")
        self.assertNotIn("root cannot enter", as_user("./kvfs adopt 'My files'; ls -lR 'My files'"))
        self.assertEqual(self.shell(1, "cat sub/small; ls -d sub/e*"), "small\nsub/empty\n")
        for command, name in (("ls", "."), ("cat", "large")):
            self.assertIn("Permission denied", self.run_on(
                1, "setpriv", "--reuid=4001", "--regid=4001", "--clear-groups", "sh", "-c",
                f'! {command} "$0"', self.folders[1] / name))
        as_user("./kvfs mount --replace -o noallow_root 'My files'")
        self.assertRaises(PermissionError, os.listdir, self.folders[1])

    def test_unmounted_folder_gives_its_owner_errors_and_can_be_mounted(self):
        as_user = self.hand_to_a_user("#user_allow_other\n")
        self.assertIn("root cannot enter", as_user("./kvfs adopt 'My files'; ./kvfs umount 'My files'"))
        self.assertIn("Permission denied", as_user("ls 'My files'", code=2))
        self.assertIn("Permission denied", as_user("touch 'My files/new'", code=1))
        self.assertIn("as that user", self.kvfs(1, "mount", code=1))
        self.shell(1, "mkdir roots; touch roots/file")
        as_user("./kvfs mount My*es; rm My*es/roots/file; ./kvfs mount --replace My*es; "
                "rmdir My*es/roots; ./kvfs umount My*es")
        self.assertEqual(as_user("mkdir d; mv 'My files' d/f; ./kvfs mount d/f; cat d/f/sub/small; "
                                 "./kvfs umount d/f; ! ls d/f 2>/dev/null"), "small\n")
        as_user("./kvfs mount d/f; ./kvfs leave d/f; test -f d/f/large")


class OtherNamespaces(Folders):
    def contain(self, script):
        """Runs the script in a private copy of the mount table, with `sub` bound to $V."""
        volume = self.base / "volume"
        volume.mkdir(exist_ok=True)
        process = self.start(1, "env", f"V={volume}", "unshare", "--mount", "--propagation=private", "sh",
                             "-ec", f'mount --bind "$0/sub" "$V"; {script}; echo ready; exec sleep 600',
                             self.folders[1])
        self.addCleanup(self.end, process)
        self.assertEqual(process.stdout.readline(), "ready\n")
        return process

    def end(self, process):
        if process.poll() is None:
            process.kill()
            process.communicate()

    def test_adopt_refuses_while_anything_would_go_on_with_the_original(self):
        self.assertIn("`cd`", self.run_on(1, "env", "-C", self.folders[1], "sh", "-c",
                                          "kvfs adopt .; exit $?", code=1))
        for script, held in (('exec 3>> "$V/small"', "file sub/small"), (":", "bind mount of sub")):
            container = self.contain(script)
            self.assertIn(held, self.kvfs(1, "adopt", code=1))
            self.end(container)
        self.kvfs(1, "adopt")

    def test_idle_copy_of_the_mount_holds_nothing_up(self):
        self.kvfs(1, "adopt")
        writer = self.contain('exec 3>> "$V/small"')
        self.assertIn(f"pid {writer.pid}", self.kvfs(1, "umount", code=1))
        self.end(writer)
        self.contain(":")
        self.kvfs(1, "umount")
        self.kvfs(1, "mount")
        for command in ("invite", "leave"):
            self.contain(":")
            self.kvfs(1, command)
            self.assertEqual(self.describe(1), self.original)

    def test_umount_finds_its_daemon_after_a_rename_and_ends_only_the_original(self):
        self.kvfs(1, "adopt")
        self.contain(":")
        self.folders[1] = (self.base / "m1").rename(self.base / "moved") / "My files"
        self.assertIn("was a copy", self.run_on(1, "unshare", "--mount", "kvfs", "umount", self.folders[1]))
        self.assertIn(b".kvfs-data", os.getxattr(self.folders[1], "user.kvfs.data"))  # the daemon answers
        self.assertEqual(self.kvfs(1, "umount"), "")
        self.kvfs(1, "mount")
        self.assertEqual(self.describe(1), self.original)


class NoMoreThanMeant(Folders):
    def test_invite_refuses_a_part_of_the_folder(self):
        self.kvfs(1, "adopt")
        said = self.run_on(1, "kvfs", "invite", self.folders[1] / "sub", code=1)
        self.assertIn("To share only this part", said)
        self.assertNotIn("kvfs1_", said)

    def test_adopt_refuses_a_folder_with_a_store_or_a_folder_of_kvfs(self):
        for words in (["--data", self.folders[1] / "inner", self.folders[2]], [self.folders[1] / "inner"]):
            (self.folders[1] / "inner").mkdir()
            self.run_on(1, "kvfs", "mount", *words)
            self.run_on(1, "kvfs", "umount", words[-1])
            self.assertIn("must not be synced", self.kvfs(1, "adopt", code=1))
            shutil.rmtree(self.folders[1] / "inner")

    def test_local_first_mount_has_no_setuid_and_no_devices_unless_asked(self):
        def flags():
            return {"nosuid", "nodev"} & set(self.shell(1, "findmnt -no OPTIONS .").strip().split(","))
        self.kvfs(1, "adopt")
        self.assertEqual(flags(), set())
        self.token()
        self.assertEqual(flags(), {"nosuid", "nodev"})
        self.kvfs(1, "mount", "--replace", "-o", "suid,dev")
        self.assertEqual(flags(), set())

    def test_machine_key_is_encrypted_with_its_store(self):
        keys = [self.base / name for name in ("old.key", "new.key")]
        for key in keys:
            self.run_on(1, "kvfs-admin", "keygen", "--encryption", key)
        self.kvfs(1, "adopt", "--encryption-key", keys[0])
        self.kvfs(2, "join", self.token(), "--encryption-key", keys[0])
        for machine in (1, 2):
            store = self.folders[machine].parent / ".My files.kvfs-data"
            self.assertNotRegex((store / "machine.key").read_text(), "(?m)^secret")
            self.kvfs(machine, "umount")
            self.assertIn("encrypted", self.kvfs(machine, "mount", code=1))
            self.run_on(1, "kvfs-admin", "rotate-key", "--data", store, "--encryption-key", keys[0],
                        "--new-key", keys[1])
            self.kvfs(machine, "mount", "--encryption-key", keys[1])
        self.shell(2, "echo met > met")
        eventually((self.folders[1] / "met").stat)

    def test_bare_commands_cover_all_folders_and_remove_names_the_others(self):
        self.kvfs(1, "adopt")
        further, alone = self.base / "further", self.base / "alone"
        for folder in (further, alone):
            folder.mkdir()
            self.run_on(1, "kvfs", "mount", folder)
        for folder, joined in ((self.folders[1], self.folders[2]), (further, self.base / "joined")):
            token = self.run_on(1, "kvfs", "invite", folder).split()[-1]
            self.run_on(2, "kvfs", "join", "--name=laptop", token, joined)
            self.run_on(2, "kvfs", "sync", joined)
        for command in ("sync", "conflicts", "status", "pause"):
            said = self.run_on(1, "kvfs", command)
            self.assertIn(f"{self.folders[1]}:", said)
            self.assertIn(f"{further}:", said)
            self.assertEqual(f"{alone}:" in said, command in ("conflicts", "status"))
        (further / "unsent").touch()
        self.assertIn("paused", self.run_on(1, "kvfs", "sync", "--timeout=1", code=2))
        self.assertEqual(self.run_on(1, "kvfs", "resume").count("Sync has resumed"), 4)
        self.assertIn(f"kvfs remove --force laptop {further}", self.kvfs(1, "remove", "--force", "laptop"))


if __name__ == "__main__":
    harness.main()
