"""Machines that join, replace a dead one or turn out to be copies, while others are off."""

import json
import os
import shutil
import subprocess

import cluster_harness  # noqa: F401
import harness
import test_joining
from cluster_harness import read, wait_for, write
from test_joining import content

LARGE = "x" * 300_000


class Adding(test_joining.Household):
    count = 4

    def setUp(self):
        super().setUp()
        write(self.path(1, "old"), LARGE)
        self.join(2, self.invite())

    def members(self, machine):
        return sorted(name for name, node in self.nodes(machine).items() if node["is_member"])

    def test_new_machine_works_offline_and_votes_later(self):
        self.lose(2)
        self.assertIn("works offline", self.join(3, self.invite()).stdout)
        self.assertEqual(self.voters(3), ["desktop", "laptop"])
        self.assertRegex(self.kvfs(1, "status", self.path(1)).stdout, "tablet +up to date")
        for machine in (1, 3):
            self.lose(machine)
        self.call(3, "kvfs-admin", "export", self.data(3), os.path.join(self.home(3), "exported"))
        self.assertEqual(read(os.path.join(self.home(3), "exported", "old")), LARGE)
        self.mount(3)
        self.assertEqual(read(self.path(3, "old")), LARGE)
        write(self.path(3, "offline"), LARGE)
        self.kvfs(3, "status", self.path(3))  # exits with 0
        self.mount(1, 2)
        wait_for("the file", lambda: content(self.path(2, "offline")) == LARGE, 60)
        wait_for("its vote", lambda: "tablet" in self.voters(2), 60)
        self.admin(3, "fsck")

    def test_machines_that_are_apart_each_invite_a_namesake(self):
        self.network.partition([1, 3], [2, 4])
        for inviter, machine in ((1, 3), (2, 4)):
            self.join(machine, self.invite(inviter=inviter), "--name", "new")
            write(self.path(machine, f"from{machine}"), LARGE)
        self.network.heal()
        names = ["desktop", "laptop", "new", "new-2"]
        wait_for("all to meet", lambda: all(self.voters(one) == names for one in (1, 2, 3, 4)), 90)
        wait_for("the file", lambda: content(self.path(3, "from4")) == LARGE, 60)
        self.assertNotEqual(*(os.stat(self.path(3, name)).st_ino for name in ("from3", "from4")))

    def test_one_of_three_is_replaced_while_another_is_off(self):
        self.join(3, self.invite())
        for machine in (2, 3):
            self.lose(machine)
        shutil.rmtree(self.data(3))
        self.assertIn("replaces the unreachable tablet", self.join(3, self.invite()).stderr)
        self.assert_syncs(3, 1)
        self.mount(2)
        self.assert_syncs(3, 2, 60)
        wait_for("the layout", lambda: "locked out" not in self.status(2), 60)
        self.assertEqual(self.members(2), ["desktop", "laptop", "tablet"])

    def test_copied_disk_stops_and_says_why(self):
        self.lose(2)
        subprocess.run(["cp", "-a", self.data(2), self.data(3)], check=True)
        self.mount(2)
        self.assert_syncs(2, 1)
        os.mkdir(self.path(3))
        self.kvfs(3, "mount", "--data", self.data(3), self.path(3))
        write(self.path(3, "copy"), "work")
        wait_for("the warning", lambda: "is a copy of the other" in self.status(3))
        self.assert_syncs(2, 1, 60)
        self.assert_syncs(1, 2, 60)

        for machine in (2, 3):
            self.lose(machine)
        self.kvfs(3, "mount", "--data", self.data(3), self.path(3))
        wait_for("the copy's file", lambda: content(self.path(1, "copy")) == "work", 60)
        self.assert_syncs(1, 3, 60)


class DeadServer(test_joining.Household):
    """The desktop had the only full copy. The laptop has cached one of its files."""

    count = 4

    def setUp(self):
        super().setUp()
        os.mkdir(self.path(1, "d"))
        self.files = {name: os.urandom(100_000).hex() for name in ("cached", "d/one", "d/two")}
        for name, text in self.files.items():
            write(self.path(1, name), text)
        self.backups = os.path.join(self.home(4), "backups")
        self.call(1, "kvfs-admin", "backup", self.path(1), self.backups)
        for machine in (2, 3):
            self.join(machine, self.invite(), "--cache", "64M")
        read(self.path(2, "cached"))
        self.lose(1)

    def missing(self):
        return self.kvfs(4, "missing", self.path(4), code=None).stdout.split()

    def expect_losses(self):
        wait_for("the list", lambda: self.missing() == ["d/one", "d/two"], 60)
        self.assertIn("and 1 other file; `kvfs missing` on that", self.status(4))
        self.assertEqual(read(self.path(4, "cached")), self.files["cached"])
        self.assert_syncs(2, 3, 60)

    def expect_all_content(self):
        wait_for("the content", lambda: self.kvfs(4, "missing", self.path(4), code=None).returncode == 0, 60)
        wait_for("a clean status", lambda: "WARNING" not in self.status(4), 60)
        for name in self.files:  # `missing` is empty as soon as any reachable machine has the content
            wait_for(name, lambda: os.getxattr(self.path(4, name), "user.kvfs.cached").startswith(b"all"), 60)
        self.network.partition([4], [1, 2, 3])
        self.assertEqual({name: read(self.path(4, name)) for name in self.files}, self.files)

    def test_backup_brings_the_files_back(self):
        self.assertIn("add --force", self.remove(2, "desktop", code=1).stderr)
        self.remove(2, "--force", "desktop")
        self.assertIn("Invite one without --cache", self.status(2))
        self.join(4, self.invite(inviter=2))
        self.expect_losses()
        listed = json.loads(self.kvfs(4, "missing", self.path(4), "--json", code=2).stdout)
        self.assertEqual(listed, {"paths": ["/d/one", "/d/two"], "has_more": False})
        restored = os.path.join(self.home(4), "restored")
        self.call(4, "kvfs-admin", "restore", self.backups, restored)
        subprocess.run(["rsync", "-a", "--ignore-times", "--files-from=-", restored, self.path(4)],
                       input="\n".join(self.missing()), text=True, check=True)
        self.expect_all_content()

    def test_old_disk_brings_the_files_back(self):
        self.join(4, self.invite(inviter=3))
        self.expect_losses()
        self.remove(4, "--force", "desktop")
        wait_for("the layout", lambda: self.voters(4) == ["laptop", "server", "tablet"], 60)
        self.remove(4, "--undo", "desktop")
        self.mount(1)
        wait_for("a second full copy", lambda: "2 full copies" in self.status(4), 60)
        self.expect_all_content()


if __name__ == "__main__":
    harness.main()
