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

    def test_import_obeys_the_lists_in_its_source(self):
        self.on(1, """mkdir -p ../source/p; cd ../source; echo .env > p/.kvfsignore
                      echo $S > p/.env; touch .env""")
        self.on(1, "kvfs import ../source .")
        self.assertEqual(self.on(1, "cat p/.env"), self.secret + "\n")
        self.assert_other_has_only(".env", "p/.kvfsignore")


if __name__ == "__main__":
    harness.main()
