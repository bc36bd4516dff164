#!/usr/bin/env python3
"""Records the fixture of a stored format that is newer than the last release.

    record_format.py BIN_DIRECTORY journals     local-first machines with unmerged journals
    record_format.py BIN_DIRECTORY branch_log   a machine with a branch that is merged in slices
    record_format.py BIN_DIRECTORY positions    nodes that have witnessed each other's restarts
    record_format.py BIN_DIRECTORY features     machines that joined by token, as 0.3 stores them
    record_format.py BIN_DIRECTORY contents     the same, with an unmerged database, index, log and cycle
    record_format.py BIN_DIRECTORY history      the same, with an overwritten and deleted tree in history
    record_format.py BIN_DIRECTORY thin         the same, with a cache, a pin and machine-local files
    record_format.py BIN_DIRECTORY half_saved   the same, with files that were removed to be saved again
    record_format.py BIN_DIRECTORY derived      machines that joined by token, with a derived tree
    record_format.py BIN_DIRECTORY roster       the same, one without a vote and one removed
    record_format.py BIN_DIRECTORY moments      two with moments and an unfinished draft
    record_format.py BIN_DIRECTORY standalone   a standalone store of format 6
    record_format.py BIN_DIRECTORY steps        two machines with a step in history, and one unsent

Needs root. A format is recorded once; never record it again to make a test pass."""

import contextlib
import json
import os
import sys
import time

import fixtures
import harness
from cluster_harness import CONTINUE
from harness import wait_for
from record_release import diverge, journal_of, put, record_joined, record_standalone, save, wait_until_apart


def record_journals():
    with fixtures.machines(2) as cluster:
        left = fixtures.listening_mount(cluster, 1, "-o", "local_first,trash=7")
        right = fixtures.listening_mount(cluster, 2, "-o", "local_first", "--join", cluster.addresses[1])
        wait_for("machine 2 to keep everything", lambda: journal_of(right)["mode"] == "local", 60)
        state = diverge(cluster, left, right, lambda: wait_until_apart([left, right]))
        save(fixtures.FORMAT_4, "journals", cluster.base, ["node1", "node2"], state)


def record_branch_log():
    with fixtures.machines(3) as cluster:
        cluster.start_all().wait_until_all_count()
        left = cluster.mount("left", options=("-o", "trash=7", *CONTINUE))

        def write_large_directory():
            os.mkdir(os.path.join(left.path, "large"))
            for number in range(fixtures.LARGE_BRANCH_FILES):
                put(os.path.join(left.path, "large", str(number)), f"{number:4096}".encode())

        state = diverge(cluster, left, cluster.mount("right", machine=2, options=CONTINUE),
                        write_large_directory)
        for node in cluster.addresses:
            cluster.stop(node)
        save(fixtures.FORMAT_3, "branch_log", cluster.base, ["node1", "node2", "node3"], state)


def record_positions():
    with fixtures.machines(3) as cluster:
        cluster.start_all().wait_until_all_count()
        for node in cluster.addresses:
            cluster.stop(node)
            cluster.start(node).wait_until_all_count()
        left = cluster.mount("left", options=("-o", "trash=7", *CONTINUE))
        state = diverge(cluster, left, cluster.mount("right", machine=2, options=CONTINUE))
        for node in cluster.addresses:
            cluster.stop(node)
        save(fixtures.FORMAT_3, "positions", cluster.base, ["node1", "node2", "node3"], state)


def record_contents():
    def shell(mount, script):
        harness.run(["sh", "-ec", script], cwd=mount.path)

    insert = "sqlite3 n.db '.timeout 30000' '.dbconfig no_ckpt_on_close on' 'insert into t values({})'"
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        left, right = cluster.set_up()
        shell(left, "sqlite3 n.db 'pragma journal_mode=wal; create table t(a)'; echo 0 > log; mkdir x y; "
                    "git init -q --template= .; touch -d yesterday base; git add base")
        cluster.kvfs(1, "sync", left.path)
        cluster.network.partition([1], [2])
        wait_until_apart([left, right])
        shell(left, insert.format(1) + "; echo 1 >> log; mv x y; touch work; git add work")
        shell(right, insert.format(2) + "; echo 2 >> log; mv y x; touch -d '1 hour ago' base; git status")
        for mount in (left, right):
            mount.stop()
        save(fixtures.FORMAT_5, "contents", cluster.base, ["node1", "node2"], {"tree": {}})


def record_history():
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        left, right = cluster.set_up()
        cluster.kvfs(1, "history", "--keep", "10y", left.path)
        harness.run(["sh", "-ec", "mkdir d; seq 9999 > d/f; ln -s f d/l; setfattr -n user.a -v b d; sleep 2"],
                    cwd=left.path)
        state = {"at": f"@{time.time():.6f}", "tree": fixtures.describe(os.path.join(left.path, "d"))}
        harness.run(["sh", "-ec", "echo new > d/f; mv d e; rm -r e"], cwd=left.path)
        cluster.kvfs(1, "sync", left.path)
        for mount in (left, right):
            mount.stop()
        save(fixtures.FORMAT_5, "history", cluster.base, ["node1", "node2"], state)


def record_thin():
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        left, right = cluster.set_up()
        cluster.admin(1, "wait-converged")
        cluster.kvfs(2, "cache", right.path, "--size", "64M")
        harness.run("for f in absent cached pinned; do yes $f | head -9999 > $f; done", cwd=left.path)
        cluster.kvfs(1, "sync", left.path)
        wait_for("the eviction", lambda: "here: 0 B" in cluster.kvfs(2, "evict", right.path))
        cluster.kvfs(2, "pin", os.path.join(right.path, "pinned"))
        harness.run("cat cached pinned; echo local > .kvfsignore", cwd=right.path)
        left.stop()
        harness.run("for f in unsent local; do yes $f | head -9999 > $f; done", cwd=right.path)
        right.stop()
        save(fixtures.FORMAT_5, "thin", cluster.base, ["node1", "node2"], {"tree": {}})


