#!/usr/bin/env python3
"""fs_profile.py --rows a,b [--scale F] [--functions N] [--work DIR] [--cluster]

Where the time of rows of fs_bench goes, on kvfs and on the peers of fs_compare.py: who has the
processors, what the kernel asks of the daemon, and how long it waits for each answer. Tracing slows
all of them, so take ratios from fs_compare.py. Needs what that needs, and perf.
"""

import argparse
import collections
import os
import pathlib
import re
import shutil
import subprocess
import sys

from cluster_bench import KvfsCluster, MooseFs
from fs_compare import make_systems
from side_by_side import fs_bench, run
from table import figure

SAMPLE_SECONDS = 0.0005
EVENTS = (f"cpu-clock/period={round(SAMPLE_SECONDS * 1e9)}/,"
          "fuse:fuse_request_send,fuse:fuse_request_end")
# "56.789012: fuse:fuse_request_send: connection 7 req 42 opcode 35 (FUSE_CREATE) len 60"
REQUEST = re.compile(r"(\d+\.\d+): +fuse:fuse_request_(send|end): (connection \d+ req \d+)"
                     r"(?: opcode \d+ \((?:FUSE_)?(\w+)\))?")
# "  tar  cpu-clock/period=500000/:  ffffffff81234567 do_syscall_64"
SAMPLE = re.compile(r"^ *(\S.*?) +cpu-clock\S* +([0-9a-f]+) (.*)$", re.MULTILINE)


def read_trace(trace, row):
    return run("perf", "script", "-i", trace, "--time", "{:.6f},{:.6f}".format(*row["last_span"]),
               "-F", "trace:time,event,trace", "-F", "sw:comm,event,ip,sym",
               stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True).stdout


def waits(lines):
    """{kind of request: the microseconds of each}"""
    sent, kinds = {}, collections.defaultdict(list)
    for when, what, which, kind in REQUEST.findall(lines):
        if what == "send":
            sent[which] = (float(when), kind)
        elif which in sent:
            start, kind = sent.pop(which)
            kinds[kind].append((float(when) - start) * 1e6)
    return kinds


def processor_millis(lines):
    """Two counters: by who ran, and by the functions of the daemon."""
    users, functions = collections.Counter(), collections.Counter()
    for thread, address, function in SAMPLE.findall(lines):
        if thread.startswith(("kvfs", "fuse", "ZMQ", "passthrough", "mfs")):
            user = "daemon in the kernel" if int(address, 16) >> 63 else "daemon"
            functions[function] += SAMPLE_SECONDS * 1e3
        elif thread == "swapper":
            user = "idle"
        else:
            user = "others" if thread.startswith(("kworker", "ksoftirq", "perf")) else "program"
        users[user] += SAMPLE_SECONDS * 1e3
    return users, functions


def describe(name, row, lines, most_functions):
    users, functions = processor_millis(lines)
    kinds = sorted(waits(lines).items(), key=lambda item: -sum(item[1]))
    waited = sum(sum(micros) for _, micros in kinds)
    yield f"  {name}: {figure(row['median'])} {row['unit']}"
    yield "    processors, ms: " + ", ".join(f"{user} {users[user]:.0f}" for user in sorted(users))
    yield f"    requests, {waited / 1e3:.0f} ms; number × µs: " + ", ".join(
        f"{kind} {len(micros)} × {sum(micros) / len(micros):.0f}"
        for kind, micros in kinds if sum(micros) >= waited / 50)
    for function, millis in functions.most_common(most_functions):
        yield f"    {millis:6.0f} ms {function[:100]}"


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", required=True, help="of fs_bench (see fs_bench --list)")
    parser.add_argument("--scale", type=float, default=0.5)
    parser.add_argument("--functions", type=int, default=0, help="so many of the daemon's busiest")
    parser.add_argument("--work", type=pathlib.Path, default=pathlib.Path("/tmp/fs_profile"),
                        help="everything lies here; removed at the end")
    parser.add_argument("--cluster", action="store_true",
                        help="three nodes beside MooseFS; \"daemon\" then includes the servers")
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("fs_profile needs root: it mounts and traces the kernel")
    arguments.work.mkdir(parents=True)  # not one that is there
    trace = arguments.work / "trace"
    perf = ["perf", "record", "-q", "-a", "-N", "-k", "monotonic", "-m", "16M", "-e", EVENTS, "-o", trace]
    report = collections.defaultdict(list)
    try:
        work = arguments.work
        for system in (KvfsCluster(work), MooseFs(work)) if arguments.cluster else make_systems(work):
            for row in fs_bench(system, arguments, under=perf).values():
                report[row["label"]] += describe(system.name, row, read_trace(trace, row),
                                                 arguments.functions)
    finally:
        shutil.rmtree(arguments.work, ignore_errors=True)
    for label, lines in report.items():
        print(label, *lines, sep="\n")


if __name__ == "__main__":
    main()
