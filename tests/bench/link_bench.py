#!/usr/bin/env python3
"""Local-first mounts on three machines, the first of which is behind a slow link.

  programs    tar, git, an editor and SQLite, beside a standalone mount and Syncthing; also the time
              until the third machine has the result, and until the replicas have merged it
  calls       rows of fs_bench beside a standalone mount and, with --rtt 0, MooseFS
  sustained   the backlog, memory and disk under continuous writing, and CPU time when idle

Needs root, a release build, Syncthing 2, and Debian's vde-switch, vde-wirefilter and iputils-ping.
All machines are network namespaces on this host.
"""

import argparse
import contextlib
import json
import os
import pathlib
import shutil
import sqlite3
import statistics
import subprocess
import sys
import time

from cluster_bench import MooseFs
from fs_compare import Kvfs
from link_systems import LocalFirst, Syncthing, cpu_seconds, peak_memory_mib
from side_by_side import add_options, compare, run
from table import figure

GIT = ("git", "-c", "user.name=bench", "-c", "user.email=bench@localhost", "-c", "gc.auto=0")
HEADERS = pathlib.Path("/usr/include")


class Standalone(Kvfs):
    name = "standalone"
    far = None

    def down(self):
        super().down()
        shutil.rmtree(self.data, ignore_errors=True)

    def drain(self):
        pass


class Rows:
    """One run of the workloads on one system."""

    def __init__(self, system, source):
        self.system, self.source, self.results = system, source, {}
        self.started = 0.0

    @contextlib.contextmanager
    def timing(self, label):
        self.started = time.monotonic()
        yield
        self.record(label)

    def record(self, label):
        self.results.setdefault(label, []).append((time.monotonic() - self.started) * 1000)

    def await_far(self, label, files, pause):
        """Records when the third machine has all `files`, given as relative path and content."""
        if self.system.far is None:
            return
        for name, content in files:
            path = self.system.far / name
            while not (path.exists() and path.stat().st_size == len(content)
                       and path.read_bytes() == content):
                if time.monotonic() - self.started > 600:
                    sys.exit(f"{path} has not arrived after 600 s")
                time.sleep(pause)
        self.record(label)

    def tree(self):
        tree = self.system.mount / "tree"
        tree.mkdir()
        files = [(f"tree/{name}", (HEADERS / name).read_bytes()) for name in self.source.names]
        with self.timing("`tar -x`"):
            run("tar", "-C", tree, "-xf", self.source.archive)
        self.await_far("the tree is read on another machine", files[::-1], 0.02)
        self.system.drain()
        if isinstance(self.system, LocalFirst):
            self.record("the tree is merged")
        for label in ("`grep -r`", "`grep -r` again"):
            with self.timing(label):
                subprocess.run(["grep", "-rq", "no header has this text", tree])
        with self.timing("`rm -rf`"):
            run("rm", "-rf", tree)

    def git(self):
        clone = self.system.mount / "clone"
        with self.timing("`git clone`"):
            run(*GIT, "clone", "-q", "--no-hardlinks", self.source.repository, clone)
        self.system.drain()
        time.sleep(1)  # until then git distrusts the times in its index
        run(*GIT, "status", "-s", cwd=clone)
        with self.timing("`git status`"):
            run(*GIT, "status", "-s", cwd=clone)
        (clone / self.source.names[0]).write_text("changed\n")
        with self.timing("`git commit`"):
            run(*GIT, "commit", "-qam", "change", cwd=clone)

    def save(self):
        for version in range(5):
            text = b"line of version %d\n" % version * 500
            with self.timing("save: write, fsync, rename"):
                with open(self.system.mount / "text.new", "wb") as file:
                    file.write(text)
                    file.flush()
                    os.fsync(file.fileno())
                os.rename(self.system.mount / "text.new", self.system.mount / "text")
            self.await_far("the save shows on another machine", [("text", text)], 0.002)
            time.sleep(0.5)

    def sqlite(self):
        with contextlib.closing(sqlite3.connect(self.system.mount / "db", isolation_level=None)) as db:
            db.execute("create table t(x)")
            with self.timing("100 SQLite transactions"):
                for number in range(100):
                    db.execute("insert into t values(?)", (number,))

    def large(self):
        content = os.urandom(32 << 20)
        with self.timing("write 32 MiB"):
            (self.system.mount / "large").write_bytes(content)
        self.await_far("the 32 MiB are read on another machine", [("large", content)], 0.05)


