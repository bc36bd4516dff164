"""No ignore list parts the files of a database or repository."""

import json
import os
import pty
import subprocess
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from folders import Folders
from joined_machines import JoinedMachines, eventually
from real_programs import COUNT, PROGRAMS


class Mounted(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)
        self.on(1, "printf '%s\\n' '*-wal' '*-shm' '*-journal' '*.log' '*.own' > .kvfsignore")
        self.machines.converge()

    def on(self, machine, script, code=0):
        return self.machines.shell(machine, "", PROGRAMS + script, code)

    def local(self):
        listed = json.loads(self.on(1, "kvfs local list . --json"))["entries"]
        return [os.path.relpath(entry["path"], self.machines.path(1)) for entry in listed]

    def test_companions_are_on_the_side_of_their_database(self):
        self.on(1, "crash a.db; echo text > travel; echo secret > travel-journal")
        self.assertEqual(self.local(), ["travel-journal"])
        self.machines.converge()
        self.assertEqual(self.on(2, COUNT.format("a.db")), "1\n")
        self.on(1, "echo '*.own' > .kvfsignore; crash b.own")
        self.assertEqual(self.local(), ["b.own", "b.own-shm", "b.own-wal", "travel-journal"])

    def test_order_of_copying_does_not_matter(self):
        self.on(1, "mkdir ../source; cd ../source; crash a.db; level db one")
        for name, order in (("up", "sort"), ("down", "sort -r")):
            self.on(1, f"mkdir -p {name}/db; for file in $(cd ../source; find -type f | {order}); do\n"
                       f"cp ../source/$file {name}/$file; done")
        self.on(1, "rsync -a ../source/ rsync; kvfs import ../source import\n"
                   "cp -r ../source x.own; mv x.own mv")
        self.assertEqual(self.local(), [])
        self.machines.converge()
        for name in ("up", "down", "rsync", "import", "mv"):
            self.assertEqual(self.on(2, f"level {name}/db; " + COUNT.format(f"{name}/a.db")), "one\n1\n")
        self.on(1, "echo '*.db' > .kvfsignore; cp ../source/a.db-wal ../source/a.db .")
        self.assertEqual(self.local(), ["a.db", "a.db-wal"])

    def test_take_and_share_move_a_database_whole(self):
        self.on(1, "crash a.db; level db one")
        for part in ("a.db-wal", "db/CURRENT"):
            self.assertIn("take the whole", self.on(1, f"kvfs local take {part}", code=1))
        with open(self.machines.path(1, "a.db-wal")):
            self.assertIn("is open", self.on(1, "kvfs local take a.db", code=1))
        self.assertEqual(self.local(), [])
        self.on(1, "kvfs local take a.db; kvfs local take db")
        self.assertEqual(self.local(), ["a.db", "a.db-shm", "a.db-wal", "db"])
        self.assertIn("share the whole", self.on(1, "kvfs local share a.db-wal", code=1))
        self.on(1, "kvfs local share a.db; kvfs local share db")
        self.assertEqual(self.local(), [])

    def test_local_database_does_not_use_the_log_of_a_shared_one(self):
        self.on(1, "echo '*.db' > .stignore; sqlite3 a.db 'create table t(v); insert into t values(7), (8)'")
        self.on(2, "crash a.db")
        self.machines.converge()
        self.assertEqual(self.on(1, "ls; " + COUNT.format("a.db")), "a.db\n2\n")
        self.assertEqual(self.on(1, "crash a.db; " + COUNT.format("a.db")), "3\n")
        self.machines.converge()
        self.assertEqual(self.on(2, COUNT.format("a.db")), "1\n")

    def test_ignored_file_beside_a_group_stays_at_home(self):
        self.on(1, """mkdir -p ../source; for top in . ../source; do (cd $top; mkdir -p db bare/sub site.git
                      touch db/a.own bare/sub/a.own; level db one; git init -q --bare bare
                      touch db/b.own site.git/a.own); done; kvfs import ../source import""")
        names = ["bare/sub/a.own", "db/a.own", "db/b.own", "site.git/a.own"]
        self.assertCountEqual(self.local(), names + ["import/" + name for name in names])
        self.machines.converge()
        self.assertEqual(self.on(2, "level db; level import/db; find -name '*.own'"), "one\none\n")

    def test_take_asks_on_a_terminal(self):
        self.on(1, "touch note")
        for answer, code, local in ((b"\n", 1, []), (b"y\n", 0, ["note"])):
            master, terminal = pty.openpty()
            self.addCleanup(os.close, master)
            self.addCleanup(os.close, terminal)
            os.write(master, answer)
            command = [os.path.join(harness.BIN, "kvfs"), "local", "take", self.machines.path(1, "note")]
            taken = subprocess.run(command, stdin=terminal, stdout=terminal, stderr=terminal, timeout=60)
            self.assertIn(b"on the other machines, and keep it only here?", os.read(master, 4096))
            self.assertEqual((taken.returncode, self.local()), (code, local))

    def test_rewind_to_obeys_the_lists(self):
        self.on(1, "mkdir d; echo 1 | tee d/a d/b.out; sleep 1; echo '*.out' >> .kvfsignore")
        self.on(1, "kvfs rewind d --at now --to copy; kvfs rewind d --at now --to copy.own")
        self.assertEqual(self.local(), ["copy.own", "copy/b.out"])
        self.assertIn("machine-local", self.on(1, "kvfs rewind d --at now --to copy.own/in", code=1))
        self.machines.converge()
        eventually(lambda: self.assertEqual(self.on(2, "ls; ls copy").split(), ["copy", "d", "a"]))


class Adopted(Folders):
    def adopt_with(self, name):
        self.shell(1, PROGRAMS + f"""crash a.db; level db one; git init -q r; touch r/file r/.git/gc.log
                                     printf '*-wal\\n*.log\\n' > {name}""")
        said = self.kvfs(1, "adopt")
        self.join()
        return said

    def test_shared_list_splits_no_group(self):
        self.adopt_with(".kvfsignore")
        self.assertEqual(self.shell(2, PROGRAMS + "ls r/.git/gc.log; level db; " + COUNT.format("a.db")),
                         "r/.git/gc.log\none\n1\n")

    def test_joining_list_shares_nothing_that_the_first_keeps_at_home(self):
        self.shell(1, "echo '*.env' > .kvfsignore")
        self.shell(2, "printf '%s\\n' '*.env' '!prod.env' '*.pdf' '!a.pdf' > .kvfsignore")
        self.kvfs(1, "adopt")
        self.assertIn("added 3 lines to the .kvfsignore", self.join())
        self.shell(2, "kvfs sync .")
        self.shell(1, "touch prod.env a.pdf b.pdf; kvfs sync .")
        self.assertEqual(self.shell(2, "find -name '*.env' -o -name '*.pdf'"), "./a.pdf\n")

    def test_group_that_the_own_list_would_split_stays_at_home(self):
        said = self.adopt_with(".stignore")
        for name in ("a.db", "db", "r/.git"):
            self.assertIn(f"\n{name} stays on this machine with all its files", said)
        self.assertEqual(self.shell(1, PROGRAMS + "crash a.db; level db two; " + COUNT.format("a.db")),
                         "one two\n2\n")
        self.shell(1, "sqlite3 a.db 'insert into t values(3)'; kvfs sync .")
        self.assertEqual(self.shell(2, "find . -name 'a.db*' -o -name db -o -name .git; ls r"), "file\n")


if __name__ == "__main__":
    harness.main()
