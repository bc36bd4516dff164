"""The commands of doc/guides/lost-machines.md, with most machines off."""

import json
import os

import cluster_harness  # noqa: F401
import harness
import test_joining
from cluster_harness import wait_for, write
from test_joining import content


class Removing(test_joining.Household):
    count = 4  # the last one has not joined

    def setUp(self):
        super().setUp()
        for machine in (2, 3):
            self.join(machine, self.invite())
        for machine in (2, 3):
            self.assert_syncs(1, machine)

    def test_machine_that_was_off_passes_nothing_on_to_the_stolen_one(self):
        self.lose(2)
        self.assertIn("add --force", self.remove(1, "tablet", code=1).stderr)
        said = self.remove(1, "--force", "tablet").stdout
        self.assertIn("laptop (id 2) has not heard", said)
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
        wait_for("the layout", lambda: self.voters(1) == ["desktop", "laptop"], 60)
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
        self.assertEqual(self.voters(2), ["desktop", "laptop", "tablet"])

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
        self.remove(1, "--undo", "tablet")
        wait_for("its vote", lambda: "tablet" in self.voters(1), 60)
        expected = {"unsent": large[::-1], "edited": large + "more", "meanwhile": large, "deleted": None}
        for machine in (1, 2, 3):
            wait_for(f"the files on machine {machine}", lambda machine=machine: expected == {
                name: content(self.path(machine, name)) for name in expected}, 90)

    def test_machine_that_the_thief_has_invited_is_suspended(self):
        self.network.partition([1], [2, 3, 4])
        self.remove(1, "--force", "tablet")
        write(self.path(1, "secret"), "later")
        self.join(4, self.invite(inviter=3))
        self.assert_syncs(4, 2)
        self.network.heal()
        wait_for("the file", lambda: content(self.path(2, "secret")) == "later", 60)
        wait_for("the note", lambda: "server is locked out, because a removed machine" in self.status(1))
        wait_for("the refusal", lambda: "refused by" in self.status(4), 60)
        self.assertFalse(os.path.exists(self.path(4, "secret")))
        self.remove(1, "server")
        self.assertNotIn("because a removed machine", self.status(1))

    def test_last_machine_gets_its_majority_back(self):
        for machine in (2, 3):
            self.lose(machine)
            self.remove(1, test_joining.NAMES[machine])
        wait_for("the layout", lambda: self.voters(1) == ["desktop"])
        os.mkdir(self.path(1, "strong"))
        os.setxattr(self.path(1, "strong"), "user.kvfs.consistency", b"strong")
        write(self.path(1, "strong", "file"), "alone")

    def test_recover_ends_removals_beside_a_strong_directory(self):
        os.mkdir(self.path(1, "strong"))
        os.setxattr(self.path(1, "strong"), "user.kvfs.consistency", b"strong")
        for machine in (2, 3):
            self.lose(machine)
        for name in ("laptop", "tablet"):
            self.assertIn("counts towards majorities", self.remove(1, name).stdout)
        self.admin(1, "recover", "--yes")
        write(self.path(1, "strong", "file"), "alone")

    def test_removed_machine_counts_until_a_majority_is_on(self):
        for machine in (2, 3):
            self.lose(machine)
        self.assertIn("is running this command", self.remove(1, "--force", "desktop", code=1).stderr)
        self.remove(1, "tablet")
        self.assertIn("tablet is locked out, but still counts", self.status(1))
        self.assertRegex(self.kvfs(1, "machines", self.path(1)).stdout, "tablet .* removed")
        self.lose(1)
        for machine in (1, 2):
            self.kvfs(machine, "mount", self.path(machine))
        wait_for("the layout", lambda: self.voters(2) == ["desktop", "laptop"], 60)
        wait_for("the note to go", lambda: "tablet" not in self.status(1))
        listed = json.loads(self.kvfs(2, "conflicts", self.path(2), "--json").stdout)
        self.assertEqual(listed["conflicts"], [])


if __name__ == "__main__":
    harness.main()
