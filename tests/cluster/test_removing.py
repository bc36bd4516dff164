"""The commands of doc/guides/lost-machines.md, with most machines off."""

import json
import os

import cluster_harness  # noqa: F401
import harness
import test_joining
from cluster_harness import wait_for, write
from test_joining import content


class Removing(test_joining.Household):
    count = 3

    def setUp(self):
        super().setUp()
        for machine in (2, 3):
            self.join(machine, self.invite())
        for machine in (2, 3):
            self.assert_syncs(1, machine)

    def status(self, machine):
        return " ".join(self.kvfs(machine, "status", self.path(machine), code=None).stdout.split())

    def members(self, machine):
        nodes = json.loads(self.kvfs(machine, "machines", self.path(machine), "--json").stdout)["nodes"]
        return [node["name"] for node in nodes if node["in_layout"]]

    def remove(self, machine, *words, **options):
        return self.kvfs(machine, "remove", *words, self.path(machine), **options)

    def test_machine_that_was_off_passes_nothing_on_to_the_stolen_one(self):
        self.lose(2)
        self.assertIn("add --force", self.remove(1, "tablet", code=1).stderr)
        said = self.remove(1, "--force", "tablet").stdout
        self.assertIn("node 2 (laptop) has not heard", said)
        self.assertIn("still has every file", said)
        self.assertIn("tablet removed", self.status(1))
        write(self.path(1, "secret"), "later")

        # The laptop first meets the stolen machine, and then the one that knows.
        self.network.partition([1], [2, 3])
        self.kvfs(2, "mount", self.path(2))
        self.assert_syncs(2, 3)
        self.network.heal()
        wait_for("the file", lambda: content(self.path(2, "secret")) == "later", 60)
        wait_for("the refusal", lambda: "refused by desktop, laptop" in self.status(3), 60)
        wait_for("the layout", lambda: self.members(1) == ["desktop", "laptop"], 60)
        self.assertFalse(os.path.exists(self.path(3, "secret")))
        self.assertIn("up to date", self.kvfs(1, "sync", self.path(1)).stdout)

    def test_removal_by_mistake_is_undone_with_the_unsent_work(self):
        for machine in (2, 3):
            self.lose(machine)
        self.assertTrue(json.loads(self.remove(1, "tablet", "--json").stdout)["in_layout"])
        self.kvfs(3, "mount", self.path(3))
        write(self.path(3, "unsent"), "work")
        wait_for("the refusal", lambda: "kvfs remove --undo" in self.status(3))
        self.assertIn("no removed machine is called", self.remove(1, "--undo", "laptop", code=1).stderr)
        self.remove(1, "--undo", "tablet")
        wait_for("the unsent file", lambda: content(self.path(1, "unsent")) == "work", 60)
        self.assertNotIn("refused", self.status(3))
        self.kvfs(2, "mount", self.path(2))
        self.assert_syncs(3, 2, 60)
        self.assertEqual(self.members(2), ["desktop", "laptop", "tablet"])

    def test_removal_is_undone_after_the_others_have_moved_on(self):
        large = os.urandom(300_000).hex()
        for name in ("edited", "deleted"):
            write(self.path(1, name), large)
        self.kvfs(1, "sync", self.path(1))
        self.lose(3)
        self.assertFalse(json.loads(self.remove(1, "tablet", "--json").stdout)["in_layout"])
        os.unlink(self.path(1, "deleted"))
        write(self.path(1, "meanwhile"), large)
        self.admin(1, "wait-converged")
        self.kvfs(3, "mount", self.path(3))
        write(self.path(3, "unsent"), large[::-1])
        with open(self.path(3, "edited"), "a") as file:
            file.write("more")
        self.assertIn("kvfs-admin join 3", self.remove(1, "--undo", "tablet").stdout)
        wait_for("the new layout", lambda: self.admin(1, "join", "3", code=None).returncode == 0, 60)
        expected = {"unsent": large[::-1], "edited": large + "more", "meanwhile": large, "deleted": None}
        for machine in (1, 2, 3):
            wait_for(f"the files on machine {machine}", lambda machine=machine: expected == {
                name: content(self.path(machine, name)) for name in expected}, 90)

    def test_removed_machine_counts_until_a_majority_is_on(self):
        for machine in (2, 3):
            self.lose(machine)
        self.assertIn("is running this command", self.remove(1, "--force", "desktop", code=1).stderr)
        self.remove(1, "tablet")
        self.assertIn("tablet is locked out, but still counts", self.status(1))
        self.assertIn("tablet (removed)", self.kvfs(1, "machines", self.path(1)).stdout)
        self.lose(1)
        for machine in (1, 2):
            self.kvfs(machine, "mount", self.path(machine))
        wait_for("the layout", lambda: self.members(2) == ["desktop", "laptop"], 60)
        wait_for("the note to go", lambda: "tablet" not in self.status(1))
        listed = json.loads(self.kvfs(2, "conflicts", self.path(2), "--json").stdout)
        self.assertEqual(listed["conflicts"], [])


if __name__ == "__main__":
    harness.main()
