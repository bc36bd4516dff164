"""`adopt --dry-run` says what adopting a folder would do, and changes nothing."""

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from folders import Folders
from joined_machines import eventually
from real_programs import PROGRAMS


class DryRun(Folders):
    def test_adopt_names_what_stays_at_home(self):
        self.shell(1, "echo '*.key' > .stignore; echo 1 > sub/a.key; mkdir .stversions")
        before = self.describe(1)
        said = self.kvfs(1, "adopt", "--dry-run")
        self.assertRegex(said, r"would keep on this machine:\n(  .*\n)*  sub/a.key\n")
        self.assertIn("would not keep:\n  .stversions: ", said)
        self.assertIn("would import 47 files", said)
        self.assertEqual(self.describe(1), before)
        self.assertEqual([path.name for path in self.folders[1].parent.iterdir()], ["My files"])

    def test_join_says_what_it_then_does(self):
        self.shell(1, f"cp -r large holes symlink sub '{self.folders[2]}'")
        self.kvfs(1, "adopt")
        token = self.token()
        self.shell(1, f"""
            head -c 2M /dev/urandom > later; cp later '{self.folders[2]}'; sleep 2
            rm sub/7; mv sub/8 moved; echo other > sub/9""")
        self.shell(2, "echo SMALL > sub/small; echo 1 > new")
        before = self.describe(2)
        brought_back = "2 files that the other machines have deleted or moved:\n  sub/7\n  sub/8\n"

        said = self.kvfs(2, "join", "--adopt", "--dry-run", token)
        self.assertIn("would keep both versions of 2 files:\n  sub/9\n  sub/small\n", said)
        self.assertIn("would bring back " + brought_back, said)
        self.assertRegex(said, r"would send 5 files \(.*\); 42 already there")
        self.assertEqual(self.describe(2), before)
        self.assertEqual([path.name for path in self.folders[2].parent.iterdir()], ["My files"])

        said = self.kvfs(2, "join", "--adopt", token)
        self.assertRegex(said, r"verified 5 files \(.*\); 42 already there")
        self.assertIn("kept both versions of 2 files", said)
        self.assertIn("brought back " + brought_back, said)

    def test_join_obeys_the_shared_list(self):
        self.shell(1, f"echo 1 > old.key; cp old.key '{self.folders[2]}'")
        self.kvfs(1, "adopt")
        token = self.token()
        self.shell(2, "mkdir build; echo 2 > build/out; echo 3 > new.key; echo 4 > new")
        # A short list lies beside its inode, a long one in a chunk.
        for script in ("printf '*.key\\nbuild/\\n' > .kvfsignore", "seq -f '# %g' 2000 >> .kvfsignore"):
            self.shell(1, script)
            said = self.kvfs(2, "join", "--adopt", "--dry-run", token)
            self.assertRegex(said, r"would keep on this machine:\n  build\n  new.key\n"
                                   r"would send 1 file \(.*\); 1 already there")
        self.kvfs(2, "join", "--adopt", token)
        eventually(lambda: self.kvfs(2, "sync"))
        self.assertEqual(self.shell(1, "ls -d new* *.key; test ! -e build"), "new\nold.key\n")

    def test_interrupted_run_is_previewed_with_its_encryption_key(self):
        keys = [self.base / name for name in ("right", "wrong")]
        self.assertIn("would refuse", self.kvfs(1, "adopt", "-n", "--encryption-key", keys[0], code=1))
        for key in keys:
            self.run_on(1, "kvfs-admin", "keygen", "--encryption", key)
        right, wrong = (f"--encryption-key={key}" for key in keys)
        expected = self.kill_while_copying(1, "adopt", ".My files.kvfs-adopt", right)
        for words in ((), (wrong,)):
            self.assertIn("would refuse", self.kvfs(1, "adopt", "-n", *words, code=1))
        self.assertRegex(self.kvfs(1, "adopt", "-n", right),
                         r"(?s)would go on with the store.*would encrypt.*would import 3047 files")
        self.assertEqual(self.describe(1), expected)

    def test_database_is_one_conflict(self):
        self.shell(1, PROGRAMS + f"crash a.db; level db one; cp -r a.db* db '{self.folders[2]}'")
        self.kvfs(1, "adopt")
        token = self.token()
        for machine in (1, 2):
            self.shell(machine, PROGRAMS + f"level db key{machine}" + "; crash a.db" * machine)
        said = self.kvfs(2, "join", "--adopt", "--dry-run", token)
        self.assertIn("would keep both versions of 2 files:\n  a.db\n  db\n", said)
        self.assertNotIn("bring back", said)

    def test_what_would_stop_the_command_stops_the_dry_run(self):
        self.assertIn("inside", self.kvfs(1, "adopt", "-n", "--data", self.folders[1] / "d", code=1))
        with open(self.folders[1] / "large"):
            self.assertRegex(self.kvfs(1, "adopt", "-n", code=1), "would refuse.*is using")
        self.kvfs(1, "adopt")
        self.kvfs(1, "umount")
        self.assertIn("is a kvfs folder already", self.kvfs(1, "adopt", "-n", code=1))

    def test_used_token_shows_nothing(self):
        self.kvfs(1, "adopt")
        token = self.token()
        self.kvfs(1, "tokens", "--revoke=all")
        self.assertIn("revoked", self.kvfs(2, "join", "--adopt", "--dry-run", token, code=1))
        self.assertIn("needs --adopt", self.kvfs(2, "join", "--dry-run", token, code=1))


if __name__ == "__main__":
    harness.main()
