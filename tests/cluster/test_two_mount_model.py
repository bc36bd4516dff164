"""Seeded random operations alternate between two mounts, and must do what they do in one local
directory. All of them run locally first, so that nothing pauses between them on the mounts.

KVFS_SEEDS=A..B, KVFS_OPERATIONS=N and KVFS_FAMILIES=a,b choose other runs; see doc/design/testing.md."""

import os
import random
import resource
import signal
import sys
import tempfile
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from cluster_harness import Cluster, binary, run, wait_for
from model_actor import Actor, Failed, can_block_directories
from model_reference import EVERYONE, Reference
from model_workload import FAMILIES, Workload
from test_machines import Machines

POLL_SECONDS = 15  # the promise is two seconds; the rest is for a busy machine
STEPS_SHOWN = 40
STRONG = "strong"  # among the families: run in a strong directory, where no name may be old


def make_plan(seed, operations, families, base):
    with tempfile.TemporaryDirectory(dir=base) as root:
        os.chmod(root, 0o777)
        reference = Reference(os.path.realpath(root))
        try:
            drawn = [name for name in families if name != STRONG]
            return Workload(reference, seed, drawn).plan(operations)
        finally:
            reference.close_all()


def show(value):
    if isinstance(value, bytes) and len(value) > 16:
        return f"<{len(value)} bytes>"
    return value.name if isinstance(value, Failed) else repr(value)


def describe(number, step):
    return (f"{number:5} mount {'AB'[step.who.mount]} uid {step.who.uid} "
            f"{step.call}({', '.join(map(repr, step.arguments))}) -> {show(step.expected)}"
            f"{' (polled)' * step.polled}{' (or ENOENT at first)' * step.may_miss}"
            f"{' (during the next)' * step.background}")


class Replay:
    """Makes the steps of a plan in one directory, as two mounts show it.

    On loopback a mount is usually notified of a change before the next step can start, which
    hides what its caches would answer. So the `daemons`, if given, are held back as a busy machine
    might: one is stopped during the other mount's steps, until its own next step has begun."""

    def __init__(self, roots, daemons):
        self.daemons = daemons
        self.stopped = set()
        self.actors = {who: Actor(roots[who.mount], who.uid) for who in EVERYONE}
        self.inodes = {}  # local number -> the cluster's

    def resume(self, mounts=(0, 1)):
        for mount in self.stopped.intersection(mounts):
            os.kill(self.daemons[mount], signal.SIGCONT)
            self.stopped.remove(mount)

    def start(self, step, holds_back):
        actor, mount = self.actors[step.who], step.who.mount
        if holds_back and self.daemons:
            self.stopped.add(1 - mount)
            os.kill(self.daemons[1 - mount], signal.SIGSTOP)
        actor.start(step.call, step.arguments)
        if mount in self.stopped:
            actor.answers_within(0.001)
            self.resume([mount])
        # The step may need the other mount, to hand over a lock for example.
        if self.stopped and (step.background or not actor.answers_within(0.05)):
            self.resume()

    def close(self):
        self.resume()
        for actor in self.actors.values():
            actor.close()

    def matches(self, expected, found):
        if isinstance(expected, tuple) and isinstance(found, tuple):
            return all(map(self.matches, expected, found))
        if not (isinstance(expected, dict) and isinstance(found, dict)):
            return expected == found
        # An inode is first seen by the call that creates it.
        if expected["inode"] not in self.inodes and found["inode"] not in self.inodes.values():
            self.inodes[expected["inode"]] = found["inode"]
        wanted = {**expected, "inode": self.inodes.get(expected["inode"])}
        if "allocated" in wanted:
            wanted["allocated"] = max(wanted["allocated"], found.get("allocated", 0))
        return wanted == found

    @staticmethod
    def may_be_old(step, found):
        """An old result is one that was right earlier. It is never EIO or ESTALE, say."""
        if step.may_miss and found == Failed("ENOENT"):
            return True
        allowed = {"lookup": "ENOENT", "flock": "EAGAIN"}.get(step.call)
        return step.polled and (not isinstance(found, Failed) or found.name == allowed)

    def finish(self, step):
        """Returns how the result of a started step is wrong, or None."""
        actor, deadline = self.actors[step.who], time.monotonic() + POLL_SECONDS
        found = actor.result()
        while not self.matches(step.expected, found):
            if not self.may_be_old(step, found) or time.monotonic() > deadline:
                return f"returned {show(found)}{self.details(step.expected, found)}"
            self.resume()
            time.sleep(0.002)
            found = actor.call(step.call, step.arguments)
        return None

    def details(self, expected, found):
        if isinstance(expected, bytes) and isinstance(found, bytes):
            return f", different from byte {len(os.path.commonprefix([expected, found]))} on"
        if isinstance(expected, dict):
            return f"; the local inode is {self.inodes.get(expected['inode'])} on the mounts"
        return ""

    def first_difference(self, steps):
        """Returns (number of the step, what was wrong), or None."""
        running = []
        coin = random.Random(0)
        for number, step in enumerate(steps):
            self.start(step, holds_back=coin.random() < 0.5 and not running)
            running.append(number)
            while running and not step.background:
                oldest = running.pop(0)
                if wrong := self.finish(steps[oldest]):
                    return oldest, wrong
        return None