class Source:
    """The first `count` system headers, as an archive and as a git repository."""

    def __init__(self, work, count):
        self.names = sorted(str(path.relative_to(HEADERS)) for path in HEADERS.rglob("*.h*")
                            if path.is_file() and not path.is_symlink())[:count]
        self.archive, self.repository = work / "tree.tar", work / "repository"
        run("tar", "-C", HEADERS, "-cf", self.archive, "-T-", input="\n".join(self.names), text=True)
        run(*GIT, "init", "-q", "-b", "main", self.repository)
        run("tar", "-C", self.repository, "-xf", self.archive)
        for words in (("add", "."), ("commit", "-qm", "all"), ("gc", "-q")):
            run(*GIT, *words, cwd=self.repository)


def programs(arguments):
    source = Source(arguments.work, int(5000 * arguments.scale))
    systems = [LocalFirst(arguments.work, arguments.rtt), Standalone(arguments.work),
               Syncthing(arguments.work, arguments.rtt)]
    if arguments.pin:
        os.sched_setaffinity(0, {0})
        systems[0].peers_processor = "1"
        systems.pop()
    rows = {system.name: Rows(system, source) for system in systems}
    for _ in range(arguments.runs):
        for system in systems:
            try:
                system.up()
                for workload in (arguments.rows or "tree,git,save,sqlite,large").split(","):
                    getattr(rows[system.name], workload)()
                    system.drain()
            finally:
                system.down()
    print(f"| {len(source.names)} files, {arguments.rtt} ms round trip; ms | {' | '.join(rows)} |")
    print("|---" * (len(rows) + 1) + "|")
    for label in rows[LocalFirst.name].results:
        cells = [figure(statistics.median(one.results[label])) if label in one.results else ""
                 for one in rows.values()]
        print(f"| {label} | {' | '.join(cells)} |")
    if arguments.json:
        arguments.json.write_text(json.dumps({name: one.results for name, one in rows.items()}, indent=2))


def sustained(arguments):
    system = LocalFirst(arguments.work, arguments.rtt)
    try:
        system.up()
        pids, written, backlog, stored = system.pids(), 0, 0, 0
        end = time.monotonic() + 600 * arguments.scale
        while time.monotonic() < end:
            for number in range(200):
                size = 1 << 20 if number % 10 == 0 else 4096
                written += (system.mount / str(number)).write_bytes(os.urandom(size))
            status = system.status(1)
            backlog = max(backlog, *(peer["behind_bytes"] for peer in status["journal"]["peers"]))
            stored = max(stored, *(node.get("used_bytes") or 0 for node in status["nodes"]))
        system.drain()
        print(f"written {written >> 20} MiB; largest backlog {backlog >> 20} MiB; "
              f"largest store {stored >> 20} MiB; drained {time.monotonic() - end:.0f} s later")
        print("peak memory, MiB:", *(f"{peak_memory_mib(pid):.0f}" for pid in pids))
        time.sleep(90)  # replaced chunks are deleted after a minute
        before = [cpu_seconds(pid) for pid in pids]
        time.sleep(30)
        print("idle CPU, % of a core:", *(f"{(cpu_seconds(pid) - used) / 30 * 100:.2f}"
                                          for pid, used in zip(pids, before)))
    finally:
        system.down()


def calls(arguments):
    arguments.rows = arguments.rows or "create,rename,unlink,mkdir,untar,git_clone"
    peers = (Standalone, MooseFs) if arguments.rtt == 0 else (Standalone,)
    compare(arguments, lambda work: [LocalFirst(work, arguments.rtt), *(peer(work) for peer in peers)])


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("benchmark", choices=("programs", "calls", "sustained"))
    parser.add_argument("--rtt", type=int, default=20, help="round-trip time in milliseconds")
    parser.add_argument("--pin", action="store_true",
                        help="programs: give the first machine one processor, and its peers another")
    add_options(parser, "link_bench", runs=3)
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("link_bench needs root: it mounts, and makes network namespaces")
    if arguments.benchmark == "calls":
        calls(arguments)
        return
    arguments.work.mkdir(parents=True)
    try:
        (programs if arguments.benchmark == "programs" else sustained)(arguments)
    finally:
        shutil.rmtree(arguments.work, ignore_errors=True)


if __name__ == "__main__":
    main()
