"""What a mount notices of nodes in trouble: one that is stopped for a while, one whose disk is lost,
one that was away."""

import errno
import json
import os
import shutil
import signal
import threading
import time
import unittest

import cluster_harness  # noqa: F401
import harness
import network
from cluster_harness import Cluster, binary, run, wait_for

STOPPED_SECONDS = 30 if harness.LONG else 10
# Bounds for a machine that has much else to do.
LONGEST_SECONDS = 12  # of any operation
SLOW_SECONDS = 6      # in which operations take longer than a second

WRITES = 10_000 if harness.LONG else 1_000
MAX_HINTS = WRITES // 10  # a hint stands for a directory
FEW_FOLDERS = 20
MANY_FOLDERS = WRITES // 4  # more than two nodes have hints for
FLAPS = 20 if harness.LONG else 4
LOST_PERCENT = 30  # of the packets


class Worker(threading.Thread):
    """Makes, writes, reads and lists files on a mount, and remembers how long each took."""

    def __init__(self, directory, may_be_refused=False):
        super().__init__()
        self.refusals = (TimeoutError,) if may_be_refused else ()
        self.directory = directory
        self.stop = threading.Event()
        self.began = time.monotonic()
        self.took = []  # (second in which it began, seconds)
        self.failure = None
        self.files_read = 0

    def timed(self, function, *arguments):
        began = time.monotonic()
        function(*arguments)
        self.took.append((int(began - self.began), time.monotonic() - began))

    def write(self, path):
        with open(path, "w") as file:
            file.write(path)

    def read(self, path):
        with open(path) as file:
            if file.read() != path:
                raise AssertionError(f"{path} holds something else")

    def run(self):
        number = 0
        made = set()
        try:
            while not self.stop.is_set():
                # In many directories, which lie on different nodes first.
                folder = os.path.join(self.directory, str(number % 50))
                path = os.path.join(folder, str(number))
                try:
                    if folder not in made:
                        self.timed(os.makedirs, folder, 0o777, True)  # a refused one may have happened
                        made.add(folder)
                    self.timed(self.write, path)
                except self.refusals:
                    pass
                else:
                    self.timed(self.read, path)
                    self.timed(os.stat, path)
                    self.timed(os.listdir, folder)
                    self.files_read += 1
                number += 1
        except (OSError, AssertionError) as error:
            self.failure = error

    def curve(self):
        """Of each second: how many operations began, their median, 99th percentile and longest."""
        seconds = {}
        for second, took in self.took:
            seconds.setdefault(second, []).append(took)
        return {second: (len(all_), all_[len(all_) // 2], all_[len(all_) * 99 // 100], all_[-1])
                for second, all_ in ((s, sorted(a)) for s, a in sorted(seconds.items()))}


class Trouble(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3)
        self.addCleanup(self.cluster.close)
        self.cluster.start_all().wait_until_all_count()

    def test_a_node_that_is_stopped_for_a_while(self):
        mount = self.cluster.mount()
        worker = Worker(mount.path)
        worker.start()
        time.sleep(3)  # as it is usually
        stopped_at = int(time.monotonic() - worker.began)
        harness.stop_process(self.cluster.children[2].pid)
        time.sleep(STOPPED_SECONDS)
        self.cluster.children[2].send_signal(signal.SIGCONT)
        time.sleep(3)
        worker.stop.set()
        worker.join(60)
        self.assertFalse(worker.is_alive(), "an operation hangs")
        self.assertIsNone(worker.failure)
        curve = worker.curve()
        harness.log(f"node 2 is stopped from second {stopped_at} to {stopped_at + STOPPED_SECONDS}\n"
                    "second  operations  median ms   99 % ms   longest ms")
        for second, (count, median, most, longest) in curve.items():
            harness.log(f"{second:6}  {count:10}  {median * 1e3:9.1f} {most * 1e3:9.1f} "
                        f"{longest * 1e3:12.1f}")
        self.assertLess(max(longest for *_, longest in curve.values()), LONGEST_SECONDS)
        slow = [second for second, (_, _, most, _) in curve.items() if most > 1]
        self.assertLessEqual(len(slow), SLOW_SECONDS, f"in the seconds {slow}")
        mount.stop()

    def test_full_disks(self):
        """Writes are refused, deletes are not, and the space comes back."""
        for node in list(self.cluster.children):
            self.cluster.stop(node)
        self.cluster.options = ("--capacity", "256M")
        self.cluster.start_all()
        mount = self.cluster.mount()
        first = os.urandom(8 << 20)
        number = 0

        def write():
            with open(os.path.join(mount.path, str(number)), "wb") as file:
                file.write(os.urandom(8 << 20) if number else first)
                os.fsync(file.fileno())

        with self.assertRaises(OSError) as refused:
            while number < 100:
                write()
                number += 1
        self.assertEqual(refused.exception.errno, errno.ENOSPC)
        self.assertGreater(number, 5)
        with open(os.path.join(mount.path, "0"), "rb") as file:
            self.assertEqual(file.read(), first)
        for name in os.listdir(mount.path):
            os.unlink(os.path.join(mount.path, name))

        def takes_writes():
            try:
                write()
                return True
            except OSError:
                return False

        def has_space():
            time.sleep(2)  # deleted files are kept for a minute, and each attempt sends megabytes
            return takes_writes()

        wait_for("the space to come back", has_space, 180)
        # Or the nodes may have more.
        while takes_writes():
            number += 1
        for node in list(self.cluster.children):
            self.cluster.stop(node)
        self.cluster.options = ("--capacity", "1G")
        self.cluster.start_all()
        wait_for("writes to be taken again", takes_writes, 60)
        mount.stop()


class WhatIsMoved(unittest.TestCase):
    """Nodes on machines of their own, so that what each is sent can be counted."""

    def setUp(self):
        self.network = network.Network(3)
        self.addCleanup(self.network.close)
        self.cluster = Cluster(3, network=self.network, options=("--max-hints", str(MAX_HINTS)))
        self.addCleanup(self.cluster.close)
        self.cluster.start_all().wait_until_all_count()
        self.mount = self.cluster.mount()

    def ask(self, *command, check=True):
        return run([*self.cluster.on(1), binary("kvfs-admin"), *command, "--peer",
                    self.cluster.addresses[1], "--cluster", self.cluster.name], check=check,
                   timeout=300)

    def admin(self, *command):
        return self.ask(*command).stdout

    def wait_until_the_same(self):
        """Chunks too: nothing is deleted here, so nobody has references that others have dropped."""
        def are_the_same():
            time.sleep(2)  # the questions are counted too
            return self.ask("verify", "--strict", check=False).returncode == 0

        wait_for("all nodes to hold the same", are_the_same, 120)

    def start_and_count(self, node):
        """Bytes that the node is sent until it has everything."""
        before = self.network.received(node)
        self.cluster.start(node)
        self.cluster.wait_until_all_count()
        self.wait_until_the_same()
        return self.network.received(node) - before

    def test_a_node_that_has_lost_its_disk(self):
        folder = os.path.join(self.mount.path, "lost")
        os.mkdir(folder)
        held = 0
        for number in range(24):
            content = os.urandom(1 << 20)
            with open(os.path.join(folder, str(number)), "wb") as file:
                file.write(content)
            held += len(content)
        self.wait_until_the_same()
        self.cluster.kill(3)
        shutil.rmtree(self.cluster.data(3))
        moved = self.start_and_count(3)
        harness.log(f"held {held / 1e6:.1f} MB, was sent {moved / 1e6:.1f} MB: {moved / held:.2f}")
        self.assertLess(moved, 1.2 * held)

    def hints(self):
        """Of each node that answers: how many keys it knows others to have missed."""
        nodes = json.loads(self.ask("hints", "--json", check=False).stdout)["nodes"]
        return [sum(other["keys"] for other in node["behind"]) for node in nodes if "behind" in node]

    def write_while_away(self, name, count, file_bytes):
        """Small files in so many directories, which node 3 misses. Returns the hints for them."""
        folders = [os.path.join(self.mount.path, name, str(number)) for number in range(count)]
        for folder in folders:
            os.makedirs(folder)
        sample = [os.stat(folder).st_ino for folder in folders[:FEW_FOLDERS]]  # they are alike
        self.wait_until_the_same()
        before = sum(map(self.size_of, sample))
        self.cluster.stop(3)
        for number in range(WRITES):
            with open(os.path.join(folders[number % count], str(number)), "wb") as file:
                file.write(os.urandom(file_bytes))
        differing = (sum(map(self.size_of, sample)) - before) * count / len(sample)
        hints = self.hints()
        began = time.monotonic()
        moved = self.start_and_count(3)
        harness.log(f"{WRITES} writes, hints {hints}, {differing / 1e6:.2f} MB differ, was sent "
                    f"{moved / 1e6:.2f} MB in {time.monotonic() - began:.0f} s: {moved / differing:.2f}")
        self.assertLess(moved, 2 * differing)
        wait_for("the hints to be drained", lambda: self.hints() == [0, 0, 0], 60)
        return hints

    def test_a_node_that_was_away_for_many_small_writes(self):
        self.assertGreaterEqual(sum(self.write_while_away("few", FEW_FOLDERS, 400)), FEW_FOLDERS)

    def test_what_there_are_no_hints_for_is_found(self):
        # Each directory costs some 2 KB of messages beside what differs in it.
        self.assertLessEqual(max(self.write_while_away("many", MANY_FOLDERS, 1000)), MAX_HINTS)

    def test_links_that_flap_fail_no_call_of_a_mount_that_continues(self):
        mount = self.cluster.mount("continuing", options=("-o", "without_quorum=continue"))
        self.flap(Worker(os.path.join(mount.path, "flapping")))

    def test_links_that_flap_at_most_refuse_changes(self):
        self.flap(Worker(os.path.join(self.mount.path, "flapping"), may_be_refused=True))

    def flap(self, worker):
        os.mkdir(worker.directory)
        worker.start()
        for _ in range(FLAPS):
            self.network.partition([1], [2], [3], percent=LOST_PERCENT)
            time.sleep(2)
            self.network.heal()
            time.sleep(1)
        worker.stop.set()
        worker.join(60)
        self.assertFalse(worker.is_alive(), "an operation hangs")
        self.assertIsNone(worker.failure)
        self.assertGreater(worker.files_read, 0)
        longest = max(took for _, took in worker.took)
        harness.log(f"{len(worker.took)} operations, the longest took {longest:.1f} s")
        self.assertLess(longest, LONGEST_SECONDS)
        self.wait_until_the_same()

    def size_of(self, inode):
        """Bytes of keys and values under a directory's partition key."""
        page = json.loads(self.admin("kv", "scan", f"dir:{inode}", "--limit", "10000", "--json"))
        self.assertFalse(page["more"])
        return sum(len(item["ck"]) // 2 + len(sibling["value_hex"]) // 2
                   for item in page["items"] for sibling in item["siblings"])


if __name__ == "__main__":
    harness.main()
