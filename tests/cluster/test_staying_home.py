"""No byte of an ignored file reaches another machine: by the trash, a backup copy, or an unusual list."""

import os
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines
from real_programs import holds


class StayingHome(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)
        self.secret = os.urandom(16).hex()

    def on(self, machine, script, code=0):
        return self.machines.shell(machine, "", f"S={self.secret}; {script}", code)

    def assert_other_has_only(self, *paths):
        self.machines.converge()
        self.assertEqual(sorted(self.on(2, "find -type f -printf '%P\\n'").split()), sorted(paths))
        self.assertFalse(holds(self.machines.data(2), self.secret))

    def test_trash_and_the_way_back_keep_the_side(self):
        self.on(1, "echo private/ > .kvfsignore; mkdir private; echo $S > private/diary; echo open > note")
        self.on(1, "HOME=$PWD/.. gio trash private/diary note; mv .Trash-0/files/diary private/")
        self.assert_other_has_only(".kvfsignore", ".Trash-0/files/note", ".Trash-0/info/note.trashinfo")
        self.assertEqual(self.on(1, "cat private/diary"), self.secret + "\n")

    def test_backup_copy_of_a_local_file_is_local(self):
        self.on(1, "echo .env > .kvfsignore; echo $S > .env; sed -i.bak s/$/x/ .env; mv .env .env.old")
        self.assert_other_has_only(".kvfsignore")

    def test_good_lines_of_a_first_list_hold_beside_a_bad_one(self):
        self.on(1, "printf '*.key\\n#include missing\\n*.pem\\n' > .stignore; echo $S | tee a.key > a.pem")
        self.assertIn("missing", self.on(1, "kvfs status .", code=2))
        self.on(1, "rm .stignore")
        self.assert_other_has_only()

    def test_escape_line_of_syncthing(self):
        self.on(1, "printf '#escape=|\\nsecret|[1|]\\n' > .stignore; echo $S > 'secret[1]'; touch secret1")
        self.assert_other_has_only("secret1")

    def test_list_applies_below_its_directory_and_cannot_undo_an_outer_one(self):
        self.on(1, """echo '*.key' > .kvfsignore; mkdir -p p/sub; printf '/.env\\n!*.key\\n' > p/.kvfsignore
                      echo $S | tee p/.env > p/sub/a.key; touch .env p/sub/.env""")
        self.machines.converge()
        self.on(2, "echo own > p/.env")
        self.assertEqual(self.on(1, "kvfs sync . > /dev/null; cat p/.env"), self.secret + "\n")
        self.on(2, "rm p/.env")
        self.on(1, "mv p q; rm q/.env; echo $S > q/.env")
        self.assert_other_has_only(".kvfsignore", ".env", "q/.kvfsignore", "q/sub/.env")

    def test_last_good_list_holds_where_no_name_has_needed_it_yet(self):
        self.on(1, "mkdir p; echo '*.key' > p/.kvfsignore; echo '*.pem' > .kvfsignore")
        self.machines.converge()
        for machine in (1, 2):
            harness.wait_for("the copy", lambda m=machine: (self.machines.data(m) / "local").exists())
        self.on(1, "kvfs sync .; echo '[*.key' > p/.kvfsignore; echo '[*.pem' > .kvfsignore; kvfs sync .")
        self.on(2, "touch p/b.key b.pem; kvfs sync .")
        self.assertEqual(self.on(1, "find -name 'b.*'"), "")
        self.on(2, "rm p/b.key b.pem")
        self.on(1, "echo $S | tee p/a.key > a.pem")
        self.assert_other_has_only(".kvfsignore", "p/.kvfsignore")

    def test_list_holds_while_it_is_being_saved(self):
        self.on(1, "echo a.key > .kvfsignore; touch x; { echo $S > a.key; echo a.key; } > .kvfsignore")
        self.assert_other_has_only(".kvfsignore", "x")

    def test_both_sides_of_a_conflict_of_the_list_hold(self):
        self.on(1, "echo x > .kvfsignore")
        with self.machines.apart():
            self.on(1, "printf '*.key\\ny\\n' > .kvfsignore")
            self.on(2, "printf '*.pem\\nz\\n' > .kvfsignore")
        self.on(1, "echo $S | tee a.key > a.pem")
        self.machines.converge()
        self.assertFalse(holds(self.machines.data(2), self.secret))

    def test_large_directory_takes_its_list_along(self):
        self.on(1, """echo private/ > .kvfsignore; mkdir -p private/p; cd private/p
                      for n in $(seq 300); do echo $S > $n.key; done; echo '*.key' > .kvfsignore""")
        self.assertIn("busy", self.on(1, "mv private/p p 3< private/p/1.key", code=1))
        self.on(1, "mv private/p p; test -e p/300.key")
        self.assert_other_has_only(".kvfsignore", "p/.kvfsignore")

    def test_backup_leaves_out_the_next_version_of_a_local_file(self):
        self.on(1, "echo .env > .kvfsignore; echo old > .env")
        with open(self.machines.path(1, ".env.tmp"), "x") as file:
            file.write(self.secret)
            file.flush()
            self.on(1, "kvfs backup . ../backups; mv .env.tmp .env")
        self.assert_other_has_only(".kvfsignore")

    def test_import_obeys_the_lists_in_its_source(self):
        self.on(1, """mkdir -p ../source/p; cd ../source; echo .env > p/.kvfsignore
                      echo $S > p/.env; touch .env""")
        self.on(1, "kvfs import ../source .")
        self.assertEqual(self.on(1, "cat p/.env"), self.secret + "\n")
        self.assert_other_has_only(".env", "p/.kvfsignore")


if __name__ == "__main__":
    harness.main()
