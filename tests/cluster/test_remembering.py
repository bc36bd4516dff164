"""What `kvfs invite` and `kvfs join` remember, and how commands treat a mount that exists."""

import os
import subprocess

import test_joining
from cluster_harness import binary, harness, read, run, write


class Remembering(test_joining.Household):
    def option(self, machine, name):
        return self.admin(machine, "config", "get", name).stdout.rstrip("\n")

    def remount(self, machine, *words):
        self.lose(machine)
        self.kvfs(machine, "mount", self.path(machine), *words)

    def test_options_of_join_outlast_a_remount_and_yield_to_the_command_line(self):
        os.mkdir(self.path(2))
        write(self.path(2, "hidden"), "")
        self.join(2, self.invite(), "-o", 'trash=7,nonempty,fsname="a, #1",listen=0.0.0.0:7200')
        self.remount(2, "-o", "trash=1")
        self.assertEqual(self.option(2, "trash"), "24 hours")
        self.remount(2)
        self.assertEqual(self.option(2, "trash"), "168 hours")
        self.assertEqual(self.option(2, "listen"), "0.0.0.0:7200")
        self.assertEqual(run(["findmnt", "-no", "SOURCE", "-M", self.path(2)]).stdout, "a, #1\n")

    def test_invite_remembers_options_and_flags_but_no_secret(self):
        self.lose(1)
        harness.tear_down(self.data(1))
        key = os.path.join(self.home(1), "secret")
        self.call(1, "kvfs-admin", "keygen", "--encryption", key)
        unlock = ["--encryption-key-command", f"cat {key}"]
        first = ["--data", self.data(1), "--memory", "128M", "-o", "trash=2,writeback", *unlock]
        self.kvfs(1, "mount", self.path(1), *first)
        self.invite()
        self.assertNotIn("secret", read(os.path.join(self.data(1), "mount.conf")))
        for words in (unlock, first):
            self.remount(1, *words)
            self.assertEqual([self.option(1, name) for name in ("trash", "memory", "writeback")],
                             ["48 hours", "128 MiB", "false"])

    def test_only_the_first_invitation_writes_the_file(self):
        self.invite()
        saved = read(os.path.join(self.data(1), "mount.conf"))
        self.remount(1, "-o", "trash=1")
        self.invite()
        self.assertEqual(read(os.path.join(self.data(1), "mount.conf")), saved)

    def test_options_for_the_cluster_do_not_stop_the_import_of_a_former_store(self):
        os.mkdir(self.path(2))
        self.kvfs(2, "mount", "--data", self.data(2), self.path(2))
        write(self.path(2, "old"), "x")
        self.lose(2)
        self.join(2, self.invite(), "-o", "bwlimit=5M,locks=local")
        self.assertEqual(read(self.path(2, "old")), "x")

    def test_the_link_to_the_data_directory_is_synced(self):
        trace = run([*self.network.on(1), "strace", "-y", "-e", "trace=fsync,/^symlink",
                     binary("kvfs"), "invite", self.path(1)]).stdout
        self.assertRegex(trace, r"symlink.*\nfsync\(\d+</var/lib/kvfs-mounts>\) += 0")

    def test_a_shell_in_the_mount_is_advised_to_leave(self):
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=self.path(1)):
            for command in ("invite", "umount"):
                said = self.kvfs(1, command, ".", cwd=self.path(1), code=1).stderr
                self.assertIn("`cd /`", said)
                self.assertNotIn("--force", said)
                self.assertNotIn("kvfs (pid", said)

    def test_replace_remounts_only_the_same_store(self):
        replace = ["mount", "--replace", self.path(1), "-o", "trash=1", "--data"]
        self.assertIn("already in use", self.kvfs(1, *replace, self.data(2), code=1).stderr)
        with open(self.path(1, "open"), "w"):
            self.assertIn("is in use by", self.kvfs(1, *replace, self.data(1), code=1).stderr)
        self.assertEqual(self.option(1, "trash"), "0 hours")
        self.kvfs(1, *replace, self.data(1))
        self.assertEqual(self.option(1, "trash"), "24 hours")


if __name__ == "__main__":
    harness.main()
