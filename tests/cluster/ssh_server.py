"""OpenSSH's server on a machine of a test network, with its defaults and one key that may log in."""

import os
import shutil
import subprocess
import unittest
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness

# sshd needs its user and its directory, which exist only where its package is installed.
START = ('mount -t tmpfs run /run; mkdir /run/sshd; mount --bind passwd /etc/passwd; '
         'exec "$0" -D -f "$PWD/sshd_config" -E "$PWD/sshd.log"')


class SshServer:
    """It sees the mounts that exist when it starts, and keeps them busy.

    `bin` has an ssh and an sftp that use the key, and nothing of the user's configuration."""

    def __init__(self, test, directory, on_machine, address, more_configuration=""):
        unpacked = Path(harness.SOURCE, "build/tools/sshd")
        program = unpacked if unpacked.exists() else shutil.which("sshd")
        if program is None:
            assert os.environ.get("CI") != "true", "there is no sshd, and CI=true allows no skipping"
            raise unittest.SkipTest("no sshd; packaging/check unpacks one")
        self.bin = directory / "bin"
        self.bin.mkdir(parents=True)
        for key in ("host", "user"):
            harness.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory / key])
        (directory / "passwd").write_text("root::0:0::/:/bin/sh\nsshd:*:199:65534::/run/sshd:/bin/false\n")
        (directory / "known").write_text(f"* {(directory / 'host.pub').read_text()}")
        (directory / "sshd_config").write_text(
            f"ListenAddress {address}\nHostKey {directory}/host\nPidFile none\nStrictModes no\n"
            f"AuthorizedKeysFile {directory}/user.pub\n{more_configuration}")
        (directory / "ssh_config").write_text(
            f"IdentityFile {directory}/user\nIdentityAgent none\nUserKnownHostsFile {directory}/known\n"
            "UpdateHostKeys no\n")
        for name in ("ssh", "sftp"):
            wrapper = self.bin / name
            wrapper.write_text(f'#!/bin/sh\nexec {shutil.which(name)} -F {directory}/ssh_config "$@"\n')
            wrapper.chmod(0o755)
        # In a PID namespace, so that its sessions end with it.
        server = subprocess.Popen([*on_machine, "unshare", "--mount", "--pid", "--kill-child", "sh", "-ec",
                                   START, program], cwd=directory)
        test.addCleanup(lambda: (server.kill(), server.wait()))
        log = directory / "sshd.log"
        harness.wait_for("sshd", lambda: log.exists() and "listening" in log.read_text())
