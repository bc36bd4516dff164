"""Programs read what was written, also through mappings, after a crash and after a merge."""

import contextlib
import json
import mmap
import os
import shutil
import signal
import subprocess
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually


class OnAMount:
    """A subclass sets the number of machines."""

    def setUp(self):
        self.machines = JoinedMachines(self.count)
        self.addCleanup(self.machines.close)
        self.top = self.machines.path(1)

    def on(self, machine, script):
        return self.machines.shell(machine, "", script)

    def test_copy_has_what_was_stored_through_a_mapping(self):
        content = bytes(1 << 20) + b"x" * (1 << 20)
        for script in ("cp f ../f", "tar -cS f | tar -xC ..", "cp --sparse=always --reflink=never f ../f"):
            with open(self.top / "f", "w+b") as file:
                file.truncate(len(content))
                with mmap.mmap(file.fileno(), 0) as mapping:
                    mapping[1 << 20:] = content[1 << 20:]
                    self.on(1, script)
            self.assertEqual((self.top.parent / "f").read_bytes().count(b"x"), 1 << 20, script)
            self.on(1, "rm f ../f")

    def test_file_that_is_renamed_before_its_close_survives_a_crash(self):
        self.on(1, "echo old > f; sync f")
        daemon = json.loads((self.machines.data(1) / "kvfs.run").read_text())["pid"]
        with contextlib.suppress(OSError), open(self.top / "new", "wb", buffering=0) as file:
            file.write(b"new\n")
            os.rename(self.top / "new", self.top / "f")
            os.kill(daemon, signal.SIGKILL)
            harness.wait_for("the daemon to end", lambda: harness.has_ended(daemon))
        eventually(lambda: self.assertEqual(self.on(1, "stat -f . > /dev/null; cat f"), "new\n"))

    def test_backup_reads_a_moment(self):
        self.on(1, """mkdir d; head -c 300K /dev/urandom > d/f; ln d/f d/link; ln -s f d/symlink
                   truncate -s 1T d/sparse; echo end >> d/sparse; setfattr -n user.a -v b d/f; sync d/f
                   for block in 3 40; do
                     dd if=/dev/urandom of=d/f bs=4K count=1 seek=$block conv=notrunc,fsync status=none
                   done; kvfs-admin backup . ../backups --name one; kvfs-admin restore ../backups ../one""")
        self.assertEqual(os.listdir(self.top), ["d"], "it has taken a snapshot")
        self.on(1, "cmp d/f ../one/d/symlink; test ../one/d/f -ef ../one/d/link")
        self.assertEqual(self.on(1, "cd ../one/d; tail -c 4 sparse; getfattr --only-values -n user.a f"),
                         "end\nb")
        again = json.loads(self.on(1, "kvfs-admin backup . ../backups --name two --json"))
        self.assertEqual((again["entries"], again["read_bytes"]), (6, 0))

    def test_earlier_version_has_the_blocks_that_were_written_in_place(self):
        overwrite = "dd if=/dev/urandom of=f bs=4K count=1 seek=3 conv=notrunc,fsync status=none"
        self.on(1, f"head -c 300K /dev/urandom > f; sync f; {overwrite}; cp f ../then")
        time.sleep(1.2)  # a pause makes a moment
        then = time.time()
        self.on(1, f"{overwrite}; kvfs history f --print --at @{then:.6f} | cmp - ../then")

    def test_rewind_of_the_root_follows_what_has_changed(self):
        self.on(1, """
            mkdir -p quiet/deep born moved/to linked/too mode/of; (cd quiet/deep; seq 200 | xargs touch)
            echo 1 > born/f; mv born/f moved/to; echo 1 > h; ln h linked/too/h; sleep 2""")
        before = harness.describe_tree(self.top, times=False)
        then = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        self.on(1, "sleep 2; echo 2 > moved/to/f; echo 2 > h; chmod 700 mode/of")
        counts = json.loads(self.on(1, f"kvfs rewind . --at {then} --json"))
        self.assertEqual(harness.describe_tree(self.top, times=False), before)
        self.assertLess(counts["unchanged"], 20)

    def test_status_names_a_damaged_table(self):
        self.on(1, "for i in $(seq 300); do head -c 3000 /dev/urandom > f$i; done")
        self.machines.remount(1)
        self.machines.run(1, "kvfs", "umount", self.top)
        table = max(self.machines.data(1).glob("*.sst"), key=lambda path: path.stat().st_size)
        with open(table, "r+b") as file:
            file.seek(table.stat().st_size // 2)
            file.write(b"rot!")
        # The place of the damage decides whether the mount meets it as it starts.
        mounted = self.machines.run(1, "kvfs", "mount", "--data", self.machines.data(1), self.top, code=None)
        said = mounted.stderr
        if mounted.returncode == 0:
            self.on(1, "kvfs-admin scrub --data ../data || cat * > /dev/null || :")
            said = self.machines.shell(1, "", "kvfs status .", code=2)
        self.assertIn(table.name, said)


class Standalone(OnAMount, unittest.TestCase):
    count = 1


class LocalFirst(OnAMount, unittest.TestCase):
    count = 2

    def test_directory_that_a_merge_brings_back_is_usable(self):
        self.on(1, "mkdir d; echo 1 > d/old")
        self.machines.converge()
        with open(self.top / "d/old"):  # so that the kernel keeps the directory
            with self.machines.apart():
                shutil.rmtree(self.top / "d")
                self.on(2, "echo work > d/new")
            eventually(lambda: self.on(1, "test -d d"))
        eventually(lambda: self.assertEqual(self.on(1, "ls d; cat d/new"), "new\nwork\n"))
        self.assertEqual(self.on(1, "chmod 700 d; touch d/more; stat -c %a d; rm -r d"), "700\n")

    def test_file_that_is_opened_read_and_closed_has_one_version(self):
        versions = [b"a" * (600 << 10), b"b" * (200 << 10)]
        for number, content in enumerate(versions):
            (self.machines.base / str(number)).write_bytes(content)
        self.on(2, "cp ../../0 f")
        self.machines.converge()
        script = "for i in $(seq 100); do cp ../../1 f; sleep .03; cp ../../0 f; sleep .03; done"
        seen = set()
        with subprocess.Popen(["sh", "-ec", script], cwd=self.machines.path(2)) as writer:
            while writer.poll() is None:
                with open(self.top / "f", "rb", buffering=0) as file:
                    seen.add(file.read(1 << 20))
        self.assertEqual({(content.count(b"a"), len(content)) for content in seen},
                         {(600 << 10, 600 << 10), (0, 200 << 10)})

    def test_verify_compares_the_files(self):
        self.on(1, "mkdir d; echo 1 > d/f; ln d/f g; head -c 300K /dev/urandom > large")
        with self.machines.apart():
            for machine in (1, 2):
                self.on(machine, "echo $M > d/f; mkdir both; touch both/$M")

        def check():
            said = self.on(1, "kvfs-admin verify --data ../data --json")
            self.assertEqual(json.loads(said)["trees"],
                             {"equal": [1, 2], "different": [], "skipped": [], "errors": []})
        eventually(check)

    def test_local_file_is_there_as_soon_as_its_directory_is_united(self):
        self.on(1, "echo .env > .kvfsignore")
        with self.machines.apart():
            for machine in (1, 2):
                self.on(machine, "mkdir d; touch d/$M; echo $M > d/.env")
            self.machines.network.heal()
            united = set()
            deadline = time.monotonic() + 60
            while united != {1, 2}:
                self.assertLess(time.monotonic(), deadline)
                for machine in (1, 2):
                    names = os.listdir(self.machines.path(machine, "d"))
                    if {"1", "2"} <= set(names):
                        self.assertIn(".env", names)
                        united.add(machine)

    def assert_lists(self, directory, names):
        for _ in range(3):  # so that the kernel ends up with the listing and the attributes
            self.assertEqual(sorted(os.listdir(directory)), names.split())

    def test_program_that_stands_in_a_united_directory_keeps_its_local_files(self):
        self.on(1, "echo '*.env' > .kvfsignore")
        inside = {}
        with self.machines.apart():
            for machine in (1, 2):
                self.on(machine, "mkdir d; touch d/$M; echo $M > d/old.env")
                inside[machine] = os.open(self.machines.path(machine, "d"), os.O_RDONLY)
                self.addCleanup(os.close, inside[machine])
        for machine, directory in inside.items():
            by_path = self.machines.path(machine, "d")
            self.assert_lists(by_path, "1 2 old.env")
            self.assertEqual(sorted(os.listdir(directory)), ["1", "2", "old.env"])
            os.close(os.open("made.env", os.O_CREAT | os.O_EXCL, dir_fd=directory))
            self.assert_lists(by_path, "1 2 made.env old.env")
            os.rename("old.env", "new.env", src_dir_fd=directory, dst_dir_fd=directory)
            self.assert_lists(by_path, "1 2 made.env new.env")
            os.close(os.open(f"shared{machine}", os.O_CREAT | os.O_EXCL, dir_fd=directory))
            self.assert_lists(by_path, f"1 2 made.env new.env shared{machine}")
            os.unlink(f"shared{machine}", dir_fd=directory)
            self.machines.converge()
            self.assert_lists(by_path, "1 2 made.env new.env")
            os.unlink("made.env", dir_fd=directory)
            self.assertEqual(self.on(machine, "ls d; cat d/new.env"), f"1\n2\nnew.env\n{machine}\n")

    def test_close_stores_each_overwrite_that_write_has_accepted(self):
        self.on(1, "kvfs history --keep off .; head -c 40M /dev/urandom > f")
        self.machines.remount(1, "--capacity=256M")
        self.machines.separate()
        self.on(1, "head -c 256M /dev/urandom > filler || :; truncate -s -4M filler; sync filler")
        with open(self.top / "f", "r+b", buffering=0) as file, contextlib.suppress(OSError):
            for offset in range(0, 40 << 20, 128 << 10):
                os.pwrite(file.fileno(), os.urandom(4096), offset)

    def chunks_on_first(self):
        checked = self.machines.run(1, "kvfs-admin", "fsck", self.top, "--json", code=None)
        return json.loads(checked.stdout or "{}").get("chunks")

    def test_sync_waits_until_the_other_machine_can_read_the_change(self):
        for machine in (1, 2):
            self.on(machine, "kvfs history --keep off .")
        self.on(1, "head -c 3M /dev/urandom > f")
        self.machines.converge()
        self.machines.remount(2, "-o", "bwlimit=500K")
        self.machines.converge()
        self.machines.separate()
        self.on(2, "echo more >> f")
        self.on(1, "echo short > f")
        eventually(lambda: self.assertEqual(self.chunks_on_first(), 0))
        self.machines.network.heal()
        eventually(lambda: self.on(2, "kvfs sync ."))
        self.machines.network.partition([1], [2])
        self.assertEqual(self.on(1, "cat f* | wc -c"), f"{(3 << 20) + 11}\n")


if __name__ == "__main__":
    harness.main()
