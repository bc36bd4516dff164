"""The two SFTP set-ups of doc/guides/other-devices.md, with the lines that it gives."""

import re
import subprocess
import unittest
from pathlib import Path

import cluster_harness
import harness
import network
from ssh_server import SshServer

GUIDE = Path(harness.SOURCE, "doc/guides/other-devices.md").read_text()
PHONE = 1234


class Sftp(unittest.TestCase):
    def setUp(self):
        self.base = Path(cluster_harness.make_base())
        self.addCleanup(harness.tear_down, str(self.base))
        self.network = network.Network(2)
        self.addCleanup(self.network.close)
        # The path to a chroot must belong to root alone, as that of this private directory does.
        self.top = Path("/var/lib/sftp/kvfs")
        self.top.mkdir(parents=True)
        harness.run([harness.binary("kvfs"), "mount", "--data", self.base / "data", "-o", "allow_other",
                     self.top])
        self.addCleanup(harness.run, [harness.binary("kvfs"), "umount", "--force", self.top])
        (self.base / "photo").write_bytes(b"\xff\xd8" * 500_000)

    def start_server(self, configuration=""):
        self.server = SshServer(self, self.base / "ssh", self.network.on(1), self.network.address(1),
                                "Subsystem sftp internal-sftp\n" + configuration)

    def run_client(self, program, user, *words, **arguments):
        return harness.run([*self.network.on(2), self.server.bin / program, *words[:1],
                            f"{user}@{self.network.address(1)}", *words[1:]], check=False, cwd=self.base,
                           **arguments)

    def check_files_travel_but_no_shell(self, user):
        done = self.run_client("sftp", user, "-b-", input="put photo a\nrename a b\nget b back\n")
        self.assertEqual(done.returncode, 0, done.stdout)
        for copy in (self.top / "b", self.base / "back"):
            self.assertEqual(copy.read_bytes(), (self.base / "photo").read_bytes())
        self.assertNotIn("42", self.run_client("ssh", user, "-T", "echo $((6 * 7))",
                                               stdin=subprocess.DEVNULL).stdout)

    def test_key_without_a_shell(self):
        self.start_server()
        key = self.base / "ssh/user.pub"
        options = re.search(r"^    (restrict,.*)", GUIDE, re.M)[1].replace("/home/alice/kvfs", str(self.top))
        key.write_text(f"{options} {key.read_text()}")
        self.check_files_travel_but_no_shell("root")

    def test_confined_user(self):
        block = re.search(r"^    Match .*?\n\n", GUIDE, re.M | re.S)[0]
        self.start_server(block.replace("/srv/sftp", str(self.top.parent)))
        with open(self.base / "ssh/passwd", "a") as users:
            users.write(f"phone::{PHONE}:{PHONE}::/:/bin/sh\n")
        harness.run(["chown", str(PHONE), self.top])
        self.base.chmod(0o755)
        self.check_files_travel_but_no_shell("phone")
        self.assertIn("not found", self.run_client("sftp", "phone", "-b-", input="get /etc/passwd\n").stdout)


if __name__ == "__main__":
    harness.main()