def record_half_saved() -> None:
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        left, right = cluster.set_up()
        cluster.admin(1, "wait-converged")
        cluster.kvfs(2, "cache", right.path, "--size", "64M")
        harness.run("for f in cached draft shared.env; do yes $f | head -9999 > $f; done", cwd=left.path)
        cluster.kvfs(1, "sync", left.path)
        wait_for("the eviction", lambda: "here: 0 B" in cluster.kvfs(2, "evict", right.path))
        cluster.kvfs(2, "pin", os.path.join(right.path, "draft"))
        harness.run("cat cached; echo '*.env' > .kvfsignore; rm shared.env", cwd=right.path)
        cluster.kvfs(2, "sync", right.path)
        harness.run("mv draft pinned", cwd=left.path)
        cluster.kvfs(1, "sync", left.path)
        harness.run("rm pinned cached", cwd=left.path)
        cluster.kvfs(1, "sync", left.path)
        for mount in (left, right):
            mount.stop()
        save(fixtures.FORMAT_5, "half_saved", cluster.base, ["node1", "node2"], {"tree": {}})


def record_derived() -> None:
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        mounts = cluster.set_up("-o", "trash=3650")
        cluster.admin(1, "wait-converged")
        cluster.network.partition([1], [2])
        wait_until_apart(mounts)
        for number, mount in enumerate(mounts, 1):
            harness.run(f"mkdir united; cd united; echo {number} > {number}; echo same > twin",
                        cwd=mount.path)
        cluster.network.heal()
        for mount in mounts:
            wait_for("the union", lambda mount=mount: len(os.listdir(mount.path + "/united")) == 3, 60)
        state = diverge(cluster, *mounts, lambda: wait_until_apart(mounts))
        save(fixtures.FORMAT_5, "derived", cluster.base, ["node1", "node2"], state)


def record_roster() -> None:
    with fixtures.machines(4, fixtures.JoinedMachines) as cluster:
        first, second = cluster.set_up()
        third, fourth = cluster.machine(3), cluster.machine(4)
        harness.run("yes old | head -9999 > old", cwd=first.path)
        cluster.kvfs(1, "sync", first.path)
        second.stop()
        for number, mount in ((3, third), (4, fourth)):
            cluster.kvfs(number, "join", cluster.invite(), mount.path, "--data", mount.data)
        fourth.stop()
        cluster.kvfs(1, "remove", "machine4", first.path)
        first.stop()
        harness.run("yes unsent | head -9999 > unsent", cwd=third.path)
        third.stop()
        save(fixtures.FORMAT_5, "roster", cluster.base, ["node1", "node2", "node3"], {"tree": {}})


def record_moments() -> None:
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        left, right = cluster.set_up()
        cluster.kvfs(1, "history", "--keep", "10y", left.path)
        harness.run(["sh", "-ec", "mkdir d; seq 9999 > d/f; ln -s f d/l; setfattr -n user.a -v b d; "
                     "echo old > draft; sleep 2"], cwd=left.path)
        state = {"at": f"@{time.time():.6f}", "tree": fixtures.describe(os.path.join(left.path, "d"))}
        harness.run(["sh", "-ec", "echo new > d/f; mv d e; rm -r e"], cwd=left.path)
        cluster.kvfs(1, "sync", left.path)
        draft = os.open(os.path.join(left.path, "draft"), os.O_WRONLY | os.O_TRUNC)
        harness.run(["sh", "-ec", "echo later > later; sync later"], cwd=left.path)
        wait_for("the later file", lambda: os.path.exists(os.path.join(right.path, "later")))
        left.kill()
        with contextlib.suppress(OSError):
            os.close(draft)
        right.stop()
        save(fixtures.FORMAT_5, "moments", cluster.base, ["node1", "node2"], state)


def record_steps() -> None:
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        left, right = cluster.set_up()
        # History holds one step alone, so that thinning has none to merge it with.
        cluster.kvfs(1, "history", "--keep", "off", left.path)
        harness.run(["sh", "-ec", "echo old > removed"], cwd=left.path)
        cluster.kvfs(1, "history", "--keep", "10y", left.path)
        cluster.kvfs(1, "sync", left.path)
        harness.run(["setsid", "-w", "rm", "removed"], cwd=right.path)
        cluster.kvfs(2, "sync", right.path)
        right.stop()
        harness.run(["setsid", "-w", "mkdir", "unsent"], cwd=left.path)
        steps = json.loads(cluster.kvfs(1, "history", "--json", left.path))["groups"]
        state = {"steps": {step["program"]: step["id"] for step in steps},
                 "tree": fixtures.describe(left.path)}
        left.stop()
        save(fixtures.FORMAT_6, "steps", cluster.base, ["node1", "node2"], state)


def main():
    recorders = {"journals": record_journals, "branch_log": record_branch_log, "positions": record_positions,
                 "features": lambda: record_joined(fixtures.FORMAT_5), "contents": record_contents,
                 "history": record_history, "thin": record_thin, "half_saved": record_half_saved,
                 "derived": record_derived, "roster": record_roster, "moments": record_moments,
                 "steps": record_steps,
                 "standalone": lambda: record_standalone(fixtures.FORMAT_6, "standalone", is_encrypted=False)}
    if len(sys.argv) != 3 or sys.argv[2] not in recorders:
        sys.exit(__doc__)
    harness.BIN = os.path.abspath(sys.argv[1])
    harness.prepare()
    recorders[sys.argv[2]]()


if __name__ == "__main__":
    main()
