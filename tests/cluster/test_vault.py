"""The promises of doc/guides/vaults.md, on real mounts and real places."""

import json
import os
import shutil
import subprocess
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from harness import wait_for
from joined_machines import ENVIRONMENT, JoinedMachines, eventually
from ssh_server import SshServer


class VaultCase(unittest.TestCase):
    count = 1
    thin = ()

    def setUp(self):
        self.m = JoinedMachines(self.count, thin=self.thin)
        self.addCleanup(self.m.close)
        self.disk = self.m.base / "disk"
        self.disk.mkdir()
        self.directory = self.disk / "vault"
        self.place = str(self.directory)
        self.phrase = self.m.base / "phrase"
        self.recoveries = 0

    def kvfs(self, machine, *words, code=0):
        done = self.m.run(machine, "kvfs", *words, self.m.path(machine), code=code)
        return done.stdout + done.stderr

    def add(self, machine=1, code=0):
        return self.kvfs(machine, "vault", "add", "--phrase-file", self.phrase, self.place, code=code)

    def vault(self, machine=1):
        return json.loads(self.m.run(machine, "kvfs", "status", "--json", self.m.path(machine),
                                     code=None).stdout)["vaults"][0]

    def files(self):
        return {path: path.read_bytes() for path in self.directory.rglob("*") if path.is_file()}

    def size(self):
        return sum(map(len, self.files().values()))

    def largest(self):
        return max(self.files().items(), key=lambda file: len(file[1]))

    def recover(self, *words, code=0):
        done = self.m.run(1, "sh", "-c", 'exec kvfs recover "$@" <"$0"', self.phrase, self.place, *words,
                          code=code)
        return done.stdout + done.stderr

    def fill(self):
        self.m.shell(1, "", "mkdir letters; echo dear-aunt-agatha > letters/to-agatha; ln -s letters link;"
                            "ln letters/to-agatha twice; chmod 640 twice; head -c 5M /dev/urandom > large;"
                            "yes secret-recipe | head -c 300K > recipe")

    def assert_recovers(self, machine=1):
        self.recoveries += 1
        target = self.m.base / f"recovered{self.recoveries}"
        self.recover(target)
        self.assertEqual(harness.describe_tree(target, times=False),
                         harness.describe_tree(self.m.path(machine), times=False))

    def round_trip(self):
        self.fill()
        self.add()
        self.m.shell(1, "", "rm large; echo later > later")
        self.kvfs(1, "sync")
        self.kvfs(1, "vault", "check", "--tidy")
        self.assertLess(self.size(), 1 << 20)
        self.assert_recovers()


