"""`kvfs adopt`, `kvfs join --adopt` and `kvfs leave`."""

import json
import os
import shutil
import subprocess
import unittest
from pathlib import Path

import cluster_harness
import harness
import network
import private_machine
from joined_machines import ENVIRONMENT, eventually

MIB = 1 << 20
TREE = """
mkdir -p sub/empty; head -c 9M /dev/urandom > large; echo small > sub/small; ln -s sub/small symlink
for i in $(seq 40); do head -c 100K /dev/urandom > sub/$i; done; printf odd > "$(printf 'odd\nname')"
ln large sub/link; truncate -s 5M holes; mkfifo fifo; setfattr -n user.a -v b sub/small; chmod 750 . sub
"""


class Folders(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        private_machine.enter()
        self.base = Path(cluster_harness.make_base())
        self.network = network.Network(2)
        self.addCleanup(self.network.close)
        self.addCleanup(harness.tear_down, str(self.base))
        self.folders = {machine: self.base / f"m{machine}" / "My files" for machine in (1, 2)}
        for folder in self.folders.values():
            folder.mkdir(parents=True)
        self.shell(1, TREE)
        self.original = self.describe(1)

    def start(self, machine, *command):
        return subprocess.Popen([*self.network.on(machine), *command], env={**os.environ, **ENVIRONMENT},
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, cwd="/")

    def run_on(self, machine, *command, code=0):
        process = self.start(machine, *command)
        said = process.communicate(timeout=200)[0]
        self.assertEqual(process.returncode, code, said)
        return said

    def kvfs(self, machine, *words, code=0):
        return self.run_on(machine, "kvfs", *words, self.folders[machine], code=code)

    def shell(self, machine, script):
        return self.run_on(machine, "env", "-C", self.folders[machine], "sh", "-ec", script)

    def describe(self, machine):
        return harness.describe_tree(self.folders[machine], times=False)

    def token(self):
        return self.kvfs(1, "invite").split()[-1]

    def join(self, *words):
        return self.kvfs(2, "join", "--adopt", "--name=second", *words, self.token())

    def beside(self, machine):
        return sorted(os.listdir(self.folders[machine].parent))

    def kill_while_copying(self, machine, command, hidden):
        self.shell(machine, "mkdir many; cd many; seq 3000 | xargs touch")
        expected = self.describe(machine)
        process = self.start(machine, "kvfs", command, self.folders[machine])
        harness.wait_for("the copy", (self.folders[machine].parent / hidden / "many").exists, 90)
        process.kill()
        process.communicate()
        return expected

    def kill_daemon_of(self, hidden):
        """Returns when the kernel has also stopped answering from its cache."""
        harness.kill_all(str(self.base))
        eventually(lambda: self.assertRaises(OSError, os.stat, self.folders[1].parent / hidden))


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

    def test_what_syncthing_has_ignored_stays_here(self):
        self.shell(1, r"""mkdir .stfolder build; echo secret > a.KEY; echo x > build/x; echo kept > public.key
                          printf '!public.key\r\n(?i)*.key\r\n#include more\r\n' > .stignore
                          echo /build > more""")
        self.shell(1, "echo theirs > shared.bak")
        self.shell(2, "echo own | tee own.tmp shared.bak; echo '*.{tmp,bak}' > .stignore")
        self.kvfs(1, "adopt")
        self.assertRegex(self.join(), "not imported.*/shared.bak")
        self.assertEqual(self.shell(2, "cat shared.*"), "theirs\n")
        eventually(lambda: self.assertIn("*.tmp", (self.folders[1] / ".kvfsignore").read_text()))
        first, second = (set(os.listdir(self.folders[machine])) for machine in (1, 2))
        self.assertEqual((first - second, second - first), ({"a.KEY", "build"}, {"own.tmp"}))
        self.assertEqual(first & {"public.key", ".stfolder", ".stignore"}, {"public.key"})
        self.shell(2, "echo stranded > sub/empty/x.tmp")
        self.shell(1, "rmdir sub/empty; kvfs sync .")
        eventually(lambda: self.assertIn("stranded", self.kvfs(2, "local", "list")))
        self.assertIn("exist nowhere else", self.kvfs(2, "leave", code=1))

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


class Join(Folders):
    def setUp(self):
        super().setUp()
        harness.run(["cp", "-aT", self.folders[1], self.folders[2]])
        self.kvfs(1, "adopt")

    def cache(self, machine):
        return json.loads(self.kvfs(machine, "cache", "--json"))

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

    def test_thin_machine_leaves_with_everything_and_is_removed(self):
        self.join("--cache=32M")
        self.assertEqual(self.cache(2)["limit_bytes"], 32 * MIB)
        self.assertIn("no other machine has all content", self.kvfs(1, "leave", code=1))
        eventually(lambda: self.kvfs(2, "evict"))
        self.kvfs(2, "pause")
        self.shell(2, "echo last > last")
        self.assertIn("kvfs resume", self.kvfs(2, "leave", code=1))
        self.assertIn("is mounted as before", self.kvfs(2, "leave", "--force", code=1))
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
