"""A base for tests that act as the operator of a cluster."""

from __future__ import annotations

import hashlib
import json
import os
import unittest

from cluster_harness import Cluster, wait_for
from harness import Mount


def contents(root):
    """Returns the SHA-256 of each file below `root`, by path."""
    found = {}
    for directory, _, names in os.walk(root, onerror=fail):
        for name in names:
            with open(os.path.join(directory, name), "rb") as file:
                found[os.path.relpath(file.name, root)] = hashlib.sha256(file.read()).hexdigest()
    return found


def fail(error):
    raise error


def fill(root, prefix="dir", count=12):
    """Writes and syncs small and chunked files in directories that spread over the ring."""
    for i in range(count):
        os.mkdir(os.path.join(root, f"{prefix}{i}"))
        for name, size in (("small", 100), ("large", 300_000)):
            with open(os.path.join(root, f"{prefix}{i}", name), "wb") as file:
                file.write(os.urandom(size).replace(b"\0", b"\1"))  # trailing zeros would not be stored
                file.flush()
                os.fsync(file.fileno())
    return contents(root)


class OperatedCluster(unittest.TestCase):
    cluster: Cluster
    mount: Mount

    def start(self, nodes=3, **arguments):
        """Starts `cluster` and `mount`, and returns the contents of the files put there."""
        self.cluster = Cluster(nodes, **arguments)
        self.addCleanup(self.cluster.close)
        self.cluster.start_all().wait_until_all_count()
        self.mount = self.cluster.mount()
        return fill(self.mount.path)

    def ask(self, node, *command):
        return json.loads(self.cluster.admin(node, *command, "--json"))

    def stage(self, node, *options):
        """Starts a node outside the layout, and waits until node 1 knows it."""
        self.cluster.join(node, options)
        self.wait_for_state(1, "up", node)

    def wait_for_state(self, asked, state, *nodes):
        def have_it():
            members = self.ask(asked, "members")["nodes"]
            return set(nodes) <= {node["node_id"] for node in members if node["state"] == state}

        wait_for(f"nodes {nodes} to be {state}", have_it, 60)

    def members(self, asked):
        """Returns the datacentre and the number of partitions of each member of the layout."""
        return {member["node_id"]: (member["datacentre"], member["partitions"])
                for member in self.ask(asked, "ring")["members"]}

    def contents_of_a_new_mount(self, name="again"):
        mount = self.cluster.mount(name)
        found = contents(mount.path)
        mount.stop()
        return found
