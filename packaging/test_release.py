"""Follows the README with the tarball of packaging/release, as ordinary users of two bare roots.

KVFS_ROOTS may name two root filesystems with fuse3, such as debootstrap makes of other releases. They
are changed. KVFS_TARBALL may name a tarball, which runs under qemu-user if it is for ARM64."""

import os
import re
import shutil
import subprocess
import sys
import time
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "tests" / "cluster"))

import cluster_harness  # noqa: E402
import harness  # noqa: E402
import network  # noqa: E402
from joined_machines import eventually  # noqa: E402

USER = 1000
PLACE = "/home/me/some where"


def copy_programs(root, *names):
    for name in names:
        program = shutil.which(name)
        needed = re.findall(r"/\S+", harness.run(["ldd", program], check=False).stdout)
        for source, target in ((program, f"/bin/{name}"), *zip(needed, needed)):
            copy = root / target.lstrip("/")
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, copy)


class Release(unittest.TestCase):
    def setUp(self):
        self.base = Path(cluster_harness.make_base())
        self.addCleanup(harness.tear_down, str(self.base))
        self.tarball = os.environ.get("KVFS_TARBALL") or self.make_tarball()
        self.network = network.Network(2)
        self.addCleanup(self.network.close)
        given = os.environ.get("KVFS_ROOTS", "").split()
        self.roots = {machine: self.make_root(machine, given and given[machine - 1]) for machine in (1, 2)}

    def make_tarball(self):
        out = self.base / "dist"
        harness.run([HERE / "release", "--only-tarball", "--from", Path(harness.BIN).resolve().parent, out])
        harness.run(["sha256sum", "--check", "SHA256SUMS"], cwd=out)
        (tarball,) = out.glob("*.tar.gz")
        return tarball

    def make_root(self, machine, given):
        root = self.base / f"root{machine}"
        root.mkdir()
        harness.run(["mount", *(["--bind", given] if given else ["-t", "tmpfs", "-o", "mode=755", "root"]),
                     root])
        self.addCleanup(harness.run, ["umount", "--lazy", root])
        self.addCleanup(harness.run, ["fuser", "--kill", "--ismountpoint", "--mount", root / "home"],
                        check=False)
        if not given:
            copy_programs(root, "sh", "readlink", "fusermount3")
            (root / "bin/fusermount3").chmod(0o4755)
        for name in ("dev", "proc", "etc", "home"):
            (root / name).mkdir(exist_ok=True)
        harness.run(["sh", "-ec", "mount --rbind /dev dev; mount -t proc proc proc; "
                     "mount -t tmpfs -o mode=755 home home; ln -sf /proc/self/mounts etc/mtab"], cwd=root)
        with open(root / "etc/passwd", "a") as users:
            users.write(f"me:x:{USER}:{USER}::/home/me:/bin/sh\n")
        place = root / PLACE[1:]
        place.mkdir(parents=True)
        harness.run(["tar", "-xf", self.tarball, "--strip-components=1", "-C", place])
        if "aarch64" in str(self.tarball) and os.uname().machine != "aarch64":
            copy_programs(root, "qemu-aarch64")
            harness.run(["sed", "-i", "s/^exec /exec qemu-aarch64 /", *place.glob("bin/kvfs*")])
        (root / "home/me/Documents").mkdir()
        (root / f"home/me/Documents/from{machine}").write_text(f"{machine}\n")
        harness.run(["chown", "-R", f"{USER}:{USER}", root / "home/me"])
        return root

    def shell(self, machine, script):
        return harness.run([*self.network.on(machine), shutil.which("chroot"), f"--userspec={USER}:{USER}",
                            self.roots[machine], "/bin/sh", "-ec", script], stderr=subprocess.STDOUT,
                           env={"HOME": "/home/me", "PATH": f"{PLACE}/bin:/usr/bin:/bin"}).stdout

    def test_two_folders_become_one(self):
        began = time.monotonic()
        self.shell(1, "kvfs adopt ~/Documents")
        token = re.search(r"kvfs1_\S+", self.shell(1, "kvfs invite ~/Documents"))[0]
        self.shell(2, f"kvfs join {token} ~/Documents --adopt")
        for machine in (1, 2):
            eventually(lambda: self.shell(machine, "cd ~/Documents; read a < from1; read b < from2; "
                                                   "test $a$b = 12"))
        harness.log(f"one synced folder after {time.monotonic() - began:.1f} s")
        self.assertIn("up to date", self.shell(1, "kvfs sync; kvfs-admin fsck; kvfs status"))
        if "KVFS_TARBALL" not in os.environ:
            (record,) = (self.roots[1] / "home/me/.local/share/kvfs-stores").iterdir()
            pids = harness.run(["fuser", record / "kvfs.log"], stderr=subprocess.DEVNULL).stdout.split()
            libraries = re.findall(r" (/.*\.so.*)", Path(f"/proc/{pids[0]}/maps").read_text())
            self.assertTrue(libraries)
            self.assertEqual([path for path in libraries if PLACE not in path], [])
            self.shell(1, f"cd '{PLACE}'/share/doc/kvfs/libraries; test -s LGPL-2.1 -a -s libc.so.6.source")
        self.shell(2, "kvfs leave ~/Documents; read a < ~/Documents/from1")
        self.shell(1, "kvfs umount ~/Documents")


if __name__ == "__main__":
    harness.main()