class OneMachine(VaultCase):
    def test_standalone_folder_gets_a_vault_and_comes_back(self):
        self.round_trip()
        self.assertIn("up to date", self.vault()["summary"])
        self.assertIn(f"vault {self.place}: up to date", self.kvfs(1, "status"))
        before = self.files()
        self.kvfs(1, "umount")
        self.phrase.write_text(self.phrase.read_text().upper().replace(" ", "\r\n"))
        output = self.recover("--trial")
        self.assertIn("every file can be recovered", output)
        self.assertRegex(output, r"has the changes of .+ up to .*\d")
        self.assertEqual(self.files(), before)

    def test_vault_has_no_name_no_content_and_no_ignored_file(self):
        self.fill()
        self.add()
        self.m.path(1, ".kvfsignore").write_text("*.private\n")
        self.kvfs(1, "sync")
        before = self.size()
        self.m.path(1, "diary.private").write_bytes(os.urandom(2 << 20))
        self.kvfs(1, "sync")
        self.assertLess(self.size() - before, 1 << 20)
        everything = b"".join(bytes(path.relative_to(self.disk)) + data
                              for path, data in self.files().items())
        for text in (b"agatha", b"letters", b"secret-recipe", self.m.path(1, "large").read_bytes()[:32]):
            self.assertNotIn(text, everything)
        words = self.phrase.read_bytes().strip()
        self.assertFalse([path for path in self.m.data(1).rglob("*")
                          if path.is_file() and words in path.read_bytes()])
        self.recover(self.m.base / "back")
        self.assertFalse((self.m.base / "back" / "diary.private").exists())

    def test_refusals_change_nothing(self):
        self.assertIn("--phrase-file", self.kvfs(1, "vault", "add", self.place, code=1))
        in_folder = self.m.shell(1, "", f"kvfs vault add {self.place}; :", code=1)
        self.assertIn("name it after the place", in_folder)
        self.place = str(self.m.path(1, "inside"))
        self.assertIn("lies in the folder", self.add(code=1))
        self.place = "me@nas"
        self.assertIn("no colon", self.add(code=1))
        self.place = str(self.disk / "unplugged" / "vault")
        self.add(code=1)
        (self.disk / "photo").touch()
        self.place = str(self.disk)
        self.assertIn("has other files", self.add(code=1))
        self.assertIn("standalone", self.kvfs(1, "status"))
        self.assertFalse(self.phrase.exists() or self.directory.exists())

    def test_terminal_has_to_type_the_phrase(self):
        near, far = os.openpty()
        command = subprocess.Popen(
            [*self.m.network.on(1), "kvfs", "vault", "add", self.place, self.m.path(1)],
            stdin=far, stdout=far, stderr=far, env={**os.environ, **ENVIRONMENT})
        self.addCleanup(lambda: (command.kill(), command.wait(), os.close(near)))
        os.close(far)

        def read_to_prompt():
            shown = ""
            while "Type the phrase" not in shown:
                shown += os.read(near, 4096).decode()
            return shown

        phrase = next(line for line in read_to_prompt().splitlines() if line.startswith("    "))
        os.write(near, b"yes\n")
        read_to_prompt()
        self.assertFalse(self.directory.exists())
        os.write(near, phrase.encode() + b"\n")
        self.assertEqual(command.wait(60), 0)
        self.phrase.write_text(phrase)
        self.recover("--trial")

    def test_altered_content_is_never_shown_and_is_uploaded_again(self):
        self.fill()
        self.add()
        path, data = self.largest()
        path.write_bytes(data[:3_000_000] + bytes(8) + data[3_000_008:])
        self.assertIn("./large cannot be recovered", self.recover("--trial", code=2))
        self.assertIn("large", self.recover(self.m.base / "partial", code=2))
        self.assertFalse((self.m.base / "partial" / "large").exists())
        self.assertIn("uploaded again", self.kvfs(1, "vault", "check", code=2))
        self.assert_recovers()

    def upload(self, name):
        """Returns the two log files of a new file's upload."""
        before = self.files().keys()
        self.m.shell(1, "", f"echo x > {name}")
        self.kvfs(1, "sync")
        return [path for path in self.files().keys() - before if path.parent.name == "log"]

    def test_trial_does_not_vouch_for_changes_in_an_upload_that_is_damaged_twice(self):
        self.add()
        uploads = [self.upload("first"), self.upload("second")]
        self.kvfs(1, "umount")
        for twins, code in zip(uploads, (2, 0)):  # the last one looks like an upload that was interrupted
            intact = {path: path.read_bytes() for path in twins}
            for damage in (lambda data: data[:-100],
                           lambda data: data[:-20] + bytes([data[-20] ^ 1]) + data[-19:]):
                twins[0].write_bytes(damage(intact[twins[0]]))
                self.assertIn("every file can be recovered", self.recover("--trial"))
                twins[1].write_bytes(damage(intact[twins[1]]))
                output = self.recover("--trial", code=code)
                self.assertIn("interrupted or damaged", output)
                self.assertNotIn("every file", output)
                for path, data in intact.items():
                    path.write_bytes(data)

    def test_saved_note_costs_little(self):
        self.fill()
        self.add()
        before = self.size()
        self.upload("note")
        self.assertLess(self.size() - before, 64 << 10)

    def test_sound_folder_passes_scrub_and_fsck(self):
        self.fill()
        self.add()
        self.kvfs(1, "scrub")
        self.kvfs(1, "umount")
        self.m.run(1, "kvfs-admin", "fsck", "--data", self.m.data(1))

    def test_deleted_files_are_reported_and_uploaded_again(self):
        self.fill()
        self.add()
        for doomed in (lambda: self.largest()[0].unlink(), (self.directory / "root").unlink,
                       lambda: shutil.rmtree(self.directory / "keys"),
                       lambda: shutil.rmtree(self.directory / "log")):
            doomed()
            self.assertIn("altered or gone", self.kvfs(1, "sync"))
            self.assert_recovers()

    def test_sync_repairs_altered_keys_and_root(self):
        self.fill()
        self.add()
        for path in (*(self.directory / "keys").iterdir(), self.directory / "root"):
            data = path.read_bytes()
            path.write_bytes(data[:-1] + bytes([data[-1] ^ 1]))
            self.assertIn("altered or gone", self.kvfs(1, "sync"))
            self.assertEqual(path.read_bytes(), data)
        self.assert_recovers()

    def test_copy_is_refused_until_the_original_is_gone(self):
        self.add()
        copy = self.disk / "copy"
        shutil.copytree(self.directory, copy)
        self.assertIn(f"kvfs vault remove {self.place}", self.kvfs(1, "vault", "add", copy, code=1))
        self.assertEqual(self.vault()["place"], self.place)
        self.directory.rename(self.disk / "away")
        self.kvfs(1, "vault", "add", copy)
        self.assertEqual(self.vault()["place"], str(copy))

    def test_phrase_is_not_written_into_another_vault(self):
        self.add()
        self.phrase = self.directory / "phrase"
        self.place = str(self.disk / "second")
        self.assertIn("nor in a vault", self.add(code=1))
        self.assertFalse(self.phrase.exists() or os.path.exists(self.place))

    def test_missing_disk_is_not_filled(self):
        self.add()
        self.directory.rename(self.disk / "away")
        self.directory.mkdir()
        self.fill()
        self.assertIn("not there", self.kvfs(1, "sync", code=2))
        self.assertEqual(os.listdir(self.directory), [])
        (self.disk / "away").rename(self.directory)
        self.kvfs(1, "sync")
        self.assert_recovers()

    def test_full_vault_needs_only_room(self):
        harness.run(["mount", "-t", "tmpfs", "-o", "size=2M", "tmpfs", self.disk])
        self.add()
        self.fill()
        self.assertIn("No space", self.kvfs(1, "sync", code=2))
        eventually(lambda: self.assertIn("Make room", " ".join(self.kvfs(1, "status", code=2).split())))
        self.recover("--trial")
        harness.run(["mount", "-o", "remount,size=30M", self.disk])
        wait_for("the upload", lambda: self.vault()["behind_changes"] == 0, 90)
        self.assert_recovers()

    def test_limit_pause_and_kill_in_an_upload(self):
        self.add()
        self.m.remount(1, "-o", "bwlimit=256K")
        self.fill()
        began = time.monotonic()
        wait_for("a part of a pack", lambda: self.size() > 600_000)
        self.assertLess(self.size(), (time.monotonic() - began + 2) * (256 << 10))
        self.kvfs(1, "pause")
        self.assertIn("paused", self.kvfs(1, "sync", code=2))
        paused = self.size()
        time.sleep(2.5)
        self.assertLessEqual(self.size(), paused + (256 << 10))
        self.kvfs(1, "resume")
        wait_for("the upload to go on", lambda: self.size() > paused + 600_000)
        harness.kill_all(str(self.m.data(1)))
        self.recover("--trial")
        eventually(lambda: self.m.remount(1, "-o", "bwlimit=1G"))
        self.kvfs(1, "sync")
        self.assert_recovers()

    def test_recovery_of_many_directories_and_links_reads_the_vault_once(self):
        self.m.path(1, "links").mkdir()
        for number in range(480):  # together more than the reader keeps in memory
            self.m.path(1, f"d{number}").mkdir()
            self.m.path(1, f"d{number}", "file").write_bytes(os.urandom((200 if number % 40 else 1200) << 10))
            os.link(self.m.path(1, f"d{number}", "file"), self.m.path(1, "links", str(number)))
        self.add()
        script = 'kvfs recover "$1" "$2" <"$0" >&2 && grep rchar /proc/$$/io'
        read = self.m.run(1, "sh", "-c", script, self.phrase, self.place, self.m.base / "back").stdout
        self.assertLess(int(read.split()[1]), 1.2 * self.size())

    def test_removed_vault_is_left_alone(self):
        self.add()
        self.kvfs(1, "vault", "remove", self.place)
        before = self.files()
        self.fill()
        self.assertNotIn("vault", self.kvfs(1, "sync"))
        self.assertEqual(self.files(), before)
        self.assertIn("phrase stays the same", self.add())
        self.assert_recovers()