def runs(available):
    """Yields (seed, operations, families): each family alone, then all of them together."""
    if chosen := os.environ.get("KVFS_FAMILIES"):
        mixes = [(chosen.split(","), 300)]
    else:
        mixes = [([name], 50) for name in available]
        mixes += [(available, 400), (available + [STRONG], 100)]
    for seed in harness.seeds(20 if harness.LONG else 1):
        for families, operations in mixes:
            yield seed, int(os.environ.get("KVFS_OPERATIONS", operations)), families


class Model:
    """The test, for any two `mounts` below `base`."""
    daemons = ()  # that may be stopped: not those that are nodes too

    def families(self):
        if can_block_directories():
            return list(FAMILIES)
        harness.log("SKIPPED: the family 'blocked' needs userfaultfd")
        return [name for name in FAMILIES if name != "blocked"]

    def test_model(self):
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))  # Reference holds every inode
        for seed, operations, families in runs(self.families()):
            with self.subTest(seed=seed, families=",".join(families)):
                self.compare(seed, operations, families)
        run([binary("kvfs-admin"), "fsck", self.mounts[0].data])

    def compare(self, seed, operations, families):
        steps = make_plan(seed, operations, families, self.base)
        made = tempfile.mkdtemp(dir=self.mounts[0].path)
        if STRONG in families:
            os.setxattr(made, "user.kvfs.consistency", b"strong")
            for step in steps:
                step.polled &= step.call not in ("lookup", "stat", "listdir")
                step.may_miss &= step.call != "read_file"
        os.chmod(made, 0o777)
        roots = [os.path.realpath(os.path.join(mount.path, os.path.basename(made)))
                 for mount in self.mounts]
        wait_for("the other mount to see the directory",
                 lambda: os.path.exists(roots[1]) and os.stat(roots[1]).st_mode & 0o777 == 0o777)
        replay, began = Replay(roots, self.daemons), time.monotonic()
        try:
            difference = replay.first_difference(steps)
        finally:
            replay.close()
        if difference is None:
            harness.log(f"seed {seed}, {','.join(families)}: {len(steps)} steps, "
                        f"{sum(step.polled for step in steps)} of them polled, "
                        f"{time.monotonic() - began:.1f} s")
            return
        number, wrong = difference
        shown = range(0 if os.environ.get("KVFS_TEST_LOG") else max(0, number - STEPS_SHOWN),
                      number + 1)
        self.fail("\n".join([
            f"seed {seed}: step {number} differs. The steps, with their local results:",
            *(describe(before, steps[before]) for before in shown),
            f"On the mount, step {number} {wrong}.",
            *(f"The log of mount {name} ends:\n{mount.tail(5)}"
              for name, mount in zip("AB", self.mounts)),
            "To replay (KVFS_TEST_LOG=1 shows all steps):",
            f"  KVFS_BIN={harness.BIN} KVFS_SEEDS={seed} KVFS_OPERATIONS={operations} "
            f"KVFS_FAMILIES={','.join(families)} python3 {sys.argv[0]} {type(self).__name__}"]))


class ClientMounts(Model, unittest.TestCase):
    def setUp(self):
        cluster = Cluster()
        self.base = cluster.base
        self.addCleanup(harness.tear_down, self.base)
        cluster.start_all().wait_until_all_count()
        self.mounts = [cluster.mount("a"), cluster.mount("b")]
        self.daemons = [mount.pid() for mount in self.mounts]


class ListeningMounts(Model, unittest.TestCase):
    def setUp(self):
        machines = Machines(2)
        self.base = machines.base
        self.addCleanup(harness.tear_down, self.base)
        self.mounts = [machines.start(1), machines.start(2, "--join", machines.addresses[0])]
        machines.wait_until_all_keep_everything(1, (1, 2))


class StandaloneMount(Model, unittest.TestCase):
    """One mount plays both. What fails here too is no matter of coherence."""

    def setUp(self):
        self.mounts = [harness.Mount().start()] * 2
        self.base = self.mounts[0].base
        self.addCleanup(harness.tear_down, self.base)

    def families(self):
        return [name for name in FAMILIES if name != "blocked"]  # it would block both sides


if __name__ == "__main__":
    harness.main()
