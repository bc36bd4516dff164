"""Two machines that each have a folder. The first one's has files of every kind."""

import json
import os
import subprocess
import unittest
from pathlib import Path

import cluster_harness
import harness
import network
import private_machine
from joined_machines import ENVIRONMENT, eventually

NOBODY = 65534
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
        self.make_disks()
        for folder in self.folders.values():
            folder.mkdir(parents=True)
        self.shell(1, TREE)
        self.original = self.describe(1)

    def make_disks(self):
        """Lets a test mount something at the parent of each folder."""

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

    def cache(self, machine):
        return json.loads(self.kvfs(machine, "cache", "--json"))

    def beside(self, machine):
        """Returns the names in the folder's parent, except those of stores."""
        return sorted(name for name in os.listdir(self.folders[machine].parent) if ".kvfs-data" not in name)

    def kill_while_copying(self, machine, command, hidden, *words):
        self.shell(machine, "mkdir many; cd many; seq 3000 | xargs touch")
        expected = self.describe(machine)
        process = self.start(machine, "kvfs", command, *words, self.folders[machine])
        harness.wait_for("the copy", (self.folders[machine].parent / hidden / "many").exists, 90)
        process.kill()
        process.communicate()
        return expected

    def kill_at_rename(self, command, count):
        """Ends the command on machine 1 just before its count-th rename from or to the folder."""
        process = self.start(1, "strace", "-o", os.devnull, "-P", self.folders[1], "-e",
                             f"inject=renameat2:signal=KILL:when={count}", "kvfs", command, self.folders[1])
        said = process.communicate(timeout=200)[0]
        self.assertFalse(self.folders[1].exists(), said)

    def kill_daemon_of(self, hidden):
        """Returns when the kernel has also stopped answering from its cache."""
        harness.kill_all(str(self.base))
        eventually(lambda: self.assertRaises(OSError, os.stat, self.folders[1].parent / hidden))
