"""Levels of reads and writes, on the command line: three datacentres with a node each."""

import errno
import os
import unittest

import cluster_harness  # noqa: F401
import harness
from cluster_harness import Cluster, binary, run, wait_for


class Levels(unittest.TestCase):
    def setUp(self):
        places = {node: f"/datacentre={name}" for node, name in ((1, "a"), (2, "b"), (3, "c"))}
        self.cluster = Cluster(3, attributes=places, options=("--replicas", "1")).start_all()
        wait_for("nothing to be left to rebuild",
                 lambda: self.admin("status").returncode == 0)

    def tearDown(self):
        harness.tear_down(self.cluster.base)

    def admin(self, *words, node=1):
        return run([binary("kvfs-admin"), "--peer", self.cluster.addresses[node], "--cluster",
                    self.cluster.name, *words], check=False, timeout=90)

    def test_items(self):
        def get(level):
            done = self.admin("kv", "get", "pk", "ck", "--level", level)
            return done.stdout.strip() if done.returncode == 0 else "failed"

        levels = ["one", "local-quorum", "quorum", "each-quorum", "all"]
        done = self.admin("kv", "put", "pk", "ck", "value", "--level", "all")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual([get(level) for level in levels], ["value"] * 5)
        done = self.admin("kv", "get", "pk", "ck", "--level", "most")
        self.assertEqual(done.returncode, 1)
        self.assertIn("'most' is not a consistency level; use one, local-quorum,", done.stdout)

        self.cluster.kill(3)
        self.assertEqual([get(level) for level in levels], ["value"] * 3 + ["failed"] * 2)
        done = self.admin("kv", "put", "pk", "ck", "other", "--level", "all")
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("nothing was changed: reached 2 of 3 replicas, and W=all needs 3 (missing: node 3)",
                      done.stdout)
        self.assertEqual(get("quorum"), "value")
        self.assertEqual(self.admin("kv", "put", "pk", "ck", "other").returncode, 0)
        self.assertEqual(get("quorum"), "other")

    def test_mounts(self):
        empty = os.path.join(self.cluster.base, "empty")
        os.mkdir(empty)

        def refused(options):
            done = run([binary("kvfs"), "mount", "--peers", self.cluster.peers, "--cluster",
                        self.cluster.name, "-o", options, "--data",
                        os.path.join(self.cluster.base, "none"), empty], check=False, timeout=60)
            self.assertEqual(done.returncode, 1, done.stdout)
            return done.stdout

        self.assertIn("is not a consistency level", refused("read_level=two"))
        for level in "read_level", "write_level":
            self.assertIn("pass -o datacentre=NAME with one of: a, b, c",
                          refused(f"{level}=local-quorum"))
        self.assertIn("no datacentre 'd'", refused("datacentre=d"))

        near = self.cluster.mount("near", options=("-o", "read_level=local-quorum,datacentre=a"))
        wide = self.cluster.mount("wide", options=("-o", "write_level=all"))
        # What it has just written it reads, wherever that lies first.
        for number in range(50):
            path = os.path.join(near.path, f"file{number}")
            with open(path, "w", encoding="utf-8") as file:
                file.write(str(number))
            with open(path, encoding="utf-8") as file:
                self.assertEqual(file.read(), str(number))
            os.rename(path, path + ".new")
            self.assertFalse(os.path.exists(path))
        with open(os.path.join(wide.path, "everywhere"), "w", encoding="utf-8") as file:
            file.write("x" * 300_000)
        there = os.path.join(near.path, "everywhere")
        wait_for("the file to be seen", lambda: os.path.exists(there))
        with open(there, encoding="utf-8") as file:
            self.assertEqual(len(file.read()), 300_000)

        self.cluster.kill(3)
        wait_for("node 3 to be missed", lambda: self.admin("status").returncode != 0)
        with self.assertRaises(OSError) as refusal:
            os.mkdir(os.path.join(wide.path, "directory"))
        self.assertEqual(refusal.exception.errno, errno.ETIMEDOUT)
        self.assertFalse(os.path.exists(os.path.join(near.path, "directory")))
        os.mkdir(os.path.join(near.path, "directory"))
        self.cluster.start(3)
        os.mkdir(os.path.join(wide.path, "another"))


if __name__ == "__main__":
    harness.main()
