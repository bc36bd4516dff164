#!/usr/bin/env python3
"""Records what the programs of a release store and offer, in releases/NAME.

    record_release.py BIN_DIRECTORY NAME

Then delete interface.txt and breaks.txt of the release before it. Needs root. A release is recorded once,
with its own programs; never record it again to make a test pass."""

from __future__ import annotations

import json
import os
import random
import shutil
import struct
import sys
from typing import Any, Callable

import fixtures
import harness
import interface
import interrupted
import sharded
from cluster_harness import CONTINUE, Cluster
from fixtures import admin_json, describe
from harness import Mount, binary, run, wait_for

CHUNK = 128 << 10
# Files of a running daemon. They name processes and paths, and a store opens without them.
NOT_ARCHIVED = ("LOCK", "kvfs.log*", "kvfs.run", "kvfs.sock")


def put(path: str, data: bytes, offset: int | None = None) -> None:
    """Replaces the file's content, or writes at `offset`; then syncs."""
    with open(path, "wb" if offset is None else "r+b") as file:
        file.seek(offset or 0)
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


def chunks(label: str, count: int) -> bytes:
    """Returns chunks that differ from each other and compress well."""
    return b"".join(f"{label} {number}\n".encode().ljust(CHUNK, b".") for number in range(count))


def acl(user: int) -> bytes:
    """Returns the xattr value of u::rwx,u:USER:r-x,g::r-x,m::r-x,o::---."""
    entries = ((0x01, 7, -1), (0x02, 5, user), (0x04, 5, -1), (0x10, 5, -1), (0x20, 0, -1))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def populate(root: str) -> None:
    """Makes one of everything, on a mount that has a trash."""
    def at(name: str) -> str:
        return os.path.join(root, name)

    for directory in ("files", "names/empty", "limited", "strong"):
        os.makedirs(at(directory))
    put(at("files/empty"), b"")
    put(at("files/inline"), b"a few bytes\n")
    put(at("files/incompressible"), random.Random(1).randbytes(6000))
    put(at("files/chunks"), chunks("chunks", 2) + b"tail")
    put(at("files/tree"), chunks("tree", 10))
    put(at("files/sparse"), b"")
    put(at("files/sparse"), b"far out", 5 << 20)
    os.truncate(at("files/sparse"), 8 << 20)
    run([binary("kvfs"), "clone", at("files/chunks"), at("files/clone")])

    put(at("names/plain"), b"two names\n")
    os.link(at("names/plain"), at("files/second name"))
    put(at("names/moved"), b"born in another directory\n")
    os.rename(at("names/moved"), at("files/moved"))
    put(at(os.fsdecode(b"names/gr\xc3\xbc\xc3\x9fe \xff")), b"not UTF-8\n")
    os.symlink("../files/inline", at("names/symlink"))
    os.mkfifo(at("names/fifo"), 0o620)
    os.mknod(at("names/device"), 0o20600, os.makedev(1, 3))

    os.chown(at("files/inline"), 1234, 5678)
    os.chmod(at("files/inline"), 0o4751)
    os.utime(at("files/inline"), ns=(10**18 + 1, 10**18 + 7))
    os.setxattr(at("files/inline"), "user.colour", b"green")
    os.setxattr(at("names"), "trusted.binary", b"\0\1\2")
    os.setxattr(at("files/chunks"), "system.posix_acl_access", acl(1234))
    os.setxattr(at("names/empty"), "system.posix_acl_default", acl(4321))
    os.setxattr(at("strong"), "user.kvfs.consistency", b"strong")

    admin_json("quota", at("limited"), "--bytes", "1M", "--files", "3")
    put(at("limited/counted"), b"counts for the quota\n")
    run([binary("kvfs"), "snapshot", at("names"), "before"])
    put(at("names/after the snapshot"), b"later\n")
    put(at("files/deleted"), b"in the trash\n")
    os.unlink(at("files/deleted"))
    # A small write into a large file: overlay blocks when standalone, a patch in a cluster.
    put(at("files/overwritten"), chunks("overwritten", 3))
    put(at("files/overwritten"), b"small write", CHUNK + 100)


