"""Which cluster a machine belongs to: lost, restored and rolled-back disks, a late --join, and
starts that fail. With KVFS_RELEASES, also beside nodes of 0.1, which send no uid."""

import json
import os
import pathlib
import shutil
import socket
import stat
import unittest
import unittest.mock

import cluster_harness  # noqa: F401
import harness
from cluster_harness import binary, read, run, wait_for, write
from releases import programs_of
from test_machines import Machines

REFUSAL = "belongs to a different cluster with the same name"


def field(number, value):
    """One field of a protocol buffer: a varint, or bytes."""
    def varint(rest):
        return bytes([rest]) if rest < 128 else bytes([rest & 127 | 128]) + varint(rest >> 7)

    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


class MachinesTest(unittest.TestCase):
    def setUp(self):
        self.machines = Machines(3)
        self.addCleanup(harness.tear_down, self.machines.base)
        for mount in self.machines.mounts:
            self.addCleanup(mount.kill)
        self.path = self.machines.path

    def mount(self, machine):
        return self.machines.mounts[machine - 1]

    def join(self, machine):
        return "--join", self.machines.addresses[machine - 1]

    def start_pair(self):
        """Machine 1 begins the cluster and machine 2 joins."""
        self.machines.start(1)
        self.machines.start(2, *self.join(1))
        self.fill()

    def fill(self):
        os.mkdir(self.path(1, "docs"))
        for number in range(5):
            write(self.path(1, f"old{number}"), "precious")
        self.machines.wait_until_all_keep_everything(1, (1, 2))

    def lose_disk(self, machine):
        self.mount(machine).kill()
        shutil.rmtree(self.mount(machine).data)

    def wait_for_log(self, machine, text):
        wait_for(f"machine {machine} to log '{text}'",
                 lambda: text in read(self.mount(machine).log), 60)

    def assert_tree_is_whole(self, machine, *more):
        names = sorted(os.listdir(self.path(machine)))
        self.assertEqual(names, sorted(["docs", *more, *(f"old{n}" for n in range(5))]))
        numbers = {os.stat(self.path(machine, name)).st_ino for name in names}
        self.assertEqual(len(numbers), len(names))
        self.assertEqual(os.listdir(self.path(machine, "docs")), [])
        for number in range(5):
            self.assertEqual(read(self.path(machine, f"old{number}")), "precious")

    def refused(self, machine, *options, listen=None):
        """Returns the message of a mount with --listen that must fail."""
        mount = self.mount(machine)
        done = run([binary("kvfs"), "mount", "--data", mount.data, "--cluster", self.machines.name,
                    "--listen", listen or self.machines.addresses[machine - 1], *options,
                    mount.path], check=False, timeout=100)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertFalse(harness.is_mounted(mount.path))
        wait_for("the daemon to be gone", lambda: not harness.kvfs_pids(mount.base))
        return done.stdout


class LostDisk(MachinesTest):
    def test_first_machine_is_kept_apart_until_it_follows_the_recipe(self):
        self.start_pair()
        self.lose_disk(1)
        self.machines.start(1)  # its old command
        write(self.path(1, "stray"), "in a cluster of its own")
        for machine in (1, 2):
            self.wait_for_log(machine, REFUSAL)
            self.wait_for_log(machine, "--join HOST:PORT --node-id N")
        self.assertEqual(os.listdir(self.path(1)), ["stray"])
        write(self.path(2, "meanwhile"), "on 2")
        self.assert_tree_is_whole(2, "meanwhile")

        self.mount(1).stop()
        self.assertIn("holds files of its own", self.refused(1, *self.join(2), "--node-id", "1"))
        shutil.rmtree(self.mount(1).data)
        self.assertIn("node 2 is running", self.refused(1, *self.join(2), "--node-id", "2"))
        self.machines.start(1, *self.join(2), "--node-id", "1")
        write(self.path(1, "new"), "on 1")
        self.machines.wait_until_all_keep_everything(2, (1, 2))
        for machine in (1, 2):
            self.assert_tree_is_whole(machine, "meanwhile", "new")
        self.machines.admin(2, "fsck")

    def test_copy_from_before_the_others_joined_is_kept_apart(self):
        backup = os.path.join(self.machines.base, "backup")
        self.machines.start(1)
        self.wait_for_log(1, "belongs to the cluster with uid")
        self.mount(1).stop()
        run(["cp", "-a", self.mount(1).data, backup])
        self.start_pair()
        self.lose_disk(1)
        os.rename(backup, self.mount(1).data)
        self.machines.start(1)
        write(self.path(1, "stray"), "in the old copy")
        for machine in (1, 2):
            wait_for("the refusal", lambda machine=machine: os.listdir(self.path(2)) and
                     "from before the other nodes joined" in read(self.mount(machine).log), 60)
        self.assert_tree_is_whole(2)


