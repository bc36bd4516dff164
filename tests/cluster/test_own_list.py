"""A machine's `.stignore`, and what `adopt` and `import` do with ignore lists."""

import json
import os
import random
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import syncthing_oracle
from folders import Folders
from joined_machines import JoinedMachines, eventually
from real_programs import holds

PARTS = ["a", "b", "c", "A", "*", "**", "?", "*.o", "a*", "*b", "[ab]", "[!a]", "[a-c]", "{a,b}", "{c,*.o}",
         "ä", "Ä", "?.o", "x y", "#x", "\\*", "a**", "**.o"]
NAMES = ["a", "b", "c", "A", "ab", "z.o", "ä", "Ä", "ä.o", "x y", "#x", "*"]
FIRST_LOCAL_INODE = 1 << 53


def random_line(choose):
    shares = {"!": 0.4, "(?i)": 0.2, "(?d)": 0.1}
    prefixes = [prefix for prefix, share in shares.items() if choose.random() < share]
    choose.shuffle(prefixes)
    path = "/".join(choose.choices(PARTS, k=choose.choice([1, 1, 2, 3])))
    return "".join(prefixes) + choose.choice(["", "", "/"]) + path + choose.choice(["", "", "", "/"])


def random_files(choose, above="", depth=3):
    for name in choose.sample(NAMES, 4 + depth):
        if depth > 1 and choose.random() < 0.5:
            yield from random_files(choose, above + name + "/", depth - 1)
        else:
            yield above + name


def fill(top, lines, files):
    top.mkdir(exist_ok=True)
    (top / ".stignore").write_text("\n".join(lines) + "\n")
    for path in files:
        (top / path).parent.mkdir(parents=True, exist_ok=True)
        (top / path).touch()


class Mounted(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)

    def on(self, machine, script, code=0):
        return self.machines.shell(machine, "", script, code)

    def test_list_keeps_what_syncthing_ignores(self):
        top = self.machines.path(1)
        first = int(os.environ.get("KVFS_FIRST_SEED", 1))
        cases = []
        for seed in range(first, first + int(os.environ.get("KVFS_LISTS", 40))):
            choose = random.Random(seed)
            lines = [random_line(choose) for _ in range(choose.randint(1, 5))]
            files = list(random_files(choose))
            # Where `?` or `[...]` meets a character of several bytes, Syncthing's library may cut that apart.
            if any(mark in line.replace("(?", "") for line in lines for mark in "?["):
                files = [path for path in files if path.isascii()]
            cases.append((seed, lines + choose.choice([[], [], ["*"]]), files))
        folders = [top.parent / f"oracle{seed}" for seed, _, _ in cases]
        for folder, (_, lines, files) in zip(folders, cases):
            fill(folder, lines, files)
        answers = syncthing_oracle.synced_files(top.parent / "syncthing", folders)
        for (seed, lines, files), synced in zip(cases, answers):
            with self.subTest(seed=seed, lines=lines):
                fill(top, lines, files)
                shared = {path for path in files if (top / path).stat().st_ino < FIRST_LOCAL_INODE}
                self.on(1, "find . -mindepth 1 ! -name .stignore -delete")
                self.assertEqual(sorted(shared), sorted(synced))

    def test_list_holds_for_its_machine_alone_and_only_keeps_more(self):
        self.on(1, "echo '*.key' > .kvfsignore")
        self.machines.converge()
        self.on(2, "printf '!*.key\\n!/work\\n*\\n' > .stignore; mkdir work; touch work/a work/a.key own")
        self.on(1, "touch theirs")
        self.machines.converge()
        self.assertEqual(self.on(1, "ls -A . work").split(),
                         [".:", ".kvfsignore", "theirs", "work", "work:", "a"])
        self.on(2, "echo edited > new; mv new theirs")
        self.machines.converge()
        eventually(lambda: self.assertEqual(self.on(1, "cat theirs"), "edited\n"))
        self.assertIn("3 files are only on this machine", self.on(2, "kvfs status ."))
        self.assertEqual(json.loads(self.on(2, "kvfs status . --json"))["local_files"], 3)
        self.assertIn("line 3 (*) of .stignore", self.on(2, "kvfs-admin explain own"))
        self.assertIn("machine's .stignore", self.on(2, "kvfs local share .stignore", code=1))

    def test_last_good_list_stays_in_force(self):
        for name in (".stignore", ".kvfsignore"):
            self.on(1, f"echo 'secret*' > {name}; echo 'secret*' | iconv -t UTF-16 > {name}")
            self.machines.remount(1)
            self.assertRegex(" ".join(self.on(1, "kvfs status .", code=2).split()), name + ".*UTF-8")
            self.on(1, f"touch secret{name}; rm {name}")
        self.machines.converge()
        self.assertEqual(self.on(2, "ls -A"), "")

    def test_accents_match_in_either_form(self):
        for name in (".stignore", ".kvfsignore"):
            self.on(1, f"printf '\u00e4*\\no\u0308*\\n' > {name}\n"
                       f"touch a\u0308{name} \u00f6{name}; rm {name}")
        self.machines.converge()
        self.assertEqual(self.on(2, "ls -A"), "")

    def test_import_sends_no_byte_of_an_ignored_file(self):
        secret = os.urandom(16).hex()
        long = "x" * 240
        self.on(1, f"""echo '*.csv' > .kvfsignore; mkdir ../source; cd ../source; mkdir d
                       echo {secret} | tee .early.key d/a.csv d/{long}.csv; echo open | tee d/a d/{long}
                       echo '#include more' > .stignore; echo '*.key' > more""")
        self.on(1, "kvfs import ../source .; echo other >> ../source/d/a.csv; kvfs import ../source .")
        self.assertEqual(self.on(1, "cat d/a.csv d/a.csv.conflict-*"), f"{secret}\n{secret}\nother\n")
        self.machines.converge()
        self.assertEqual(sorted(self.on(2, "find -type f").split()),
                         ["./.kvfsignore", "./d/a", f"./d/{long}", "./more"])
        self.assertFalse(holds(self.machines.data(2), secret))
        self.assertNotIn("csv", self.on(2, "kvfs history . --json"))


