"""`kvfs-admin kv` as a client of three nodes with keys. The tutorial covers siblings and quorums."""

import json
import os
import random
import subprocess
import unittest

import cluster_harness
import harness
from cluster_harness import Cluster, binary, run, wait_for

MIB = 1 << 20


class KvClient(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3)
        self.addCleanup(harness.tear_down, self.cluster.base)
        self.allow = self.path("allow")
        owners = {1: 1, 2: 2, 3: 3, "admin": "admin", "kv": "kv"}
        cluster_harness.write(self.allow, "".join(f"{role} {self.keygen(name)}\n"
                                                  for name, role in owners.items()))
        plain = self.cluster.command
        self.cluster.command = lambda node, *options: plain(
            node, "--key", self.path(f"key-{node}"), "--allow", self.allow, *options)
        self.cluster.start_all()
        wait_for("all nodes to count", lambda: self.ask("status", key="admin").returncode == 0, 60)

    def path(self, name):
        return os.path.join(self.cluster.base, name)

    def keygen(self, name):
        return run([binary("kvfs-admin"), "keygen", self.path(f"key-{name}")]).stdout.strip()

    def ask(self, *words, key="kv", **more):
        return run([binary("kvfs-admin"), "--peer", f"1={self.cluster.addresses[1]}", "--cluster",
                    self.cluster.name, "--key", self.path(f"key-{key}"), "--allow", self.allow, *words],
                   check=False, timeout=90, **more)

    def succeeds(self, *words, **more):
        done = self.ask(*words, **more)
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def fails(self, *words, saying, **more):
        done = self.ask(*words, **more)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn(saying, done.stdout)

    def test_values_up_to_the_limit_come_back_unchanged(self):
        value = random.Random(1).randbytes(MIB)
        with open(self.path("value"), "wb") as file:
            file.write(value)
        self.succeeds("kv", "put", "blobs", "file", "--file", self.path("value"), "-w", "3")
        with open(self.path("value"), "rb") as file:
            self.succeeds("kv", "put", "blobs", "input", "--file", "-", stdin=file)
        for name in "file", "input":
            with open(self.path("back"), "wb") as file:
                self.succeeds("kv", "get", "blobs", name, "--raw", stdout=file, stderr=subprocess.DEVNULL)
            with open(self.path("back"), "rb") as file:
                self.assertTrue(file.read() == value, name)
        self.succeeds("kv", "put", "blobs", "empty", "")
        self.assertEqual(self.succeeds("kv", "get", "blobs", "empty", "--raw"), "")
        self.fails("kv", "put", "blobs", "large", "--file", "-", input="x" * (MIB + 1), saying="1 MiB")
        self.fails("kv", "put", "blobs", "nothing", saying="pass either VALUE")

    def test_context_belongs_to_its_item(self):
        context = json.loads(self.succeeds("kv", "put", "cart", "a", "1", "--json"))["context"]
        self.assertEqual(json.loads(self.succeeds("kv", "get", "cart", "a", "--json"))["context"], context)
        self.fails("kv", "put", "cart", "b", "2", "--context", context, saying="not one of this item")
        self.fails("kv", "put", "cart", "a", "2", "--context", "", saying="not one of this item")
        self.succeeds("kv", "put", "cart", "a", "2", "--context", "none")
        self.fails("kv", "get", "cart", "a", "--raw", saying="2 siblings")

    def test_kv_key_gives_no_other_rights(self):
        for pk in "dir:1", "cluster", "H":
            self.fails("kv", "scan", pk, saying="belongs to the filesystem")
            self.fails("kv", "put", "--force", pk, "x", "y", saying="belongs to the filesystem")
        self.fails("keys", "list", saying="a kv key only allows")
        self.succeeds("keys", "add", "--kv", "--read-only", self.keygen("reader"), key="admin")
        self.assertIn("kv, read-only", self.succeeds("keys", "list", key="admin"))
        self.succeeds("kv", "put", "cart", "a", "1")
        self.assertEqual(self.succeeds("kv", "get", "cart", "a", key="reader"), "1\n")
        self.fails("kv", "delete", "cart", "a", key="reader", saying="read-only")

    def test_put_without_a_majority_fails(self):
        self.succeeds("kv", "put", "cart", "a", "old", "-w", "all")
        self.cluster.kill(2)
        self.cluster.kill(3)
        self.fails("kv", "put", "cart", "a", "new", "--level", "quorum",
                   saying="nothing was changed: reached 1 of 3 replicas")
        self.fails("kv", "get", "cart", "a", saying="reached 1 of 3 replicas")
        self.assertEqual(self.succeeds("kv", "get", "cart", "a", "-r", "1"), "old\n")


if __name__ == "__main__":
    harness.main()
