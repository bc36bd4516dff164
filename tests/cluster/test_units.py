"""A directory that is one database stays whole on each side, with the real programs."""

import contextlib
import fcntl
import json
import os
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually
from test_moments import LEVELDB, pause

# Adds 200 rows for each line of its input, and then prints that line.
RUNNING_LEVELDB = """
import plyvel, sys
database = plyvel.DB(sys.argv[1], write_buffer_size=65536)
for line in sys.stdin:
    for row in range(200):
        database.put(f"{line.strip()}-{row}".encode(), str(row).encode() * 200)
    print(line, end="", flush=True)
"""


class AnyUnit:
    """A subclass defines the shell function `use DIRECTORY [WORD]`. That makes the database if need be,
    adds the word, and prints all words."""

    USE = ""
    UNIT = "db"  # the directory that gets a conflict copy

    def setUp(self):
        self.machines = JoinedMachines(self.count())
        self.addCleanup(self.machines.close)
        self.use(1, "db", "base")

    def count(self):
        return 3 if "two_others" in self.id() else 2

    def use(self, machine, *words):
        return set(self.machines.shell(machine, "", f"{self.USE}\nuse {' '.join(words)}").split())

    def use_copy(self, machine, path):
        return self.use(machine, path)

    def settle(self):
        """Returns the conflict copies, once no former directory is left."""
        def check():
            self.machines.converge()
            self.assertEqual(self.machines.shell(1, "", "find -name '.kvfs-*'"), "")

        eventually(check)
        self.machines.check_one_tree()
        return self.machines.shell(1, "", "find -type d -name '*.conflict-*'").split()

    def assert_sides(self, *sides, names_machine=False):
        (copy,) = self.settle()
        # git's message of the last commit is a file like any other.
        (conflict,) = (one for one in self.machines.conflicts(2) if "MSG" not in one["versions"][0]["path"])
        self.assertEqual([one["path"] for one in conflict["versions"]], [f"/{self.UNIT}", copy[1:]])
        if names_machine:  # first, because using a copy may move it
            self.assertIn(f".conflict-{conflict['versions'][1]['machine'][:20]}-", copy)
        self.assertEqual([self.use(1, "db"), self.use_copy(1, copy)], [{"base", *side} for side in sides])
        return copy

    def test_machines_take_turns_without_a_conflict(self):
        words = {"base"}
        for turn, machine in enumerate((2, 1, 1, 2)):
            self.machines.converge()
            words.add(f"w{turn}")
            self.assertEqual(self.use(machine, "db", f"w{turn}"), words)
        self.assertEqual(self.settle(), [])
        eventually(lambda: self.machines.shell(1, "", "kvfs-admin fsck ."))

    def test_both_sides_stay_whole(self):
        with self.machines.apart():
            self.use(1, "db", "one")
            self.use(2, "db", "two")
        self.assert_sides({"two"}, {"one"}, names_machine=True)

    def test_later_work_wins_on_the_machine_that_worked_before(self):
        with self.machines.apart():
            self.use(1, "db", "first")
            self.use(2, "db", "two")
            self.use(1, "db", "last")
            self.use(1, "db")
        self.assert_sides({"first", "last"}, {"two"})

    def test_rewind_on_a_machine_that_is_apart_is_a_side_of_its_own(self):
        self.machines.converge()
        then = pause()
        self.use(1, "db", "undone")
        with self.machines.apart():
            self.use(1, "db", "later")
            self.machines.shell(2, "", f"kvfs rewind {self.UNIT} --at {then}")
        self.assert_sides(set(), {"undone", "later"})


class OpeningWrites(AnyUnit):
    def test_working_directory_follows_the_turns(self):
        """A bind mount, such as a container's volume, holds the directory in the same way."""
        self.machines.converge()
        held = {machine: os.open(self.machines.path(machine, "db"), os.O_PATH) for machine in (1, 2)}
        for descriptor in held.values():
            self.addCleanup(os.close, descriptor)
        words = {"base"}
        for turn, machine in enumerate((2, 1, 2)):
            words.add(f"w{turn}")
            script = (f"cd -P /proc/{os.getpid()}/fd/{held[machine]}\n{self.USE}\n"
                      f"use . w{turn}; basename $(pwd -P)")
            self.assertEqual(set(self.machines.shell(machine, "", script).split()), words | {"db"})
            self.assertEqual(self.settle(), [])

    def test_machine_that_only_opened_it_loses(self):
        with self.machines.apart():
            self.use(1, "db", "work")
            self.use(2, "db")
            self.use(2, "db")
        self.assert_sides({"work"}, set())


