"""packaging/quickstart, without its build, in a copy of this machine's root (see test_packages.py)."""

import os
import shlex
import shutil
import subprocess
import tempfile
import unittest

from test_packages import HERE, Machine  # first: it puts harness on the path

import harness

QUICKSTART = "/var/lib/kvfs-debs/test/packaging/quickstart"
# Each prints the output of a shell command, in one of the two kinds of machine that tests get.
IN_PRIVATE_MACHINE = """
import private_machine, subprocess, sys
private_machine.hide_installed_programs("/")
subprocess.run(["bash", "-c", sys.argv[1]])
"""
IN_COPY = """
import os, subprocess, sys, test_packages
for name in ("disk", "root", "test"):
    os.makedirs(f"/tmp/copy/{name}")
os.remove("/var/lib/kvfs-debs/entered")  # or the new copy would seem to be up already
machine = test_packages.Machine("/tmp/copy", "none")
assert machine.is_up("none")
print(machine.run("bash", "-c", sys.argv[1], stderr=subprocess.DEVNULL).stdout, end="")
machine.end()
"""


class Quickstart(unittest.TestCase):
    build = os.path.dirname(os.path.abspath(harness.BIN))

    def setUp(self):
        directory = tempfile.mkdtemp(prefix="kvfs-quickstart.", dir="/var/tmp")
        self.addCleanup(shutil.rmtree, directory)
        for name in ("disk", "root", "test/build"):
            os.makedirs(f"{directory}/{name}")
        shutil.copytree(HERE, f"{directory}/test/packaging")
        self.sources = f"{directory}/test"
        os.symlink(self.build, f"{directory}/test/build/release")
        with open(f"{directory}/test/packaging/lib.sh", "a") as file:
            file.write("build_preset() { :; }\nneed_packages() { :; }\n")

    def start_machine(self):
        """It gets a copy of the sources as they are now."""
        self.machine = Machine(os.path.dirname(self.sources), "systemd")
        self.addCleanup(self.machine.end)
        if not self.machine.is_up("systemd"):
            self.skipTest("no systemd in a namespace here")
        if self.machine.run("test", "-d", self.build, "-a", "-d", HERE).returncode != 0:
            self.skipTest("the sources or the build are not on the root filesystem")
        self.shell("mkdir /var/lib/kvfs && mount -t tmpfs store /var/lib/kvfs")

    def shell(self, command):
        done = self.machine.run("env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root",
                                "bash", "-ec", command)
        self.assertEqual(done.returncode, 0, f"{command}\n{done.stdout}")
        return done.stdout

    def python(self, directory, program, argument):
        return self.shell(shlex.join(["env", "-C", f"{HERE}/../{directory}", "python3", "-Bc", program,
                                      argument]))

    def test_installs_what_the_manual_uses_and_removes_it_again(self):
        self.start_machine()
        path = "'/srv/my files'"
        unit = f'"$(systemd-escape --path --template=kvfs@.service {path})"'
        self.shell(f"{QUICKSTART} {path} && echo kept > {path}/file")
        self.assertIn("mounted already", self.shell(f"{QUICKSTART} {path}"))
        self.shell("man -w kvfs kvfsd kvfs-admin; id kvfs; cd /usr/local; "
                   "ls share/bash-completion/completions/kvfs lib/systemd/user/kvfs@.service")
        if shutil.which("zsh"):
            self.shell("zsh -fc 'autoload +X _kvfs'")
        self.shell(f"cd /etc/kvfs/mounts; mkdir -p srv; echo 'KVFS_MOUNT=-o trash=1' > .{path}.conf")
        self.shell(f"systemctl enable --now {unit}; systemctl is-active {unit}")
        self.shell(f"kvfs enable {path}; systemctl restart {unit}")
        self.assertEqual(self.shell(f"cat {path}/file"), "kept\n")
        self.assertEqual(self.shell("kvfs-admin config get trash"), "24 hours\n")
        self.shell(f"{QUICKSTART} --down; ! mountpoint {path}; test -e /var/lib/kvfs/FORMAT")
        self.assertEqual(self.shell("find /usr/local/{bin,lib/systemd,share} /usr/sbin /etc/systemd "
                                    "-name '*kvfs*'"), "")

    def test_down_finds_a_folder_whose_store_is_not_the_default_one(self):
        self.start_machine()
        self.shell(f"{QUICKSTART} /srv/first; kvfs umount /srv/first")
        store = "/var/lib/kvfs-stores/srv-second"
        self.assertIn(f"its data lies in {store}\n", self.shell(f"{QUICKSTART} /srv/second"))
        self.assertIn(f"still in {store};", self.shell(f"echo kept > /srv/second/file; {QUICKSTART} --down"))
        self.assertEqual(self.shell("findmnt -t fuse.kvfs || ls /usr/local/bin/kvfs* 2>/dev/null || :"), "")
        self.assertEqual(self.shell(f"{QUICKSTART} /srv/second >/dev/null 2>&1; cat /srv/second/file"),
                         "kept\n")

    def test_down_changes_nothing_while_kvfs_serves_anything_else(self):
        self.start_machine()
        self.shell(f"{QUICKSTART} /srv/files; mkdir '/srv/my notes'; kvfs mount '/srv/my notes'")
        self.assertIn("\n  /srv/my notes\n", self.shell(f"! {QUICKSTART} --down"))
        self.shell("kvfs umount '/srv/my notes'; systemctl start kvfsd")
        self.assertIn("the service kvfsd runs", self.shell(f"! {QUICKSTART} --down"))
        self.assertIn("  /srv/files\n", self.shell(f"! {QUICKSTART} --down /srv/mistyped"))
        self.shell("mountpoint /srv/files; kvfs status /srv/files; systemctl stop kvfsd")
        self.assertIn("removed kvfs", self.shell(f"{QUICKSTART} --down"))

    def test_down_strands_no_adopted_folder_and_takes_no_mistyped_one(self):
        self.start_machine()
        self.shell(f"mkdir /srv/empty; {QUICKSTART} --down /srv/empty; test -d /srv/empty")
        self.shell(f"mkdir /srv/real /srv/Bücher; ln -s real /srv/link; {QUICKSTART} /srv/link")
        self.shell("echo kept > /srv/Bücher/file; kvfs adopt /srv/Bücher")
        self.assertIn("serves:\n  /srv/Bücher\n", self.shell(f"! {QUICKSTART} --down"))
        self.shell("kvfs umount /srv/Bücher")
        self.assertIn("at boot:\n  /srv/Bücher\n", self.shell(f"! {QUICKSTART} --down"))
        self.shell("kvfs mount /srv/Bücher; kvfs leave /srv/Bücher; kvfs umount /srv/real")
        self.assertIn("folder is /srv/link", self.shell(f"! {QUICKSTART} --down /srv/empty"))
        self.assertIn("'/srv/link' mounts it again", self.shell(f"{QUICKSTART} --down"))
        self.shell("grep kept /srv/Bücher/file; test -d /srv/empty")

    def test_down_stops_a_cluster_and_keeps_its_data(self):
        self.start_machine()
        self.shell(f"{QUICKSTART} --nodes 3 /srv/files; echo kept > /srv/files/file")
        self.assertIn("--nodes 3 '/srv/files' mounts it again", self.shell(f"{QUICKSTART} --down"))
        self.assertEqual(self.shell("findmnt -t fuse.kvfs || pgrep kvfsd || :"), "")
        self.shell(f"{QUICKSTART} --nodes 3 /srv/files; grep kept /srv/files/file")

    def test_other_tests_see_nothing_of_the_quickstart(self):
        self.start_machine()
        self.shell(f"{QUICKSTART}; kvfs enable ~/kvfs")
        programs = "find /var/lib /usr/local/bin /usr/sbin -maxdepth 1 -name '*kvfs*' ! -name kvfs-debs"
        on_mounts = f"{programs}; findmnt -t fuse.kvfs; find /run/systemd /etc/kvfs -mindepth 1"
        in_copy = f"{programs}; find /etc/systemd /usr/local/{{lib/systemd,share}} -name '*kvfs*'; ls ~/kvfs"
        for traces in (on_mounts, in_copy):
            self.assertIn("kvfs", self.shell(f"set +e; {traces}; :"))
        self.assertEqual(self.python("tests/fuse", IN_PRIVATE_MACHINE, on_mounts), "")
        self.assertEqual(self.python("packaging", IN_COPY, in_copy), "")
        self.shell("kvfs status ~/kvfs")

    def test_adopt_enables_the_folder_and_leave_undoes_that(self):
        self.start_machine()
        self.shell(f"{QUICKSTART} /srv/files; mkdir /srv/a /srv/b /srv/c; echo kept > /srv/a/file")
        self.assertIn("is mounted at boot", self.shell("kvfs adopt /srv/a"))
        self.shell("systemctl is-enabled kvfs@srv-a; systemctl restart kvfs@srv-a; test -s /srv/a/file")
        self.shell("kvfs leave /srv/a; ! systemctl is-enabled kvfs@srv-a && test -s /srv/a/file")
        self.assertIn("after a reboot", self.shell("kvfs adopt --no-enable /srv/b"))
        self.assertIn("after a reboot", self.shell("unshare --net kvfs adopt /srv/c"))
        self.shell("! systemctl is-enabled kvfs@srv-b kvfs@srv-c")

    def test_tarball_beside_the_sources_is_used_in_place_of_a_build(self):
        shutil.copy(f"{HERE}/../CMakeLists.txt", self.sources)
        os.unlink(f"{self.sources}/build/release")
        subprocess.run([f"{HERE}/release", "--only-tarball", "--from", self.build, self.sources], check=True)
        self.start_machine()
        self.shell(f"{QUICKSTART} /srv/files && echo kept > /srv/files/file; man -w kvfs")
        self.shell("test -x /usr/local/libexec/kvfs")
        self.shell("kvfs enable /srv/files; systemctl restart kvfs@srv-files; test -x /sbin/mount.kvfs")
        self.assertEqual(self.shell("cat /srv/files/file"), "kept\n")
        self.shell(f"{QUICKSTART} --down; test -e /etc/kvfs/kvfsd.toml")
        self.assertEqual(self.shell("find /usr/local/{bin,lib*,share} /usr/sbin -name '*kvfs*'"), "")
        self.assertIn("does not match", self.shell(f"cd {os.path.dirname(QUICKSTART)}/..; "
                                                   f"echo >> kvfs-*.tar.gz; ! {QUICKSTART} /srv/files"))


if __name__ == "__main__":
    harness.require_mounting()
    unittest.main(verbosity=2)
