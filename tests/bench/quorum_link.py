#!/usr/bin/env python3
"""A quorum mount behind a slow link to three nodes: the round trips of real programs, and how much
of the link a large file uses.

Needs root, a release build, and Debian's vde-switch, vde-wirefilter and iputils-ping. All machines
are network namespaces on this host.
"""

import argparse
import os
import pathlib
import shutil
import subprocess
import sys
import time

from link_systems import QUIET, SlowNetwork
from side_by_side import BINARIES, is_mounted, run

DIRECTORIES, FILES_EACH = 4, 50
FILES = DIRECTORIES * FILES_EACH
NODES = 3


class FarCluster:
    """The mount is on machine 1, and all nodes are on machine 2."""

    def __init__(self, arguments):
        self.work, self.mount = arguments.work, arguments.work / "mount"
        self.mount.mkdir()
        self.network = SlowNetwork(arguments.rtt, self.work)
        for machine in (1, 2):
            run(*self.network.on(machine), "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate",
                f"{arguments.mbit}mbit", "burst", "128k", "latency", "200ms")
        self.addresses = [f"{self.network.address(2)}:{7101 + node}" for node in range(NODES)]
        members = ",".join(f"{node}={address}" for node, address in enumerate(self.addresses, 1))
        self.nodes = [
            subprocess.Popen([*self.network.on(2), BINARIES / "kvfsd", "--node-id", str(node), "--members",
                              members, "--insecure", "--data", self.work / f"node{node}"], **QUIET)
            for node in range(1, NODES + 1)]

    def unmount(self):
        if is_mounted(self.mount):
            run(BINARIES / "kvfs", "umount", self.mount, **QUIET)

    def remount(self, *options):
        self.unmount()
        run(*self.network.on(1), BINARIES / "kvfs", "mount", "--peers", ",".join(self.addresses), "--data",
            self.work / "client", *options, self.mount, stdout=subprocess.DEVNULL)

    def seconds(self, command):
        began = time.monotonic()
        run("sh", "-c", command, cwd=self.mount, stdout=subprocess.DEVNULL)
        return time.monotonic() - began

    def close(self):
        self.unmount()
        for node in self.nodes:
            node.kill()
            node.wait()
        self.network.close()


def small_files(cluster, arguments):
    for number in range(FILES):
        directory = arguments.work / f"tree/{number % DIRECTORIES}"
        directory.mkdir(parents=True, exist_ok=True)
        (directory / str(number)).write_text(f"text {number}\n" * 300)
    run("tar", "-C", arguments.work, "-cf", arguments.work / "tree.tar", "tree")

    def row(label, command, count=FILES):
        print(f"| {label} | {cluster.seconds(command) * 1000 / arguments.rtt / count:.2f} |", flush=True)

    print("| program | round trips per file or directory |\n|---|---|")
    cluster.remount()
    row("`tar -x`", "tar -xf ../tree.tar")
    cluster.remount()
    row("`ls -lR`, cold", "ls -lR tree")
    row("`grep -r`", "grep -rc text tree")
    row("`mkdir`", "mkdir $(seq 50)", 50)
    row("`rmdir`", "rmdir $(seq 50)", 50)
    cluster.remount("-o", "nocto")
    row("`grep -r` with `nocto`, cold", "grep -rc text tree")
    cluster.remount()
    row("`rm -rf`", "rm -rf tree")


def large_file(cluster, arguments):
    (arguments.work / "large").write_bytes(os.urandom(arguments.mib << 20))
    print("\n| large file | MiB/s | share of the link |\n|---|---|---|")
    for label, command, copies in (("write", "dd if=../large of=large bs=1M conv=fsync status=none", NODES),
                                   ("read", "cmp large ../large", 1)):
        cluster.remount()
        rate = arguments.mib / cluster.seconds(command)
        print(f"| {label} | {rate:.1f} | {copies * rate * 2**23 / (arguments.mbit * 1e6):.0%} |", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rtt", type=int, default=100, help="round-trip time in milliseconds")
    parser.add_argument("--mbit", type=int, default=100, help="bandwidth in each direction")
    parser.add_argument("--mib", type=int, default=128, help="size of the large file")
    parser.add_argument("--only-large", action="store_true")
    parser.add_argument("--work", type=pathlib.Path, default=pathlib.Path("/tmp/quorum_link"))
    arguments = parser.parse_args()
    if min(arguments.rtt, arguments.mbit, arguments.mib) < 1:
        parser.error("--rtt, --mbit and --mib must be at least 1")
    if os.geteuid() != 0:
        sys.exit("quorum_link needs root: it mounts, and makes network namespaces")
    arguments.work.mkdir(parents=True)  # It is removed at the end, so it must not exist.
    cluster = FarCluster(arguments)
    try:
        if not arguments.only_large:
            small_files(cluster, arguments)
        large_file(cluster, arguments)
    finally:
        cluster.close()
        shutil.rmtree(arguments.work, ignore_errors=True)


if __name__ == "__main__":
    main()
