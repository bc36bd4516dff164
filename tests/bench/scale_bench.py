#!/usr/bin/env python3
"""Measures how the costs of a cluster grow with its size: real nodes and 8 mounts on loopback. Needs root."""

import argparse
import json
import os
import pathlib
import re
import statistics
import time
import urllib.request

from link_systems import cpu_seconds, peak_memory_mib
from side_by_side import BINARIES
from table import figure

os.environ.setdefault("KVFS_BIN", str(BINARIES))
from cluster_harness import Cluster, free_ports, together  # noqa: E402
import harness  # noqa: E402

MOUNTS = 8
FILE_BYTES = 32 << 10
IDLE_SECONDS = 15


class MeasuredCluster(Cluster):
    def __init__(self, nodes):
        super().__init__(nodes)
        self.http = free_ports(nodes + 1)

    def command(self, node, *options):
        return super().command(node, "--http", f"127.0.0.1:{self.http[node - 1]}", *options)

    def metric(self, pattern):
        """Returns for each node the sum of the series that match."""
        sums = []
        for node in self.children:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.http[node - 1]}/metrics") as page:
                sums.append(sum(map(float, re.findall(rf"^{pattern} (\S+)$", page.read().decode(), re.M))))
        return sums

    def cost_of(self, work):
        """Returns the messages that the nodes received meanwhile, and their processor seconds."""
        def messages():
            time.sleep(1)  # a node serves the same metrics for so long
            return sum(self.metric('kvfs_messages_total{.*"received".*}'))

        def cpu():
            return sum(cpu_seconds(child.pid) for child in self.children.values())

        received, used = messages(), cpu()
        work()
        used = cpu() - used
        return messages() - received, used

    def wake_ups(self):
        threads = [path for child in self.children.values()
                   for path in pathlib.Path(f"/proc/{child.pid}/task").glob("*/status")]
        return sum(int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", path.read_text(), re.M)[1])
                   for path in threads)

    def syncs(self):
        return sum(json.loads(self.admin(node, "engine", "stats", "--json"))["syncs"]
                   for node in self.children)

    def written_bytes(self):
        return [json.loads(self.admin(node, "engine", "stats", "--json"))["user_bytes_written"]
                for node in self.children]


def create_and_rename(top, files):
    for number in range(files):
        path = f"{top}/{number % 10}/{number}"
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path + ".new", "wb") as file:
            file.write(os.urandom(FILE_BYTES))
        os.rename(path + ".new", path)


def sockets_of(pid):
    return sum(os.readlink(entry).startswith("socket:") for entry in os.scandir(f"/proc/{pid}/fd"))


def measure(cluster, files):
    cluster.start_all().wait_until_all_count()
    nodes = len(cluster.children)
    tops = [f"{cluster.mount(f'mount{number}').path}/{number}" for number in range(MOUNTS)]
    writers = [lambda top=top: create_and_rename(top, files) for top in tops]
    wake_ups, syncs = cluster.wake_ups(), cluster.syncs()
    messages, cpu = cluster.cost_of(lambda: together(*writers))
    yield "messages per file", messages / MOUNTS / files
    yield "CPU per file, ms", cpu * 1000 / MOUNTS / files
    yield "wake-ups per file", (cluster.wake_ups() - wake_ups) / MOUNTS / files
    yield "disk syncs per file", (cluster.syncs() - syncs) / MOUNTS / files
    stored = cluster.written_bytes()
    yield "data on the fullest node, times the mean", max(stored) / statistics.mean(stored)
    time.sleep(IDLE_SECONDS)
    messages, cpu = cluster.cost_of(lambda: time.sleep(IDLE_SECONDS))
    yield "idle node: messages a second", messages / nodes / (IDLE_SECONDS + 1)
    yield "idle node: % of a core", cpu * 100 / nodes / IDLE_SECONDS
    pids = [child.pid for child in cluster.children.values()]
    yield "sockets of a node", max(map(sockets_of, pids))
    yield "peak memory of a node, MiB", max(map(peak_memory_mib, pids))
    before = sum(cluster.written_bytes())
    cluster.join(nodes + 1)
    harness.wait_for("the new node", lambda: cluster.addresses[nodes + 1] in cluster.admin(1, "members"))
    cluster.admin(1, "join", str(nodes + 1), "--wait")
    ideal = 3 * MOUNTS * files * FILE_BYTES / (nodes + 1)
    yield "written for a join, times the ideal", (sum(cluster.written_bytes()) - before) / ideal


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", type=int, nargs="*", default=[3, 6, 12, 24])
    parser.add_argument("--files", type=int, default=500, help="for each mount")
    options = parser.parse_args()
    harness.prepare()
    rows = {"nodes": list(map(str, options.nodes)), "---": ["---"] * len(options.nodes)}
    for nodes in options.nodes:
        cluster = MeasuredCluster(nodes)
        try:
            for label, value in measure(cluster, options.files):
                rows.setdefault(label, []).append(figure(value))
        finally:
            cluster.close()
    for label, cells in rows.items():
        print(f"| {label} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