class States(VaultCase):
    def test_earlier_state_and_a_part_of_it_are_recovered(self):
        self.fill()
        self.add()
        earlier = harness.describe_tree(self.m.path(1), times=False)
        listed = self.recover("--list").strip()
        wait_for("a later second", lambda: time.strftime("%F %T") > listed)
        self.m.shell(1, "", "rm -r letters; echo ransom > recipe")
        self.kvfs(1, "sync")
        self.recover("--at", listed, self.m.base / "earlier")
        self.assertEqual(harness.describe_tree(self.m.base / "earlier", times=False), earlier)

        part = self.m.base / "part"
        script = 'kvfs recover "$@" <"$0" >&2 && grep rchar /proc/$$/io'
        read = self.m.run(1, "sh", "-c", script, self.phrase, "--at", listed, "--only", "./letters/",
                          self.place, part).stdout
        self.assertEqual([str(path.relative_to(part)) for path in sorted(part.rglob("*"))],
                         ["letters", "letters/to-agatha"])
        self.assertLess(int(read.split()[1]), self.size() / 4)

        nowhere = self.m.base / "nowhere"
        self.assertIn("has no letters", self.recover("--only", "letters", nowhere, code=1))
        self.assertIn("empty", self.recover("--at", "", nowhere, code=1))
        self.assertIn("--list", self.recover("--at", "2 days ago", nowhere, code=1))
        self.assertFalse(nowhere.exists())

    def test_period_is_shown_and_named_where_content_is_erased(self):
        self.fill()
        self.add()
        self.assertEqual(self.vault()["keep_seconds"], 30 * 86400)
        self.assertIn("states since", self.kvfs(1, "status"))
        self.kvfs(1, "vault", "add", "--keep", "2 weeks", self.place)
        self.m.remount(1)
        self.assertEqual(self.vault()["keep_seconds"], 14 * 86400)
        for command in ("kvfs local take --yes recipe", "kvfs history --purge large"):
            self.assertIn("keeps earlier states of the folder for 14 days",
                          self.m.shell(1, "", command + " 2>&1"))

    def test_interrupted_recovery_goes_on_with_its_state(self):
        self.fill()
        self.m.shell(1, "", "mkdir a; for n in 1 2 3 4; do head -c 1M /dev/urandom > a/$n; done; ln a/1 a/0")
        self.add()
        state = harness.describe_tree(self.m.path(1), times=False)
        small = self.m.base / "small"
        small.mkdir()
        harness.run(["mount", "-t", "tmpfs", "-o", "size=3M", "tmpfs", small])
        target = small / "back"
        self.assertIn("the same command goes on", self.recover(target, code=1))
        self.m.shell(1, "", "rm -r a")
        self.kvfs(1, "sync")
        self.assertIn("another state or part", self.recover("--only", "large", target, code=1))
        harness.run(["mount", "-o", "remount,size=30M", small])
        self.recover(target)
        self.assertEqual(harness.describe_tree(target, times=False), state)
        self.assertIn("not empty", self.recover(target, code=1))

    def test_recovery_that_goes_on_keeps_what_the_user_has_changed(self):
        self.m.shell(1, "", "for n in 1 2 3 4; do head -c 1M /dev/urandom > $n; done; touch -d 2020-01-01 *")
        self.add()
        small = self.m.base / "small"
        small.mkdir()
        harness.run(["mount", "-t", "tmpfs", "-o", "size=3M", "tmpfs", small])
        self.recover(small, code=1)
        edited = next(small.glob("[1-4]"))
        edited.write_text("my work")
        harness.run(["mount", "-o", "remount,size=30M", small])
        self.assertIn("has changed", self.recover(small, code=2))
        self.assertEqual(edited.read_text(), "my work")
        self.assertEqual(sorted(os.listdir(small)), ["1", "2", "3", "4"])

    def test_tidying_frees_a_full_vault_whose_folder_fits_again(self):
        harness.run(["mount", "-t", "tmpfs", "-o", "size=15M", "tmpfs", self.disk])
        self.m.shell(1, "", "head -c 10M /dev/urandom > old")
        self.add()
        self.m.shell(1, "", "head -c 8M /dev/urandom > new")
        self.kvfs(1, "sync", code=2)
        self.m.path(1, "old").unlink()
        self.kvfs(1, "vault", "check", "--tidy")
        self.assert_recovers()

    def test_tidying_compacts_a_full_vault_whose_packs_are_half_deleted(self):
        harness.run(["mount", "-t", "tmpfs", "-o", "size=24M", "tmpfs", self.disk])
        self.m.shell(1, "", "for n in $(seq 84); do head -c 256K /dev/urandom > $n; done")
        self.add()
        self.m.shell(1, "", "rm $(seq 1 2 84); head -c 8M /dev/urandom > new")
        self.kvfs(1, "vault", "check", "--tidy")
        self.assert_recovers()

    def test_tidying_gives_up_nothing_for_a_folder_that_cannot_fit(self):
        harness.run(["mount", "-t", "tmpfs", "-o", "size=4M", "tmpfs", self.disk])
        self.m.shell(1, "", "head -c 1M /dev/urandom > thesis")
        self.add()
        self.m.shell(1, "", "kvfs pause; rm thesis; head -c 6M /dev/urandom > film; kvfs resume")
        self.assertIn("too large", self.kvfs(1, "vault", "check", "--tidy", code=2))
        self.recover(self.m.base / "back")
        self.assertEqual(os.listdir(self.m.base / "back"), ["thesis"])


