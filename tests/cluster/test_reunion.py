"""Quorum mounts after a network partition: merges that break or take long, and reclaimed files."""

import concurrent.futures
import errno
import json
import os
import threading
import time
import unittest

import cluster_harness
import harness
import test_partition
from cluster_harness import read, run, wait_for, write

CALL_TIMEOUT_SECONDS = 30


class BrokenMerge(test_partition.Sides):
    DIRECTORIES = 60

    def test_moved_files_stay_readable_and_old_names_stay_away(self):
        def path(mount, directory, name=""):
            return os.path.join(mount.path, f"d{directory % self.DIRECTORIES}", name)

        numbers = range(self.DIRECTORIES)
        for number in numbers:
            os.mkdir(path(self.left, number))
            write(path(self.left, number, "old"), str(number))
        self.cluster.admin(1, "wait-converged", "--timeout", "120")
        self.network.partition([1], [2, 3])
        for number in numbers:
            os.rename(path(self.left, number, "old"), path(self.left, number + 1, "new"))
        expected = self.tree(self.left)

        self.network.limit_rate(1, "100kbit")  # so that the next cut falls into the merge
        self.network.heal()

        def has_merged_some():
            time.sleep(3)  # node 1 answers each listing too, which takes the link from the merge
            return sum("old" not in os.listdir(path(self.right, n)) for n in numbers[::5]) >= 2

        wait_for("some merged directories", has_merged_some, 120)
        self.network.partition([1], [2, 3])
        self.network.limit_rate(1, "1gbit")
        shown = [(number, name) for number in numbers for name in os.listdir(path(self.right, number))]
        harness.log(f"{sum(name == 'old' for _, name in shown)} directories are not merged")
        for number, name in shown:
            try:
                origin = (number - (name == "new")) % self.DIRECTORIES
                self.assertEqual(read(path(self.right, number, name)), str(origin))
            except FileNotFoundError:
                pass  # the rest of its move has not arrived
        self.assertEqual(self.tree(self.left), expected)

        self.network.heal()
        self.cluster.admin(1, "wait-converged", "--timeout", "120")
        wait_for("the writer's tree on both sides", lambda: self.same() == expected, 60)
        self.check()


@unittest.skipUnless(harness.LONG, "takes minutes; set KVFS_LONG=1")
class LongAbsence(test_partition.Sides):
    clients = 1
    mounted = (4, 2)

    def test_calls_wait_for_a_merge_that_outlasts_their_time_out(self):
        self.merge_while_writing(14_000, "16mbit")  # the link alone makes it last about 45 s

    def test_merge_ends_although_each_slice_takes_seconds(self):
        self.merge_while_writing(4_000, "4mbit")

    def test_merge_ends_although_a_slice_outlasts_calls_and_the_other_side_writes(self):
        is_over = threading.Event()

        def write_on_the_right():
            while not is_over.wait(0.5):
                write(f"{self.right.path}/sides/right", "")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(write_on_the_right)
            try:
                self.merge_while_writing(1_500, "1mbit", other_files=1)
            finally:
                is_over.set()
            writer.result()

    def merge_while_writing(self, files, rate, other_files=0):
        self.network.partition([1, 4], [2, 3])
        for number in range(files):
            write(f"{self.left.path}/sides/{number}", os.urandom(2000).hex())
        self.network.limit_rate(1, rate)
        self.network.heal()
        began = time.monotonic()

        def is_merged():
            text = str(time.monotonic())
            write(f"{self.left.path}/sides/last", text)
            self.assertEqual(read(f"{self.left.path}/sides/last"), text)
            return os.path.exists(f"{self.right.path}/sides/last")

        wait_for("the end of the merge", is_merged, 400)
        self.assertGreater(time.monotonic() - began, CALL_TIMEOUT_SECONDS, "the link was too fast")
        names = files + other_files + 1
        wait_for("all names", lambda: len(os.listdir(f"{self.right.path}/sides")) == names, 60)

    def test_open_file_that_was_reclaimed_refuses_writes(self):
        descriptor = os.open(f"{self.left.path}/shared/old-0", os.O_RDWR)
        self.network.partition([4], [1, 2, 3])
        os.unlink(f"{self.right.path}/shared/old-0")

        def count_inodes():
            fsck = [cluster_harness.binary("kvfs-admin"), "fsck", "--json", self.right.data]
            return json.loads(run([*self.right.on, *fsck]).stdout)["inodes"]

        with_orphan = count_inodes()
        wait_for("the file to be reclaimed", lambda: time.sleep(5) or count_inodes() < with_orphan, 300)
        self.network.heal()
        write(f"{self.left.path}/back", "")

        def is_refused_for_good():
            """The file counts as gone only once the mount has reconnected to all replicas."""
            with self.assertRaises(OSError) as refusal:
                os.write(descriptor, b"lost")
                os.fsync(descriptor)
            self.assertIn(refusal.exception.errno, (errno.ETIMEDOUT, errno.ESTALE))
            return refusal.exception.errno == errno.ESTALE

        wait_for("ESTALE", is_refused_for_good, 30)
        with self.assertRaises(OSError) as refusal:
            os.write(descriptor, b"more")
        self.assertEqual(refusal.exception.errno, errno.ESTALE)
        os.close(descriptor)


if __name__ == "__main__":
    harness.main()