def state_of(mount: Mount, small_write_as: str) -> dict[str, Any]:
    """Returns the description of a populated mount, after checking that it is varied enough."""
    for name, wanted in (("inline", "inline"), ("chunks", "chunks"), ("tree", "tree"),
                         ("overwritten", small_write_as)):
        found = json.loads(run([*mount.on, binary("kvfs-admin"), "explain", "--json",
                                os.path.join(mount.path, "files", name)]).stdout)["content"]
        assert found == wanted, f"files/{name} is stored as {found}, not as {wanted}"
    # Counts again, so that the stored usage does not depend on a background job.
    quota = admin_json("quota", os.path.join(mount.path, "limited"), "--files", "3")
    del quota["path"]
    return {"tree": describe(mount.path), "quota": quota}


def save(release: str, name: str, base: str, directories: list[str], state: dict[str, Any]) -> None:
    if os.path.exists(os.path.join(release, name + ".json")):
        sys.exit(f"{release} has the fixture {name} already; a format is recorded once")
    run(["tar", "-C", base, "--sort=name", "--numeric-owner", "--mtime=@0",
         *(f"--exclude={pattern}" for pattern in NOT_ARCHIVED),
         "-cJf", os.path.join(release, name + ".tar.xz"), *directories])
    # One line for each file.
    tree = ",\n".join(f"  {json.dumps(path)}: {json.dumps(facts, sort_keys=True)}"
                      for path, facts in state["tree"].items())
    rest = "".join(f" {json.dumps(key)}: {json.dumps(value)},\n"
                   for key, value in state.items() if key != "tree")
    with open(os.path.join(release, name + ".json"), "w") as file:
        file.write(f'{{\n{rest} "tree": {{\n{tree}\n }}\n}}\n')


def record_standalone(release: str, name: str, is_encrypted: bool) -> None:
    """Records a store with tables and blob files, and a log that a killed daemon left."""
    with fixtures.scratch() as base:
        key = ["--encryption-key", fixtures.write_key(base)] if is_encrypted else []
        mount = Mount(base=base).start("-o", "trash=7", *key)
        populate(mount.path)
        admin_json("gc", "--data", mount.data)
        put(os.path.join(mount.path, "files/overwritten"), b"another", 100)
        state_of(mount, "overlay")
        put(os.path.join(mount.path, "only in the log"), chunks("log", 1))
        state = state_of(mount, "overlay")
        put(os.path.join(mount.path, "files/empty"), b"", 0)  # the fsync covers all before it
        mount.kill()
        save(release, name, base, ["data"], state)


def record_backup(release: str) -> None:
    """Records a repository with a first backup, and an incremental one."""
    with fixtures.scratch() as base:
        mount = Mount(base=base).start("-o", "trash=7")
        populate(mount.path)
        repository = os.path.join(base, "repository")
        admin_json("backup", mount.path, repository, "--name", "first")
        put(os.path.join(mount.path, "added"), chunks("added", 1))
        admin_json("backup", mount.path, repository, "--name", "second")
        tree = {path: facts for path, facts in describe(mount.path).items()
                if not path.startswith((".trash", ".snapshots"))}
        save(release, "backup", base, ["repository"], {"tree": tree})


