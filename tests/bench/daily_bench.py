#!/usr/bin/env python3
"""Everyday programs on the plain disk, which is what a Syncthing user has, and on kvfs.

`joined` is one of two machines that were set up by `invite` and `join`, with default options. The
program and its mount share one processor, and the other machine has another. The systems take turns.
Needs root, two processors and a release build.
"""

import argparse
import collections
import os
import pathlib
import shutil
import statistics
import subprocess
import sysconfig
import tempfile
import time

from link_bench import GIT, Source, Standalone
from link_systems import LocalFirst, cpu_seconds
from side_by_side import run

# Each row has an untimed script and a timed one. A person pauses between commands, so the rows do.
ROWS = {
    "`tar -x`": ("mkdir tree", "tar -C tree -xf $INPUTS/tree.tar"),
    "`find` again": ("find tree; sleep 2", "find tree -size +1k"),
    "`ls -lR` again": ("ls -lR tree; sleep 2", "ls -lR tree"),
    "`grep -r` again": ("! grep -rq 'no header has this' tree; sleep 2",
                        "! grep -rq 'no header has this' tree"),
    "`rm -rf`": ("", "rm -rf tree"),
    "`git clone`": ("", "git clone -q --no-hardlinks $INPUTS/repository clone"),
    "`git status` again": ("sleep 2; git -C clone status; sleep 2", "git -C clone status"),
    "`git checkout` of a branch": ("", "git -C clone checkout -q edited"),
    "Python imports its modules": ("cp -a $INPUTS/modules .; python3 modules/start.py; sleep 2",
                                   "python3 modules/start.py"),
    "300 SQLite inserts, WAL": ("", "sqlite3 database < $INPUTS/inserts.sql"),
    "write 256 MiB and sync": ("", "dd if=$INPUTS/large of=large bs=1M conv=fsync status=none"),
}
# For --processor: after how many seconds all is done that a row has only postponed. A deleted file is
# forgotten after a minute.
IDLE_AFTER = {"`tar -x`": 15, "`rm -rf`": 90}
PACKAGES = ("asyncio", "concurrent", "email", "http", "json", "logging", "unittest", "urllib")


class Disk:
    name = "disk"

    def __init__(self, work):
        self.mount = work / self.name

    def up(self):
        self.mount.mkdir()

    def down(self):
        shutil.rmtree(self.mount)

    def drain(self):
        pass


def make_inputs(work, files):
    source = Source(work, files)
    run(*GIT, "checkout", "-qb", "edited", cwd=source.repository)
    for name in source.names[::5]:
        with open(source.repository / name, "a") as header:
            header.write("// edited\n")
    for words in (("commit", "-qam", "edit"), ("checkout", "-q", "main"), ("gc", "-q")):
        run(*GIT, *words, cwd=source.repository)
    for package in PACKAGES:
        shutil.copytree(pathlib.Path(sysconfig.get_path("stdlib"), package), work / "modules" / package)
    (work / "modules/start.py").write_text("import asyncio, http.server, json, unittest, urllib.request\n")
    (work / "inserts.sql").write_text("pragma journal_mode=wal; create table t(x);\n"
                                      + "insert into t values(randomblob(100));\n" * 300)
    (work / "large").write_bytes(os.urandom(256 << 20))


def shell(system, work, script):
    run("sh", "-ec", script, cwd=system.mount, stdout=subprocess.DEVNULL,
        env={**os.environ, "INPUTS": str(work)})


def measure(system, work):
    """Yields each row and its seconds."""
    try:
        system.up()
        for row, (before, timed) in ROWS.items():
            shell(system, work, f"{before}\nsync")
            system.drain()
            began = time.monotonic()
            shell(system, work, timed)
            yield row, time.monotonic() - began
    finally:
        system.down()


def print_processor_times(joined, work):
    """Prints the processor time of each daemon, from the start of a row until it is idle again."""
    print("| | writer, s | other machine, s |\n|---|--:|--:|")
    try:
        joined.up()
        joined.drain()
        pids = joined.pids()
        for row, seconds in IDLE_AFTER.items():
            began = [cpu_seconds(pid) for pid in pids]
            shell(joined, work, "\n".join(ROWS[row]))
            time.sleep(seconds)
            print(f"| {row} |", *(f"{cpu_seconds(pid) - first:.2f} |" for pid, first in zip(pids, began)))
    finally:
        joined.down()


def print_table(seconds):
    disk, *mounts = ({row: statistics.median(runs) for row, runs in rows.items()}
                     for rows in seconds.values())
    print("| | disk, s | standalone | joined |\n|---|--:|--:|--:|")
    for row in ROWS:
        print(f"| {row} | {disk[row]:.3f} |", *(f"{disk[row] / mount[row]:.2f} |" for mount in mounts))
    means = (statistics.geometric_mean(disk[row] / mount[row] for row in ROWS) for mount in mounts)
    print("| geometric mean | |", *(f"{mean:.2f} |" for mean in means))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--files", type=int, default=4000)
    parser.add_argument("--processor", action="store_true",
                        help="measure the processor time of joined machines, with postponed work")
    options = parser.parse_args()
    own, other = sorted(os.sched_getaffinity(0))[:2]
    os.sched_setaffinity(0, {own})
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        work = pathlib.Path(directory)
        make_inputs(work, options.files)
        joined = LocalFirst(work, 0, 2)
        joined.peers_processor = str(other)
        if options.processor:
            print_processor_times(joined, work)
            return
        systems = (Disk(work), Standalone(work), joined)
        seconds = {system: collections.defaultdict(list) for system in systems}
        for system in systems * options.runs:
            for row, took in measure(system, work):
                seconds[system][row].append(took)
    print_table(seconds)


if __name__ == "__main__":
    main()
