"""A `kvfs join` that is killed and run again gets one place, and leaves no member that never comes."""

import json
import os

from folders import Folders  # first, because it makes the next one importable
import harness
from joined_machines import eventually


class InterruptedJoin(Folders):
    def setUp(self):
        super().setUp()
        self.kvfs(1, "adopt")
        self.store = self.folders[2].parent / ".My files.kvfs-data"

    def kill_at(self, name, *words):
        """Ends `kvfs join` just before its first call that names this file of the store."""
        self.run_on(2, "strace", "-fo", os.devnull, "-P", self.store / name, "-e", "inject=%file:signal=KILL",
                    "kvfs", "join", "--name=second", *words, self.folders[2], code=-9)

    def members(self):
        listed = self.run_on(1, "kvfs-admin", "keys", "list", "--json", "--data", self.folders[1])
        return sorted((key["node_id"], key["name"]) for key in json.loads(listed)["keys"])[1:]

    def assert_has_joined_as(self, node):
        self.assertEqual(self.members(), [(node, "second")])
        for machine in (1, 2):
            eventually(lambda: self.kvfs(machine, "sync"))
        eventually(lambda: self.assertEqual(self.cache(1)["full_copies"], 2))
        self.assertFalse((self.store / "join.key").exists())

    def test_each_run_gets_the_same_place_with_the_same_token_or_another(self):
        token = self.token()
        self.kill_at("machine.allow", token, "--cache=32M")
        self.assertEqual(self.members(), [(2, "second")])
        self.kill_at("machine.allow", token, "--cache=32M")
        self.kill_at("kvfs.folder.tmp", self.token(), "--cache=32M")
        self.kvfs(2, "join", "--name=second", self.token())
        self.assert_has_joined_as(2)
        self.assertEqual(self.describe(2), self.original)

    def test_adopt_goes_on_with_half_a_store_and_with_its_key(self):
        self.shell(2, "echo own > own")
        for name in ("FORMAT.tmp", "machine.allow"):
            self.kill_at(name, "--adopt", self.token())
        self.assertEqual(self.members(), [(2, "second")])
        self.join()
        self.assert_has_joined_as(2)
        self.assertEqual(self.shell(1, "cat own"), "own\n")

    def test_key_is_encrypted_and_found_in_a_store_that_was_set_aside(self):
        key = ("--encryption-key", self.base / "key")
        self.run_on(2, "kvfs-admin", "keygen", "--encryption", key[1])
        self.kvfs(2, "mount", "--data", self.store, *key)
        self.shell(2, "echo own > own")
        self.kvfs(2, "umount")
        self.kill_at("machine.allow", self.token(), *key)
        former = f"{self.store}.before-join"
        self.assertNotRegex(harness.run(["cat", f"{former}/join.key"]).stdout, "(?m)^secret")
        said = self.kvfs(2, "join", "--name=second", self.token(), *key)
        self.assertIn(f"kvfs mount --data {former}", said)
        self.assert_has_joined_as(2)

    def test_removed_key_does_not_come_back(self):
        used = self.token()
        self.kill_at("machine.allow", used)
        key = (self.store / "join.key").read_text()
        self.kvfs(1, "remove", "second")
        self.assertIn("already used", self.kvfs(2, "join", "--name=second", used, code=1))
        self.assertEqual(self.members(), [])
        (self.store / "join.key").touch(0o600)
        (self.store / "join.key").write_text(key)
        self.kvfs(2, "join", "--name=second", self.token())
        self.assertNotEqual((self.store / "machine.key").read_text(), key)
        self.assert_has_joined_as(3)

    def test_refusal_leaves_nothing_but_the_key_of_an_earlier_run(self):
        revoked = self.token()
        self.kvfs(1, "tokens", "--revoke=all")
        links = os.listdir("/var/lib/kvfs-mounts")
        for words in ([], ["--adopt"]):
            self.assertIn("revoked", self.kvfs(2, "join", *words, revoked, code=1))
            self.assertEqual(os.listdir(self.folders[2].parent), ["My files"])
            self.assertEqual(os.listdir("/var/lib/kvfs-mounts"), links)
        self.kill_at("machine.allow", self.token())
        self.assertIn("revoked", self.kvfs(2, "join", revoked, code=1))
        self.kvfs(2, "join", "--name=second", self.token())
        self.assert_has_joined_as(2)


if __name__ == "__main__":
    harness.main()
