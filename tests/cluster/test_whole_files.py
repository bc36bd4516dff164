"""Other machines see a file as its writer has finished it."""

import contextlib
import fcntl
import os
import subprocess
import threading
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually


class SteadyWriter:
    """Overwrites a file, and goes on writing until the end of the `with` block: as fast as a download, or
    as slowly as a log."""

    def __init__(self, path, mode="wb", is_slow=False):
        self.piece = b"new" * (1 if is_slow else 20_000)
        self.times = [time.monotonic()]
        self.file = path.open(mode, buffering=0)
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.write)

    def write(self):
        while not self.stop.wait(0.05):
            self.file.write(self.piece)
            self.times.append(time.monotonic())

    def may_have_paused(self):
        times = [*self.times, time.monotonic()]
        pieces = (1 << 20) // len(self.piece) + 1  # so many must come within 5 s
        return (any(later - earlier > 2 for earlier, later in zip(times, times[1:]))
                or any(later - earlier > 4 for earlier, later in zip(times, times[pieces:])))

    def __enter__(self):
        self.file.write(b"new")
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()
        self.file.close()


class TwoMachines(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)
        self.here, self.there = (self.machines.path(machine, "f") for machine in (1, 2))

    def assert_arrives(self, content):
        eventually(lambda: self.assertTrue(self.there.read_bytes() == content))

    def test_old_version_stays_if_the_link_drops_during_an_overwrite(self):
        old, new = os.urandom(1 << 20), os.urandom(12 << 20)
        self.here.write_bytes(old)
        self.assert_arrives(old)
        self.machines.network.limit_rate(1, "4mbit")
        self.here.write_bytes(new)
        for _ in range(20):
            time.sleep(0.1)
            self.assertTrue(self.there.read_bytes() == old)
        self.machines.separate()
        self.assertTrue(self.there.read_bytes() == old)
        self.machines.network.limit_rate(1, "1gbit")
        self.machines.converge()
        self.assert_arrives(new)

    def test_new_file_has_no_name_until_it_is_whole_and_a_note_overtakes_it(self):
        self.machines.converge()
        self.machines.network.limit_rate(1, "4mbit")
        began = time.monotonic()
        with self.here.open("wb", buffering=0) as file:
            file.write(os.urandom(20 << 20))  # which takes 40 s to arrive
            self.machines.path(1, "note").write_bytes(b"note")
            if time.monotonic() - began < 4:  # else a busy machine may have made it a pause
                harness.wait_for("the note", self.machines.path(2, "note").exists)
                self.assertFalse(self.there.exists())
        self.machines.network.limit_rate(1, "1gbit")
        harness.wait_for("the file", self.there.exists)
        self.assertTrue(self.there.read_bytes() == self.here.read_bytes())

    def test_closed_files_keep_their_order(self):
        self.machines.shell(1, "", "mkdir d")
        script = "for i in $(seq 60); do head -c 200000 /dev/urandom > $i; touch $i.done; done"
        writer = threading.Thread(target=self.machines.shell, args=(1, "d", script))
        writer.start()
        self.addCleanup(writer.join)
        for number in range(1, 61):
            harness.wait_for("the mark", self.machines.path(2, f"d/{number}.done").exists)
            self.assertEqual(len(self.machines.path(2, f"d/{number}").read_bytes()), 200_000)

    def test_sync_and_a_pause_show_a_file_that_stays_open(self):
        self.here.write_bytes(b"old")
        self.assert_arrives(b"old")
        with self.here.open("wb", buffering=0) as file:
            file.write(b"synced")
            self.machines.shell(1, "", "kvfs sync .")
            self.assertEqual(self.there.read_bytes(), b"synced")
            file.truncate(0)
            os.pwrite(file.fileno(), b"paused", 0)
            self.assert_arrives(b"paused")

    def test_close_of_a_duplicate_shows_no_half_file(self):
        self.here.write_bytes(b"old")
        self.assert_arrives(b"old")
        with self.here.open("wb", buffering=0) as file:
            for number in range(10):
                began = time.monotonic()
                file.write(b"new")
                os.close(os.dup(file.fileno()))
                self.machines.path(1, str(number)).mkdir()
                harness.wait_for("the later change", self.machines.path(2, str(number)).exists)
                shown = self.there.read_bytes()
                if time.monotonic() - began > 2:  # a busy machine has made it a pause
                    break
                self.assertEqual(shown, b"old")
        self.assert_arrives(self.here.read_bytes())

    def test_other_commands_show_no_half_file(self):
        self.machines.shell(1, "", "mkdir other; echo 1 | tee f > other/x")
        time.sleep(1.5)  # history takes a moment after a pause
        before = self.machines.shell(1, "", "date -u +%FT%T.%3NZ").strip()
        commands = ("touch f", "kvfs snapshot . whole", "kvfs clone other cloned",
                    "kvfs-admin backup . ../backup --name whole",
                    *(f"kvfs {words} $PWD 2>&1 | grep 'is in use by'"
                      for words in ("umount", "mount --replace", "leave")),
                    f"echo 2 > other/x; kvfs rewind other --at {before}")
        for number, command in enumerate(commands):
            with self.subTest(command):
                self.here.write_bytes(b"old")
                self.assert_arrives(b"old")
                with SteadyWriter(self.here) as writer:
                    self.machines.shell(1, "", f"{command}; mkdir {number}")
                    harness.wait_for("the later change", self.machines.path(2, str(number)).exists)
                    shown = self.there.read_bytes()
                    if not writer.may_have_paused():  # as on a busy machine
                        self.assertEqual(shown, b"old")
                self.assert_arrives(self.here.read_bytes())
        self.machines.converge()
        copies = [self.machines.path(machine, ".snapshots/whole/f").read_bytes() for machine in (1, 2)]
        self.assertRegex(copies[0], b"^(new)+$")
        self.assertEqual(copies[1], copies[0])

    def test_backup_has_what_this_machine_shows_and_a_vault_what_the_other_does(self):
        self.here.write_bytes(b"old")
        self.assert_arrives(b"old")
        top = self.machines.base
        (top / "disk").mkdir()
        self.machines.shell(1, "", f"kvfs vault add --phrase-file {top}/phrase {top}/disk/vault .")
        with SteadyWriter(self.here) as writer, SteadyWriter(self.machines.path(1, "recording")):
            self.machines.shell(1, "", f"kvfs-admin backup . {top}/backup; kvfs vault check .; mkdir later;"
                                f"kvfs recover {top}/disk/vault {top}/recovered < {top}/phrase")
            harness.wait_for("the later change", self.machines.path(2, "later").exists)
            shown = self.there.read_bytes()
            has_paused = writer.may_have_paused()  # as on a busy machine
        self.machines.shell(1, "", f"kvfs-admin restore {top}/backup {top}/restored")
        for name in ("f", "recording"):
            self.assertRegex((top / "restored" / name).read_bytes(), b"^(new)+$")
        if not has_paused:
            self.assertEqual([shown, (top / "recovered" / "f").read_bytes()], [b"old"] * 2)

    def test_file_that_is_not_emptied_shows_as_it_is_written(self):
        self.here.write_bytes(b"old")
        self.assert_arrives(b"old")
        with SteadyWriter(self.here, "r+b"):
            eventually(lambda: self.assertRegex(self.there.read_bytes(), b"^(new)+$"))

    def test_new_file_shows_while_it_grows_slowly(self):
        with SteadyWriter(self.here, is_slow=True):
            eventually(lambda: self.assertRegex(self.there.read_bytes(), b"^(new)+$"))

    def test_log_of_a_second_run_shows_while_it_grows_slowly(self):
        self.here.write_bytes(b"old")
        self.assert_arrives(b"old")
        with SteadyWriter(self.here, is_slow=True):
            eventually(lambda: self.assertRegex(self.there.read_bytes(), b"^(new)+$"))

    def test_new_file_for_appending_shows_as_it_is_written(self):
        with SteadyWriter(self.here, "ab"):
            eventually(lambda: self.assertRegex(self.there.read_bytes(), b"^(new)+$"), 20)

    def test_edit_of_a_file_that_the_other_machine_has_deleted_or_replaced_is_kept(self):
        scripts = {"deleted": "rm $f", "replaced": "echo theirs > $f~; mv $f~ $f"}
        modes = ("r+b", "ab", "wb")
        names = [f"{fate}-{mode}" for fate in scripts for mode in modes]
        self.machines.shell(1, "", f"echo base | tee {' '.join(names)}")
        with contextlib.ExitStack() as stack:
            with self.machines.apart():
                files = {name: stack.enter_context(self.machines.path(1, name).open(name.split("-")[1], 0))
                         for name in names}
                for name in names:
                    self.machines.shell(2, "", f"f={name}; {scripts[name.split('-')[0]]}")
            for name, file in files.items():
                file.write(f"work in {name}".encode())
                os.fsync(file.fileno())
        self.machines.converge()
        for machine in self.machines.all:
            contents = b"\n".join(path.read_bytes() for path in self.machines.path(machine).iterdir())
            self.assertEqual([name for name in names if f"work in {name}".encode() not in contents], [])
            self.assertEqual(contents.count(b"theirs"), len(modes))

    def test_next_holder_of_a_lock_reads_what_was_written_under_it(self):
        self.here.write_bytes(b"old")
        self.assert_arrives(b"old")
        with self.here.open("wb", buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.write(b"new")
            fcntl.flock(file, fcntl.LOCK_UN)
            self.assertEqual(self.machines.shell(2, "", "flock f cat f"), "new")

    def test_close_write_waits_for_the_close(self):
        with subprocess.Popen(["inotifywait", "-m", "-e", "close_write", "--format=%f", self.there.parent],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as watcher:
            self.addCleanup(watcher.kill)
            try:
                self.assertIn("Watches established.\n", [watcher.stdout.readline() for _ in range(2)])
                with self.here.open("wb", buffering=0) as file:
                    file.write(b"part")
                    os.fsync(file.fileno())
                    self.assert_arrives(b"part")
                    self.machines.path(1, "other").write_bytes(b"x")
                    self.assertEqual(watcher.stdout.readline(), "other\n")
                self.assertEqual(watcher.stdout.readline(), "f\n")
            finally:
                watcher.terminate()

    def test_office_locks_leave_no_copy_but_documents_do(self):
        with self.machines.apart():
            for machine in self.machines.all:
                self.machines.shell(machine, "", "echo $M | tee '.~lock.a.odt#' '~$b.docx'; "
                                    "seq $M 999 > '~$large'")
        self.assertEqual(len(self.machines.conflicts(1)), 1)
        self.machines.shell(2, "", "rm '.~lock.a.odt#' '~$b.docx'")
        self.machines.converge()
        self.assertEqual([name[:7] for name in os.listdir(self.machines.path(1))], ["~$large"] * 2)


if __name__ == "__main__":
    harness.main()
