"""Names that `.kvfsignore` keeps on their machine, and `kvfs local`."""

import concurrent.futures
import errno
import fcntl
import json
import os
import subprocess
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

PATTERNS = "node_modules/\ntarget/\nbuild/\nlogs/\n*.sw?\n*.tmp\n.env\n"
PROJECT = """
mkdir src library; repository
echo '{"name": "library", "version": "1.0.0"}' > library/package.json; echo 'exports.n = 7' > library/index.js
tar czf library.tgz library
echo '{"name": "p", "dependencies": {"library": "file:library.tgz"}}' > package.json
printf '[package]\\nname = "p"\\nversion = "0.1.0"\\n' > Cargo.toml; echo 'fn main() {}' > src/main.rs
printf 'cmake_minimum_required(VERSION 3.20)\\nproject(p C)\\nadd_executable(p main.c)\\n' > CMakeLists.txt
echo 'int main(void) { return 0; }' > main.c; echo text | tee notes1 > notes2
"""
NPM = "npm install --offline --no-audit --no-update-notifier --cache ../../npm"
BUILDS = f"""
{NPM}; node -e 'process.exit(require("library").n - 7)'
cargo build --offline; target/debug/p
cmake -G Ninja -B build; cmake --build build; build/p
vim -u NONE -i NONE -N --not-a-term -c 's/text/edited/' -c preserve \\
    -c "call system('cp .notes$M.swp seen.tmp')" -c wq notes$M < /dev/null
"""


