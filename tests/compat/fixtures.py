"""What the recorder and the tests of releases/ share: archives, tree descriptions, clusters."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import stat
import sys
from typing import Any, Iterator

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(HERE), "cluster"))

import cluster_harness  # noqa: E402
import harness  # noqa: E402
import network  # noqa: E402
import private_machine  # noqa: E402
from harness import binary, run  # noqa: E402

RELEASES = os.path.join(HERE, "releases")
FORMAT_3 = os.path.join(HERE, "formats", "3")
FORMAT_4 = os.path.join(HERE, "formats", "4")
FORMAT_5 = os.path.join(HERE, "formats", "5")
FORMAT_6 = os.path.join(HERE, "formats", "6")
LARGE_BRANCH_FILES = 1200  # of 4 KiB; a branch has a log from 4 MiB on
VAULT = "/var/lib/vault"  # stores remember the path, and each test has a /var/lib of its own
CLUSTER_NAME = "compat"
ENCRYPTION_KEY = "0123456789abcdef" * 4  # protects nothing but the fixture

Tree = dict[str, dict[str, Any]]


def releases() -> list[str]:
    """Returns the directory of each recorded release."""
    return [os.path.join(RELEASES, name) for name in sorted(os.listdir(RELEASES))]


def unpack(release: str, name: str, base: str) -> dict[str, Any]:
    """Extracts a fixture into `base`, and returns what the release said it holds."""
    run(["tar", "-C", base, "--no-same-owner", "-xf", os.path.join(release, name + ".tar.xz")])
    with open(os.path.join(release, name + ".json")) as file:
        return json.load(file)


def describe(root: str) -> Tree:
    """Returns the attributes and content digest of everything below `root`, by relative path.

    The result is recorded in the fixtures, so its form must not change."""
    tree: Tree = {}
    first_name: dict[int, str] = {}

    def visit(relative: str) -> None:
        path = os.path.join(root, relative)
        attr = os.lstat(path)
        facts = tree[relative] = {"mode": oct(attr.st_mode), "owner": [attr.st_uid, attr.st_gid],
                                  "mtime_ns": attr.st_mtime_ns}
        for name in os.listxattr(path, follow_symlinks=False):
            facts["xattr " + name] = os.getxattr(path, name, follow_symlinks=False).hex()
        if stat.S_ISDIR(attr.st_mode):
            for name in sorted(os.listdir(path)):
                visit(os.path.join(relative, name))
            return
        facts.update(size=attr.st_size, links=attr.st_nlink)
        if attr.st_nlink > 1:
            facts["same_as"] = first_name.setdefault(attr.st_ino, relative)
        if stat.S_ISREG(attr.st_mode):
            with open(path, "rb") as file:
                facts["sha256"] = hashlib.sha256(file.read()).hexdigest()
        elif stat.S_ISLNK(attr.st_mode):
            facts["target"] = os.readlink(path)
        else:
            facts["rdev"] = attr.st_rdev

    for name in sorted(os.listdir(root)):
        visit(name)
    return tree


def admin_json(*words: str) -> Any:
    return json.loads(run([binary("kvfs-admin"), *words, "--json"], stderr=None).stdout)


def write_key(base: str) -> str:
    """Writes the key of the encrypted fixture into a private file, and returns its path."""
    path = os.path.join(base, "key")
    with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
        file.write(ENCRYPTION_KEY + "\n")
    return path


@contextlib.contextmanager
def scratch() -> Iterator[str]:
    """Yields a directory; on exit, ends the daemons and mounts below it and removes it."""
    base = harness.make_base()
    try:
        yield base
    finally:
        harness.tear_down(base)


@contextlib.contextmanager
def machines(count: int, kind: type = cluster_harness.Cluster) -> Iterator[Any]:
    """Yields a cluster that is not started yet, each node in a network namespace of its own.

    Nodes store each other's addresses. In private namespaces these are the same in every run and
    always free."""
    private_machine.enter()
    with contextlib.closing(network.Network(count)) as links, scratch() as base:
        cluster = kind(count, base=base, network=links)
        cluster.name = CLUSTER_NAME
        try:
            yield cluster
        finally:
            for node in list(cluster.children):
                cluster.kill(node)


def listening_mount(cluster: cluster_harness.Cluster, machine: int, *options: str) -> harness.Mount:
    """Starts `kvfs mount --listen` on a machine, with the data directory of that node."""
    mount = harness.Mount(base=os.path.join(cluster.base, f"machine{machine}"),
                          data=cluster.data(machine), on=cluster.on(machine))
    return mount.start("--listen", cluster.addresses[machine], "--cluster", cluster.name,
                       "--insecure", *options)


class JoinedMachines(cluster_harness.Cluster):
    """Machines that `kvfs invite` and `kvfs join` set up, and that mount without options."""

    def machine(self, number: int) -> harness.Mount:
        """Returns a machine's mount, without starting it."""
        return harness.Mount(base=os.path.join(self.base, f"machine{number}"), data=self.data(number),
                             on=self.on(number))

    def kvfs(self, number: int, *words: str, **options: Any) -> str:
        named = ["unshare", "--uts", "sh", "-c", f'hostname machine{number} && exec "$@"', "sh"]
        return run([*self.on(number), *named, binary("kvfs"), *words], **options).stdout

    def admin(self, node: int, *command: str, timeout: int = 300, check: bool = True) -> str:
        return run([*self.on(node), binary("kvfs-admin"), *command, "--data", self.data(node)],
                   timeout=timeout, check=check).stdout

    def invite(self, *options: str) -> str:
        return self.kvfs(1, "invite", self.machine(1).path, *options, stderr=None).strip()

    def set_up(self, *options: str) -> list[harness.Mount]:
        """Mounts machine 1 with `options`, and has machine 2 join it."""
        first, second = self.machine(1), self.machine(2)
        self.kvfs(1, "mount", "--data", first.data, first.path, *options)
        self.kvfs(2, "join", self.invite(), second.path, "--data", second.data, "-o", "bwlimit=100M")
        return [first, second]
