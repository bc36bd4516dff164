#!/usr/bin/env python3
"""Measures files on demand and machine-local paths. Needs root.

  thin     a thin machine behind a link of 100 Mbit/s, beside sshfs (Debian's sshfs and openssh-server)
  local    tar, git and SQLite in a local path, beside a standalone mount and shared paths
"""

import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess
import tempfile
import time

from link_bench import Rows, Source, Standalone
from link_systems import QUIET, LocalFirst, Machines
from side_by_side import is_mounted, run, wait_until

LINK_BITS = 100_000_000
LARGE_BYTES = 128 << 20


class Thin(LocalFirst):
    name = "thin"

    def command(self, machine, words=("mount",)):
        return [*super().command(machine, words), *(["--cache=1G"] if "join" in words else [])]


class Sshfs(Machines):
    name = "sshfs"
    daemon = None

    def start(self, before_joining):
        before_joining()
        key = self.work / "key"
        run("ssh-keygen", "-qt", "ed25519", "-N", "", "-f", key)
        configuration = self.work / "sshd.conf"
        configuration.write_text(f"HostKey {key}\nAuthorizedKeysFile {key}.pub\nStrictModes no\n"
                                 "PidFile none\nSubsystem sftp internal-sftp\n")
        os.makedirs("/run/sshd", exist_ok=True)
        self.daemon = subprocess.Popen([*self.on(2), "/usr/sbin/sshd", "-Df", configuration], **QUIET)
        mount = [*self.on(1), "sshfs", f"{self.network.address(2)}:{self.far}", self.mount, "-o",
                 f"IdentityFile={key},UserKnownHostsFile={self.work}/hosts,StrictHostKeyChecking=accept-new"]
        wait_until(lambda: subprocess.run(mount, **QUIET).returncode == 0, "sshfs is mounted")

    def drain(self):
        pass

    def stop(self):
        if is_mounted(self.mount):
            run("umount", self.mount)
        if self.daemon:
            self.daemon.kill()
            self.daemon.wait()


@contextlib.contextmanager
def running(system, *arguments):
    try:
        system.up(*arguments)
        yield
    finally:
        system.down()


def measure_cold_reads(rows):
    system = rows.system

    def fill():
        run(*system.on(2), "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", LINK_BITS,
            "burst", "64k", "latency", "200ms")
        (system.far / "tree").mkdir()
        run("tar", "-C", system.far / "tree", "-xf", rows.source.archive)
        (system.far / "large").write_bytes(os.urandom(LARGE_BYTES))
        for number in range(9):
            (system.far / str(number)).mkdir()
            (system.far / f"{number}/file").write_bytes(os.urandom(16 << 20))
        rows.started = time.monotonic()

    with running(system, fill):
        rows.record("set up both sides, and create a file")
        system.drain()
        for number in range(9):
            time.sleep(0.5)
            with open(system.mount / f"{number}/file", "rb", buffering=0) as file:
                with rows.timing("first byte of an open file"):
                    file.read(1)
        with rows.timing(f"read what the link carries in {LARGE_BYTES * 8000 // LINK_BITS} ms"):
            run("cat", system.mount / "large", **QUIET)
        with rows.timing("`grep -r`, cold"):
            subprocess.run(["grep", "-rq", "no header has this text", system.mount / "tree"])


def thin(work, options):
    source = Source(work, 500)
    results = {kind.name: Rows(kind(work, options.rtt, 2), source) for kind in (Thin, Sshfs)}
    for rows in list(results.values()) * options.runs:
        measure_cold_reads(rows)
    return results


def local(work, options):
    source = Source(work, 5000)
    patterns = {"local": "tree/\nclone/\ndb*\n", "shared, with a list": "*.swp\n", "shared": ""}
    results = {name: Rows(LocalFirst(work, options.rtt, 2), source) for name in patterns}
    results["standalone"] = Rows(Standalone(work), source)
    for name, rows in list(results.items()) * options.runs:
        rows.await_far = lambda *_: None
        with running(rows.system):
            if patterns.get(name):
                (rows.system.mount / ".kvfsignore").write_text(patterns[name])
            for workload in (rows.tree, rows.git, rows.sqlite):
                rows.system.drain()
                workload()
    return results


def main():
    workloads = {workload.__name__: workload for workload in (thin, local)}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("workload", choices=workloads)
    parser.add_argument("--rtt", type=int, default=20, help="round-trip time in milliseconds")
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir="/var/tmp") as work:
        results = workloads[options.workload](pathlib.Path(work), options)
    print(f"| ms | {' | '.join(results)} |\n{'|---' * (len(results) + 1)}|")
    for label in list(results.values())[-1].results:
        cells = (f"{statistics.median(rows.results[label]):,.0f}" for rows in results.values())
        print(f"| {label} | {' | '.join(cells)} |")


if __name__ == "__main__":
    main()