class LevelDb(OpeningWrites, unittest.TestCase):
    USE = LEVELDB + 'use() { leveldb "$@"; }'

    @contextlib.contextmanager
    def running(self, machine):
        """Yields a function that has the running program add a word."""
        command = ["/usr/bin/python3", "-c", RUNNING_LEVELDB, self.machines.path(machine, "db")]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:
            def add(word):
                print(word, file=program.stdin, flush=True)
                self.assertEqual(program.stdout.readline().strip(), word)
                self.machines.shell(machine, "", "ls -l . > /dev/null; kvfs sync . || true")

            yield add
        self.assertEqual(program.returncode, 0)

    def test_owner_that_only_opened_it_loses(self):
        with self.machines.apart():
            self.use(2, "db", "work")
            self.use(1, "db")
        copy = self.assert_sides({"work"}, set())
        self.machines.converge()
        self.use(2, copy)
        self.settle()
        self.assertEqual(len(self.machines.conflicts(1)), 1)
        self.machines.shell(1, "", f"rm -r {copy}")
        self.assertEqual(self.machines.conflicts(1), [])

    def test_ignore_list_leaves_its_log_alone(self):
        self.machines.shell(1, "", "echo '*.log' > .kvfsignore")
        self.machines.converge()
        self.use(1, "new", "one")
        self.machines.converge()
        self.assertEqual(self.use(2, "new"), {"one"})

    def test_rewind_restores_no_former_directory(self):
        with self.machines.apart():
            self.use(2, "db", "two")
            then = pause()
        self.settle()
        self.assertEqual(self.machines.shell(2, "", f"kvfs rewind . --at {then} > /dev/null; ls -A"), "db\n")

    def test_two_others_open_it_apart(self):
        with self.machines.apart():
            self.use(2, "db", "work")
            self.use(3, "db")
        self.assert_sides({"work"}, set())

    def test_program_that_runs_through_the_merge_stays_on_its_side(self):
        self.machines.converge()
        self.machines.separate()
        with self.running(1) as add:
            add("before")
            self.use(2, "db", "two")
            self.settle_while_running()
            for word in ("after", "later"):
                add(word)
        eventually(lambda: self.assertEqual(os.stat(self.machines.path(1, "db")).st_ino,
                                            os.stat(self.machines.path(2, "db")).st_ino))
        self.assert_sides({"two"}, {"before", "after", "later"})

    def test_latest_write_of_a_long_run_counts(self):
        with self.machines.apart(), self.running(1) as add:
            add("before")
            self.use(2, "db", "two")
            add("after")
        self.assert_sides({"before", "after"}, {"two"})

    def settle_while_running(self):
        self.machines.converge()
        eventually(lambda: self.assertEqual(len(self.machines.conflicts(2)), 1))

    def test_connected_machine_is_locked_out(self):
        with self.running(1) as add:
            add("one")
            self.assertIn("lock", self.machines.shell(2, "", f"{self.USE}\nuse db two", code=1))
            add("more")
        self.assertEqual(self.use(2, "db"), {"base", "one", "more"})
        self.assertEqual(self.settle(), [])

    def test_flock_keeps_a_connected_machine_out(self):
        self.machines.converge()
        with open(self.machines.path(1, "db", "LOCK"), "r+") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.machines.shell(2, "", "flock --nonblock --conflict-exit-code 7 3 3<> db/LOCK", code=7)
        eventually(lambda: self.machines.shell(2, "", "flock --nonblock 3 3<> db/LOCK"))
        self.assertEqual(self.settle(), [])

    def test_kill_during_the_clone_leaves_nothing(self):
        self.machines.shell(1, "db", "mkdir $(seq -f extra%g 400)")
        self.machines.converge()
        pid = json.loads(self.machines.shell(2, "", "kvfs-admin status --json"))["process"]["pid"]
        with subprocess.Popen(["sh", "-c", ": >> db/LOCK"], cwd=self.machines.path(2),
                              stderr=subprocess.DEVNULL) as opening:
            while opening.poll() is None and os.listdir(self.machines.path(2)) == ["db"]:
                pass
            os.kill(pid, signal.SIGKILL)
        eventually(lambda: self.machines.remount(2))
        self.assertEqual(self.settle(), [])
        self.assertEqual(self.use(2, "db"), {"base"})

    def test_databases_that_were_made_apart_do_not_unite(self):
        with self.machines.apart():
            for machine in self.machines.all:
                self.use(machine, "new", f"m{machine}")
        (copy,) = self.settle()
        self.assertEqual([self.use(1, "new"), self.use(1, copy)], [{"m2"}, {"m1"}])


class RocksDb(OpeningWrites, unittest.TestCase):
    USE = """use() {
        ldb --db="$PWD/$1" $([ $2 ] && echo --create_if_missing put $2 x || echo compact) > /dev/null
        ldb --db="$PWD/$1" scan | cut -d' ' -f1; }"""


class Borg(OpeningWrites, unittest.TestCase):
    USE = """use() {
        export BORG_BASE_DIR=$(mktemp -d) BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes
        [ -e $1 ] || borg init -e none $1
        [ -z "$2" ] || echo $2 | borg create $1::$2 -
        borg list --short $1; rm -r $BORG_BASE_DIR; } 2> /dev/null"""


