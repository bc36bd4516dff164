"""A person's commands on two machines: conflicts, resolve, space, machines and status."""

import json
import shlex
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually
from terminal import Terminal

OPERATORS_WORDS = r"kvfs-admin|\b(i?nodes?|quorums?|partitions?)\b"
MIB = 1 << 20


class Conflicts(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.machines = machines = JoinedMachines(2)
        cls.addClassCleanup(machines.close)
        machines.shell(1, "", """
            mkdir listed merged asked
            seq 9 | tee 'listed/a b' merged/apart merged/same asked/a asked/b asked/c
            sqlite3 listed/n.db 'create table t(a)'; printf '\\0' > merged/binary
            mkdir listed/r; cd listed/r; repository""")
        with machines.apart():
            for machine in machines.all:
                machines.shell(machine, "", """
                    sed -i "$((M * 4))s/$/ by $M/" 'listed/a b' merged/apart asked/a asked/b asked/c
                    sed -i "1s/$/ by $M/" merged/same; printf "\\0-$M" > merged/binary; mkdir united
                    sqlite3 listed/n.db "insert into t values($M)"; cd listed/r; commit c$M""")

    def on(self, script, code=0):
        said = self.machines.shell(1, "", script, code)
        self.assertNotRegex(said, OPERATORS_WORDS)
        return said

    def items(self, directory):
        return json.loads(self.machines.shell(1, "", f"kvfs conflicts {directory} --json"))["items"]

    def test_list_has_paths_to_paste_and_one_line_for_a_repository_or_database(self):
        lines = self.on("kvfs conflicts listed").partition("To settle")[0].splitlines()
        top = self.machines.path(1, "listed")
        paths = [shlex.split(line)[0] for line in lines]
        (file,) = [one for one in self.items("listed") if one["type"] == "file"]
        copy = file["sides"][1]
        self.assertCountEqual(paths, [f"{top}/a b", copy["path"], f"{top}/n.db", f"{top}/r"])
        self.assertIn(f".conflict-{copy['machine'][:20]}-", copy["path"])
        self.assertEqual(self.on("kvfs resolve listed", code=2).splitlines(), lines)
        self.assertRegex(self.on("kvfs status ."), r"\d conflicts")
        said = self.on("kvfs resolve listed --newest", code=2)
        self.assertIn("pass --git", said)
        self.assertEqual([one["type"] for one in self.items("listed")], ["repository"], said)
        self.on("kvfs resolve listed --git")
        self.assertEqual(self.on("kvfs conflicts listed"), "no conflicts\n")

    def test_merge_of_a_directory_goes_on_after_a_refusal(self):
        wanted = "1\n2\n3\n4 by 1\n5\n6\n7\n8 by 2\n9\n"
        self.assertEqual(self.on("kvfs resolve merged/apart --merge --print"), wanted)
        self.assertIn("+8 by 2", self.on("kvfs resolve merged/apart --diff"))
        self.assertIn("is not a command", self.on("kvfs resolve --merge merged/apart merged/same", code=1))
        planned = json.loads(self.on("kvfs resolve merged --merge --dry-run --json", code=2))
        self.assertEqual(len(self.items("merged")), 3)
        done = json.loads(self.on("kvfs resolve merged --merge --json", code=2))
        self.assertEqual(done, {**planned, "is_dry_run": False})
        self.assertEqual(self.on("cat merged/apart"), wanted)
        self.assertCountEqual([one["path"].rpartition("/")[2] for one in done["left"]], ["binary", "same"])
        self.assertIn("1 by 1", self.on("kvfs resolve --keep merged/same.conflict-*; cat merged/same"))
        self.on("kvfs resolve merged --keep-both; ls merged/binary.conflict-*")
        self.assertEqual(self.items("merged"), [])

    def test_terminal_shows_each_difference_and_asks(self):
        first, second, third = (one["path"] for one in self.items("asked"))
        with Terminal(self.machines, 1, "kvfs", "resolve", self.machines.path(1, "asked")) as terminal:
            self.assertIn("-4 by 1", terminal.read_until("[q]uit:"))
            terminal.type("2")
            terminal.read_until("[q]uit:")
            terminal.type(" M ")
            terminal.read_until("[q]uit:")
            self.on(f"echo meanwhile >> {third}")
            terminal.type("2")
            self.assertRegex(terminal.read_until("[q]uit:"), r"(?s)nothing was done.*\+meanwhile")
            terminal.type("s")
            code, said = terminal.finish()
        self.assertEqual(code, 2, said)
        self.assertEqual(self.on(f"grep -h 'by\\|mean' {first} {second} {third}").splitlines(),
                         ["4 by 1", "4 by 1", "8 by 2", "8 by 2", "meanwhile"])


class Machines(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2, options=["-o", "bwlimit=2M"])
        self.addCleanup(self.machines.close)

    def ask(self, command, machine=1):
        return json.loads(self.machines.shell(machine, "", f"kvfs {command} . --json"))

    def test_status_names_the_file_in_transit_and_machines_agrees(self):
        def check_transfer(machine, direction):
            transfer = self.ask("status", machine)["machines"][1]["transfer"]
            self.assertIsNotNone(transfer)
            self.assertEqual(transfer["direction"], direction)
            self.assertGreater(transfer["bytes_per_second"], 0)

        self.assertEqual([(one["name"], one["state"]) for one in self.ask("machines")["machines"]],
                         [(one["name"], one["state"]) for one in self.ask("status")["machines"]])
        table = self.machines.shell(1, "", "kvfs machines .")
        self.assertRegex(table, r"this machine\n.* up to date\n")
        self.assertNotRegex(table.lower(), OPERATORS_WORDS)
        self.machines.shell(1, "", "head -c 100M /dev/urandom > film")
        eventually(lambda: self.assertRegex(self.machines.shell(1, "", "kvfs status ."),
                                            r"sending /.*/film \(100(\.0)? MiB\), .*iB/s, \d+ (s|min) left"),
                   30)
        eventually(lambda: check_transfer(1, "sending"), 30)
        eventually(lambda: check_transfer(2, "receiving"), 30)

    def test_space_adds_up_and_its_commands_free_it(self):
        def parts():
            return {part["name"]: part for part in self.ask("space")["parts"]}

        def check_parts():
            space = self.ask("space")
            du = int(self.machines.run(1, "du", "-sB1", self.machines.data(1)).stdout.split()[0])
            self.assertEqual(sum(part["bytes"] for part in space["parts"]), du)
            for name, mib in (("files", 3), ("history", 2), ("local", 4)):
                self.assertGreater(parts()[name]["bytes"], 0.6 * mib * MIB, name)

        self.machines.shell(1, "", """echo '*.o' > .kvfsignore; head -c 3M /dev/urandom > 'a b'
            head -c 2M /dev/urandom > gone; kvfs sync .; head -c 4M /dev/urandom > x.o; sleep 1.2; rm gone""")
        eventually(check_parts, 30)
        for name, file in (("history", "gone"), ("local", "x.o"), ("files", "a b")):
            largest = parts()[name]["largest"][0]
            self.assertEqual(largest["name"], str(self.machines.path(1, file)))
            self.machines.shell(1, "", largest["command"])
            self.assertNotIn(largest["name"], [one["name"] for one in parts()[name]["largest"]])
        self.machines.separate()
        self.machines.shell(1, "", "echo 1 > unsent")
        eventually(lambda: self.assertRegex(self.machines.shell(1, "", "kvfs space"), "B  kvfs remove "))
        self.assertIn("2: not checked, because it is offline",
                      self.machines.shell(1, "", "kvfs scrub", code=2))
        for log in self.machines.data(1).glob("[0-9]*.log"):
            self.machines.run(1, "kvfs-admin", "engine", "dump", log)

    def test_commands_work_in_a_directory_that_was_just_united(self):
        self.machines.separate()
        for machine in self.machines.all:
            self.machines.shell(machine, "", "mkdir d; echo $M > d/f$M")
        script = "cd $0; echo ready; read line; kvfs status . && kvfs conflicts && kvfs history"
        with (Terminal(self.machines, 1, "sh", "-c", script, self.machines.path(1, "d")) as one,
              Terminal(self.machines, 2, "sh", "-c", script, self.machines.path(2, "d")) as two):
            for terminal in (one, two):
                terminal.read_until("ready")
            self.machines.converge()
            for terminal in (one, two):
                terminal.type("")
                code, said = terminal.finish()
                self.assertEqual(code, 0, said)


if __name__ == "__main__":
    harness.main()
