"""Temporary files beside an ignored file send nothing, and other new files there still arrive."""

import contextlib
import fcntl
import os
import subprocess
import tempfile
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

SECRET_BYTES = 600_000
PYTHON_SAVE = """python3 -c '
import os, tempfile
fd, name = {}
os.write(fd, open("key", "rb").read() + b"more")
os.fsync(fd)
{}
'"""
MKSTEMP = 'tempfile.mkstemp(dir=".")'
# Each saves the ignored file `key` anew, or copies it to another ignored name.
SAVES = {
    "sed": "sed -i 1s/^/x/ key",
    "perl": "perl -i -pe 's/^/x/ if $. == 1' key",
    "mktemp": 'new=$(mktemp -p .); { cat key; echo more; } > $new; mv $new key',
    "mkstemp": PYTHON_SAVE.format(MKSTEMP, 'os.close(fd); os.rename(name, "key")'),
    "still open": PYTHON_SAVE.format(MKSTEMP, 'os.rename(name, "key"); os.write(fd, b"end")'),
    "given up": PYTHON_SAVE.format(MKSTEMP, "os.close(fd); os.unlink(name)"),
    "any mode": PYTHON_SAVE.format('os.open("new", os.O_WRONLY | os.O_CREAT | os.O_EXCL), "new"',
                                   'os.close(fd); os.rename(name, "key")'),
    "glib": PYTHON_SAVE.format('os.open("key.0ZK9Q2", os.O_RDWR | os.O_CREAT | os.O_EXCL), "key.0ZK9Q2"',
                               'os.close(fd); os.rename(name, "key")'),
    "noclobber": "set -C; { cat key; echo more; } > key.tmp; mv key.tmp key",
    "numbered": "rm -f key.~1~; cp key ../../new; cp --backup=numbered ../../new key; test -e key.~1~",
    "rsync": "rm -rf copy; mkdir copy; rsync key copy/; cmp key copy/key",
    "vim": 'vim -u NONE -i NONE -N -es -c "set swapfile updatecount=1 backup backupskip= backupcopy=yes" '
           '-c 1d -c preserve -c wq key; test -e key~',
}