def diverge(cluster: Cluster, left: Mount, right: Mount,
            after_cut: Callable[[], None] = lambda: None) -> dict[str, Any]:
    """Populates a cluster, cuts machine 1 off, writes on both sides, and unmounts both."""
    populate(left.path)
    os.mkdir(os.path.join(left.path, "apart"))
    for name in ("both", "deleted"):
        put(os.path.join(left.path, "apart", name), b"old\n")
    # A local-first machine can show the time of an arrival as a directory's mtime, until that is set.
    cluster.admin(1, "wait-converged")
    for name in ("files", "names", "limited"):
        os.utime(os.path.join(left.path, name), (10**9, 10**9))
    state = state_of(left, "patch")
    state["tree"] = {path: facts for path, facts in state["tree"].items()
                     if not path.startswith("apart")}
    cluster.admin(1, "wait-converged")
    wait_for("both machines to show one tree", lambda: state["tree"].items() <= describe(right.path).items())
    cluster.network.partition([1], [node for node in cluster.addresses if node != 1])
    after_cut()
    for side, mount in (("left", left), ("right", right)):
        put(os.path.join(mount.path, "apart/both"), f"{side}\n".encode(), 0)
        os.mkdir(os.path.join(mount.path, "apart", side))
        put(os.path.join(mount.path, "apart", side, "new"), chunks(side, 2))
        state[side] = describe(os.path.join(mount.path, "apart", side))
    os.unlink(os.path.join(right.path, "apart/deleted"))
    hints = json.loads(cluster.admin(1, "hints", "--json"))["nodes"][0]
    assert hints["unmerged_keys"] + hints.get("unmerged_changes", 0) > 0, hints
    left.stop()
    right.stop()
    return state


def journal_of(mount: Mount) -> dict[str, Any]:
    return json.loads(run([binary("kvfs"), "sync", mount.path, "--json"], check=False).stdout)


def wait_until_apart(mounts: list[Mount]) -> None:
    wait_for("the cut", lambda: not any(journal_of(one)["peers"][0]["is_reachable"] for one in mounts), 60)


def record_cluster(release: str) -> None:
    """Records three nodes that were started with --members; node 1 has unmerged work."""
    with fixtures.machines(3) as cluster:
        cluster.start_all().wait_until_all_count()
        state = diverge(cluster, cluster.mount("left", options=("-o", "trash=7", *CONTINUE)),
                        cluster.mount("right", machine=2, options=CONTINUE))
        for node in cluster.addresses:
            cluster.stop(node)
        save(release, "cluster", cluster.base, ["node1", "node2", "node3"], state)


def record_sharded(release: str) -> None:
    """Records six nodes with three replicas, which have unmerged branches and open intents."""
    with fixtures.machines(sharded.NODES) as cluster:
        cluster.start_all().wait_until_all_count()
        left = cluster.mount("left", options=("-o", "trash=7"))
        populate(left.path)
        state = state_of(left, "patch")
        left.stop()  # its trash may lie on the other half
        state |= sharded.work_apart(cluster, cluster.mount("left", options=CONTINUE),
                                    cluster.mount("right", machine=sharded.RIGHT[0], options=CONTINUE))
        for node in cluster.addresses:
            cluster.stop(node)
        save(release, "sharded", cluster.base, [f"node{node}" for node in cluster.addresses], state)
    assert sharded.count_open_intents(release) > 0, "the kill has left no intent; record the release again"


def record_machines(release: str) -> None:
    """Records two `kvfs mount --listen`, the first once standalone; both have unmerged work."""
    with fixtures.machines(2) as cluster:
        alone = Mount(base=os.path.join(cluster.base, "machine1"), data=cluster.data(1)).start()
        put(os.path.join(alone.path, "from the standalone store"), chunks("alone", 1))
        alone.stop()
        left = fixtures.listening_mount(cluster, 1, "-o", "trash=7", *CONTINUE)
        right = fixtures.listening_mount(cluster, 2, "--join", cluster.addresses[1], *CONTINUE)

        def has_joined() -> bool:
            moves = json.loads(cluster.admin(1, "transfers", "--json"))
            return ([node["partitions"] for node in moves["nodes"]] == [256, 256] and
                    not any(one["in_transition"] for one in (moves, *moves["nodes"])))

        wait_for("machine 2 to keep everything", has_joined, 60)
        save(release, "machines", cluster.base, ["node1", "node2"], diverge(cluster, left, right))