class RolledBackDisk(MachinesTest):
    def test_inode_numbers_are_not_used_again(self):
        self.start_pair()
        data, backup = self.mount(2).data, os.path.join(self.machines.base, "backup")

        def roll_back():
            """In place: LOCK stays, so the store cannot tell."""
            self.mount(2).stop()
            run(["find", data, "-mindepth", "1", "!", "-name", "LOCK", "-delete"])
            shutil.copytree(backup, data, ignore=shutil.ignore_patterns("LOCK"), dirs_exist_ok=True)

        self.mount(2).stop()
        run(["cp", "-a", data, backup])
        self.machines.start(2)
        write(self.path(2, "first"), "first")
        self.machines.admin(1, "wait-converged", "--timeout", "60")
        roll_back()
        self.machines.start(2)
        write(self.path(2, "second"), "second")
        self.machines.admin(1, "wait-converged", "--timeout", "60")

        # Without a majority the numbers come from the reserve, which went back with the disk.
        self.mount(1).stop()
        numbers = set()
        for _ in range(2):
            roll_back()
            self.machines.start(2)
            write(self.path(2, "alone"), "alone")
            numbers.add(os.stat(self.path(2, "alone")).st_ino)
        self.assertEqual(len(numbers), 2)

        self.machines.start(1)
        wait_for("both to be up", lambda: self.machines.members(1)[2][0] == "UN", 60)
        self.machines.admin(1, "wait-converged", "--timeout", "60")
        wait_for("the merge", lambda: "alone" in os.listdir(self.path(1)))
        self.assert_tree_is_whole(1, "first", "second", "alone")


class Fsck(MachinesTest):
    def test_repairs_a_number_used_twice_while_the_cluster_is_mounted(self):
        self.machines.start(1)
        os.mkdir(self.path(1, "docs"))
        write(self.path(1, "docs", "plan"), "plan")
        ino = os.stat(self.path(1, "docs")).st_ino
        # What a node of another cluster left: a file with that number, under another name hash.
        link_id = b"\x01" * 8
        link = field(1, 1) + field(2, b"new") + b"\x19" + link_id
        items = {
            "10" + "11" * 8 + b"new".hex():
                field(1, ino) + field(2, 1) + field(3, 8) + b"\x21" + link_id,
            f"20{ino:016x}": field(1, ino) + field(2, 1) + field(3, stat.S_IFREG | 0o644) +
                field(11, 7) + field(12, 1) + field(13, link),
            f"21{ino:016x}": b"content"}
        for key, value in items.items():
            self.machines.admin(1, "kv", "put", "--force", "dir:1", "0x" + key, value)

        def problems(*options):
            report = json.loads(self.machines.admin(1, "fsck", "--json", *options, check=False))
            return {(problem["kind"], problem["repaired"]) for problem in report["problems"]}

        self.assertIn(("duplicate-inode", False), problems())
        self.assertEqual(problems("--repair"), {("unreadable", True), ("duplicate-inode", True)})
        self.assertEqual(problems(), set())
        self.assertEqual(read(self.path(1, "new")), "content")
        self.assertNotEqual(os.stat(self.path(1, "new")).st_ino, ino)
        self.assertEqual(read(self.path(1, "docs", "plan")), "plan")