class PrivateFiles(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)
        self.here, self.there = (self.machines.path(machine, "p") for machine in (1, 2))
        self.machines.path(1, ".kvfsignore").write_text("key\n")
        self.here.mkdir()
        self.on(1, f"head -c {SECRET_BYTES} /dev/urandom | base64 > key")
        self.machines.converge()

    def on(self, machine, script):
        return self.machines.shell(machine, "p", script)

    def assert_arrives(self, name, content):
        eventually(lambda: self.assertTrue((self.there / name).read_bytes() == content))

    def make_temporary(self, content):
        """Returns a file that stays held until it is closed, and its name."""
        descriptor, path = tempfile.mkstemp(dir=self.here)
        file = os.fdopen(descriptor, "r+b", buffering=0)
        file.write(content)
        return file, os.path.basename(path)

    def crash_while_open(self, file):
        killed = harness.kill_all(str(self.machines.data(1)))
        harness.wait_for("the daemon to end", lambda: all(map(harness.has_ended, killed)))
        with contextlib.suppress(OSError):
            file.close()

    def assert_recovered_here_only(self, name, content):
        def check():
            self.assertEqual([path.read_bytes() for path in self.here.glob(f"{name}.recovered-*")], [content])

        eventually(check)
        self.machines.converge()
        self.assertIn(f"{name}.recovered-", self.on(1, "kvfs local list ."))
        self.assertEqual(list(self.there.glob(f"{name}.recovered-*")), [])

    def test_saving_an_ignored_file_sends_none_of_it(self):
        def check(script):
            self.on(1, f"head -c {SECRET_BYTES} /dev/urandom | base64 > key")
            before = self.machines.network.received(2)
            self.on(1, script)
            self.machines.converge()
            self.assertLess(self.machines.network.received(2) - before, SECRET_BYTES / 2)
            self.assertGreater((self.here / "key").stat().st_size, SECRET_BYTES)

        for way, script in SAVES.items():
            with self.subTest(way):  # a busy machine can delay a rename beyond the hold
                eventually(lambda: check(script), seconds=10)
        eventually(lambda: self.assertEqual(self.on(2, "find . -type f"), ""))

    def test_slow_temporary_file_outlasts_a_sync(self):
        file, name = self.make_temporary(b"secret")
        with file:
            self.machines.converge()
            self.assertEqual((self.there / name).read_bytes(), b"")
            self.assertEqual(self.on(1, f"cat {name}; stat -c ' %s' {name}; find . -size 6c"),
                             f"secret 6\n./{name}\n")
        self.assert_arrives(name, b"secret")

    def test_temporary_file_that_is_opened_again_and_again_does_not_block_a_sync(self):
        self.on(1, """new=$(mktemp -p .); while :; do echo line >> $new; sleep 0.05; done &
                   trap "kill $!" EXIT; sleep 0.2; timeout 60 kvfs sync .""")

    def test_ordinary_files_are_not_overtaken(self):
        self.on(1, """mkdir ../../in; cd ../../in; echo whole | tee Makefile template.txt > key.sample
                   tar -cf ../in.tar *""")
        self.on(1, """tar -xf ../../in.tar; cp ../../in/Makefile copied; install copied installed
                   mkdir done""")
        harness.wait_for("the later change", (self.there / "done").exists)
        for name in ("installed", "copied", "Makefile", "template.txt", "key.sample"):
            eventually((self.there / name).stat)
            self.assertEqual((self.there / name).read_text(), "whole\n", name)

    def test_ordinary_file_for_its_owner_alone_arrives_while_it_is_open(self):
        descriptor = os.open(self.here / "diary", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "wb", buffering=0) as file:
            file.write(b"entry")
            self.machines.converge()
            self.assertEqual((self.there / "diary").read_bytes(), b"entry")

    def test_ordinary_files_arrive_with_their_numbers_and_times(self):
        self.on(1, """mkdir ../../in; cd ../../in; seq 500000 > large; echo 1 > small; : > empty
                   truncate -s 5M holes; echo 2 >> holes; truncate -s 9M holes
                   chmod 444 small; touch -d 2001-01-01 *; tar -cSf ../in.tar *""")
        numbers = self.on(1, "tar -xf ../../in.tar; stat -c %i empty holes large small")
        tree = harness.describe_tree(self.machines.path(1, "../in"), times=False)
        eventually(lambda: self.assertEqual(harness.describe_tree(self.there, times=False), tree))
        self.machines.converge()
        for machine in self.machines.all:
            self.assertEqual(self.on(machine, "stat -c %i empty holes large small"), numbers)
            self.assertEqual(self.on(machine, "date -r large +%Y; date -r empty +%Y"), "2001\n2001\n")

    def test_held_file_arrives_with_its_number_holes_and_time(self):
        number = self.on(1, """set -C; echo 1 > held.tmp; truncate -s 5M held.tmp; echo 2 >> held.tmp
                         truncate -s 9M held.tmp; touch -d 2001-01-01 held.tmp; stat -c %i held.tmp""")
        self.assert_arrives("held.tmp", (b"1\n".ljust(5 << 20, b"\0") + b"2\n").ljust(9 << 20, b"\0"))
        self.machines.converge()
        for machine in self.machines.all:
            eventually(lambda: self.assertEqual(self.on(machine, "stat -c %i held.tmp; date -r held.tmp +%Y"),
                                                number + "2001\n"))

    def test_rename_link_and_lock_share_the_content_first(self):
        for name, call in (("renamed", os.rename), ("linked", os.link), ("locked", None)):
            file, temporary = self.make_temporary(b"first")
            with file:
                if call is None:
                    fcntl.flock(file, fcntl.LOCK_EX)
                    self.assert_arrives(temporary, b"first")
                    continue
                call(self.here / temporary, self.here / name)
                harness.wait_for("the name", (self.there / name).exists)
                self.assertEqual((self.there / name).read_bytes(), b"first")
                file.write(b" and more")
            self.assert_arrives(name, b"first and more")

    def test_new_file_raises_one_close_write_and_an_open_one_arrives(self):
        with subprocess.Popen(["inotifywait", "-m", "-e", "close_write", "--format=%f", self.there],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as watcher:
            try:
                self.assertIn("Watches established.\n", [watcher.stdout.readline() for _ in range(2)])
                for name in ("one", "two", "held.tmp"):
                    with (self.here / name).open("xb") as file:
                        file.write(b"whole")
                    self.assertEqual(watcher.stdout.readline(), f"{name}\n")
                    self.assertEqual((self.there / name).read_bytes(), b"whole")
            finally:
                watcher.terminate()
        with (self.here / "log").open("xb", buffering=0) as log:
            log.write(b"line")
            self.assert_arrives("log", b"line")

    def test_git_checkout_is_not_overtaken(self):
        self.on(1, "repository; commit a; git checkout -q HEAD~")
        self.machines.converge()
        self.on(1, "git checkout -q main; mkdir done")
        harness.wait_for("the later change", (self.there / "done").exists)
        eventually((self.there / "a").stat)
        self.assertEqual((self.there / "a").read_text(), "a\n")

    def test_flushed_content_survives_the_daemon_and_stays_at_home(self):
        """It may have been meant for an ignored name."""
        content = os.urandom(300_000)
        file, name = self.make_temporary(content)
        os.close(os.dup(file.fileno()))
        self.crash_while_open(file)
        self.machines.remount(1)
        self.assertTrue((self.here / name).read_bytes() == content)
        self.assertEqual(sorted(os.listdir(self.here)), sorted(["key", name]))
        self.machines.converge()
        self.assertEqual(os.listdir(self.there), [])
        self.on(1, f"kvfs local share {name}")
        self.assert_arrives(name, content)

    def test_export_after_a_crash_has_the_held_content(self):
        content = os.urandom(300_000)
        file, name = self.make_temporary(content)
        os.fsync(file.fileno())
        self.crash_while_open(file)
        target = self.machines.base / "export"
        self.machines.run(1, "kvfs-admin", "export", self.machines.data(1), target)
        self.assertTrue((target / "p" / name).read_bytes() == content)
        self.assertEqual(sorted(os.listdir(target)), [".kvfsignore", "p"])

    def test_change_by_another_machine_loses_neither_content(self):
        for script, kept in (("echo theirs > {}", [b"theirs\n"]), ("rm {}", [])):
            file, name = self.make_temporary(b"ours")
            with file:
                self.machines.converge()
                self.on(2, script.format(name))
                self.machines.converge()
            self.assert_recovered_here_only(name, b"ours")
            for top in (self.here, self.there):
                eventually(lambda: self.assertEqual([path.read_bytes() for path in top.glob(name)], kept))

    def test_rewind_and_its_undo_keep_held_content_on_its_machine(self):
        time.sleep(1.5)  # history takes a moment after a pause
        before = self.on(1, "date -u +%FT%T.%3NZ").strip()
        file, name = self.make_temporary(b"secret")
        with file:
            output = self.on(1, f"kvfs rewind . --at {before}")
        self.assertIn(name, output)
        self.assert_recovered_here_only(name, b"secret")
        self.on(1, output.split("To undo this: ")[1].splitlines()[0])
        self.assert_recovered_here_only(name, b"secret")


if __name__ == "__main__":
    harness.main()
