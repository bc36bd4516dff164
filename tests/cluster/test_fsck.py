"""fsck on a cluster finds damage in stores, records and content, and repairs what it can."""

import json
import os

from cluster_harness import binary, run
import harness
from operated_cluster import OperatedCluster, contents


class Fsck(OperatedCluster):
    def fsck(self, *options, code=0):
        done = run([binary("kvfs-admin"), "fsck", "--json", self.mount.path, *options], check=False)
        self.assertEqual(done.returncode, code, done.stdout)
        return json.loads(done.stdout)

    def test_every_replica_is_read(self):
        self.start(3)
        self.cluster.admin(1, "wait-converged")
        for report in (self.fsck(), self.ask(1, "fsck")):
            self.assertEqual((report["chunks"], report["chunk_bytes"] >= 3 * 12 * 300_000), (3 * 36, True))
            self.assertGreater(report["items"], 3 * 36)
            self.assertEqual(report["inodes"], 37)
        self.cluster.stop(3)
        self.assertRegex(self.cluster.admin(1, "fsck", check=False),
                         "(?s)node 3 was not checked.*: incomplete")

    def test_check_that_reaches_no_node_does_not_pass(self):
        self.start(1)
        done = run(["unshare", "--net", binary("kvfs-admin"), "fsck", self.mount.path], check=False)
        self.assertEqual(done.returncode, 2, done.stdout)
        self.assertIn("no content was checked", done.stdout)

    def test_wrong_link_count_is_found_and_repaired(self):
        self.start(3)
        os.link(os.path.join(self.mount.path, "dir0", "large"), os.path.join(self.mount.path, "dir1", "link"))
        expected = contents(self.mount.path)
        directory = f"dir:{os.stat(os.path.join(self.mount.path, 'dir1')).st_ino}"
        [entry] = [item["ck"] for item in self.ask(1, "kv", "scan", directory)["items"]
                   if item["ck"].endswith(b"link".hex())]
        self.cluster.admin(1, "kv", "delete", "--force", directory, "0x" + entry.removeprefix("0x"))
        del expected["dir1/link"]

        for options, is_repaired in (((), False), (("--repair",), False), (("--repair", "--idle"), True)):
            [problem] = self.fsck(*options, code=2)["problems"]
            self.assertEqual((problem["kind"], problem["repaired"]), ("wrong-links", is_repaired))
        self.assertEqual(self.fsck()["problems"], [])
        self.assertEqual(self.contents_of_a_new_mount(), expected)


if __name__ == "__main__":
    harness.main()
