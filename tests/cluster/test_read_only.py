"""A machine that joins with a token of `kvfs invite --read-only`."""

import errno
import fcntl
import json
import os
import time

import cluster_harness  # noqa: F401
import harness
import test_joining
from cluster_harness import read, wait_for, write
from test_joining import content

LARGE = "0123456789" * 50_000


class ReadOnly(test_joining.Household):
    count = 3

    def setUp(self):
        super().setUp()
        write(self.path(1, "large"), LARGE)
        self.token = self.invite("--read-only")

    def assert_read_only(self, machine):
        with self.assertRaises(OSError) as refusal:
            write(self.path(machine, "mine"), "x")
        self.assertEqual(refusal.exception.errno, errno.EROFS)

    def test_gets_changes_keeps_history_and_changes_nothing(self):
        self.assertIn("read-only", self.kvfs(1, "tokens", self.path(1)).stdout)
        self.assertIn("mounted read-only", self.join(2, self.token).stdout)
        self.assert_read_only(2)
        self.assert_syncs(1, 2)
        for machine in (1, 2):
            nodes = json.loads(self.kvfs(machine, "machines", self.path(machine), "--json").stdout)["nodes"]
            self.assertEqual({node["name"]: node["is_read_only_member"] for node in nodes},
                             {"desktop": False, "laptop": True})
            self.assertFalse(any(node.get("read_only") for node in nodes), "that key means a store error")
            self.assertRegex(self.kvfs(machine, "machines", self.path(machine)).stdout,
                             r"laptop .*\(read-only\)")
            self.assertIn("(read-only)", self.kvfs(machine, "status", self.path(machine)).stdout)
        self.assertIn("up to date (read-only)", self.kvfs(1, "sync", self.path(1)).stdout)
        self.assertIn("nothing to send", self.kvfs(2, "sync", self.path(2)).stdout)
        self.assertEqual(self.voters(1), ["desktop"])
        self.assertIn("cannot vote", self.admin(1, "join", "2", code=1).stderr)

        for words in (["invite"], ["remove", "--force", "desktop"], ["rewind", "--at", "1 second ago"],
                      ["history", "--keep", "off"]):
            self.assertIn("read-only", self.kvfs(2, *words, self.path(2), code=1).stderr)
        with open(self.path(2, "large")) as theirs, open(self.path(1, "large")) as ours:
            fcntl.flock(theirs, fcntl.LOCK_EX | fcntl.LOCK_NB)
            fcntl.flock(ours, fcntl.LOCK_EX | fcntl.LOCK_NB)

        before = time.strftime("%Y-%m-%d %H:%M:%S")
        wait_for("a later second", lambda: time.strftime("%Y-%m-%d %H:%M:%S") != before)
        os.unlink(self.path(1, "large"))
        wait_for("the deletion", lambda: not os.path.exists(self.path(2, "large")))
        self.lose(1)
        self.assertEqual(self.kvfs(2, "history", self.path(2, "large"), "--print", "--at", before).stdout,
                         LARGE)

    def test_mark_outlasts_a_restart_a_rebuild_and_an_undone_removal(self):
        self.join(2, self.token)
        peers = os.path.join(self.data(2), "kvfs.peers")
        wait_for("the list of peers for the rebuild", lambda: "=" in (content(peers) or ""))
        self.lose(2)
        self.kvfs(2, "mount", "-o", "rw", self.path(2))
        self.assert_read_only(2)
        self.kvfs(2, "rebuild", self.path(2))
        self.assert_read_only(2)
        self.assert_syncs(1, 2)
        self.remove(1, "--force", "laptop")
        self.assertNotIn("laptop", self.nodes(1))
        self.remove(1, "--undo", "laptop")
        self.assert_syncs(1, 2, 60)
        self.join(3, self.invite())
        wait_for("the mark", lambda: self.nodes(3).get("laptop", {}).get("is_read_only_member"))
        self.lose(1)
        self.assert_syncs(3, 2, 60)

    def test_shows_a_conflict_and_leaves_it_to_the_others(self):
        self.join(2, self.token)
        self.join(3, self.invite())
        self.kvfs(3, "pause", self.path(3))
        for machine in (1, 3):
            write(self.path(machine, "plan"), f"of machine {machine}\n")
        self.kvfs(3, "resume", self.path(3))
        wait_for("the conflict", lambda: "plan" in self.kvfs(2, "conflicts", self.path(2)).stdout)
        self.assertIn("plan", self.kvfs(2, "resolve", self.path(2), code=2).stdout)
        self.assertIn("dry run", self.kvfs(2, "undo", "--dry-run", self.path(2), code=None).stdout)
        self.assertIn("history", self.kvfs(2, "space", self.path(2)).stdout)
        for words in (["undo"], ["resolve", "--keep-both"], ["resolve", "--newest"], ["resolve", "--merge"]):
            self.assertIn("is read-only on this machine", self.kvfs(2, *words, self.path(2), code=1).stderr)
        self.kvfs(1, "resolve", "--newest", self.path(1))
        wait_for("the choice", lambda: sorted(os.listdir(self.path(2))) == ["large", "plan"])

    def test_its_key_serves_no_other_program(self):
        self.join(2, self.token)
        keys = ["--key", os.path.join(self.data(2), "machine.key"),
                "--allow", os.path.join(self.data(2), "machine.allow")]
        peer = "1=" + self.nodes(1)["desktop"]["address"]
        self.assertIn("--read-only", self.call(2, "kvfs-admin", "keys", "list", "--peer", peer, *keys,
                                               code=1).stderr)
        other = os.path.join(self.home(2), "other")
        os.mkdir(other)
        self.assertIn("--read-only", self.kvfs(2, "mount", "--peers", peer, *keys, "--data", other + ".data",
                                               other, code=1).stderr)

    def test_files_of_the_new_machine_stay_its_own(self):
        os.mkdir(self.path(2))
        write(self.path(2, "mine"), "private")
        self.join(2, self.token, code=1)
        self.assertIn("read-only", self.join(2, self.token, "--adopt", code=1).stderr)
        self.assertEqual(read(self.path(2, "mine")), "private")
        self.assertEqual(list(self.nodes(1)), ["desktop"])

        self.join(3, self.token, "--cache", "32M")
        self.assertEqual(read(self.path(3, "large")), LARGE)
        self.kvfs(3, "evict", self.path(3, "large"))
        self.assertEqual(os.getxattr(self.path(3, "large"), "user.kvfs.cached")[:4], b"none")
        self.assertIsNone(content(self.path(1, "mine")))

    def test_replaces_no_machine_by_taking_its_name(self):
        self.join(2, self.invite())
        wait_for("the vote", lambda: self.voters(1) == ["desktop", "laptop"])
        self.lose(2)
        self.assertIn("joined as laptop-2", self.join(3, self.token, "--name", "laptop").stdout)
        self.mount(2)
        self.assert_syncs(2, 1, 60)

    def test_files_are_rescued_when_all_writers_are_lost(self):
        self.join(2, self.token)
        self.lose(1)
        self.assertIn("kvfs remove laptop", self.kvfs(2, "leave", self.path(2)).stdout)
        self.assertEqual(read(self.path(2, "large")), LARGE)
        write(self.path(2, "mine"), "writable again")


if __name__ == "__main__":
    harness.main()