class Adopted(Folders):
    def names(self, machine):
        return set(os.listdir(self.folders[machine]))

    def test_each_machine_keeps_its_own_list(self):
        secret = os.urandom(16).hex()
        self.shell(1, rf"""mkdir .stfolder build; echo {secret} > a.KEY; echo x > build/x
                           echo kept > public.key
                           printf '#include more\r\n!public.key\r\n(?i)*.key\r\n' > .stignore
                           echo /build > more; echo theirs > shared.bak; truncate -s 1200M image.key""")
        self.shell(2, "echo own | tee own.tmp shared.bak; echo '*.{tmp,bak}' > .stignore")
        self.assertIn("delete it when", self.kvfs(1, "adopt"))
        said = self.join()
        self.assertRegex(said, "not imported.*/shared.bak")
        self.assertNotIn("delete it", said)
        self.assertEqual(self.shell(2, "cat shared.* .stignore"), "theirs\n*.{tmp,bak}\n")
        first, second = self.names(1), self.names(2)
        self.assertEqual((first - second, second - first), ({"a.KEY", "build", "image.key"}, {"own.tmp"}))
        self.assertEqual(first & {"public.key", ".stfolder", ".kvfsignore"}, {"public.key"})
        self.shell(1, "touch new.tmp; kvfs sync .")
        eventually(lambda: self.assertIn("new.tmp", self.names(2)))
        self.assertFalse(holds(self.base / "m2/.My files.kvfs-data", secret))

    def test_list_that_cannot_be_obeyed_changes_nothing(self):
        for name, script, reason in ((".stignore", "echo a | iconv -t UTF-16", "UTF-16.*UTF-8"),
                                     (".stignore", "echo; echo '#include absent'", "line 2.*absent"),
                                     (".stignore", "seq 20000", "64 KiB"),
                                     (".kvfsignore", "echo '(?i)a'", "line 1.*Syncthing")):
            self.shell(1, f"({script}) > {name}")
            self.assertRegex(self.kvfs(1, "adopt", code=1), reason)
            self.assertEqual(os.listdir(self.folders[1].parent), ["My files"])
            self.shell(1, f"rm {name}")

    def test_ignored_entry_that_cannot_be_read_stays_in_the_original(self):
        self.shell(1, """printf '/db\\n/cache\\n' > .stignore; mkdir -m 700 db; mkdir cache
                         touch db/table cache/own cache/foreign
                         chmod 600 cache/*; chown 999 db cache/foreign""")
        as_user = ["setpriv", "--bounding-set", "-dac_override,-dac_read_search"]
        said = self.run_on(1, *as_user, "kvfs", "adopt", self.folders[1])
        self.assertRegex(said, "not imported.*/db:")
        self.assertRegex(said, "not imported.*/cache/foreign:")
        self.assertNotIn("delete it", said)
        self.assertEqual(self.shell(1, "test ! -e db; ls cache"), "own\n")


if __name__ == "__main__":
    harness.main()