class Damage(VaultCase):
    def test_lost_pack_costs_only_the_files_in_it(self):
        self.add()
        self.m.shell(1, "", "kvfs pause; for n in $(seq 24); do head -c 1M /dev/urandom > $n; done;"
                            "echo text > thesis; kvfs resume; kvfs sync")
        self.kvfs(1, "umount")
        self.largest()[0].unlink()
        target = self.m.base / "back"
        output = self.recover(target, code=2)
        missing = [number for number in range(1, 25) if not (target / str(number)).exists()]
        self.assertTrue((target / "thesis").exists())
        self.assertLessEqual(len(missing), 17)
        for number in missing:
            self.assertIn(f"{target}/{number} ", output)

    def test_file_that_may_not_be_read_is_not_taken_for_damage(self):
        self.add()
        self.kvfs(1, "umount")
        for path in (self.directory / "log").iterdir():
            path.chmod(0)
        done = self.m.run(1, "setpriv", "--bounding-set", "-all", "--inh-caps", "-all", "sh", "-c",
                          'exec kvfs recover --trial "$1" <"$0"', self.phrase, self.place, code=1)
        self.assertIn("Permission denied", done.stderr)

    def test_check_and_trial_read_the_disk(self):
        image = self.m.base / "image"
        harness.run(["truncate", "-s", "64M", image])
        harness.run(["mkfs.ext4", "-q", "-b", "4096", image])
        harness.run(["mount", "-o", "loop", image, self.disk])
        self.fill()
        self.add()
        sector = self.largest()[1][409_600:413_696]
        with open(image, "r+b") as disk:
            disk.seek(image.read_bytes().index(sector))
            disk.write(bytes(len(sector)))
        self.recover("--trial", code=2)
        self.assertIn("uploaded again", self.kvfs(1, "vault", "check", code=2))
        self.assert_recovers()


