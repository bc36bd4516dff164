"""Clusters of kvfsd processes on loopback, and mounts of them; built on tests/fuse/harness.py.

Everything lies below one directory that the harness of tests/fuse finds again and takes away,
processes and mounts included, also after a test run that was killed."""

import concurrent.futures
import json
import os
import random
import signal
import socket
import subprocess
import sys
import time
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "fuse"))

import harness  # noqa: E402
from harness import binary, make_base, run, wait_for  # noqa: E402,F401


def write(path, text):
    with open(path, "w") as file:
        file.write(text)


def read(path):
    with open(path) as file:
        return file.read()


_port_locks = []


def free_ports(count):
    """Returns ports that are reserved for this process until it ends, also while no node listens.

    The reservation is an abstract Unix socket named after the port, which the kernel releases
    with the process. The ports lie outside the range that outgoing connections draw from."""
    low, high = map(int, read("/proc/sys/net/ipv4/ip_local_port_range").split())
    candidates = [port for port in range(10_000, 65_536) if not low <= port <= high]
    ports = []
    for port in random.SystemRandom().sample(candidates, min(len(candidates), 1000)):
        lock = socket.socket(socket.AF_UNIX)
        try:
            lock.bind(f"\0kvfs-test-port-{port}")
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            lock.close()
            continue
        _port_locks.append(lock)
        ports.append(port)
        if len(ports) == count:
            return ports
    raise AssertionError(f"no {count} free ports outside ip_local_port_range ({low} to {high})")


def together(*functions):
    """Calls the functions at the same time, and returns their results."""
    with concurrent.futures.ThreadPoolExecutor(len(functions)) as pool:
        return [future.result() for future in [pool.submit(function) for function in functions]]


def make_source(base, name, folders):
    """A tree with folders of the sources in it, and a large file that nothing compresses."""
    source = os.path.join(base, name)
    for folder in folders:
        target = os.path.join(source, folder)
        os.makedirs(os.path.dirname(target), exist_ok=True)
        run(["cp", "-a", os.path.join(harness.SOURCE, folder), target])
    with open(os.path.join(source, "large"), "wb") as file:
        for _ in range(12):
            file.write(os.urandom(1 << 20))
    # To rsync the times of a directory and its copy are the same if they lie within one second, and
    # then it leaves the copy's as they are.
    old = time.time_ns() - 3_600_123_456_789
    for directory, _, _ in os.walk(source):
        os.utime(directory, ns=(old, old))
    return source


def make_repository(base, source):
    """A git repository with all of a tree in its one commit."""
    repository = os.path.join(base, "repository")
    git = ["git", "-C", repository, "-c", "user.name=t", "-c", "user.email=t@t"]
    run(["cp", "-a", source, repository])
    run(["git", "init", "-q", repository])
    run(git + ["add", "-A"])
    run(git + ["commit", "-q", "-m", "all of it"])
    return repository


# For the tests of writes on both sides of a network partition, and of their merge.
CONTINUE = ("-o", "without_quorum=continue")


