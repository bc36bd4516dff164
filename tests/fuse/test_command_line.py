"""The command lines: where options may stand, what is suggested, and how odd names are printed."""

from __future__ import annotations

import json
import os
import pty
import re
import subprocess
import unittest

import harness
from harness import binary, run

# Escape, bell, DEL, a C1 control, a right-to-left override, invalid UTF-8 and a newline.
NAME = os.fsdecode(b"a\x1b]0;x\x07\x7f\xc2\x9b\xe2\x80\xae\xff\nforged")
ESCAPED = r"a\x1b]0;x\x07\x7f\xc2\x9b\xe2\x80\xae\xff"


def call(program: str, *words: str) -> subprocess.CompletedProcess[str]:
    return run([binary(program), *words], check=False, timeout=120, cwd="/")


def commands_of(program: str) -> set[str]:
    listing = call(program, "help", *(["all"] if program == "kvfs" else [])).stdout.partition("\nOptions:")[0]
    return set(re.findall(r"^  ([a-z-]+)(?:  |$)", listing, re.M)) - {"help", "version"}


def on_terminal(program: str, *words: str) -> str:
    """Returns what a command with little output writes to a terminal."""
    master, slave = pty.openpty()
    with open(master, "rb", buffering=0) as screen, open(slave, "wb") as terminal:
        run([binary(program), *words], stdout=terminal, cwd="/")
        text = b""
        while not text.endswith(b"forged\r\n"):
            text += screen.read(4096)
        return os.fsdecode(text).replace("\r\n", "\n")


class Usage(unittest.TestCase):
    def refusal(self, program: str, *words: str) -> str:
        done = call(program, *words)
        self.assertEqual(done.returncode, 1, done.stdout)
        return done.stdout

    def test_each_program_points_to_the_other(self) -> None:
        for program, other in (("kvfs", "kvfs-admin"), ("kvfs-admin", "kvfs")):
            commands = commands_of(other)
            self.assertGreaterEqual(len(commands), 4)
            for command in set(commands) - set(commands_of(program)):
                self.assertIn(f"run `{other} {command}`", self.refusal(program, command),
                              "update tools/common/cli/programs.h")

    def test_only_close_words_are_suggested(self) -> None:
        self.assertIn("did you mean 'umount'?", self.refusal("kvfs", "unmount"))
        self.assertIn("did you mean 'status'?", self.refusal("kvfs-admin", "--key", "K", "stauts"))
        self.assertIn("did you mean '--peer'?", self.refusal("kvfs-admin", "--pere", "x", "status"))
        for words in (["restart"], ["ls"], ["keygen", "--keep"]):
            self.assertNotIn("did you mean", self.refusal("kvfs-admin", *words))

    def test_option_of_a_command_before_the_command(self) -> None:
        self.assertIn("'--force' must come after the command", self.refusal("kvfs", "--force", "umount"))

    def test_option_without_its_value(self) -> None:
        self.assertIn("option '--peer' needs a value", self.refusal("kvfs-admin", "status", "--peer"))

    def test_help_and_version_as_commands(self) -> None:
        for program, command in (("kvfs", "mount"), ("kvfs-admin", "trash")):
            self.assertEqual(call(program, "help").stdout, call(program, "--help").stdout)
            self.assertEqual(call(program, "help", command).stdout, call(program, command, "--help").stdout)
            self.assertEqual(call(program, "version").stdout, call(program, "--version").stdout)

    def test_help_fits_a_screen_and_help_all_has_the_rest(self) -> None:
        text = call("kvfs", "--help").stdout
        self.assertLessEqual(len(text.splitlines()), 24)
        self.assertLessEqual(max(map(len, text.splitlines())), 80)
        self.assertNotRegex(text, "kvfs-admin|key-value|node|quorum|partition")
        everyday = set(re.findall(r"^  ([a-z-]+)  ", text, re.M))
        self.assertLessEqual({"adopt", "join", "status", "undo", "resolve", "space"}, everyday)
        self.assertLessEqual({"mount", "rewind", "backup"}, commands_of("kvfs") - everyday)

    def test_subcommands_have_their_own_heading(self) -> None:
        self.assertIn("\nCommands:\n  list ", call("kvfs-admin", "trash", "--help").stdout)
        self.assertIn("(list, restore, empty)", call("kvfs-admin", "--help").stdout)


