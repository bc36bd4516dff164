"""Commands that look beyond one folder: `kvfs remove`, and those that name no folder."""

import json
import os
import pty
import subprocess
from pathlib import Path

from folders import Folders  # first, because it makes the next one importable
import harness
from joined_machines import ENVIRONMENT, eventually

OWN, LAPTOP, STRANGER = (digit * 32 for digit in "123")


class SeveralFolders(Folders):
    """The user's folders are on machine 1. Machine 2 stands for all the others."""

    def setUp(self):
        super().setUp()
        self.machine_id = Path("/var/lib/dbus/machine-id")
        self.machine_id.parent.mkdir(exist_ok=True)
        self.machine_id.touch()
        if os.path.exists("/etc/machine-id"):
            harness.run(["mount", "--bind", self.machine_id, "/etc/machine-id"])
            self.addCleanup(harness.run, ["umount", "/etc/machine-id"])

    def found(self, name, machine=1, identity=OWN, *words):
        folder = self.base / name
        folder.mkdir()
        self.machine_id.write_text(identity)
        self.run_on(machine, "kvfs", "mount", folder)
        self.run_on(machine, "kvfs", "invite", *words, folder)
        return folder

    def share(self, name, identity, called, *words):
        """Returns a new folder of the user, whose other member is off."""
        folder = self.found(name)
        self.admit(folder, identity, called, *words)
        return folder

    def admit(self, folder, identity, called, *words):
        joined = self.base / f"{folder.name}-{called}"
        self.machine_id.write_text(identity)
        self.run_on(2, "kvfs", "join", f"--name={called}", "--data", f"{joined}.data",
                    self.run_on(1, "kvfs", "invite", *words, folder).split()[-1], joined)
        self.switch_off(joined)
        self.machine_id.write_text(OWN)

    def switch_off(self, folder):
        eventually(lambda: self.run_on(2, "kvfs", "sync", folder))
        self.run_on(2, "kvfs", "umount", folder)

    def has(self, folder, name):
        keys = json.loads(self.run_on(1, "kvfs-admin", "keys", "list", "--json", "--data", folder))["keys"]
        return name in (key["name"] for key in keys)

    def json_of(self, *words, codes=(0,)):
        done = harness.run([*self.network.on(1), harness.binary("kvfs"), *words, "--json"], check=False,
                           cwd="/", stderr=subprocess.PIPE)
        self.assertIn(done.returncode, codes, done.stderr)
        return json.loads(done.stdout)

    def remove_at_a_terminal(self, folder, typed):
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        os.write(keyboard, typed.encode())
        subprocess.run([*self.network.on(1), "kvfs", "remove", "--force", "laptop", folder], check=True,
                       env={**os.environ, **ENVIRONMENT}, stdin=terminal, stderr=terminal,
                       stdout=subprocess.DEVNULL, timeout=200)

    def test_remove_names_the_same_machine_and_all_spares_a_namesake(self):
        first = self.share("first", LAPTOP, "laptop")
        second = self.share("second", LAPTOP, "thinkpad")
        family = self.share("family", STRANGER, "laptop")
        off = self.share("off", LAPTOP, "laptop")
        self.run_on(1, "kvfs", "umount", off)
        self.run_on(1, "kvfs", "remove", "--all", "nobody", first, code=1)
        said = self.run_on(1, "kvfs", "remove", "--force", "laptop", first)
        self.assertRegex(said, f"{second} has the same machine.*kvfs remove --force thinkpad {second}")
        self.assertRegex(said, f"{family} has .* may be another machine")
        self.assertIn(f"{off} is not mounted", said)
        self.assertTrue(self.has(second, "thinkpad"))
        self.run_on(1, "kvfs", "mount", off)
        others = self.json_of("remove", "--force", "--all", "laptop", first)["other_folders"]
        self.assertEqual({one["mountpoint"]: one["removed"] for one in others},
                         {str(second): True, str(family): False, str(off): True})
        self.assertEqual([self.has(second, "thinkpad"), self.has(family, "laptop"), self.has(off, "laptop")],
                         [False, True, False])

    def test_remove_asks_at_a_terminal_and_finds_the_founder_of_a_folder(self):
        first = self.share("first", LAPTOP, "laptop")
        theirs, second = self.found("theirs", 2, LAPTOP, "--name=founder"), self.base / "second"
        token = self.run_on(2, "kvfs", "invite", theirs).split()[-1]
        self.machine_id.write_text(OWN)
        self.run_on(1, "kvfs", "join", "--name=desktop", token, second)
        self.switch_off(theirs)
        for typed, stays in (("what?\nn\n", True), ("\x04", True), ("\n", False)):
            self.remove_at_a_terminal(first, typed)
            self.assertEqual((self.has(first, "laptop"), self.has(second, "founder")), (False, stays))
            self.run_on(1, "kvfs", "remove", "--undo", "laptop", first)

    def test_identity_that_several_members_share_removes_nobody(self):
        first, second = self.share("first", OWN, "laptop"), self.share("second", OWN, "clone")
        said = self.run_on(1, "kvfs", "remove", "--force", "--all", "laptop", first)
        self.assertRegex(said, f"{second} has .* may be another machine.*kvfs remove --force clone {second}")
        self.assertTrue(self.has(second, "clone"))

    def test_identity_of_a_read_only_member_neither_removes_nor_shields_a_writer(self):
        first = self.share("first", LAPTOP, "guest", "--read-only")
        second = self.share("second", LAPTOP, "laptop")
        third = self.share("third", LAPTOP, "backup", "--read-only")
        self.run_on(1, "kvfs", "remove", "--force", "--all", "guest", first)
        self.assertEqual([self.has(second, "laptop"), self.has(third, "backup")], [True, False])
        self.run_on(1, "kvfs", "remove", "--undo", "guest", first)
        self.admit(first, LAPTOP, "thinkpad")
        self.run_on(1, "kvfs", "remove", "--force", "--all", "thinkpad", first)
        self.assertFalse(self.has(second, "laptop"))

    def test_bare_commands_print_one_object_for_all_folders(self):
        folders = [str(self.found(name)) for name in ("first", "second")]
        for command, key in (("status", "machines"), ("sync", "synced"), ("conflicts", "conflicts")):
            found = self.json_of(command, codes=(0, 2))["folders"]
            self.assertEqual([one["mountpoint"] for one in found if key in one], folders, found)
            self.assertIn(key, self.json_of(command, folders[0], codes=(0, 2)))
        watcher = self.start(1, "kvfs", "status", "--watch")
        self.assertTrue(any(line == f"{folders[1]}:\n" for line in watcher.stdout))
        watcher.kill()
        watcher.communicate()
        harness.wait_for("the daemon to end", lambda: not harness.kill_all(folders[0]))
        found = self.json_of("conflicts", codes=(1,))["folders"]
        self.assertEqual(["error" in one for one in found], [True, False])


if __name__ == "__main__":
    harness.main()
