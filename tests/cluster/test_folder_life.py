"""A black-box model of a folder's life on two machines, with a private folder beside it.

The model knows only which contents were saved where, and the widest mode that each private directory may
have. Commands are killed at random moments, with their daemons, and then repeated. The power
fails at such moments too, or just after a command has succeeded, or while the folder is mounted. One machine
has a `.kvfsignore` and the other a `.stignore`, and both match parts of real databases and repositories."""

import os
import random
import stat
import subprocess
from pathlib import Path

from folders import Folders  # first, because it makes the next one importable
import harness
from joined_machines import eventually
from real_programs import COUNT, PROGRAMS, holds
from volatile_disk import VolatileDisk

NAMES = ("a", "b.txt", "with space", "line\nbreak", ".hidden", "-dash")
DIRECTORIES = ("", "notes", "notes/old", ".trash", "private")
LISTS = {1: ".kvfsignore", 2: ".stignore"}


def contents_of(folder):
    return {path.read_text(errors="replace") for path in folder.rglob("*")
            if path.is_file() and path.stat().st_size < 100}


class Life(Folders):
    def make_disks(self):
        self.disks = {machine: VolatileDisk(self, folder.parent) for machine, folder in self.folders.items()}

    def live(self, seed):
        self.random = random.Random(seed)
        self.saved = {1: set(), 2: set()}
        self.ignored = {}
        self.private = self.base / "own"
        self.private.mkdir()
        self.run_on(2, "kvfs", "mount", self.private)
        (self.private / "diary").write_text("secret")
        self.run_on(2, "kvfs", "umount", self.private)
        for machine in (1, 2):
            self.save(machine, 12)
            self.make_groups(machine)
        (self.folders[self.random.choice((1, 2))] / "private").chmod(0o700)
        for disk in self.disks.values():
            disk.sync()

        self.despite_a_kill(1, lambda: ["adopt"])
        self.wander([1])
        self.despite_a_kill(2, lambda: ["join", "--adopt", "--name=second", self.token()])
        self.meet()
        self.check_groups()
        self.wander([1, 2])
        self.meet()
        for machine in self.random.sample((1, 2), 2):
            self.despite_a_kill(machine, lambda: ["leave", "--force"])
            self.kvfs(machine, "leave", code=1)
            self.assertEqual(stat.S_IMODE((self.folders[machine] / "private").stat().st_mode), 0o700)
        self.check_groups()
        self.run_on(2, "kvfs", "mount", self.private)
        self.assertEqual(contents_of(self.private), {"secret"})

    def save(self, machine, count):
        """Adds files, and replaces none. Both machines use the same few names."""
        for directory in DIRECTORIES:
            (self.folders[machine] / directory).mkdir(exist_ok=True)
        for _ in range(count):
            path = Path(self.folders[machine], self.random.choice(DIRECTORIES), self.random.choice(NAMES))
            text = str(self.random.random())
            try:
                with open(path, "x") as file:
                    file.write(text)
                    file.flush()
                    os.utime(file.fileno(), (self.random.randrange(10**9, 15 * 10**8),) * 2)
                    os.fsync(file.fileno())
            except FileExistsError:
                continue
            self.saved[machine].add(text)

    def make_groups(self, machine):
        self.ignored[machine] = self.random.randbytes(16).hex()
        self.shell(machine, PROGRAMS + f"""
            printf '%s\\n' '*-wal' '*.log' tags '*.key' > {LISTS[machine]}
            mkdir of{machine}; cd of{machine}; echo {self.ignored[machine]} > own.key
            crash a.db; level db row
            git init -q --bare --template= r; git -C r tag v1 $(git -C r hash-object -w /dev/null)""")

    def check_groups(self):
        """Opens copies, so that the folders stay as they are."""
        for machine, maker in ((1, 1), (2, 1), (2, 2)):
            said = self.shell(machine, PROGRAMS + f"""
                rm -rf ../../copy; cp -r of{maker} ../../copy; cd ../../copy
                {COUNT.format("a.db")}; level db; git -C r cat-file -t v1""")
            self.assertEqual(said, "1\nrow\nblob\n")
        self.assertEqual(os.listdir(self.folders[1] / "of2"), [])
        for machine, other in ((1, 2), (2, 1)):
            self.assertIn(self.ignored[machine], (self.folders[machine] / f"of{machine}/own.key").read_text())
            self.assertFalse(holds(self.folders[other].parent, self.ignored[machine]))

    def check(self, machine):
        found = contents_of(self.folders[machine])
        self.assertEqual(self.saved[machine] - found, set())
        self.assertNotIn("secret", found)

    def despite_a_kill(self, machine, words):
        command = words()
        wants_mount = command[0] != "leave"
        loses_power = self.random.random() < 0.5
        process = self.start(machine, "kvfs", *command, self.folders[machine])
        try:
            process.wait(self.random.choice((0.05, 0.2, 0.5, 1, 2)) * self.random.uniform(0.5, 1.5))
            self.assertEqual(process.returncode, 0, process.stdout.read())
        except subprocess.TimeoutExpired:  # it may succeed all the same, but its daemon dies
            process.kill()
            process.wait()
            (self.cut_power if loses_power else self.kill_daemons)(machine)
            self.recover(machine, words, wants_mount)
        finally:
            process.stdout.close()
        if self.random.random() < 0.5:  # what the command has said must hold without another run
            self.cut_power(machine)
            if wants_mount:
                self.kvfs(machine, "mount")
        self.assertEqual(harness.is_mounted(str(self.folders[machine])), wants_mount)
        self.check(machine)

    def kill_daemons(self, machine):
        # More than once, because a process may start another between the look and the kill.
        home = str(self.folders[machine].parent)
        harness.wait_for("the daemons to end", lambda: not harness.kill_all(home))

    def cut_power(self, machine):
        harness.log(f"the power fails on {machine}")
        self.kill_daemons(machine)
        self.disks[machine].cut_power()

    def recover(self, machine, words, wants_mount):
        """Repeats the command. Where that sends the user to `kvfs mount`, or has nothing to do, it fails."""
        def attempt(*command):
            process = self.start(machine, "kvfs", *command, self.folders[machine])
            said = process.communicate(timeout=200)[0]
            harness.log(f"{command[0]} on {machine}: {said}")
            return process.returncode == 0
        folder = self.folders[machine]
        harness.run(["umount", "-l", folder], check=False)  # as a reboot does
        if attempt(*words()) or not (folder / ".kvfs-store").exists():
            return
        self.kvfs(machine, "mount")
        if not wants_mount:
            self.kvfs(machine, *words())

    def wander(self, machines):
        for _ in range(4):
            machine = self.random.choice(machines)
            self.save(machine, 3)
            ending = self.random.choice(("umount", "umount", "power", "umount and power"))
            if "umount" in ending:
                self.kvfs(machine, "umount")
            if "power" in ending:
                self.cut_power(machine)
            if self.random.random() < 0.5:
                folder = self.folders[machine]
                self.folders[machine] = folder.rename(f"{folder}+")
                self.disks[machine].sync()
            if self.random.random() < 0.5:
                self.save(machine, 2)
            self.kvfs(machine, "mount")
            self.check(machine)

    def meet(self):
        everything = self.saved[1] | self.saved[2]
        self.saved = {1: everything, 2: set(everything)}
        for machine in (1, 2):
            eventually(lambda: self.kvfs(machine, "sync"))
        for machine in (1, 2):
            eventually(lambda: self.check(machine))
            eventually(lambda: self.assertEqual(self.cache(machine)["full_copies"], 2))


for chosen in harness.seeds(harness.size(3, long=12)):
    setattr(Life, f"test_seed_{chosen}", lambda test, seed=chosen: test.live(seed))

if __name__ == "__main__":
    harness.main()
