"""The systems of the sync benchmarks: several machines, of which the first is behind a slow link.

Besides what side_by_side.py asks of a system, each has `far`, the same directory on the last
machine, and `drain()`, which returns when no background work is left."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

from side_by_side import BINARIES, ROOT, is_mounted, run, wait_until

sys.path.insert(0, str(ROOT / "tests/cluster"))
from slow_network import QUIET, SlowNetwork  # noqa: E402


class Machines:
    def __init__(self, work, round_trip_millis, count=3):
        self.machines, self.last = range(1, count + 1), count
        self.work, self.round_trip_millis = work / self.name, round_trip_millis
        self.mount, self.far = self.directory(1), self.directory(count)
        self.network = None
        self.peers_processor = None  # if set, all machines but the first run on it

    def directory(self, machine):
        return self.work / f"files{machine}"

    def on(self, machine):
        is_pinned = self.peers_processor is not None and machine != 1
        return [*self.network.on(machine), *(("taskset", "-c", self.peers_processor) if is_pinned else ())]

    def up(self, before_joining=lambda: None):
        """Starts the last machine, calls `before_joining`, and has the others join."""
        for machine in self.machines:
            self.directory(machine).mkdir(parents=True)
        self.network = SlowNetwork(self.round_trip_millis, self.work, self.last)
        self.start(before_joining)
        (self.mount / "ready").touch()
        self.push()
        wait_until((self.far / "ready").exists, f"{self.name} syncs", 600)

    def push(self):
        """Sends the first machine's changes, if the system does not do that by itself."""

    def down(self):
        self.stop()
        if self.network:
            self.network.close()
        shutil.rmtree(self.work, ignore_errors=True)


class LocalFirst(Machines):
    name = "local-first"

    def command(self, machine, words=("mount",)):
        return [*self.on(machine), BINARIES / "kvfs", *words, self.directory(machine),
                "--data", self.work / f"data{machine}"]

    def admin(self, machine, *words):
        return subprocess.run([*self.network.on(machine), BINARIES / "kvfs-admin", *words, "--data",
                               self.work / f"data{machine}"], stdout=subprocess.PIPE, text=True)

    def status(self, machine):
        return json.loads(self.admin(machine, "status", "--json").stdout)

    def start(self, before_joining):
        run(*self.command(self.last), **QUIET)
        before_joining()
        for machine in reversed(self.machines[:-1]):
            token = run(*self.network.on(self.last), BINARIES / "kvfs", "invite", self.far,
                        stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True).stdout.strip()
            run(*self.command(machine, ("join", token)), **QUIET)

    def drain(self):
        wait_until(lambda: self.admin(self.last, "wait-converged").returncode == 0, "the replicas agree", 600)

    def again(self):
        return f"{BINARIES}/kvfs umount {self.mount} && {' '.join(map(str, self.command(1)))}"

    def pids(self):
        return [self.status(machine)["process"]["pid"] for machine in self.machines]

    def stop(self):
        for machine in self.machines:
            if is_mounted(self.directory(machine)):
                run(BINARIES / "kvfs", "umount", self.directory(machine), **QUIET)


class Pinned(LocalFirst):
    """The last machine is thin, and has pinned all files."""

    def start(self, before_joining):
        super().start(before_joining)
        kvfs = [*self.on(self.last), BINARIES / "kvfs"]
        run(*kvfs, "pin", self.far, **QUIET)
        shrink = [*kvfs, "cache", self.far, "--size=1G"]
        wait_until(lambda: subprocess.run(shrink, **QUIET).returncode == 0, "the last machine is thin")
        self.drain()


class Rsync(Machines):
    """Runs `rsync -a` to a daemon on the last machine whenever push() is called. It does not encrypt."""

    name = "rsync"
    daemon = None

    def start(self, before_joining):
        before_joining()
        configuration = self.work / "rsyncd.conf"
        configuration.write_text(f"reverse lookup = no\n[far]\npath = {self.far}\nread only = no\nuid = 0\n")
        self.daemon = subprocess.Popen([*self.on(self.last), "rsync", "--daemon", "--no-detach", "--config",
                                        configuration], stdin=subprocess.DEVNULL, **QUIET)
        self.remote = f"{self.network.address(self.last)}::far/"
        pull = [*self.on(1), "rsync", "-a", self.remote, self.mount]
        wait_until(lambda: subprocess.run(pull, **QUIET).returncode == 0, "rsync has copied", 600)

    def push(self):
        run(*self.on(1), "rsync", "-a", "--modify-window=-1", f"{self.mount}/", self.remote)

    def stop(self):
        if self.daemon:
            self.daemon.kill()
            self.daemon.wait()


class Syncthing(Machines):
    """Version 2. It has a watcher delay of 1 s, and contacts no outside service."""

    name = "Syncthing"
    OFF = ("globalAnnounceEnabled", "localAnnounceEnabled", "relaysEnabled", "natEnabled",
           "crashReportingEnabled")
    processes = ()

    def configuration(self, machine, ids):
        def address(number):
            return f"tcp://{self.network.address(number)}:22000"

        options = {**dict.fromkeys(self.OFF, "false"), "urAccepted": -1, "autoUpgradeIntervalH": 0,
                   "stunKeepaliveStartS": 0, "reconnectionIntervalS": 5, "listenAddress": address(machine)}
        return "\n".join([
            '<configuration version="36">',
            f'<folder id="bench" path="{self.directory(machine)}"',
            'fsWatcherEnabled="true" fsWatcherDelayS="1">',
            *(f'<device id="{device}"/>' for device in ids.values()), "</folder>",
            # Two devices that dial each other at once can both hang in the handshake.
            *(f'<device id="{device}"><address>{address(number) if number < machine else "dynamic"}'
              "</address></device>"
              for number, device in ids.items()),
            '<gui enabled="false"/><options>', *(f"<{key}>{value}</{key}>" for key, value in options.items()),
            "</options></configuration>"])

    def syncthing(self, machine, *words):
        return [*self.on(machine), "syncthing", *words, "--home", self.work / f"home{machine}"]

    def start(self, before_joining):
        before_joining()
        ids = {}
        for machine in self.machines:
            run(*self.syncthing(machine, "generate"), **QUIET)
            ids[machine] = run(*self.syncthing(machine, "device-id"), stdout=subprocess.PIPE,
                               text=True).stdout.strip()
        self.processes = []
        for machine in self.machines:
            (self.directory(machine) / ".stfolder").mkdir()
            (self.work / f"home{machine}/config.xml").write_text(self.configuration(machine, ids))
            self.processes.append(subprocess.Popen(
                self.syncthing(machine, "serve", "--no-browser", "--no-restart", "--no-upgrade"),
                start_new_session=True, **QUIET))

    def pids(self):
        """Returns the workers, each of which is the child of a monitor process."""
        return [int(run("pgrep", "-P", str(process.pid), stdout=subprocess.PIPE).stdout)
                for process in self.processes]

    def drain(self):
        def count(directory):
            return sum(len(names) + len(files) for _, names, files in os.walk(directory))

        def is_level():
            time.sleep(0.5)
            return len({count(self.directory(machine)) for machine in self.machines}) == 1

        wait_until(is_level, "all machines have as many files", 600)

    def stop(self):
        for process in self.processes:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        self.processes = ()


def cpu_seconds(pid):
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def peak_memory_mib(pid):
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) / 1024
