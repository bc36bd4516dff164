"""Records a cluster with more nodes than replicas, in which each directory lies on other nodes.

Its two halves have written to the same files while apart, and a mount was killed in the middle of moves
between directories."""

from __future__ import annotations

import concurrent.futures
import contextlib
import json
import os
import time
from typing import Any

import fixtures
from cluster_harness import Cluster, read, wait_for, write

NODES = 6
LEFT, RIGHT = [1, 2, 3], [4, 5, 6]
DIRECTORIES = 60
MOVES = 6


def replicas_of(cluster: Cluster, inode: int) -> list[dict[str, Any]]:
    return json.loads(cluster.admin(1, "explain", f"dir:{inode}", "--json"))["homes"]


def make_directories(cluster: Cluster, top: str) -> dict[str, int]:
    """Returns how many replicas of each lie on the left half."""
    on_left = {}
    for number in range(DIRECTORIES):
        path = f"{top}/{number}"
        os.makedirs(path)
        write(f"{path}/file", "old\n")
        replicas = replicas_of(cluster, os.stat(path).st_ino)
        on_left[str(number)] = sum(one["node_id"] in LEFT for one in replicas)
    return on_left


def try_to_write(directory: int, name: str, text: str) -> bool:
    try:
        write(f"/proc/self/fd/{directory}/{name}", text)
    except TimeoutError:  # the mount still waits for the other half
        return False
    return True


def move_until_it_fails(one: int, other: int) -> None:
    with contextlib.suppress(OSError):
        while True:
            os.rename("moving", "moving", src_dir_fd=one, dst_dir_fd=other)
            one, other = other, one


def work_apart(cluster: Cluster, left: Any, right: Any) -> dict[str, Any]:
    """Leaves unmerged branches on both halves and open intents, and ends both mounts."""
    on_left = make_directories(cluster, left.path + "/shards")
    in_conflict = [name for count in (1, 2)
                   for name in [name for name in on_left if on_left[name] == count][:3]]
    spare = [name for name in on_left if on_left[name] >= 2 and name not in in_conflict]
    pairs = list(zip(spare[:MOVES], spare[MOVES:]))
    for source, _ in pairs:
        write(f"{left.path}/shards/{source}/moving", source)
    assert read(f"{right.path}/shards/0/file") == "old\n"
    write(f"{right.path}/shards/by the right half", "")  # so that this mount has inode numbers too
    cluster.admin(1, "wait-converged")
    with contextlib.ExitStack() as opened:
        # A half may have no replica of the directories above.
        def directory(mount: Any, name: str) -> int:
            descriptor = os.open(f"{mount.path}/shards/{name}", os.O_RDONLY)
            opened.callback(os.close, descriptor)
            return descriptor

        sides = {side: [directory(mount, name) for name in in_conflict]
                 for side, mount in (("left", left), ("right", right))}
        movers = [(directory(left, source), directory(left, target)) for source, target in pairs]
        inodes = [os.fstat(descriptor).st_ino for pair in movers for descriptor in pair]
        cluster.network.partition(LEFT, RIGHT)
        for side, descriptors in sides.items():
            for descriptor in descriptors:
                for name, text in (("file", f"{side}\n"), (side, side * 9999)):
                    wait_for("a write without a quorum", lambda: try_to_write(descriptor, name, text), 60)
        with concurrent.futures.ThreadPoolExecutor(len(movers)) as pool:
            for pair in movers:
                pool.submit(move_until_it_fails, *pair)
            time.sleep(15)  # until the mount has given up on the other half
            left.kill()
    right.kill()
    for node in (LEFT[0], RIGHT[0]):
        hints = json.loads(cluster.admin(node, "hints", "--json", check=False))["nodes"]
        assert sum(one.get("unmerged_keys", 0) for one in hints) > 0, hints
    return {"in_conflict": in_conflict, "moves": pairs, "inodes_of_moves": inodes}


def count_open_intents(release: str) -> int:
    """Counts those that are decided, on a copy of the fixture: reading one applies it."""
    with fixtures.machines(NODES) as cluster:
        state = fixtures.unpack(release, "sharded", cluster.base)
        cluster.start_all().wait_until_all_count()
        count = 0
        for inode in state["inodes_of_moves"]:
            before = max((one["epoch_number"], one["seq"]) for one in replicas_of(cluster, inode))
            cluster.admin(1, "kv", "scan", f"dir:{inode}", "--json")
            count += max((one["epoch_number"], one["seq"]) for one in replicas_of(cluster, inode)) > before
        return count
