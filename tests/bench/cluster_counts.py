#!/usr/bin/env python3
"""cluster_counts.py [--count N] [--rm-rf] [--binaries DIR] [--work DIR]

What one operation of a mount of three nodes costs, all on this machine: requests that the nodes
carried out, by kind, synced writes of their stores, and how often a thread of the nodes or of the
mount was woken. Unlike times these hardly depend on what else the machine does. Needs root."""

import argparse
import collections
import os
import pathlib
import re
import shutil
import sqlite3
import time
import urllib.request

import cluster_bench
from cluster_bench import NODES, KvfsCluster, free_ports
from side_by_side import BINARIES, run

SMALL, LARGE = b"s" * 4096, os.urandom(20_000)
# For what goes on behind the last operations; and a node gives the same metrics for a second.
SETTLE_SECONDS = 1.1


class Counted(KvfsCluster):
    def __init__(self, work):
        super().__init__(work)
        self.http = free_ports(len(NODES))

    def more_options(self, node):
        return ["--http", f"127.0.0.1:{self.http[node - 1]}"]

    def pids(self):
        mount = [int(pid) for pid in os.listdir("/proc") if pid.isdigit() and self.is_mount(pid)]
        return [node.pid for node in self.nodes] + mount

    def is_mount(self, pid):
        try:
            words = pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
        except OSError:
            return False
        return b"mount" in words and os.fsencode(self.mount) in words

    def count(self):
        counts = collections.Counter()
        for pid in self.pids():
            for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
                status = (task / "status").read_text()
                counts["woken"] += sum(map(int, re.findall(r"ctxt_switches:\s*(\d+)", status)))
            words = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
            counts["cpu"] += (int(words[11]) + int(words[12])) * 1e6 / os.sysconf("SC_CLK_TCK")
        for port in self.http:
            text = urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics").read().decode()
            for method, number in re.findall(r'kvfs_request_seconds_count\{.*?="(.*?)"\} (\S+)', text):
                counts[method] += float(number)
            for number in re.findall(r"^kvfs_engine_syncs_total(?:\{.*\})? (\S+)", text, re.M):
                counts["syncs"] += float(number)
        return counts


def write(path, data, sync=False):
    with open(path, "wb", buffering=0) as file:
        file.write(data)
        if sync:
            os.fsync(file.fileno())


def rows(root):
    """What is measured, in this order: (name, operation by number, what comes before and after)."""
    at = lambda kind, i: f"{root}/{kind}/{i}"  # noqa: E731
    database = []

    def insert(i):
        database[0].execute("INSERT INTO t(v) VALUES('" + "v" * 100 + "')")

    def close_database():
        database[0].close()

    def open_database():
        database.append(sqlite3.connect(f"{root}/db", isolation_level=None))
        database[0].execute("CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT)")

    def read(path):
        with open(path, "rb") as file:
            file.read()

    def unpack(i):
        write(at("untar", i), SMALL)  # and then as tar does
        with open(at("untar", i), "r+b", buffering=0) as file:
            file.write(SMALL)
            os.utime(file.fileno(), (1, 1))
            os.fchown(file.fileno(), 1000, 1000)
            os.fchmod(file.fileno(), 0o644)

    for kind in ("small", "large", "synced", "untar", "dirs"):
        os.mkdir(f"{root}/{kind}")
    return [
        ("create 4 KiB", lambda i: write(at("small", i), SMALL), None, None),
        ("create 20 KB", lambda i: write(at("large", i), LARGE), None, None),
        ("create, fsync", lambda i: write(at("synced", i), SMALL, True), None, None),
        ("write, utimes, chown, chmod, close", unpack, None, None),
        ("open, read, close", lambda i: read(at("small", i)), None, None),
        ("the same again", lambda i: read(at("small", i)), None, None),
        ("overwrite 20 KB", lambda i: write(at("large", i), LARGE[::-1]), None, None),
        ("rename", lambda i: os.rename(at("small", i), at("small", f"r{i}")), None, None),
        ("unlink 4 KiB", lambda i: os.remove(at("small", f"r{i}")), None, None),
        ("unlink 20 KB", lambda i: os.remove(at("large", i)), None, None),
        ("mkdir", lambda i: os.mkdir(at("dirs", i)), None, None),
        ("rmdir", lambda i: os.rmdir(at("dirs", i)), None, None),
        ("SQLite insert", insert, open_database, close_database),
    ]


def rm_rf_rows(cluster, count):
    """One row: a fresh mount removes a directory of `count` files."""
    directory = cluster.mount / "many"

    def fill():
        directory.mkdir()
        for i in range(count):
            write(directory / str(i), SMALL)
        run("sh", "-c", cluster.again())

    def remove_once(i):
        if i == 0:
            run("rm", "-rf", directory)

    return [("`rm -rf`, per file", remove_once, fill, None)]


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=300, help="of each operation")
    parser.add_argument("--rm-rf", action="store_true", help="only remove a directory of N files")
    parser.add_argument("--binaries", type=pathlib.Path, default=BINARIES)
    parser.add_argument("--work", type=pathlib.Path, default=pathlib.Path("/tmp/cluster_counts"))
    arguments = parser.parse_args()
    cluster_bench.BINARIES = arguments.binaries
    arguments.work.mkdir(parents=True)  # not one that is there: it is removed at the end
    cluster = Counted(arguments.work)
    try:
        cluster.up()
        print("| operation | woken | CPU, µs | ops/s | synced | requests |\n|---|---|---|---|---|---|")
        chosen = rm_rf_rows(cluster, arguments.count) if arguments.rm_rf else rows(cluster.mount)
        for name, operation, prepare, finish in chosen:
            if prepare:
                prepare()
            time.sleep(SETTLE_SECONDS)
            before, began = cluster.count(), time.monotonic()
            for i in range(arguments.count):
                operation(i)
            took = time.monotonic() - began
            time.sleep(SETTLE_SECONDS)
            counts = {key: (value - before[key]) / arguments.count
                      for key, value in cluster.count().items() if value != before[key]}
            woken, cpu, syncs = (counts.pop(key, 0) for key in ("woken", "cpu", "syncs"))
            requests = ", ".join(f"{key} {value:.1f}" for key, value in
                                 sorted(counts.items(), key=lambda entry: -entry[1]) if value >= 0.05)
            print(f"| {name} | {woken:.0f} | {cpu:.0f} | {arguments.count / took:,.0f} | {syncs:.1f} | "
                  f"{requests} |", flush=True)
            if finish:
                finish()
    finally:
        cluster.down()
        shutil.rmtree(arguments.work, ignore_errors=True)


if __name__ == "__main__":
    main()
