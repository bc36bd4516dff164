"""An emulated machine made from the image of make_image, driven through its serial port."""

import base64
import os
import shlex
import socket
import subprocess
from pathlib import Path

IMAGES = Path(os.environ["KVFS_VM"])
# Emulation on a busy host is slow; no test depends on this limit.
PATIENCE_SECONDS = 600
END_OF_OUTPUT = "-- exit code "


def star_network(directory, count):
    """Returns QEMU's arguments for each machine. The first holds a hub; links are Unix sockets."""
    def link(name, near, far):
        return ["-netdev", f"dgram,id={name},local.type=unix,local.path={directory}/{near},"
                           f"remote.type=unix,remote.path={directory}/{far}"]

    machines = [["-netdev", "hubport,id=lan,hubid=0"]]
    for i in range(1, count):
        machines[0] += [*link(f"link{i}", f"hub{i}", f"leaf{i}"),
                        "-netdev", f"hubport,id=port{i},hubid=0,netdev=link{i}"]
        machines.append(link("lan", f"leaf{i}", f"hub{i}"))
    return [[*words, "-device", f"virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:00:{i + 1:02x}"]
            for i, words in enumerate(machines)]


class Guest:
    """A machine with kvfs in /usr/local and one ordinary user."""

    def __init__(self, directory, name, user, network=()):
        self.name, self.user = name, user
        self.console = IMAGES / f"{name}.log"
        self.console.write_text("")
        self._disk = f"{directory}/{name}.qcow2"
        self._network = network
        self._qemu = self._shell = None
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", IMAGES / "root.img",
                        self._disk], check=True)

    def boot(self):
        ours, theirs = socket.socketpair()
        with ours, theirs:
            self._qemu = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", "qemu-system-x86_64", "-nodefaults", "-display", "none",
                 "-accel", "tcg", "-cpu", "Westmere", "-m", "1536", "-no-reboot", "-device", "virtio-rng-pci",
                 "-kernel", IMAGES / "vmlinuz", "-initrd", IMAGES / "initrd.img", "-append",
                 "root=/dev/vda console=ttyS0 net.ifnames=0 mitigations=off no_timer_check panic=-1",
                 "-drive", f"if=virtio,file={self._disk},discard=on",
                 "-drive", f"if=virtio,file={IMAGES}/kvfs.tar,format=raw,readonly=on",
                 "-chardev", f"file,id=console,path={self.console},append=on", "-serial", "chardev:console",
                 "-chardev", f"socket,id=shell,fd={theirs.fileno()}", "-serial", "chardev:shell",
                 *self._network], stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])
            ours.settimeout(PATIENCE_SECONDS)
            self._shell = ours.makefile("rwb")
        self._read_until("ready")

    def install(self, uid, address=None):
        self.root(f"""tar -xf /dev/vdb -C / --keep-directory-symlink
                      echo {self.name} > /etc/hostname; hostname {self.name}
                      useradd --create-home --shell /bin/bash --uid {uid} {self.user}
                      systemd-sysusers kvfsd.conf""")
        if address:
            self.write("/etc/systemd/network/lan.network",
                       f"[Match]\nName=eth0\n[Network]\nAddress={address}/24")
            self.root("systemctl enable --now systemd-networkd; /lib/systemd/systemd-networkd-wait-online")
        self.root("sync")

    def write(self, path, text):
        self.root(f"printf '%s\\n' {shlex.quote(text)} | install -D -m 644 /dev/stdin {path}")

    def try_as_root(self, script):
        """Returns the exit code and the output."""
        encoded = base64.b64encode(script.encode()).decode()
        self._send(f'bash -ec "$(echo {encoded} | base64 -d)" </dev/null >/run/output 2>&1; '
                   f'printf "\\n{END_OF_OUTPUT}$?\\n" | cat /run/output -')
        output, code = self._read_until(END_OF_OUTPUT)
        return int(code), output.strip()

    def root(self, script):
        code, output = self.try_as_root(script)
        if code != 0:
            raise AssertionError(f"{self.name}: `{script}` exited with {code}:\n{output}")
        return output

    def run(self, script):
        """Runs a script in a login session of the user. The output has the manual's home directory."""
        code, output = self.try_as_root(f"runuser -l {self.user} -c {shlex.quote('set -e; ' + script)}")
        return code, output.replace(f"/home/{self.user}", "/root")

    def shut_down(self):
        self._send("systemctl reboot")
        self._qemu.wait(PATIENCE_SECONDS)
        self._shell.close()

    def cut_power(self):
        """Drops all that the machine has not written to its disk."""
        if self._qemu is not None:
            self._qemu.kill()
            self._qemu.wait()
            self._shell.close()

    def _send(self, line):
        self._shell.write(line.encode() + b"\n")
        self._shell.flush()

    def _read_until(self, mark):
        """Returns the text before the line that starts with `mark`, and the rest of that line."""
        before = ""
        while not (line := self._shell.readline().decode(errors="replace")).startswith(mark):
            if not line:
                raise AssertionError(f"{self.name} has stopped; see {self.console}\n{before}")
            before += line
        return before, line.removeprefix(mark)
