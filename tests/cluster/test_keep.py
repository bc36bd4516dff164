"""Keeping things on a cluster: clones, snapshots, a backup; and chunks that are mended."""

import errno
import json
import os
import unittest

import cluster_harness  # noqa: F401
import harness
from cluster_harness import Cluster, binary, make_source, run, wait_for
from harness import compare_trees


class Keep(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster()
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start_all().wait_until_all_count()
        cls.mount = cls.cluster.mount()

    def test_copies(self):
        source = make_source(self.cluster.base, "source", ["kvcore/base"])
        tree = os.path.join(self.mount.path, "tree")
        run(["cp", "-a", source, tree])
        copy = os.path.join(self.mount.path, "copy")
        run([binary("kvfs"), "clone", tree, copy])
        compare_trees(self, source, copy)
        shown = json.loads(run([binary("kvfs"), "snapshot", tree, "--json"]).stdout)["path"]
        os.unlink(os.path.join(tree, "large"))
        compare_trees(self, source, shown)
        with self.assertRaises(OSError) as caught:
            os.unlink(os.path.join(shown, "large"))
        self.assertEqual(caught.exception.errno, errno.EROFS)

        repository = os.path.join(self.cluster.base, "backups")
        run([binary("kvfs-admin"), "backup", copy, repository])
        restored = os.path.join(self.cluster.base, "restored")
        run([binary("kvfs-admin"), "restore", repository, restored])
        compare_trees(self, source, restored)
        run([binary("kvfs-admin"), "fsck", self.mount.data], timeout=300)

    def write_and_damage(self, name, *options):
        """A file of which bits flip on node 2, which starts again with `options`; its content."""
        path = os.path.join(self.mount.path, name)
        content = os.urandom(2 << 20)
        with open(path, "wb") as file:
            file.write(content)
            os.fsync(file.fileno())
        explained = run([binary("kvfs-admin"), "explain", path]).stdout
        self.assertIn("every chunk on 3 nodes", explained)

        self.cluster.stop(2)
        damaged = 0
        for directory, _, files in os.walk(self.cluster.data(2)):
            for name in files:
                file_path = os.path.join(directory, name)
                with open(file_path, "r+b") as file:
                    at = file.read().find(content[300_000:300_064])
                    if at >= 0:
                        file.seek(at)
                        file.write(bytes(64))
                        damaged += 1
        self.assertEqual(damaged, 1, "the content is not found on the disk as it is")
        self.cluster.start(2, options=options)
        wait_for("node 1 to know of it", lambda: all(
            node["state"] == "up"
            for node in json.loads(self.cluster.admin(1, "members", "--json"))["nodes"]))
        return content

    def test_a_scheduled_scrub_mends_what_nobody_reads(self):
        self.write_and_damage("forgotten", "--scrub-interval", "1", "--scrub-rate", "1G")
        wait_for("the log to report it", lambda: "restored from another node" in self.cluster.tail(2))
        self.assertNotIn("repaired from another replica", self.cluster.admin(1, "scrub"))

    def test_damaged_chunks_are_mended(self):
        content = self.write_and_damage("precious")
        scrubbed = self.cluster.admin(1, "scrub")
        self.assertIn("repaired from another replica", scrubbed)
        self.assertNotIn("repaired from another replica", self.cluster.admin(1, "scrub"))
        with open(os.path.join(self.mount.path, "precious"), "rb") as file:
            self.assertEqual(file.read(), content)


if __name__ == "__main__":
    harness.main()