class LocalPaths(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)
        self.machines.path(1, ".kvfsignore").write_text(PATTERNS)
        self.machines.path(1, "p").mkdir()
        self.machines.converge()

    def on(self, machine, script, code=0):
        return self.machines.shell(machine, "p", script, code)

    def local(self, machine):
        listed = json.loads(self.machines.shell(machine, "", "kvfs local list . --json"))["entries"]
        return {os.path.relpath(entry["path"], self.machines.path(machine, "p")): entry for entry in listed}

    def test_local_names_cause_no_traffic_and_survive_a_restart(self):
        before = self.machines.network.received(2)
        self.on(1, "mkdir target; head -c 8M /dev/urandom | split -b 16K - target/; ln -s target link.tmp")
        self.on(2, "mkdir target; echo 2 > target/aa")
        self.machines.converge()
        self.assertLess(self.machines.network.received(2) - before, 200_000)
        self.on(1, "for i in $(seq 300); do : > $i; : > $i.tmp; done; mkdir sub; touch sub/target")
        tree = harness.describe_tree(self.machines.path(1, "p"))
        self.machines.remount(1)
        self.machines.converge()
        self.assertEqual(harness.describe_tree(self.machines.path(1, "p")), tree)
        self.assertEqual(self.on(1, "ls | wc -l; stat -c %h ."), "603\n4\n")
        self.assertEqual(self.on(2, "ls | wc -l; cat target/*; ls sub"), "302\n2\ntarget\n")
        self.assertEqual(self.local(1)["target"]["bytes"], 8 << 20)
        self.assertIn("line 2 of .kvfsignore (target/)", self.on(1, "kvfs-admin explain target/aa"))
        self.assertIn("1 machine-local name is left out", self.on(2, "kvfs-admin backup . ../../backup"))
        self.assertIn("Read-only", self.on(2, "kvfs snapshot . s; touch ../.snapshots/s/a.tmp", code=1))
        self.on(1, "kvfs local clean target; test -e 1.tmp; test ! -e target/aa; kvfs local clean .")
        self.machines.check_one_tree("p/sub")
        self.assertEqual(self.on(1, "ls | wc -l"), "301\n")

    def test_editing_the_list_moves_and_deletes_nothing(self):
        self.on(1, "mkdir out; echo shared > out/f; echo 1 > a.log; echo local > .env")
        with self.machines.apart():
            self.on(1, "printf 'out/\\n*.log\\n' > new; mv new ../.kvfsignore; echo local > b.log")
            self.on(1, "sed -i s/1/2/ a.log; mv a.log c.log; touch out/g; sed -i s/local/secret/ .env")
            self.on(2, "echo shared > b.log")
        self.assertEqual(self.on(2, "ls -A; ls out; cat c.log"), "b.log\nc.log\nout\nf\ng\n2\n")
        self.assertEqual(self.on(1, "ls; cat .env b.log"), "b.log\nc.log\nout\nsecret\nlocal\n")
        self.assertIn("hide 1 shared one", self.on(1, "kvfs status .."))
        self.assertEqual(self.on(1, "rm b.log; cat b.log"), "shared\n")
        self.assertIn("line 3 (/dist)", self.on(2, "echo /dist >> ../.kvfsignore; kvfs status ..", code=2))
        self.on(2, "rm ../.kvfsignore; touch d.log")
        self.assertEqual(self.local(2), {})

    def test_local_files_outlive_their_directory(self):
        self.on(1, "mkdir -p a/b c empty; echo secret > a/b/.env; touch c/.env")
        for script in ("rmdir c", "mv -T empty c"):
            self.assertIn("not empty", self.on(1, script, code=1))
        with self.machines.apart():
            self.on(2, "rm -r a c")
            for machine in (1, 2):
                self.on(machine, "mkdir both; touch both/$M; echo $M > both/.env")
        for machine in (1, 2):
            eventually(lambda: self.assertEqual(self.on(machine, "cat both/.env"), f"{machine}\n"))
        self.assertIn("still have 2 machine-local names", self.on(1, "kvfs status .."))
        self.machines.remount(1)
        self.assertTrue(self.local(1)["a/b/.env"]["is_stranded"])
        self.assertEqual(self.on(1, "mkdir -p a/b; cat a/b/.env"), "secret\n")
        self.on(1, "kvfs local clean --stranded .")
        self.assertEqual(list(self.local(1)), ["a/b/.env", "both/.env"])

    def test_renames_across_the_border(self):
        top = self.machines.path(1, "p")
        self.on(1, "mkdir -p t/d; seq 400000 > t/d/f; ln -s d t/l; setfattr -n user.a -v b t/d/f\n"
                   "touch t/.env; chown 5:6 t/d/f; chmod 4750 t/d/f; touch -d 2001-01-01 t/d; echo 0 > file")
        tree = harness.describe_tree(top / "t/d")
        for source, target in (("t", "target"), ("target", "u")):
            os.rename(top / source, top / target)
            self.assertEqual(harness.describe_tree(top / target / "d"), tree)
            (top / target / source).mkdir()
        for number in range(50):
            (top / "file.tmp").write_text(str(number))
            os.rename(top / "file.tmp", top / "file")
            with open(top / "file", "a") as file:
                file.write("\n")
        with open(top / "open.tmp", "w"):
            for call in (os.rename, os.link):
                with self.assertRaises(OSError) as caught:
                    call(top / "open.tmp", top / "open")
                self.assertEqual(caught.exception.errno, errno.EXDEV)
        self.on(1, "mkdir build; (cd build; touch $(seq 300)); mv build many")
        self.on(1, "cp u/d/f f.tmp; cmp u/d/f f.tmp")
        self.machines.converge()
        self.assertEqual(self.on(2, "ls -A; ls -A u; cat file; ls many | wc -l").split(),
                         ["file", "many", "u", "d", "l", "t", "49", "300"])

    def test_local_files_have_locks_and_inherit_from_their_directory(self):
        self.assertEqual(self.on(1, "chgrp 9 .; chmod g+s .; setfacl -m d:u:7:r .; touch f f.tmp\n"
                                    "getfacl f.tmp | tail -n +2"), self.on(1, "getfacl f | tail -n +2"))
        path = self.machines.path(1, "p/f.tmp")
        with open(path, "w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            fcntl.lockf(file, fcntl.LOCK_EX)
            self.on(1, "flock -w 0.2 f.tmp true", code=1)
            self.assertIn("locked", self.on(1, "sqlite3 f.tmp 'create table t(a)' || true"))
            waiter = subprocess.Popen(["flock", path, "sqlite3", path, "create table t(a)"])
        self.assertEqual(waiter.wait(30), 0)

    def test_two_machines_build_one_project_at_once(self):
        self.on(1, f"{PROJECT}{NPM} --package-lock-only; cargo generate-lockfile --offline")
        self.machines.converge()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda machine: self.on(machine, BUILDS), (1, 2)))
        self.machines.converge()
        for machine in (1, 2):
            self.assertEqual(list(self.local(machine)), ["build", "node_modules", "seen.tmp", "target"])
            # Both rewrite package-lock.json. A copy that is made halfway goes once the two are equal.
            eventually(lambda: self.assertEqual(self.machines.conflicts(machine), []))
            self.assertEqual(self.on(machine, "cat notes?; git reflog --format=%s"), "edited\nedited\nbase\n")
            self.on(machine, "kvfs local clean .")
        eventually(self.machines.check_one_tree)


class Encrypted(unittest.TestCase):
    def test_local_store_has_the_key_of_its_mount(self):
        machines = JoinedMachines(1)
        self.addCleanup(machines.close)
        said = machines.shell(1, "..", """
            kvfs umount kvfs; for key in old new; do kvfs-admin keygen --encryption $key; done
            kvfs mount --data sealed --encryption-key old kvfs; kvfs invite kvfs
            echo .env > kvfs/.kvfsignore; echo a-secret-word > kvfs/.env; kvfs umount kvfs
            test -z "$(grep -rl a-secret-word sealed/local 2>&1)"
            kvfs-admin rotate-key sealed --encryption-key old --new-key new
            kvfs mount --data sealed --encryption-key new kvfs; cat kvfs/.env""")
        self.assertIn("a-secret-word", said)


if __name__ == "__main__":
    harness.main()