class Places(VaultCase):
    def require(self, program):
        if shutil.which(program) is None:
            assert os.environ.get("CI") != "true", f"there is no {program}, and CI=true allows no skipping"
            self.skipTest(f"no {program}")

    def test_ssh_account(self):
        self.start_ssh()
        place, self.place = self.place, f"sftp://root@127.0.0.1:2223{self.directory}"
        self.assertIn("Connection refused", self.add(code=1))
        self.place = place
        self.round_trip()

    def start_ssh(self, configuration=""):
        server = SshServer(self, self.m.base / "ssh", self.m.network.on(1), "127.0.0.1:2222",
                           "Subsystem sftp internal-sftp\n" + configuration)
        self.m.environment = {**ENVIRONMENT, "PATH": f"{server.bin}:{ENVIRONMENT['PATH']}"}
        self.m.remount(1)
        self.place = f"sftp://root@127.0.0.1:2222{self.directory}"
        return server

    def test_session_that_the_server_has_closed_is_renewed(self):
        self.start_ssh("ChannelTimeout session:*=1s\nUnusedConnectionTimeout 1s\n")
        self.add()
        search = ["pgrep", "-f", f"{self.m.base}/ssh/ssh_config"]
        wait_for("the session's end", lambda: subprocess.run(search, capture_output=True).returncode == 1)
        self.m.shell(1, "", "echo later > later")
        self.kvfs(1, "sync")

    def test_refused_login_and_changed_host_key_are_warnings(self):
        self.start_ssh()
        self.add()
        ssh = self.m.base / "ssh"
        for path, text, complaint in ((ssh / "user.pub", "", "Permission denied"),
                                      (ssh / "known", "* " + (ssh / "user.pub").read_text(), "Host key")):
            path.write_text(text)
            self.m.remount(1)
            eventually(lambda said=complaint: self.assertIn(said, self.kvfs(1, "status", code=2)))

    def test_recovery_on_a_terminal_lets_ssh_ask_about_the_host(self):
        self.start_ssh()
        self.add()
        self.kvfs(1, "umount")
        (self.m.base / "ssh" / "known").write_text("")
        self.assertIn("Host key", self.recover("--trial", code=1))
        near, far = os.openpty()
        command = subprocess.Popen(
            [*self.m.network.on(1), "setsid", "--ctty", "--wait", "sh", "-c",
             'exec kvfs recover --trial "$1" <"$0"', self.phrase, self.place],
            stdin=far, stdout=far, stderr=far, env={**os.environ, **self.m.environment})
        self.addCleanup(lambda: (command.kill(), command.wait(), os.close(near)))
        os.close(far)
        shown = b""
        while b"continue connecting" not in shown:
            shown += os.read(near, 4096)
        os.write(near, b"yes\n")
        self.assertEqual(command.wait(60), 0)

    def test_recovery_waits_through_an_outage(self):
        self.fill()
        server = self.start_ssh()
        self.add()
        self.kvfs(1, "umount")
        ssh = server.bin / "ssh"
        ssh.rename(server.bin / "real")
        ssh.write_text(f"""#!/bin/bash
            cd {server.bin}
            if mkdir first; then
                ./real "$@" <&0 | {{ stdbuf -o0 head -c 2000000; kill $$; }} &
                exec >/dev/null; wait
            fi
            if mkdir second || mkdir third; then echo Network is unreachable >&2; exit 255; fi
            exec ./real "$@"\n""")
        ssh.chmod(0o755)
        self.recover(self.m.base / "back")
        self.assertTrue((server.bin / "third").exists())
        self.assertEqual((self.m.base / "back" / "large").stat().st_size, 5 << 20)

    def test_exfat(self):
        self.require("mount.exfat-fuse")
        image = self.m.base / "image"
        harness.run(["truncate", "-s", "64M", image])
        harness.run(["mkfs.exfat", image])
        harness.run(["mount", "-t", "exfat-fuse", "-o", "loop", image, self.disk])
        self.round_trip()

    def test_rclone_mount(self):
        self.require("rclone")
        remote = self.m.base / "remote"
        remote.mkdir()
        rclone = subprocess.Popen(["rclone", "mount", "--config", "/dev/null", "--cache-dir",
                                   self.m.base / "cache", remote, self.disk])
        self.addCleanup(lambda: (rclone.kill(), rclone.wait()))
        wait_for("rclone", lambda: os.path.ismount(self.disk))
        self.round_trip()


