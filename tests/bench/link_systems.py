"""The systems of link_bench.py: three machines, of which the first is behind a slow link.

Besides what side_by_side.py asks of a system, each has `far`, the same directory on the third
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
import network  # noqa: E402

MACHINES = (1, 2, 3)
QUIET = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}


class SlowNetwork(network.Network):
    """Delays packets in user space with VDE's wirefilter, since not every kernel has netem."""

    def __init__(self, round_trip_millis, work):
        super().__init__(len(MACHINES))
        self.filters = []
        if round_trip_millis == 0:
            return
        switch = self.on(0)
        for command in ("link add remote type bridge", "link set remote up", "link set p1 master remote",
                        "tuntap add near mode tap", "link set near master br0 up",
                        "tuntap add far mode tap", "link set far master remote up"):
            run(*switch, "ip", *command.split())
        hub = work / "hub"
        for command in (["vde_switch", "--hub", "--tap", "far", "--sock", hub],
                        ["wirefilter", "-v", f"{hub}:tap://near", "-d", str(round_trip_millis / 2)]):
            self.filters.append(subprocess.Popen([*switch, *command], stdin=subprocess.PIPE, **QUIET))
            wait_until((hub / "ctl").exists, "the hub is up")
        ping = [*self.on(1), "ping", "-c1", "-W1", self.address(3)]
        wait_until(lambda: subprocess.run(ping, **QUIET).returncode == 0, "the slow link is up")

    def close(self):
        for process in self.filters:
            process.kill()
            process.wait()
        self.filters = []
        super().close()


class ThreeMachines:
    def __init__(self, work, round_trip_millis):
        self.work, self.round_trip_millis = work / self.name, round_trip_millis
        self.mount, self.far = self.directory(1), self.directory(3)
        self.network = None

    def directory(self, machine):
        return self.work / f"files{machine}"

    def up(self):
        for machine in MACHINES:
            self.directory(machine).mkdir(parents=True)
        self.network = SlowNetwork(self.round_trip_millis, self.work)
        self.start()
        (self.mount / "ready").touch()
        wait_until((self.far / "ready").exists, f"{self.name} syncs", 40)

    def down(self):
        self.stop()
        if self.network:
            self.network.close()
        shutil.rmtree(self.work, ignore_errors=True)


class LocalFirst(ThreeMachines):
    name = "local-first"

    def command(self, machine):
        join = ["--join", f"{self.network.address(3)}:7101"] if machine != 3 else []
        return [*self.network.on(machine), BINARIES / "kvfs", "mount", self.directory(machine),
                "--data", self.work / f"data{machine}", "--listen", f"{self.network.address(machine)}:7101",
                "--insecure", "-o", "local_first", *join]

    def admin(self, machine, *words):
        return subprocess.run([*self.network.on(machine), BINARIES / "kvfs-admin", *words, "--data",
                               self.work / f"data{machine}"], stdout=subprocess.PIPE, text=True)

    def status(self, machine):
        return json.loads(self.admin(machine, "status", "--json").stdout)

    def start(self):
        for machine in reversed(MACHINES):
            run(*self.command(machine), stdout=subprocess.DEVNULL)
            wait_until(lambda machine=machine: self.status(machine)["journal"]["mode"] == "local",
                       "the machine has a full copy", 120)
            self.drain()

    def drain(self):
        wait_until(lambda: self.admin(3, "wait-converged").returncode == 0, "the replicas agree", 600)

    def again(self):
        return f"{BINARIES}/kvfs umount {self.mount} && {' '.join(map(str, self.command(1)))}"

    def pids(self):
        return [self.status(machine)["process"]["pid"] for machine in MACHINES]

    def stop(self):
        for machine in MACHINES:
            if is_mounted(self.directory(machine)):
                run(BINARIES / "kvfs", "umount", self.directory(machine), **QUIET)


class Syncthing(ThreeMachines):
    """It has the shortest watcher delay that it allows, and contacts no outside service."""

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
        return [*self.network.on(machine), "syncthing", *words, "--home", self.work / f"home{machine}"]

    def start(self):
        ids = {}
        for machine in MACHINES:
            run(*self.syncthing(machine, "generate", "--no-default-folder"), **QUIET)
            ids[machine] = run(*self.syncthing(machine, "serve", "--device-id"), stdout=subprocess.PIPE,
                               text=True).stdout.strip()
        self.processes = []
        for machine in MACHINES:
            (self.directory(machine) / ".stfolder").mkdir()
            (self.work / f"home{machine}/config.xml").write_text(self.configuration(machine, ids))
            self.processes.append(subprocess.Popen(
                self.syncthing(machine, "serve", "--no-browser", "--no-restart", "--no-upgrade"),
                start_new_session=True, **QUIET))

    def drain(self):
        def count(directory):
            return sum(len(names) + len(files) for _, names, files in os.walk(directory))

        def is_level():
            time.sleep(0.5)
            return len({count(self.directory(machine)) for machine in MACHINES}) == 1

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
