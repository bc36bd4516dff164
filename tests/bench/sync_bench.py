#!/usr/bin/env python3
"""Measures what sync costs the first machine, for kvfs, Syncthing 2 and rsync. Needs root."""

import argparse
import contextlib
import pathlib
import random
import sqlite3
import subprocess
import tempfile
import time

from link_systems import LocalFirst, Pinned, Rsync, Syncthing, peak_memory_mib
from side_by_side import run, wait_until

MIB = 1 << 20
DAY = 86_400


def traffic(system):
    """Returns the bytes that the first machine has received, and those that it has sent."""
    table = run(*system.network.on(1), "cat", "/proc/net/dev", stdout=subprocess.PIPE, text=True).stdout
    links = [line.split() for line in table.splitlines()[2:] if "lo:" not in line]
    return sum(int(link[1]) for link in links), sum(int(link[9]) for link in links)


def usage(system, pid):
    """Returns counters whose rise per second is the named figure."""
    process = pathlib.Path(f"/proc/{pid}")
    threads = [path.read_text().split() for path in process.glob("task/*/schedstat")]
    disk = dict(line.split(": ") for line in (process / "io").read_text().splitlines())
    return {"traffic, MB a day": sum(traffic(system)) * DAY / 1e6,
            "wake-ups a second": sum(int(thread[2]) for thread in threads),
            "% of a core": sum(int(thread[0]) for thread in threads) / 1e7,
            "disk writes, MB a day": int(disk["write_bytes"]) * DAY / 1e6}


def idle(system, options):
    system.up()
    pid = system.pids()[0]
    for state in ("online", "offline"):
        time.sleep(options.seconds)
        before = usage(system, pid)
        time.sleep(options.seconds)
        for name, count in usage(system, pid).items():
            yield f"{state}: {name}", (count - before[name]) / options.seconds
        system.network.partition([1], list(system.machines[1:]))


def await_content(path, content):
    def has_arrived():
        with contextlib.suppress(FileNotFoundError):
            return path.stat().st_size == len(content) and path.read_bytes() == content

    wait_until(has_arrived, f"{path} is up to date", 600)


def changes(system):
    """Makes one change at a time, and yields its description and file."""
    def save(content):
        (system.mount / "f.tmp").write_bytes(content)
        return (system.mount / "f.tmp").rename(system.mount / "f")

    def insert(path, transactions, rows):
        with contextlib.closing(sqlite3.connect(path)) as database:
            database.execute("create table if not exists t(k primary key, v)")
            for _ in range(transactions):
                database.executemany("insert into t values(random(), randomblob(100))", [()] * rows)
                database.commit()
        return path

    content = random.randbytes(32 * MIB)
    yield "a new file of 32 MiB", save(content)
    yield "saved again, one byte changed", save(b"x" + content[1:])
    yield "saved again, one byte inserted", save(b"xx" + content[1:])
    for _ in range(50):
        with open(system.mount / "f", "r+b") as file:
            file.seek(random.randrange(8000) * 4096)
            file.write(random.randbytes(4096))
    yield "50 scattered writes of 4 KiB", system.mount / "f"
    yield "a new database of 7 MiB", insert(system.mount / "db", 1, 50_000)
    yield "200 SQLite inserts", insert(system.mount / "db", 200, 1)
    for _ in range(500):
        with open(system.mount / "log", "ab") as file:
            file.write(random.randbytes(100))
    yield "500 appends of 100 B", system.mount / "log"


def edits(system, _):
    system.up()
    before = sum(traffic(system))
    for name, path in changes(system):
        system.push()
        await_content(system.far / path.name, path.read_bytes())
        time.sleep(3)
        after = sum(traffic(system))
        yield f"{name}, KiB", (after - before) / 1024
        before = after


def large(system, options):
    system.up()
    time.sleep(options.machines * 3)  # for the work that follows a join
    content = b"".join(random.randbytes(MIB) for _ in range(options.mib))
    sent, began = traffic(system)[1], time.monotonic()
    (system.mount / "f").write_bytes(content)
    system.push()
    for machine in system.machines[1:]:
        await_content(system.directory(machine) / "f", content)
    yield "until all have read it, MiB/s", options.mib / (time.monotonic() - began)
    yield "times uploaded", (traffic(system)[1] - sent) / len(content)


def join(system, options):
    files = {f"{number // 500}/{number // 10}/{number}": random.randbytes(int(random.expovariate(1 / 6000)))
             for number in range(options.files)}
    began = 0

    def fill():
        nonlocal began
        for name, content in files.items():
            (system.far / name).parent.mkdir(parents=True, exist_ok=True)
            (system.far / name).write_bytes(content)
        began = time.monotonic()

    system.up(fill)
    if isinstance(system, LocalFirst):  # before reading fills the caches
        yield "peak memory of the copy, MiB", max(map(peak_memory_mib, system.pids()))
    for name, content in files.items():
        await_content(system.mount / name, content)
    yield "until all files are read, s", time.monotonic() - began
    yield "traffic per byte of content", sum(traffic(system)) / sum(map(len, files.values()))


def main():
    workloads = {workload.__name__: workload for workload in (idle, edits, large, join)}
    systems = {"kvfs": LocalFirst, "pinned": Pinned, "syncthing": Syncthing, "rsync": Rsync}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("workload", choices=workloads)
    parser.add_argument("--systems", nargs="+", choices=systems, default=["kvfs", "syncthing"])
    parser.add_argument("--machines", type=int, default=2)
    parser.add_argument("--rtt", type=int, default=0, help="round trip in ms")
    parser.add_argument("--seconds", type=int, default=180, help="idle: how long to wait, and to measure")
    parser.add_argument("--mib", type=int, default=256, help="large: size of the file")
    parser.add_argument("--files", type=int, default=10_000, help="join: number of files")
    options = parser.parse_args()
    for name in options.systems:
        random.seed(1)
        with tempfile.TemporaryDirectory(dir="/var/tmp") as work:
            system = systems[name](pathlib.Path(work), options.rtt, options.machines)
            try:
                for figure, value in workloads[options.workload](system, options):
                    print(f"{name:10} {figure:40} {value:10.3f}", flush=True)
            finally:
                system.down()


if __name__ == "__main__":
    main()