class Cluster:
    """Nodes 1..n of a cluster of its own, on loopback or each on its machine of a Network."""

    def __init__(self, nodes=3, base=None, attributes=None, network=None, options=()):
        """`attributes`: what follows the address of a node in the list of members; `options`: more of
        each node's command line."""
        self.base = base or make_base()
        self.name = os.path.basename(self.base)
        self.network = network
        self.options = options
        if network is None:
            self.addresses = {i + 1: f"127.0.0.1:{port}"
                              for i, port in enumerate(free_ports(nodes))}
        else:
            self.addresses = {i + 1: f"{network.address(i + 1)}:7101" for i in range(nodes)}
        self.members = ",".join(f"{node}={address}{(attributes or {}).get(node, '')}"
                                for node, address in self.addresses.items())
        self.peers = ",".join(self.addresses.values())
        self.previous = None  # where the kvfsd of another release is, and who runs it
        self.old_nodes = set()
        self.joined = set()  # nodes that are not among the members it began with
        self.children = {}

    def data(self, node):
        return os.path.join(self.base, f"node{node}")

    def log(self, node):
        return os.path.join(self.base, f"node{node}.log")

    def on(self, machine):
        return [] if self.network is None else self.network.on(machine)

    def command(self, node, *options):
        if self.network is not None:
            options = ("--insecure", *options)
        which = (["--staged", "--join", self.peers, "--listen", self.addresses[node]] if node in self.joined
                 else ["--members", self.members])
        program = os.path.join(self.previous, "kvfsd") if node in self.old_nodes else binary("kvfsd")
        return [*self.on(node), program, "--node-id", str(node), *which,
                "--cluster", self.name, "--data", self.data(node), *self.options, *options]

    def start(self, node, timeout=60, options=()):
        """Starts a node and waits until it says that it is ready."""
        with open(self.log(node), "ab") as output:
            offset = output.tell()
            child = subprocess.Popen(self.command(node, *options), stdin=subprocess.DEVNULL,
                                     stdout=output, stderr=output, start_new_session=True, cwd="/")

        def is_ready():
            if child.poll() is not None:
                raise AssertionError(f"node {node} ended with {child.returncode}:\n{self.tail(node)}")
            with open(self.log(node), "rb") as file:
                file.seek(offset)
                return b" is ready on " in file.read()

        wait_for(f"node {node} to be ready", is_ready, timeout)
        self.children[node] = child
        return self

    def join(self, node, options=()):
        """Starts a node more, which keeps nothing yet."""
        self.addresses[node] = f"127.0.0.1:{free_ports(1)[0]}"
        self.joined.add(node)
        return self.start(node, options=options)

    def admin(self, node, *command, timeout=300, check=True):
        """What kvfs-admin prints, asking a node."""
        child = self.children.get(node)
        if child is not None and child.poll() is not None:
            raise AssertionError(f"node {node} ended with {child.returncode}:\n{self.tail(node)}")
        return run([*self.on(node), binary("kvfs-admin"), *command, "--peer",
                    self.addresses[node], "--cluster", self.name], timeout=timeout, check=check).stdout

    def start_all(self):
        for node in self.addresses:
            self.start(node)
        return self

    def wait_until_all_count(self, asked=1):
        """A home counts for a majority once it has heard from the others that it has lost nothing;
        a new one too, moments after its start."""
        def counts():
            status = self.admin(asked, "status", "--json", check=False)
            if not status:  # The node does not answer yet.
                return False
            return all(node["code"] == "UN" and node.get("suspect_partitions") == 0
                       for node in json.loads(status)["nodes"])

        wait_for("all nodes to count", counts, 120)

    def tail(self, node, lines=30):
        with open(self.log(node), errors="replace") as file:
            return "".join(file.readlines()[-lines:])

    def kill(self, node):
        """kill -9."""
        child = self.children.pop(node)
        child.kill()
        child.wait(30)

    def stop(self, node, timeout=60):
        """SIGTERM, and a clean end."""
        child = self.children.pop(node)
        child.send_signal(signal.SIGTERM)
        code = child.wait(timeout)
        if code != 0:
            raise AssertionError(f"node {node} ended with {code}:\n{self.tail(node)}")

    def close(self):
        """Kills the nodes and the mounts, and removes their files."""
        for node in list(self.children):
            self.kill(node)
        harness.tear_down(self.base)

    def mount(self, name="mnt", timeout=60, options=(), machine=1):
        """A mount of the cluster, below its directory."""
        base = os.path.join(self.base, name)
        os.makedirs(base, exist_ok=True)
        mount = harness.Mount(base=base, on=self.on(machine))
        return mount.start("--peers", self.peers, "--cluster", self.name, *options, timeout=timeout)


class TwoMountTest(unittest.TestCase):
    """Tests that share a cluster of three nodes and its mounts `one` and `two`."""

    options_of_one = ()

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster()
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_all().wait_until_all_count()
        cls.one = cls.cluster.mount("one", options=cls.options_of_one)
        cls.two = cls.cluster.mount("two")
        cls.mounts = [cls.one, cls.two]
