#!/usr/bin/env python3
"""Measures what history and file events cost on two local-first machines. Needs root.

  programs    rm -rf, tar, git and SQLite with and without history
  rewind      listing one file's history among --files entries, and restoring up to 100,000 files
  events      the delay of an event, and a burst of --files new files with and without events
"""

import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess
import tempfile
import time

from link_bench import Rows, Source
from link_systems import QUIET, LocalFirst, peak_memory_mib
from side_by_side import BINARIES, run, wait_until


@contextlib.contextmanager
def machines(work):
    system = LocalFirst(work, 0, 2)
    try:
        system.up()
        yield system
    finally:
        system.down()


def seconds_of(system, *words):
    began = time.monotonic()
    run(*system.on(1), BINARIES / "kvfs", *words, **QUIET)
    return time.monotonic() - began


def programs(work, options):
    source = Source(work, 5000)
    results = {"7d": {}, "off": {}}
    for period in list(results) * options.runs:
        with machines(work) as system:
            seconds_of(system, "history", "--keep", period, system.mount)
            rows = Rows(system, source)
            rows.results = results[period]
            for workload in (rows.tree, rows.git, rows.sqlite):
                workload()
                system.drain()
    for label in ("`rm -rf`", "`tar -x`", "`git clone`", "`git commit`", "100 SQLite transactions"):
        for period, times in results.items():
            yield f"{label}, history {period}, ms", statistics.median(times[label])


def rewind(work, options):
    with machines(work) as system:
        for number in range(options.files):
            path = system.mount / f"tree/{number // 100_000}/{number // 100}/{number}"
            if number % 100 == 0:
                path.parent.mkdir(parents=True)
            path.write_bytes(os.urandom(8000 if number % 10 == 0 else 100) if number < 100_000 else b"")
        time.sleep(1)
        then = f"@{time.time():.6f}"
        run("rm", "-r", system.mount / "tree")
        system.drain()
        yield "history of one file, s", seconds_of(system, "history", path)
        yield "rewind, s", seconds_of(system, "rewind", system.mount / "tree/0", "--at", then)
        yield "files restored", sum(len(names) for _, _, names in os.walk(system.mount / "tree"))


def event_delays(system):
    with subprocess.Popen(["inotifywait", "-me", "create", system.far], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT) as watcher:
        while b"established" not in watcher.stdout.readline():
            pass
        for number in range(30):
            time.sleep(0.1)
            began = time.monotonic()
            (system.mount / f"probe{number}").touch()
            watcher.stdout.readline()
            yield (time.monotonic() - began) * 1000
        watcher.kill()


def events(work, options):
    for option in ("events", "noevents") * options.runs:
        with machines(work) as system:
            run(*system.command(2), "--replace", "-o", option, **QUIET)
            system.drain()
            if option == "events":
                yield "from a create to its event, longest, ms", max(event_delays(system))
            began = time.monotonic()
            for number in range(options.files):
                (system.mount / str(number)).touch()
            wait_until((system.far / str(options.files - 1)).exists, "the burst has arrived", 600)
            yield f"burst with {option}, s", time.monotonic() - began
            yield "peak memory of the receiver, MiB", peak_memory_mib(system.pids()[1])


def main():
    workloads = {workload.__name__: workload for workload in (programs, rewind, events)}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("workload", choices=workloads)
    parser.add_argument("--files", type=int, default=100_000)
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir="/var/tmp") as work:
        for figure, value in workloads[options.workload](pathlib.Path(work), options):
            print(f"{figure:50} {value:10.3f}", flush=True)


if __name__ == "__main__":
    main()
