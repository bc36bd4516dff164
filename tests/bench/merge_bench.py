#!/usr/bin/env python3
"""Measures how long machines that worked apart take from meeting until all show one merged tree.

  round      three machines have each done 25 random file operations
  conflicts  two of three machines have overwritten the same files, 100 to a directory

The time includes reconnecting, `kvfs sync` on each machine, `kvfs-admin wait-converged`, and any
further wait for the right tree, but not the final reading of that tree. Machine 1 is behind the
slow link. Needs root, and for --rtt above 0 Debian's vde-switch, vde-wirefilter and iputils-ping.
KVFS_BIN selects the programs (default: the release build).
"""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Callable

from link_systems import BINARIES, SlowNetwork  # it puts tests/cluster on the path

os.environ.setdefault("KVFS_BIN", str(BINARIES))
import apart_workloads  # noqa: E402
import harness  # noqa: E402
from joined_machines import JoinedMachines, eventually  # noqa: E402

MOST_SECONDS = 280


def time_merge(machines: JoinedMachines, directory: str, check: Callable[[], None]) -> float:
    attempts = []

    def check_merged() -> None:
        attempts.append(time.monotonic())
        check()
        machines.check_one_tree(directory)

    met = time.monotonic()
    machines.converge(MOST_SECONDS)
    eventually(check_merged, MOST_SECONDS)
    return attempts[-1] - met


def time_round(machines: JoinedMachines, seed: int) -> float:
    files = apart_workloads.Files(machines, seed)
    machines.converge()
    machines.separate()
    files.work()
    return time_merge(machines, files.directory, files.check)


def longest_listing(directories: list[Path], stop: threading.Event) -> float:
    longest = 0.0
    while not stop.wait(0.02):
        began = time.monotonic()
        os.listdir(random.choice(directories))
        longest = max(longest, time.monotonic() - began)
    return longest


def time_conflicts(machines: JoinedMachines, count: int) -> tuple[float, float]:
    """Returns the seconds of the merge, and of the longest listing meanwhile."""
    def write_all(machine: int, version: str) -> None:
        for number in range(count):
            path = machines.path(machine, "files", str(number // 100), str(number))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(f"{version} of {number}")

    def check_copies() -> None:
        copies = len(list(machines.path(1, "files").glob("*/*.conflict-*")))
        assert copies == count, f"{copies} of {count} conflict copies"

    write_all(1, "base")
    machines.converge(MOST_SECONDS)
    machines.separate()
    for machine in (1, 2):
        write_all(machine, f"version {machine}")
    stop = threading.Event()
    with ThreadPoolExecutor() as pool:
        listing = pool.submit(longest_listing, list(machines.path(1, "files").iterdir()), stop)
        try:
            took = time_merge(machines, "files", check_copies)
        finally:
            stop.set()
    return took, listing.result()


def start(rtt: int) -> contextlib.closing[JoinedMachines]:
    return contextlib.closing(JoinedMachines(3, lambda _: SlowNetwork(rtt, Path(harness.make_base()))))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", choices=("round", "conflicts"))
    parser.add_argument("--rtt", type=int, nargs="+", metavar="MS", help="default: 0, and 40 for `round`")
    parser.add_argument("--rounds", type=int, default=5, metavar="N", help="default: 5")
    parser.add_argument("--files", type=int, nargs="+", default=[1000, 10_000], help="default: 1000 10000")
    arguments = parser.parse_args()
    harness.prepare()
    if arguments.what == "round":
        for rtt in arguments.rtt or (0, 40):
            with start(rtt) as machines:
                times = [time_round(machines, seed) for seed in harness.seeds(arguments.rounds)]
            harness.log(f"round at {rtt} ms: median {statistics.median(times):.1f} s, "
                        f"{min(times):.1f} to {max(times):.1f} s")
        return
    for rtt in arguments.rtt or (0,):
        for count in arguments.files:
            with start(rtt) as machines:
                took, listing = time_conflicts(machines, count)
            harness.log(f"{count} conflicts at {rtt} ms: {took:.1f} s, {1000 * took / count:.1f} ms each; "
                        f"longest listing {listing:.2f} s")


if __name__ == "__main__":
    main()
