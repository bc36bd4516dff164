"""Counts the requests that real programs cause on a quorum mount, and checks what nocto gives up.

Caches expire by the clock, so the bounds leave room. fs/mount/tests/vfs_round_trips_test.cc has the
exact counts."""

import collections
import os
import re
import time
import unittest
import urllib.request

import cluster_harness  # noqa: F401
import harness
from cluster_harness import Cluster, free_ports, make_repository, read, run, wait_for, write

FILES = 600
METRICS_AGE = 1.1  # A node serves the same metrics for a second.


class RoundTrips(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster()
        self.addCleanup(self.cluster.close)
        self.ports = free_ports(3)
        for node, port in enumerate(self.ports, 1):
            self.cluster.start(node, options=("--http", f"127.0.0.1:{port}"))
        self.cluster.wait_until_all_count()

    def requests(self):
        time.sleep(METRICS_AGE)
        counts = collections.Counter()
        for port in self.ports:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=60) as reply:
                text = reply.read().decode()
            for method, count in re.findall(r'kvfs_request_seconds_count\{.*?="(.*?)"\} (\S+)', text):
                counts[method, port] += float(count)
        return counts

    def per_file(self, *command):
        """Returns the quorum reads and the transactions of a command, per file."""
        before = self.requests()
        run(command)
        counts = self.requests() - before
        harness.log(f"{command[0]}: {dict(counts)}")
        # A read goes to two nodes, or to all if one is slow, so a sum would depend on timing.
        reads = max(counts["read", port] for port in self.ports)
        return reads / FILES, sum(counts["submit", port] for port in self.ports) / FILES

    def test_programs(self):
        source = os.path.join(self.cluster.base, "source")
        os.makedirs(os.path.join(source, "tree"))
        for number in range(FILES):
            write(os.path.join(source, "tree", str(number)), f"text {number}\n" * 200)
        archive = os.path.join(self.cluster.base, "tree.tar")
        run(["tar", "-C", source, "-cf", archive, "tree"])
        git = ("git", "--git-dir", os.path.join(make_repository(self.cluster.base, source), ".git"))

        writer = self.cluster.mount("writer", options=("-o", "noatime")).path
        reads, transactions = self.per_file("tar", "-C", writer, "-xf", archive)
        self.assertLess(reads, 0.25)
        self.assertAlmostEqual(transactions, 2, delta=0.25)
        run([*git, "--work-tree", writer, "status"])  # Fills the index.

        reader = self.cluster.mount("reader", options=("-o", "noatime")).path
        for command in (("ls", "-lR", reader), ("find", reader, "-size", "+1"),
                        (*git, "--work-tree", reader, "status")):
            self.assertLess(sum(self.per_file(*command)), 0.25, command)
        self.assertAlmostEqual(sum(self.per_file("grep", "-rc", "text", reader)), 1, delta=0.5)

        nocto = self.cluster.mount("nocto", options=("-o", "nocto,noatime")).path
        self.assertLess(sum(self.per_file("grep", "-rc", "text", nocto)), 0.25)

    def test_nocto_mount_follows_another_and_writes_on_the_latest_version(self):
        plain = os.path.join(self.cluster.mount("plain").path, "file")
        cached = os.path.join(self.cluster.mount("nocto", options=("-o", "nocto")).path, "file")
        write(cached, "")
        wait_for("the name to show", lambda: os.path.exists(plain))
        for size in (10, 3000, 200_000, 20):
            write(plain, "a" * size)
            wait_for("the content to show", lambda size=size: read(cached) == "a" * size)
            write(plain, "b" * (size + 1))
            with open(cached, "r+") as file:
                self.assertEqual(file.read(), "b" * (size + 1))
                file.write("own")
            self.assertEqual([read(cached), read(plain)], ["b" * (size + 1) + "own"] * 2)

    def test_listing_shows_the_changes_of_another_mount_at_once(self):
        one, two = self.cluster.mount("one").path, self.cluster.mount("two").path
        for number in range(50):
            os.mkdir(os.path.join(one, str(number)))
            self.assertEqual(sorted(map(int, os.listdir(two))), list(range(number + 1)))


if __name__ == "__main__":
    harness.main()