class NeverTogether(VaultCase):
    count = 2

    def setUp(self):
        super().setUp()
        self.fill()
        for machine in (1, 2):
            self.add(machine)
        self.m.separate()

    def exchange(self):
        for machine in (1, 2, 1, 2):
            self.kvfs(machine, "sync")

    def test_changes_and_conflicts_arrive(self):
        for machine in (1, 2):
            self.m.shell(machine, "", "echo $M > own$M; head -c 400K /dev/urandom > recipe")
        self.assertIn("from a vault", self.kvfs(1, "sync"))
        self.exchange()
        self.m.check_one_tree()
        self.assertEqual([len(self.m.conflicts(machine)) for machine in (1, 2)], [1, 1])
        self.assertEqual([one["last_visit_millis"] > 0 for one in self.vault()["machines"]], [True, True])
        self.assert_recovers()

    def test_check_fails_for_an_upload_of_the_other_machine_that_is_of_no_use(self):
        self.kvfs(2, "pause")
        before = self.files().keys()
        self.m.shell(1, "", "echo 1 > note; kvfs sync")
        lost = self.files().keys() - before
        self.m.shell(1, "", "echo 2 > later; kvfs sync")
        self.kvfs(1, "umount")
        for path in lost:
            path.unlink()
        self.kvfs(2, "resume")
        self.recover("--trial", code=2)
        output = self.kvfs(2, "vault", "check", code=2)
        self.assertIn("missing or damaged", output)
        self.assertNotIn("uploaded again", output)

    def test_store_from_a_backup_syncs_again(self):
        backup = self.m.base / "backup"
        self.kvfs(2, "umount")
        harness.run(["cp", "-a", self.m.data(2), backup])
        self.m.remount(2)
        self.m.shell(1, "", "rm large; echo 1 > new")
        for _ in range(3):
            self.exchange()
            time.sleep(1)  # lets the machines settle what the other has reported
        for machine in (1, 2, 1, 2):
            self.kvfs(machine, "vault", "check", "--tidy")
        self.kvfs(2, "umount")
        shutil.rmtree(self.m.data(2))
        backup.rename(self.m.data(2))
        self.m.remount(2)
        self.m.shell(2, "", "echo 1 > since")
        eventually(self.exchange)
        self.m.check_one_tree()
        self.assertTrue(self.m.path(2, "new").exists() and self.m.path(1, "since").exists())
        self.assert_recovers()

    def test_replaced_vault_has_to_be_removed_first(self):
        self.kvfs(1, "pause")
        self.kvfs(2, "vault", "remove", self.place)
        shutil.rmtree(self.directory)
        self.phrase.unlink()
        self.add(2)
        self.kvfs(1, "resume")
        self.assertIn(f"kvfs vault remove {self.place}", self.add(code=1))
        self.kvfs(1, "vault", "remove", self.place)
        self.add()
        self.assert_recovers()

    def test_place_on_another_kvfs_mount_is_refused(self):
        self.place = str(self.m.path(2, "vault"))
        self.assertIn("lies on a kvfs mount", self.add(code=1))
        self.assertFalse(os.path.exists(self.place))

    def test_programs_get_events(self):
        watcher = subprocess.Popen(["inotifywait", "-t", "60", "-e", "close_write", self.m.path(2, "recipe")],
                                   stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        self.addCleanup(lambda: (watcher.kill(), watcher.communicate()))
        while b"established" not in watcher.stderr.readline():
            self.assertIsNone(watcher.poll())
        self.m.shell(1, "", "echo more >> recipe")
        self.exchange()
        self.assertEqual(watcher.wait(), 0)

    def test_removed_machine_gets_nothing_new_and_keeps_its_confirmed_work(self):
        self.m.shell(2, "", "echo work > confirmed")
        self.kvfs(2, "sync")
        self.kvfs(1, "remove", "--force", "2")
        self.m.shell(1, "", "test -e confirmed; echo later > secret")
        self.kvfs(1, "sync")
        self.assertIn("removed this machine", self.kvfs(2, "sync", code=2))
        self.assertFalse(self.m.path(2, "secret").exists())
        self.assert_recovers()


class Rebuilt(VaultCase):
    count = 2

    def test_status_warns_until_the_vault_is_added_again(self):
        self.fill()
        self.add(2)
        self.m.converge()
        peers = self.m.data(2) / "kvfs.peers"
        wait_for("the list of peers", lambda: peers.exists() and "=" in peers.read_text())
        self.assertIn(f"kvfs vault add {self.place}", self.kvfs(2, "rebuild"))
        before = self.files()
        self.m.shell(2, "", "echo later > later")
        self.assertIn("since `kvfs rebuild`", self.kvfs(2, "sync", code=2))
        eventually(lambda: self.assertIn("since `kvfs rebuild`", self.kvfs(2, "status", code=2)))
        self.assertEqual(self.files(), before)
        self.assertIn("phrase stays the same", self.add(2))
        self.m.converge()
        self.assert_recovers(2)

    def test_vault_is_remembered_although_its_note_is_lost(self):
        self.add(2)
        peers = self.m.data(2) / "kvfs.peers"
        wait_for("the list of peers", lambda: peers.exists() and "=" in peers.read_text())
        self.m.remount(2)  # moves the note to a table
        self.kvfs(2, "umount")
        for path in (*self.m.data(2).glob("*.sst"), *self.m.data(2).glob("[0-9]*.log")):
            path.write_bytes(bytes(path.stat().st_size))
        self.assertIn(f"kvfs vault add {self.place}", self.kvfs(2, "rebuild", "--data", self.m.data(2)))
        self.assertEqual(self.vault(2)["place"], self.place)


class Thin(VaultCase):
    count = 2
    thin = (2,)

    def test_thin_machine_is_refused(self):
        self.assertIn("only a cache", self.add(2, code=1))
        self.assertFalse(self.directory.exists() or self.phrase.exists())


if __name__ == "__main__":
    harness.main()
