"""By default, a quorum mount changes and locks a directory only while it reaches a majority."""

import errno
import fcntl
import json
import os
import unittest
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import network
from cluster_harness import CONTINUE, Cluster, binary, run, wait_for
from joined_machines import eventually


class Minority(unittest.TestCase):
    """Machine 3 is cut off from the other two."""

    def setUp(self):
        self.network = network.Network(3)
        self.addCleanup(self.network.close)
        self.cluster = Cluster(3, network=self.network)
        self.addCleanup(self.cluster.close)
        self.cluster.start_all().wait_until_all_count()
        self.most = Path(self.cluster.mount("most", machine=1).path)
        (self.most / "old").write_bytes(b"old" * 100_000)

    def cut(self):
        self.cluster.admin(1, "wait-converged", "--timeout", "60")
        self.network.partition([1, 2], [3])

    def refused(self, change):
        with self.assertRaises(OSError) as caught:
            change()
        self.assertEqual(caught.exception.errno, errno.ETIMEDOUT)

    def test_only_the_majority_changes_and_locks(self):
        mount = self.cluster.mount("few", machine=3)
        few = Path(mount.path)
        (few / "first").touch()
        self.cut()

        def status():
            shown = run([*self.network.on(3), binary("kvfs"), "status", few], check=False).stdout
            return " ".join(shown.split())

        (self.most / "lock").touch(exist_ok=False)
        self.refused(lambda: (few / "lock").touch(exist_ok=False))
        self.refused(lambda: os.rename(few / "first", few / "renamed"))
        with open(few / "old", "rb") as file:
            self.assertEqual(file.read(), b"old" * 100_000)
            self.refused(lambda: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB))
        cause = "change a directory whose majority is out of reach: no quorum"
        wait_for("status to name the cause", lambda: cause in status(), 60)
        asked = run([*self.network.on(3), binary("kvfs-admin"), "status", "--data", few], check=False)
        self.assertEqual(asked.returncode, 2, asked.stdout)
        self.assertEqual(Path(mount.log).read_text().count(cause), 1)

        self.network.heal()
        wait_for("status to be clear", lambda: cause not in status(), 60)
        (few / "later").touch()
        eventually(lambda: self.assertEqual(sorted(os.listdir(few)), ["first", "later", "lock", "old"]))
        listed = run([*self.network.on(3), binary("kvfs-admin"), "conflicts", "list", few, "--json"]).stdout
        self.assertEqual(json.loads(listed)["conflicts"], [])

    def test_continuing_mount_that_starts_without_a_majority_creates_files(self):
        self.cut()
        few = Path(self.cluster.mount("few", machine=3, options=CONTINUE).path)
        (few / "new").write_text("new")
        self.network.heal()
        eventually(lambda: self.assertEqual(sorted(os.listdir(self.most)), ["new", "old"]))
        self.assertEqual((self.most / "new").read_text(), "new")


class Content(unittest.TestCase):
    def test_chunks_need_no_majority_of_their_replicas(self):
        cluster = Cluster(5)
        self.addCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        cluster.admin(1, "apply", "--metadata-replicas", "all", "--wait")
        top = Path(cluster.mount().path)
        (top / "first").touch()
        for node in (4, 5):
            cluster.kill(node)
        content = os.urandom(8 << 20)  # some of its 64 chunks have both as replicas
        with open(top / "large", "wb") as file:
            file.write(content)
            os.fsync(file.fileno())
        self.assertEqual((Path(cluster.mount("other").path) / "large").read_bytes(), content)


if __name__ == "__main__":
    harness.main()
