"""Names that `.kvfsignore` keeps on their machine, and `kvfs local`."""

import concurrent.futures
import errno
import fcntl
import json
import mmap
import os
import random
import subprocess
import time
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
# Each saves the file $1 with the content $2.
SAVES = {
    "in-place": 'echo $2 > $1',
    "rename": 'echo $2 > new; mv new $1',
    "local-rename": 'echo $2 > new.tmp; mv new.tmp $1',
    "open-rename": '{ echo $2; mv new.tmp $1; } > new.tmp',
    "unlink": 'rm $1; echo $2 > $1',
    "aside": 'mv $1 $1~; echo $2 > $1; rm $1~',
    "aside-rename": 'mv $1 old.tmp; echo $2 > new; mv new $1; rm old.tmp',
    "vim": 'vim -u NONE -i NONE -N -n -es -c "set writebackup backupskip= backupcopy=no" '
           '-c "s/.*/$2/" -c wq $1',
}
GIT_LINES = [
    "a", "b/", "/c", "a/b", "/a/c/", "**/b", "**/a/c", "a/**", "b/**/c", "c/**/", "*/a", "b/*", "*", "**",
    "***/c", "a**", "?", "[ab]", "[!a]", "[]c]", "[[:digit:]]", "*.o", "x #1", "x", "\\#x", "#x", "\\!x",
    "y\\ ", "y  ", " y", "a\\/c", "[a/]", "[a", "b\\", "a//b", "./a", "{a,b}",
]
GIT_NAMES = ["x #1", "x", "#x", "!x", "y ", "y", " y", "1", "]", "z.o", "ab", "{a,b}"]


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

    def problems(self, machine):
        status = json.loads(self.on(machine, "kvfs status .. --json || true"))
        return {problem["kind"]: problem["message"] for problem in status["problems"]}

    def shared_matches(self, machine):
        listed = json.loads(self.on(machine, "kvfs local list . --json"))["shared_matches"]
        return [os.path.relpath(path, self.machines.path(machine, "p")) for path in listed]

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
        self.on(2, "kvfs history --keep off ..")
        self.assertIn("1 machine-local name is left out", self.on(2, "kvfs-admin backup . ../../backup"))
        self.assertIn("Read-only", self.on(2, "kvfs snapshot . s; touch ../.snapshots/s/a.tmp", code=1))
        self.on(1, "kvfs local clean target; test -e 1.tmp; test ! -e target/aa; kvfs local clean .")
        self.machines.check_one_tree("p/sub")
        self.assertEqual(self.on(1, "ls | wc -l"), "301\n")

    def test_backup_has_the_local_files_and_restore_keeps_them_at_home(self):
        self.on(1, """echo /p/secret* >> ../.kvfsignore; mkdir -p secrets/deep sub; echo shared > sub/plain
                   head -c 300K /dev/urandom > secrets/deep/key; echo 1 > secret1; ln secret1 secret2
                   ln -s secret1 secret3; echo 2 > sub/.env; chmod 600 sub/.env; ln sub/plain link""")
        saved = json.loads(self.on(1, "kvfs-admin backup . ../../backup --json"))
        self.assertEqual((saved["entries"], saved["omitted_local_names"]), (11, 0))
        self.on(1, "kvfs-admin restore ../../backup ../../plain; kvfs-admin restore ../../backup ../again")
        tree = harness.describe_tree(self.machines.path(1, "p"), times=False)
        for copy in ("../plain", "again"):
            self.assertEqual(harness.describe_tree(self.machines.path(1, copy), times=False), tree)
        self.machines.converge()
        self.assertEqual(self.on(2, "cd ../again; find . | sort"), ".\n./link\n./sub\n./sub/plain\n")
        self.on(1, "kvfs-admin backup secrets/deep ../../backup --name z")
        self.on(1, "kvfs-admin restore ../../backup ../deep --name z; cmp ../deep/key secrets/deep/key")
        self.machines.converge()
        self.assertEqual(self.on(2, "ls ../deep"), "")

    def test_backup_keeps_a_hidden_database_apart_from_the_local_one(self):
        self.on(1, "echo local > db; kvfs local take db")
        self.machines.converge()
        self.on(2, "echo shared > db; echo log > db-wal")
        self.machines.converge()
        self.on(1, "kvfs-admin backup . ../../backup; kvfs-admin restore ../../backup ../../plain")
        self.assertEqual(self.on(1, "cd ../../plain; grep -r . | sort"),
                         "db.conflict-1-wal:log\ndb.conflict-1:shared\ndb:local\n")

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
        self.assertIn("line 3 ([ab)", self.on(2, "echo '[ab' >> ../.kvfsignore; kvfs status ..", code=2))
        self.on(2, "rm ../.kvfsignore; touch d.log")
        self.assertEqual(self.local(2), {})

    def test_saved_file_keeps_its_side(self):
        self.on(1, "mkdir -p r/d r/out; cd r; repository; commit d/a.log; commit out/f\n"
                   "git checkout -qb other; echo other > d/a.log; git commit -qam other; cd ..\n"
                   + "".join(f"echo 0 > {way}.log; echo 0 > {way}.swp\n" for way in SAVES))
        self.machines.converge()
        self.assertEqual(self.shared_matches(2), [])
        self.on(1, "printf '*.log\\n*.tmp\\nout/\\n' > ../.kvfsignore")
        for way, script in SAVES.items():
            self.on(1, f"save() {{ {script}; }}; for n in 1 2; do save {way}.log $n; save {way}.swp $n; done")
        self.on(1, "cd r; git checkout -q main; git checkout -q main~2; test ! -e d; test ! -e out")
        self.machines.remount(1)
        self.on(1, "cd r; git checkout -q other; touch d/new.log")
        self.machines.converge()
        shared = sorted(f"{way}.log" for way in SAVES)
        self.assertEqual(sorted(self.on(2, "ls -A").split()), sorted([*shared, "r"]))
        self.assertEqual(self.on(2, "cat *.log r/d/*"), "2\n" * len(SAVES) + "other\n")
        self.assertEqual(self.on(1, "cat *.swp"), "2\n" * len(SAVES))
        self.assertEqual(set(self.local(1)), {"r/d/new.log", *(f"{way}.swp" for way in SAVES)})
        for machine in (1, 2):
            self.assertEqual(self.shared_matches(machine), sorted([*shared, "r/d/a.log", "r/out"]))
        self.on(1, "rm -r r/out; mkdir r/out")
        self.assertIn("r/out", self.local(1))
        self.on(1, "rm *.log; mv r/d r/e")
        self.machines.converge()
        for machine in (1, 2):
            self.assertRegex(self.problems(machine)["ignored-but-shared"], r"matches: [^,]*/p/r/e/a\.log\.$")

    def test_list_is_read_as_git_reads_it(self):
        top = self.machines.path(1)
        self.on(1, "git init -q ../../oracle")
        oracle = top.parent / "oracle"
        directories = ["a", "b", "c", "a/b", "a/c", "b/a", "b/a/c"]
        paths = directories + ["a/a", "b/c", "c/a", "c/b", "a/b/c", "b/a/b", "b/a/c/c", "c/z.o"] + GIT_NAMES

        def make_tree(root):
            for path in paths:
                (root / path).mkdir() if path in directories else (root / path).touch()

        make_tree(oracle)
        choose = random.Random(1)
        lists = [[line] for line in GIT_LINES]
        lists += [[choose.choice(["", "", "!"]) + line for line in choose.sample(GIT_LINES, 5)]
                  for _ in range(15)]
        for number, lines in enumerate(lists):
            text = ("\ufeff" + "\r\n".join(lines) if number % 2 else "\n".join(lines) + "\n").encode()
            (top / ".kvfsignore").write_bytes(b"")
            self.local(1)  # or the previous list would stay in force beside a line with an error
            (top / ".kvfsignore").write_bytes(text)
            (oracle / ".gitignore").write_bytes(text)
            make_tree(top)
            local = {path for path in paths if (top / path).stat().st_ino >= 1 << 53}
            ignored = subprocess.run(
                ["git", "-c", "core.excludesFile=/dev/null", "check-ignore", "-z", "--stdin"],
                input="\0".join(paths), cwd=oracle, text=True, stdout=subprocess.PIPE).stdout
            self.assertEqual(local, set(ignored.split("\0")[:-1]), lines)
            for path in reversed(paths):
                (top / path).rmdir() if path in directories else (top / path).unlink()

        (top / ".kvfsignore").write_text("out/\n/dist\nTrack #1.wav\n")
        self.assertNotIn("line", self.on(1, "kvfs status .."))
        lines = ["(?d).DS_Store", "(?i)thumbs.db", "*.{o,a}", "#include more"]
        (top / ".kvfsignore").write_text("\n".join(lines))
        said = " ".join(self.on(1, "kvfs status ..", code=2).split())
        for line in lines:
            self.assertIn(f"({line}) has Syncthing's syntax", said)

    def test_nothing_in_a_git_directory_is_local(self):
        self.on(1, "printf 'tags\\nobjects/\\n*.lock\\n' >> ../.kvfsignore\n"
                   "mkdir r; cd r; repository; git tag v1; git init -q --bare ../dots\n"
                   "git push -q ../dots main:build/x v1; cd ..\n"
                   "mkdir copy; for name in refs objects config HEAD; do cp -r dots/$name copy; done\n"
                   "mkdir target; cp -r dots target; kvfs local share target")
        self.assertEqual(self.local(1), {})
        self.assertIn("always shared", self.on(1, "kvfs local take dots/refs", code=1))
        self.machines.converge()
        for name in ("dots", "copy", "target/dots"):
            self.assertEqual(self.on(2, f"git -C {name} log --format=%s build/x v1"), "base\n")
        self.assertEqual(self.shared_matches(2), ["target"])

    def test_open_file_is_renamed_across_the_border(self):
        top = self.machines.path(1, "p")
        (top / "secret.tmp").write_text("old")
        for source, target in (("doc.tmp", "doc"), ("new", "secret.tmp")):
            with open(top / source, "w+b", buffering=0) as file:
                file.write(b"one two ")
                fcntl.flock(file, fcntl.LOCK_EX)
                with mmap.mmap(file.fileno(), 0) as mapping:
                    mapping[:3] = b"ONE"
                    os.rename(top / source, top / target)
                    mapping[4:7] = b"TWO"
                file.write(b"three and more")
                file.truncate(13)
                os.fchmod(file.fileno(), 0o640)
                os.fsync(file.fileno())
                self.on(1, f"ls -l; printf ' four' >> {target}; ! flock -n {target} true")
                self.assertTrue(os.path.samestat(os.fstat(file.fileno()), os.stat(top / target)))
                self.assertEqual(os.pread(file.fileno(), 99, 0), b"ONE TWO three four")
                self.machines.converge()
                eventually(lambda: self.assertEqual(self.on(2, "ls; cat doc"), "doc\nONE TWO three four"))
            self.assertEqual(self.on(1, f"flock {target} cat {target}; stat -c ' %a' {target}"),
                             "ONE TWO three four 640\n")
        self.assertEqual(list(self.local(1)), ["secret.tmp"])

    def test_take_and_share(self):
        self.on(1, "mkdir -p d/e; cd d; seq 400000 > e/f; ln e/f g; ln -s e l; mkfifo fifo\n"
                   "touch $(seq 300); setfattr -n user.a -v b g; chown 5:6 g\n"
                   "echo secret > e/.env; echo 1 > ../note")
        self.machines.converge()
        tree = harness.describe_tree(self.machines.path(1, "p/d"))
        self.assertIn("would lose it: 304 files", self.on(1, "kvfs local take --dry-run d"))
        with open(self.machines.path(1, "p/d/g")):
            self.assertIn("is open", self.on(1, "kvfs local take d", code=1))
        self.assertEqual(list(self.local(1)), ["d/e/.env"])
        self.assertIn("will lose it: 304 files", self.on(1, "kvfs local take d; kvfs local take note"))
        self.assertIn("already", self.on(1, "kvfs local take d; kvfs local take d/e; sed -i s/1/2/ note"))
        self.on(1, "cp note note.tmp; mv note note~; mv note.tmp note")
        self.assertEqual(list(self.local(1)), ["d", "note", "note~"])
        self.on(1, "mv note~ draft")
        self.assertEqual(harness.describe_tree(self.machines.path(1, "p/d")), tree)
        for script in ("share d/e", "take ..", "take ../.kvfsignore", "take absent"):
            self.assertIn("cannot " + script.split()[0], self.on(1, f"kvfs local {script}", code=1))
        self.machines.converge()
        eventually(lambda: self.assertEqual(self.on(2, "ls -A"), "draft\n"))
        self.on(2, "echo 3 > note")
        self.machines.converge()
        self.assertIn("differ", self.on(1, "kvfs local share note", code=1))
        self.assertIn("1 file in it matches", self.on(1, "kvfs local share d"))
        self.assertEqual(harness.describe_tree(self.machines.path(1, "p/d")), tree)
        self.assertEqual(list(self.local(1)), ["d/e/.env", "note"])
        self.on(1, "kvfs local clean .")
        self.machines.converge()
        eventually(self.machines.check_one_tree)

    def test_killed_take_or_share_loses_nothing(self):
        self.on(1, "mkdir d; cd d; seq 30000 | split -l 100")
        top = self.machines.path(1, "p")
        tree = harness.describe_tree(top / "d")

        def is_copying():
            return any(name.startswith(".kvfs-to-") for name in os.listdir(top))

        for has_copied in (False, True):
            for action in ("take", "share"):
                command = subprocess.Popen([os.path.join(harness.BIN, "kvfs"), "local", action, top / "d"],
                                           stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                for awaited in (True, False)[:1 + has_copied]:
                    while command.poll() is None and is_copying() != awaited:
                        time.sleep(0.002)
                killed = harness.kill_all(str(self.machines.data(1)))
                command.wait()
                harness.wait_for("the daemon to end", lambda: all(map(harness.has_ended, killed)))
                self.machines.remount(1)
                self.assertEqual(harness.describe_tree(top / "d"), tree)
                self.on(1, f"kvfs local {action} d")
                self.assertEqual(harness.describe_tree(top / "d"), tree)
                self.assertEqual(os.listdir(top), ["d"])
                self.assertEqual([entry["hides_shared"] for entry in self.local(1).values()],
                                 [False] if action == "take" else [])
        self.machines.converge()
        eventually(self.machines.check_one_tree)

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
        (top / "logs").mkdir()
        with open(top / "logs/open", "w"):
            for call, source in ((os.rename, "logs"), (os.link, "logs/open")):
                with self.assertRaises(OSError) as caught:
                    call(top / source, top / "open")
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