def merge_directories(cluster: fixtures.JoinedMachines, mounts: list[Mount]) -> None:
    """Makes one directory on both sides of a cut, and lets the two merge."""
    cluster.network.partition([1], [2])
    for name, mount in zip(("from left", "from right"), mounts):
        os.mkdir(os.path.join(mount.path, "united"))
        put(os.path.join(mount.path, "united", name), name.encode())
    cluster.network.heal()
    root = mounts[0].path
    wait_for("the merge", lambda: len(os.listdir(root + "/united")) == 2 and len(os.listdir(root)) == 1, 120)
    cluster.admin(1, "wait-converged")


def record_joined(release: str) -> None:
    """Records two machines that joined by token, with unmerged journals and an expired token."""
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        mounts = cluster.set_up("-o", "trash=3650")
        token = cluster.invite("--expires", "1s")
        merge_directories(cluster, mounts)
        state = diverge(cluster, *mounts, lambda: wait_until_apart(mounts))
        save(release, "joined", cluster.base, ["node1", "node2"], {**state, "token": token})


def record_interrupted(release: str) -> None:
    """Records two machines, of which the second was killed during a burst and with files held."""
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        first, second = cluster.set_up()
        put(os.path.join(first.path, "overwritten"), b"old\n")
        cluster.kvfs(1, "sync", first.path)
        wait_for("the file", lambda: os.path.exists(os.path.join(second.path, "overwritten")))
        digests = interrupted.kill_in_burst_and_hold(second)
        assert os.path.getsize(os.path.join(first.path, "overwritten")) == 4, "the file was not held"
        first.stop()
        save(release, "interrupted", cluster.base, ["node1", "node2"], {"sha256": digests, "tree": {}})


def record_vault(release: str) -> None:
    """Records a vault and two machines that are apart. One has a change to upload, and one an upload to
    read."""
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        first, second = cluster.set_up()
        phrase = os.path.join(cluster.base, "phrase")
        run("mkdir notes; echo old > notes/a; echo gone > deleted; yes chunks | head -c 300K > large",
            cwd=first.path)
        for number, mount in enumerate((first, second), 1):
            cluster.kvfs(number, "vault", "add", "--phrase-file", phrase, fixtures.VAULT, mount.path)
        cluster.admin(1, "wait-converged")
        cluster.network.partition([1], [2])
        wait_until_apart([first, second])
        run("mv notes/a notes/b; rm deleted; yes second | head -c 200K > from-second", cwd=second.path)
        cluster.kvfs(2, "sync", second.path)
        second.stop()
        cluster.kvfs(1, "sync", first.path)
        run("echo more >> large; chmod 600 large; ln -s notes/b link", cwd=first.path)
        cluster.kvfs(1, "sync", first.path)
        with open(phrase) as file:
            state = {"phrase": file.read().strip(), "tree": describe(first.path)}
        shutil.move(fixtures.VAULT, os.path.join(cluster.base, "vault"))  # as if it were unplugged
        put(os.path.join(first.path, "not uploaded"), chunks("not uploaded", 2))
        state["not_uploaded"] = describe(first.path)["not uploaded"]
        first.stop()
        save(release, "vault", cluster.base, ["node1", "node2", "vault"], state)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    harness.BIN = os.path.abspath(sys.argv[1])
    harness.prepare()
    release = os.path.join(fixtures.RELEASES, sys.argv[2])
    if os.path.exists(release):
        sys.exit(f"{release} exists; a release is recorded once")
    os.makedirs(release)
    record_standalone(release, "standalone", is_encrypted=False)
    record_standalone(release, "encrypted", is_encrypted=True)
    record_backup(release)
    record_cluster(release)
    record_sharded(release)
    record_machines(release)
    record_joined(release)
    record_interrupted(release)
    record_vault(release)
    with open(os.path.join(release, "interface.txt"), "w") as file:
        file.writelines(line + "\n" for line in sorted(interface.collect(release)))


if __name__ == "__main__":
    main()