class Xapian(AnyUnit, unittest.TestCase):
    """notmuch indexes a mail for each word. The mails lie outside of the mount."""

    USE = """use() {
        export NOTMUCH_CONFIG=$PWD/../../notmuch
        mkdir -p $1 ../../mail
        printf '[database]\\npath=%s\\nmail_root=%s\\n' $PWD/$1 $PWD/../../mail > $NOTMUCH_CONFIG
        [ -e $1/xapian ] || [ -e $1/.notmuch ] || {
            printf 'From: a@example.org\\nMessage-ID: <a@example.org>\\n\\ntext\\n' > ../../mail/one
            notmuch new > /dev/null; }
        [ -z "$2" ] || notmuch tag +w$2 '*'
        notmuch search --output=tags '*' | sed -n 's/^w//p'; }"""
    UNIT = "db/xapian"

    def use_copy(self, machine, path):
        self.machines.shell(machine, "", f"rm -r {self.UNIT}; mv {path} {self.UNIT}")
        return self.use(machine, "db")


class DatabaseServer(AnyUnit):
    """Starting a server changes its files, and so counts as work."""

    def test_later_work_wins_on_the_machine_that_worked_before(self):
        with self.machines.apart():
            self.use(1, "db", "first")
            self.use(2, "db", "two")
            self.use(1, "db", "last")
        self.assert_sides({"first", "last"}, {"two"})


class MariaDb(DatabaseServer, unittest.TestCase):
    """Each word gets a table, so that two sides change different files."""

    USE = """use() {
        socket=$PWD/../socket; [ -e $1 ] || mkdir $1
        mariadbd --no-defaults --user=root --datadir=$PWD/$1 --socket=$socket --pid-file=$socket.pid \\
            --skip-networking --skip-grant-tables --innodb-log-file-size=4M \\
            --innodb-buffer-pool-size=16M > $socket.log 2>&1 &
        ask() { mariadb --no-defaults -N -S $socket -e "$1"; }
        until ask 'do 1' 2> /dev/null; do kill -0 $! || { cat $socket.log; exit 1; }; sleep 0.1; done
        ask 'create database if not exists s'
        [ -z "$2" ] || ask "create table s.t$2 select '$2' as word"
        for table in $(ask 'show tables from s'); do ask "select word from s.$table"; done
        kill $!; wait $!; }"""


POSTGRESQL = next(Path("/usr/lib/postgresql").glob("*/bin"), None)


# Debian's package starts a server, so packaging/check does not install it.
@unittest.skipUnless(POSTGRESQL, "needs PostgreSQL")
class PostgreSql(DatabaseServer, unittest.TestCase):
    USE = f"""use() {{
        run() {{ setpriv --reuid=65534 --regid=65534 --clear-groups {POSTGRESQL}/"$@"; }}
        [ -e $1 ] || {{ mkdir $1; chown 65534:65534 $1; run initdb -N --wal-segsize=1 $1 > /dev/null 2>&1; }}
        {{ [ -z "$2" ] || echo "create table t$2 as select 1;"
          echo "select tablename from pg_tables where schemaname = 'public';"
        }} | run postgres --single -F -D $1 postgres 2>&1 | sed -n 's/.*tablename = "t\\(.*\\)".*/\\1/p'
    }}"""


def has_reftables() -> bool:
    with tempfile.TemporaryDirectory() as directory:
        return harness.run(["git", "init", "--ref-format=reftable", directory], check=False).returncode == 0


@unittest.skipUnless(has_reftables(), "needs git 2.45")
class Reftables(AnyUnit, unittest.TestCase):
    UNIT = "db/.git/reftable"
    USE = """use() {
        [ -e $1 ] || git init -q --ref-format=reftable $1
        [ -z "$2" ] || git -C $1 commit -q --allow-empty -m $2
        git -C $1 log --format=%s; }"""

    def use_copy(self, machine, path):
        self.machines.shell(machine, "", f"rm -r {self.UNIT}; mv {path} {self.UNIT}")
        return self.use(machine, "db")


class Chromium(unittest.TestCase):
    def test_local_storage_outlives_a_start_on_an_offline_machine(self):
        machines = JoinedMachines(2)
        self.addCleanup(machines.close)
        machines.path(1, "page.html").write_text(
            "<script>if (location.hash) localStorage[location.hash] = 1;"
            "document.write('[', Object.keys(localStorage).sort(), ']')</script>")

        def browse(machine, address=f"file://{machines.path(1)}/page.html"):
            return machines.shell(machine, "", "rm -f profile/Singleton*; chromium --headless --no-sandbox "
                                  "--disable-gpu --disable-background-networking "
                                  f"--user-data-dir=$PWD/profile --dump-dom '{address}' 2> /dev/null")

        def store(word):
            """On any filesystem, a busy Chromium can end before it has written or read."""
            browse(1, f"file://{machines.path(1)}/page.html#{word}")
            self.assertIn(f"#{word}]", browse(1))

        eventually(lambda: store("base"), 180)
        with machines.apart():
            eventually(lambda: store("work"), 180)
            for _ in range(2):
                browse(2, "about:blank")
        eventually(lambda: self.assertEqual(machines.shell(1, "", "find -name '.kvfs-*'"), ""))
        machines.converge()
        eventually(lambda: self.assertIn("[#base,#work]", browse(2)), 180)


if __name__ == "__main__":
    harness.main()
