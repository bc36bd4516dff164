#!/usr/bin/env python3
"""Times a vault against restic, both over SFTP with a round trip of 20 ms.

    KVFS_BIN=BIN_DIRECTORY vault_bench.py [--files 10000] [--mib 1024] [--per-directory 100]

With --daily or --idle it compares a machine before and after it gets a vault instead. Needs root, sshd,
restic and GNU time."""

import argparse
import collections
import contextlib
import json
import os
import resource
import shutil
import statistics
import sys
import time
import unittest
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster"))

import daily_bench  # noqa: E402
from joined_machines import ENVIRONMENT, JoinedMachines  # noqa: E402
import harness  # noqa: E402
from slow_network import SlowNetwork  # noqa: E402
from ssh_server import SshServer  # noqa: E402


class Cost(NamedTuple):
    seconds: float
    processor_seconds: float
    traffic: int

    def __str__(self):
        return f"{self.seconds:.1f} s ({self.processor_seconds:.1f} s of CPU, {self.traffic >> 20} MiB)"


def processor_seconds(data):
    """Counts the commands that have ended, and the daemon."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    seconds = usage.ru_utime + usage.ru_stime
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.fsencode(data) in (process / "cmdline").read_bytes():
                ticks = (process / "stat").read_text().rpartition(")")[2].split()[11:13]
                seconds += sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
    return seconds


def make_files(top, files, mib, per_directory):
    for number in range(files):
        path = top / f"d{number // per_directory}" / str(number)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(os.urandom(500 + number % 8000))
    for number in range(0, mib, 64):
        (top / f"large{number}").write_bytes(os.urandom(min(64, mib - number) << 20))


def prepare(machines, cleanups):
    """Makes machine 2 an SSH server, and returns the command that adds a vault there."""
    base, folder, address = machines.base, machines.path(1), machines.network.address(2)
    server = SshServer(cleanups, base / "ssh", machines.network.on(2), address,
                       "Subsystem sftp internal-sftp\n")
    machines.environment = {**ENVIRONMENT, "PATH": f"{server.bin}:{ENVIRONMENT['PATH']}",
                            "RESTIC_PASSWORD": "bench", "RESTIC_CACHE_DIR": str(base / "cache"),
                            "RESTIC_REPOSITORY": f"sftp:root@{address}:{base}/restic"}
    machines.run(2, "kvfs", "umount", machines.path(2))  # it is only the server
    machines.run(1, "kvfs", "remove", "--force", "2", folder)
    machines.remount(1)
    return ("kvfs", "vault", "add", "--phrase-file", base / "phrase", f"root@{address}:{base}/vault", folder)


def daemon_files(machines, pattern):
    return [path.read_text() for pid in harness.kvfs_pids(str(machines.data(1)))
            for path in Path(f"/proc/{pid}").glob(pattern)]


def daemon_peak_mib(machines):
    return max(int(text.split("VmHWM:")[1].split()[0]) for text in daemon_files(machines, "status")) >> 10


def compare_idle(machines, add, seconds):
    def counters():
        wake_ups = sum(int(text.split()[2]) for text in daemon_files(machines, "task/*/schedstat"))
        return machines.network.received(1) + machines.network.received(2), wake_ups

    for state in ("without a vault", "with a vault"):
        time.sleep(120)  # the daemon becomes idle, and closes its connection
        before = counters()
        time.sleep(seconds)
        traffic, wake_ups = (after - first for first, after in zip(before, counters()))
        print(f"{seconds} s idle {state}: {traffic} bytes, {wake_ups} wake-ups")
        machines.run(1, *add)


def compare_daily(machines, add, runs):
    class Folder(daily_bench.Disk):
        name = "work"

        def drain(self):
            machines.run(1, "kvfs", "sync", machines.path(1))

    daily_bench.make_inputs(machines.base, 4000)
    seconds = collections.defaultdict(list)
    for has_vault in (False, True) * runs:
        if has_vault:
            machines.run(1, *add)
        for row, took in daily_bench.measure(Folder(machines.path(1)), machines.base):
            seconds[row, has_vault].append(took)
        if has_vault:
            machines.run(1, "kvfs", "vault", "remove", *add[-2:])
    speeds = {row: statistics.median(seconds[row, False]) / statistics.median(seconds[row, True])
              for row in daily_bench.ROWS}
    for row, speed in {**speeds, "geometric mean": statistics.geometric_mean(speeds.values())}.items():
        print(f"{row}: {speed:.2f} of the speed without a vault")


def compare_restic(machines, add, arguments):
    base, folder, place = machines.base, machines.path(1), add[-2]

    def counters():
        return Cost(time.monotonic(), processor_seconds(machines.data(1)),
                    machines.network.received(1) + machines.network.received(2))

    def timed(*command):
        before = counters()
        machines.run(1, *command)
        return Cost(*(after - first for first, after in zip(before, counters())))

    def is_behind():
        status = machines.run(1, "kvfs", "status", "--json", folder, code=None)
        return json.loads(status.stdout)["vaults"][0]["behind_changes"] > 0

    make_files(base / "source", arguments.files, arguments.mib, arguments.per_directory)
    machines.run(1, "kvfs", "import", base / "source", folder)
    machines.run(1, "restic", "init")
    machines.remount(1)  # so that the peak of memory is the upload's
    rows = {"first upload": (timed(*add), timed("restic", "backup", base / "source"))}
    print(f"the daemon's peak memory: {daemon_peak_mib(machines)} MiB")
    received, began = machines.network.received(2) + machines.network.received(1), time.monotonic()
    (folder / "note").write_text("a note\n")
    while is_behind():
        time.sleep(0.1)
    traffic = machines.network.received(2) + machines.network.received(1) - received
    print(f"a saved note: {time.monotonic() - began:.1f} s, {traffic >> 10} KiB")
    for name in ("source", "cache"):
        shutil.rmtree(base / name)
    recover = '/usr/bin/time -f %M -o "$2.peak" kvfs recover "$1" "$2" <"$0"'
    rows["recovery"] = (timed("sh", "-c", recover, base / "phrase", place, base / "a"),
                        timed("sh", "-c", 'restic restore latest --target "$0" && sync -f "$0"', base / "b"))
    print(f"the recovery's peak memory: {int((base / 'a.peak').read_text()) >> 10} MiB")
    for name, (ours, theirs) in rows.items():
        print(f"{name}: kvfs {ours}, restic {theirs}, ratio {ours.seconds / theirs.seconds:.2f}, "
              f"{ours.seconds * 1000 / arguments.files:.2f} ms for each small file")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=int, default=10_000)
    parser.add_argument("--mib", type=int, default=1024)
    parser.add_argument("--per-directory", type=int, default=100, help="small files in each")
    parser.add_argument("--daily", type=int, metavar="RUNS", help="run the programs of daily_bench.py")
    parser.add_argument("--idle", type=int, metavar="SECONDS", help="count traffic and wake-ups")
    arguments = parser.parse_args()
    machines = JoinedMachines(2, lambda _: SlowNetwork(20, Path(harness.make_base()), count=2))
    cleanups = unittest.TestCase()
    try:
        add = prepare(machines, cleanups)
        if arguments.daily:
            compare_daily(machines, add, arguments.daily)
        elif arguments.idle:
            compare_idle(machines, add, arguments.idle)
        else:
            compare_restic(machines, add, arguments)
    finally:
        cleanups.doCleanups()
        machines.close()


if __name__ == "__main__":
    main()