@unittest.skipIf(harness.LOCAL, "nothing to test without kvfs")
class OnAMount(harness.MountedTest):
    options = ("-o", "trash=1")

    def assert_escaped(self, program: str, *words: str, code: int = 0) -> None:
        done = call(program, *words)
        self.assertEqual(done.returncode, code, ascii(done.stdout))
        self.assertIn(ESCAPED + (r"\nforged" if code == 0 else ""), done.stdout)
        self.assertNotRegex(done.stdout, r"[^\n -~]|(?m:^forged)")

    def make_tree(self) -> str:
        """Creates the file NAME/NAME and returns its directory."""
        tree = os.path.join(self.dir, NAME)
        os.mkdir(tree)
        with open(os.path.join(tree, NAME), "w") as file:
            file.write("content")
        return tree

    def test_common_options_at_every_position(self) -> None:
        command = ["config", "get", "trash"]
        common = ["--json", "--data", self.mount.path, "--cluster=kvfs", "--key", "K", "--allow", "A"]
        outputs = {call("kvfs-admin", *command[:at], *common, *command[at:]).stdout for at in range(4)}
        self.assertEqual(len(outputs), 1, outputs)
        self.assertIn("trash", json.dumps(json.loads(outputs.pop())))

    def test_errors(self) -> None:
        missing = os.path.join(self.dir, NAME)
        for words in (["kvfs", NAME], ["kvfs", "umount", missing], ["kvfs", "clone", missing, self.dir],
                      ["kvfs", "snapshot", missing], ["kvfs", "mount", "-o", NAME, missing],
                      ["kvfsd", "--config", missing], ["kvfsd", "--" + NAME],
                      ["kvfs-admin", "status", missing], ["kvfs-admin", "--peer", NAME, "status"],
                      ["kvfs-admin", "explain", missing], ["kvfs-admin", "quota", missing],
                      ["kvfs-admin", "trash", "restore", missing], ["kvfs-admin", "trace", missing],
                      ["kvfs-admin", "conflicts", "show", missing],
                      ["kvfs-admin", "conflicts", "resolve", "--newest", missing],
                      ["kvfs-admin", "config", "get", NAME, "--data", self.mount.path]):
            with self.subTest(ascii(words)):
                self.assert_escaped(*words, code=1)

    def test_clones_snapshots_and_quotas(self) -> None:
        tree = self.make_tree()
        self.assert_escaped("kvfs", "clone", tree, tree + "2")
        self.assert_escaped("kvfs", "snapshot", tree, NAME)
        self.assert_escaped("kvfs", "snapshot", "--list", tree)
        self.assert_escaped("kvfs", "snapshot", "--remove", tree, NAME)
        self.assert_escaped("kvfs-admin", "explain", os.path.join(tree, NAME))
        self.assert_escaped("kvfs-admin", "quota", tree)
        self.assert_escaped("kvfs-admin", "quota", tree, "--files", "10")

    def test_trash(self) -> None:
        file = os.path.join(self.make_tree(), NAME)
        os.unlink(file)
        self.assert_escaped("kvfs-admin", "trash", "list", self.dir)
        listed = json.loads(call("kvfs-admin", "trash", "list", "--json", self.dir).stdout)
        self.assertEqual(listed["files"][0]["path"], os.fsencode(file).decode(errors="replace"))
        self.assertEqual(call("kvfs-admin", "trash", "restore", file).stdout, file + "\n")
        os.unlink(file)
        self.assertNotRegex(on_terminal("kvfs-admin", "trash", "restore", file), r"[^\n -~]")
        os.unlink(file)
        self.assert_escaped("kvfs-admin", "trash", "empty", self.dir)

    def test_backups_and_other_files(self) -> None:
        outside = os.path.join(self.mount.base, NAME)
        data = ("--data", self.mount.path)
        run([binary("kvfs-admin"), "backup", self.make_tree(), outside + ".backups"])
        self.assert_escaped("kvfs-admin", "backups", outside + ".backups")
        self.assert_escaped("kvfs-admin", "restore", outside + ".backups", outside + ".restored")
        self.assert_escaped("kvfs-admin", "keygen", "--encryption", outside + ".key")
        self.assert_escaped("kvfs-admin", "support-bundle", outside + ".tar.gz", *data)
        if not harness.ON_CLUSTER:
            self.assert_escaped("kvfs-admin", "checkpoint", outside + ".copy", *data)

    def test_mount_point_and_log(self) -> None:
        data = os.path.join(self.mount.base, "second")
        mountpoint = os.path.join(self.mount.base, NAME)
        os.mkdir(mountpoint)
        run([binary("kvfs"), "mount", "--data", data, mountpoint])
        try:
            self.assert_escaped("kvfs-admin", "status", data)
            self.assert_escaped("kvfs-admin", "config", "list", data)
            with open(os.path.join(mountpoint, NAME), "w"):
                self.assert_escaped("kvfs", "umount", mountpoint, code=1)
        finally:
            run([binary("kvfs"), "umount", mountpoint])
        with open(os.path.join(data, "kvfs.log"), errors="surrogateescape") as file:
            log = file.read()
        self.assertIn(ESCAPED + r"\nforged", log)
        self.assertNotRegex(log, r"[^\n -~]")


if __name__ == "__main__":
    harness.main()
