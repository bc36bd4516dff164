"""An ordinary user's mount beside AppArmor, and with an encrypted home. Scripts and files in a private
mount namespace stand in for AppArmor and systemd."""

import fcntl
import os
import struct
import unittest
from pathlib import Path

import harness
from harness import binary, run

NOBODY = 65534
# The stand-ins keep their state in $STATE, and report every unit as active.
SYSTEMD = {
    "systemctl": 'case $2 in is-enabled) test -e "$STATE/$3";; enable) touch "$STATE/$3";; esac',
    "systemd-run": 'echo "$HOME/.config"',
    "loginctl": 'case $* in show-user*) cat "$STATE/linger";;'
                ' *enable-linger*) echo yes > "$STATE/linger";; esac',
    "sync": "",
}


def write_script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def encrypt_with_fscrypt(directory):
    add_key, set_policy = 0xC0506617, 0x800C6613  # linux/fscrypt.h
    fd = os.open(directory, os.O_RDONLY)
    try:
        key = bytearray(struct.pack("=I36xI36x", 2, 64) + os.urandom(64))
        fcntl.ioctl(fd, add_key, key)
        fcntl.ioctl(fd, set_policy, bytes([2, 1, 4, 0, 0, 0, 0, 0]) + key[8:24])
    finally:
        os.close(fd)


@unittest.skipIf(harness.LOCAL, "nothing to test without kvfs")
class Surroundings(unittest.TestCase):
    def setUp(self):
        self.base = Path(harness.make_base())
        self.addCleanup(harness.tear_down, str(self.base))
        self.home, self.state, self.mnt = (self.own(self.base / name) for name in ("alice", "state", "mnt"))

    @staticmethod
    def own(directory):
        directory.mkdir(exist_ok=True)
        os.chown(directory, NOBODY, NOBODY)
        return directory

    def cover(self, *words):
        run(["mount", *words])
        self.addCleanup(run, ["umount", "-l", words[-1]])

    def kvfs(self, *words, code=0):
        environment = {"HOME": str(self.home), "STATE": str(self.state),
                       "PATH": f"{self.base}/bin:{os.environ['PATH']}"}
        done = run([binary("kvfs"), *words], check=False, cwd="/", env=environment, user=NOBODY, group=NOBODY,
                   extra_groups=[])
        self.assertEqual(done.returncode, code, done.stdout)
        return done.stdout

    def mount(self, place, code=0):
        return self.kvfs("mount", "--data", self.state / "data", place, code=code)


class AppArmor(Surroundings):
    def test_a_refused_mount_point_names_the_profile(self):
        write_script(self.base / "refuse", "echo 'fusermount3: mount failed: Permission denied' >&2; exit 1")
        self.cover("--bind", self.base / "refuse", "/usr/bin/fusermount3")
        (self.base / "etc/apparmor.d").mkdir(parents=True)
        (self.base / "etc/apparmor.d/fusermount3").touch()
        self.cover("-t", "overlay", "overlay", "-o", f"lowerdir={self.base}/etc:/etc", "/etc")
        for directory in ("/sys/module", "/srv", "/mnt"):
            self.cover("-t", "tmpfs", "tmpfs", directory)
        enabled = Path("/sys/module/apparmor/parameters/enabled")
        enabled.parent.mkdir(parents=True)
        outside, inside = self.own(Path("/srv/files")), self.own(Path("/mnt/files"))

        enabled.write_text("N\n")
        self.assertNotIn("AppArmor", self.mount(outside, code=1))
        enabled.write_text("Y\n")
        self.assertNotIn("AppArmor", self.mount(inside, code=1))
        said = self.mount(outside, code=1)
        self.assertIn("AppArmor's profile for fusermount3", said)
        self.assertIn('\n  mount fstype=fuse.kvfs -> "/srv/files/",\n  umount "/srv/files/",', said)


class Enabling(Surroundings):
    def setUp(self):
        super().setUp()
        (self.base / "bin").mkdir()
        for name, text in SYSTEMD.items():
            write_script(self.base / "bin" / name, text)
        self.cover("-t", "tmpfs", "tmpfs", "/run")
        Path("/run/systemd/system").mkdir(parents=True)
        self.linger = self.state / "linger"
        self.linger.write_text("no\n")
        self.linger.chmod(0o666)
        self.mount(self.mnt)

    def drop_ins(self):
        return list(self.home.glob(".config/systemd/user/*/enable.conf"))

    def test_a_plain_home_lingers_and_a_subdirectory_names_its_mount(self):
        run(["mkdir", self.mnt / "sub"], user=NOBODY, group=NOBODY)
        self.assertIn(f"{self.mnt} now stays mounted after logout", self.kvfs("enable", self.mnt / "sub"))
        self.assertEqual((self.linger.read_text(), len(self.drop_ins())), ("yes\n", 1))
        self.kvfs("disable", self.mnt / "typo", code=1)
        self.assertIn(f"{self.mnt} is no longer mounted at boot", self.kvfs("disable", self.mnt / "sub"))
        self.assertEqual(self.drop_ins(), [])

    def test_an_encrypted_home_is_mounted_at_login(self):
        for device, tool in (("home-alice", "systemd-homed"), ("_dev_sda3", "pam_mount")):
            self.cover("-t", "tmpfs", f"/dev/mapper/{device}", self.home)
            self.assertRegex(self.kvfs("enable", self.mnt), rf"from login to logout; .* encrypted \({tool}\)")
            self.assertEqual((self.linger.read_text(), len(self.drop_ins())), ("no\n", 1))

    def test_a_home_with_fscrypt_is_mounted_at_login(self):
        disk = harness.Image(str(self.base / "image"), str(self.base / "disk"), "ext4", 16, ["-O", "encrypt"])
        self.addCleanup(disk.close)
        self.home = self.own(self.base / "disk/alice")
        try:
            encrypt_with_fscrypt(self.home)
            (self.home / "file").touch()
        except OSError as error:
            self.skipTest(f"this kernel has no fscrypt: {error}")
        self.assertRegex(self.kvfs("enable", self.mnt), r"from login to logout; .* encrypted \(fscrypt\)")

    def test_lingering_with_an_encrypted_home_is_named(self):
        self.cover("-t", "tmpfs", "/dev/mapper/home-alice", self.home)
        self.linger.write_text("yes\n")
        self.assertRegex(self.kvfs("enable", self.mnt),
                         "not be mounted after a reboot: your home is encrypted .* `loginctl disable-linger`")


if __name__ == "__main__":
    harness.main()
