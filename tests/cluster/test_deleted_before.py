"""The store of a new machine gets no byte of the files that were deleted before it joined."""

import json
import os
import stat
import time
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import test_joining
from cluster_harness import wait_for
from joined_machines import eventually
from real_programs import holds

SIZES = {"inline": 2000, "chunks": 200_000, "tree": 1_500_000}
SAMPLE = 24


class FirstInvitation(test_joining.Household):
    def test_small_overwrite_of_a_deleted_file_stays_behind(self):
        secret = os.urandom(16).hex()
        for name, text in (("deleted", secret), ("kept", "still here")):
            Path(self.path(1, name)).write_bytes(os.urandom(1 << 20))
            with open(self.path(1, name), "r+b", 0) as file:
                os.pwrite(file.fileno(), text.encode(), 300_000)
        token = self.invite()
        os.unlink(self.path(1, "deleted"))
        self.join(2, token)
        self.assertIn(b"still here", Path(self.path(2, "kept")).read_bytes())
        self.lose(2)
        self.assertFalse(holds(self.data(2), secret))


class DeletedBefore(test_joining.Household):
    """The desktop (1) and the laptop (2) are members, and the tablet (3) joins later."""

    count = 3

    def setUp(self):
        super().setUp()
        self.join(2, self.invite())
        self.written = {}  # by a description, random bytes, which no compression changes
        self.kept = self.write_files("kept")

    def write(self, name, size, mode="wb", what=""):
        data = os.urandom(size)
        with open(self.path(1, name), mode) as file:
            file.write(data)
        self.written[f"{name}{what}"] = data
        return data

    def write_files(self, prefix):
        return {f"{prefix}-{kind}": self.write(f"{prefix}-{kind}", size) for kind, size in SIZES.items()}

    def write_with_history(self, prefix):
        """Returns the names of files that also have kept versions, patches or predecessors."""
        names = [*self.write_files(prefix), f"{prefix}-edited"]
        self.write(f"{prefix}-chunks", 1000, "r+b", " patch")
        for version in range(3):
            self.write(f"{prefix}-edited", 1000, what=f" version {version}")
        self.write(f"{prefix}-saved", 1000)
        os.rename(self.path(1, f"{prefix}-saved"), self.path(1, f"{prefix}-edited"))
        return names

    def delete(self, names):
        for name in names:
            os.unlink(self.path(1, name))

    def sync(self, *machines):
        for machine in machines:
            eventually(lambda: self.kvfs(machine, "sync", self.path(machine)))

    def introduce_tablet(self):
        """Gives the laptop the tablet's key, as a contact with the desktop too brief for records would."""
        keys = json.loads(self.admin(3, "keys", "list", "--json").stdout)["keys"]
        tablet = next(key for key in keys if key["name"] == "tablet")
        self.admin(2, "keys", "add", tablet["public_key"], "--node", str(tablet["node_id"]),
                   "--name", "tablet")

    def stored_on_tablet(self):
        """Returns the descriptions of the written bytes of which its data directory has any."""
        files = [path.read_bytes() for path in Path(self.data(3)).rglob("*") if path.is_file()]
        return {name for name, data in self.written.items()
                for at in (0, len(data) // 2, len(data) - SAMPLE)
                if any(data[at:at + SAMPLE] in stored for stored in files)}

    def assert_tablet_stores(self, names):
        # Finding the live files shows that the search works. It repeats if a compaction takes a file.
        eventually(lambda: self.assertLessEqual(set(names), self.stored_on_tablet()))
        self.lose(3)
        self.assertEqual(self.stored_on_tablet(), set(names))
        self.mount(3)

    def assert_reads(self, machine, files):
        def check():
            self.assertEqual(sorted(os.listdir(self.path(machine))), sorted(files))
            for name, data in files.items():
                self.assertTrue(Path(self.path(machine, name)).read_bytes() == data, name)

        eventually(check)

    def converge(self):
        """Returns when the tablet has become a replica, and anti-entropy has had its turn."""
        self.network.heal()
        wait_for("its vote", lambda: "tablet" in self.voters(1), 90)
        self.sync(1, 2, 3)
        self.admin(1, "wait-converged", "--timeout=100")
        eventually(lambda: self.admin(1, "repair"))
        eventually(lambda: self.assertRegex(self.admin(1, "verify").stdout, r"nodes 1, 2, \d+ show the same"))

    def test_deleted_just_before(self):
        names = self.write_with_history("secret")
        self.sync(1, 2)
        self.delete(names)
        self.join(3, self.invite())
        self.converge()
        self.assert_reads(3, self.kept)
        self.assert_tablet_stores(self.kept)

    def test_deleted_while_a_member_is_away(self):
        names = self.write_with_history("old")
        self.sync(1, 2)
        self.lose(2)
        names += self.write_with_history("new")
        self.kept |= self.write_files("unsettled")
        self.delete(names)
        self.join(3, self.invite())
        self.assert_reads(3, self.kept)
        self.assert_tablet_stores(self.kept)

        self.lose(1)  # so the laptop gets the records as the tablet has stored them
        self.mount(2)
        self.introduce_tablet()
        self.assert_reads(2, self.kept)
        self.mount(1)
        self.converge()
        self.assert_tablet_stores(self.kept)

    def join_before_the_deletion_arrives(self):
        """The laptop invites the tablet, and knows nothing of the desktop's deletions."""
        names = self.write_with_history("secret")
        self.sync(1, 2)
        self.network.partition([2, 3], [1])
        names += self.write_with_history("unsent")
        self.delete(names)
        self.join(3, self.invite(inviter=2))
        eventually(lambda: self.assertLessEqual({"secret-inline", "secret-tree"}, self.stored_on_tablet()))

    def test_deletion_that_arrives_after_the_join_erases_the_bytes(self):
        self.join_before_the_deletion_arrives()
        Path(self.path(3, "own")).write_text("the tablet's history keeps this")
        time.sleep(1.5)  # history takes a moment after a pause
        with_own = f"@{time.time():.3f}"
        os.unlink(self.path(3, "own"))
        self.converge()
        self.assert_reads(3, self.kept)
        eventually(lambda: self.assertEqual(self.stored_on_tablet(), set(self.kept)), 20)
        self.assert_tablet_stores(self.kept)
        self.assertNotIn("secret", self.kvfs(3, "history", "--json", self.path(3)).stdout)
        printed = self.kvfs(3, "history", "--print", "--at", with_own, self.path(3, "own"))
        self.assertIn("keeps this", printed.stdout)
        self.admin(3, "fsck")

    def test_late_deletion_spares_a_file_while_it_is_open(self):
        self.join_before_the_deletion_arrives()
        edited, closed = (open(self.path(3, name), "r+b", 0) for name in ("secret-tree", "secret-inline"))
        with edited, closed:
            self.converge()
            eventually(lambda: self.assertNotIn("secret-chunks", self.stored_on_tablet()), 20)
            self.assertTrue(closed.read() == self.written["secret-inline"])
            edited.write(b"work")
        revived = {"secret-tree": b"work" + self.written["secret-tree"][4:]}
        for machine in (1, 3):
            self.assert_reads(machine, self.kept | revived)
        eventually(lambda: self.assertNotIn("secret-inline", self.stored_on_tablet()), 30)

    def test_member_that_becomes_thin_hands_no_deleted_file_over(self):
        names = self.write_files("secret")
        self.sync(1, 2)
        self.lose(2)
        self.delete(names)
        self.join(3, self.invite())
        self.assert_tablet_stores(self.kept)
        self.kvfs(1, "cache", "--size", "32M", self.path(1))
        eventually(lambda: self.kvfs(1, "evict", self.path(1)))
        self.assert_tablet_stores(self.kept)

    def test_absent_member_brings_a_file_back(self):
        renamed, changed = self.write_files("renamed"), self.write_files("changed")
        self.sync(1, 2)
        self.network.partition([1, 3], [2])
        for name in renamed:
            os.rename(self.path(2, name), self.path(2, f"{name}.new"))
        for name in changed:
            os.chmod(self.path(2, name), 0o600)
        self.delete([*renamed, *changed])
        self.join(3, self.invite())
        self.assert_tablet_stores(self.kept)

        self.network.partition([1], [3])
        self.network.reconnect([2, 3])
        self.introduce_tablet()
        eventually(lambda: self.assertEqual(len(os.listdir(self.path(3))), 3 * len(SIZES)))
        self.assert_tablet_stores([*self.kept, *renamed, *changed])  # although no program has read them
        self.lose(2)
        self.assert_reads(3, self.kept | changed | {f"{name}.new": data for name, data in renamed.items()})
        self.assertEqual(stat.S_IMODE(os.stat(self.path(3, "changed-inline")).st_mode), 0o600)
        self.mount(2)
        self.converge()

    def test_version_that_only_its_writer_has_waits_for_that(self):
        self.write("file", 1000, what=" at first")
        self.sync(1, 2)
        self.network.partition([1, 3], [2])
        os.chmod(self.path(2, "file"), 0o600)
        last = self.write("file", 2000)
        self.delete(["file"])
        self.join(3, self.invite())

        self.network.partition([1], [3])
        self.network.reconnect([2, 3])
        self.introduce_tablet()
        for machine in (2, 3):
            eventually(lambda: self.assertEqual(os.stat(self.path(machine, "file")).st_size, len(last)))
            with self.assertRaises(OSError):
                Path(self.path(machine, "file")).read_bytes()
        self.converge()
        for machine in (1, 2, 3):
            self.assert_reads(machine, self.kept | {"file": last})


if __name__ == "__main__":
    harness.main()