class LateJoin(MachinesTest):
    def test_stores_without_files_join(self):
        self.machines.start(1)
        write(self.path(1, "shared"), "shared")
        self.machines.start(2)  # --join was forgotten
        self.mount(2).stop()
        self.mount(3).start()  # standalone, and emptied again
        write(self.path(3, "tried"), "x" * 200_000)
        os.unlink(self.path(3, "tried"))
        self.mount(3).stop()
        for machine in (2, 3):
            self.machines.start(machine, *self.join(1))
            self.assertEqual(read(self.path(machine, "shared")), "shared")
        self.machines.wait_until_all_keep_everything(1, (1, 2, 3))

    def test_stores_that_are_in_use_are_refused(self):
        self.start_pair()
        self.mount(3).start()
        write(self.path(3, "mine"), "mine")
        self.mount(3).stop()
        self.assertIn("holds files of its own", self.refused(3, *self.join(1)))
        self.machines.start(3)
        self.wait_for_log(3, "belongs to the cluster with uid")
        self.mount(3).stop()
        self.assertIn("holds files of its own", self.refused(3, *self.join(1)))
        self.machines.start(3)
        self.assertEqual(read(self.path(3, "mine")), "mine")

        self.wait_for_log(2, "belongs to the cluster with uid")
        self.mount(2).stop()
        self.assertIn("belongs to a different cluster", self.refused(2, *self.join(3)))
        self.machines.start(2, *self.join(1))
        self.assert_tree_is_whole(2)


class FailedStart(MachinesTest):
    def failing_starts(self, machine, *options):
        """Starts that fail for reasons that have nothing to do with the store."""
        with socket.create_server(("127.0.0.1", 0)) as taken:
            address = f"127.0.0.1:{taken.getsockname()[1]}"
            self.assertIn("cannot listen", self.refused(machine, *options, listen=address))
            self.assertIn(address, self.refused(machine, *options, "-o", f"http={address}"))
        self.refused(machine, *options, "-o", "context=no-such-context")

    def test_standalone_store_stays_standalone(self):
        mount = self.mount(1).start()
        write(self.path(1, "mine"), "mine")
        mount.stop()
        self.failing_starts(1)
        done = run([binary("kvfsd"), "--data", mount.data, "--listen", self.machines.addresses[0],
                    "--weight", "0"], check=False, timeout=60)
        self.assertEqual(done.returncode, 1, done.stdout)
        mount.start()
        self.assertEqual(read(self.path(1, "mine")), "mine")

    def test_damaged_store_stays_standalone(self):
        mount = self.mount(1).start()
        for number in range(2000):
            write(self.path(1, str(number)), os.urandom(100).hex())
        mount.stop()
        mount.start().stop()  # a start writes the log into a table
        table = max(pathlib.Path(mount.data).glob("*.sst"), key=os.path.getsize)
        sound = table.read_bytes()
        middle = len(sound) // 2
        table.write_bytes(sound[:middle] + b"#" * 16 + sound[middle + 16:])
        self.assertIn("was left standalone", self.refused(1))
        table.write_bytes(sound)
        self.assertEqual(len(os.listdir(mount.start().path)), 2000)

    def test_peers_of_two_clusters_are_refused(self):
        for machine in (1, 2):
            self.machines.start(machine)
        command = [binary("kvfs-admin"), "members", "--cluster", self.machines.name,
                   "--peer", ",".join(self.machines.addresses[:2])]
        wait_for("the refusal", lambda: "different clusters" in run(command, check=False).stdout)

    def test_failed_join_leaves_no_store_and_no_member(self):
        self.machines.start(1)
        self.failing_starts(2, *self.join(1))
        self.assertEqual(os.listdir(self.mount(2).data), [])
        self.assertIn("no datacentre", self.refused(2, *self.join(1), "-o", "datacentre=typo"))
        self.machines.start(2, *self.join(1))
        self.machines.wait_until_all_keep_everything(1, (1, 2))


class PreviousRelease(MachinesTest):
    def setUp(self):
        self.previous = programs_of("0.1")
        super().setUp()

    def start_previous(self, machine, *options):
        with unittest.mock.patch.object(harness, "BIN", self.previous):
            self.machines.start(machine, *options)

    def test_upgraded_nodes_agree_on_the_uid(self):
        self.start_previous(1)
        self.start_previous(2, *self.join(1))
        self.fill()
        for machine in (1, 2):
            self.mount(machine).stop()
        for machine in (1, 2):
            self.machines.start(machine)
        uids = set()
        for machine in (1, 2):
            self.wait_for_log(machine, "cluster with uid ")
            uids.add(read(self.mount(machine).log).split("cluster with uid ")[1][:16])
            write(self.path(machine, f"from{machine}"), "x")
            self.machines.admin(1, "wait-converged", "--timeout", "60")
        self.assertEqual(len(uids), 1)
        self.assert_tree_is_whole(1, "from1", "from2")


if __name__ == "__main__":
    harness.main()
