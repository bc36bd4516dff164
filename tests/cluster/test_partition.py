"""The network breaks, and mounts on both sides go on working. When it is whole again both show one
tree, with everything in it that was acknowledged on either side."""

import errno
import json
import os
import threading
import time
import unittest

import cluster_harness  # noqa: F401
import harness
import network
from cluster_harness import CONTINUE, Cluster, binary, run, wait_for

SECONDS = 60 if harness.LONG else 30  # that the network is broken
HEAL_SECONDS = 60                     # until both sides show the same, and all of it
CHUNK_BYTES = 128 << 10
# Bounds for a machine that has much else to do.
FIRST_SECONDS = 12   # operations begun in the first ten seconds after the cut
LATER_SECONDS = 5    # all others
STRONG_SECONDS = 25  # until an operation is refused that wants a majority
OLD_FILES = 20       # that both sides edit
# Seconds between the turns of a side. Comparing what the turns leave behind costs the most time.
SHORT_PAUSE = 0.05
PAUSE = SHORT_PAUSE if harness.LONG else 0.5
# (Packets lost in a hundred, for seconds): shorter and longer than it takes to find a node silent.
FLAPS = ((0, 2), (100, 1), (30, 3), (100, 4), (0, 0.5), (100, 2), (60, 2))


class Side(threading.Thread):
    """Creates, edits, renames and deletes on one mount until told to stop, and remembers what must
    be there afterwards. Each content is written once."""

    def __init__(self, name, mount, pause):
        super().__init__()
        self.pause = pause
        self.name = name
        self.mount = mount
        self.stop = threading.Event()
        self.must_be = set()     # contents that were acknowledged and not replaced here
        self.must_not_be = set() # names that were made and deleted here, and are nobody else's
        self.offset = None       # if set, edits write there and leave the rest of the file alone
        self.failures = []
        self.began = 0.0
        self.slowest = {"first": 0.0, "later": 0.0}
        self.operations = 0
        self.turns = 0

    def path(self, *names):
        return os.path.join(self.mount.path, *names)

    def run(self):
        self.began = time.monotonic()
        while not self.stop.is_set():
            try:
                self.turn(self.turns)
            except OSError as error:
                self.failures.append(f"turn {self.turns}: {error}")
                return
            self.turns += 1
            self.stop.wait(SHORT_PAUSE if self.turns < OLD_FILES else self.pause)

    def timed(self, function, *arguments):
        began = time.monotonic()
        result = function(*arguments)
        when = "first" if began - self.began < 10 else "later"
        self.slowest[when] = max(self.slowest[when], time.monotonic() - began)
        self.operations += 1
        return result

    def write(self, path, content, replaces=None, mode="w"):
        def put():
            with open(path, mode) as file:
                file.write(content)
        self.timed(put)
        self.must_be.discard(replaces)
        self.must_be.add(content)

    def edit(self, path, content):
        def get():
            with open(os.open(path, os.O_RDONLY | os.O_NOATIME)) as file:
                return file.read()

        def patch():
            with open(path, "r+b", buffering=0) as file:
                file.seek(self.offset)
                file.write(content[:4].encode())
                os.fsync(file.fileno())  # so that the version can lose while the file is open
                file.write(content[4:].encode())
        self.timed(get)
        if self.offset is None:
            self.write(path, content)
        else:
            self.timed(patch)
            self.must_be.add(content)

    def turn(self, number):
        mine = self.path("sides", f"{self.name}-{number}")
        first, second = (f"{self.name} {number} {text}" for text in ("first", "second"))
        self.write(mine, first)
        if number % 3 == 0:
            self.write(mine, second, replaces=first)
        elif number % 3 == 1:
            self.timed(os.rename, mine, self.path("moved", f"{self.name}-{number}"))
        else:
            self.timed(os.remove, mine)
            self.must_be.discard(first)
            self.must_not_be.add(f"sides/{self.name}-{number}")
        # The same names on both sides, but where the other side's has come through meanwhile.
        try:
            self.write(self.path("shared", f"new-{number}"), f"{self.name} {number} shared", mode="x")
        except FileExistsError:
            pass
        if number < OLD_FILES:
            self.edit(self.path("shared", f"old-{number}"), f"{self.name} {number} edited")
        if number % 5 == 0:
            self.timed(os.mkdir, self.path("sides", f"dir-{self.name}-{number}"))
            self.write(self.path("sides", f"dir-{self.name}-{number}", "large"),
                       f"{self.name} {number} large " + "x" * 300_000)


class Sides(unittest.TestCase):
    """A cluster, and mounts on two of its machines. Derived from by what says how many."""
    machines = 3
    clients = 0  # further machines, without a node
    attributes = None
    mounted = (1, 2)
    pause = PAUSE

    def setUp(self):
        self.network = network.Network(self.machines + self.clients)
        self.addCleanup(self.network.close)
        self.cluster = Cluster(self.machines, network=self.network, attributes=self.attributes)
        self.addCleanup(self.cluster.close)
        self.cluster.start_all()
        self.cluster.wait_until_all_count()
        self.left = self.cluster.mount("left", machine=self.mounted[0], options=CONTINUE)
        self.right = self.cluster.mount("right", machine=self.mounted[1], options=CONTINUE)
        for name in ("sides", "moved", "shared"):
            os.mkdir(os.path.join(self.left.path, name))
        for number in range(OLD_FILES):
            with open(os.path.join(self.left.path, "shared", f"old-{number}"), "w") as file:
                file.write(f"before {number}")
        wait_for("the other mount to see the files",
                 lambda: len(os.listdir(os.path.join(self.right.path, "shared"))) == OLD_FILES, 10)

    def tree(self, mount):
        """{path: content or None}, of everything."""
        found = {}
        for directory, names, files in os.walk(mount.path, onerror=self.raise_it):
            relative = os.path.relpath(directory, mount.path)
            for name in names:
                found[os.path.join(relative, name)] = None
            for name in files:
                with open(os.path.join(directory, name)) as file:
                    found[os.path.join(relative, name)] = file.read()
        return found

    @staticmethod
    def raise_it(error):
        raise error

    def same(self):
        try:
            left, right = self.tree(self.left), self.tree(self.right)
        except OSError:
            return False
        self.differs = sorted(path for path in left.keys() | right.keys()
                              if left.get(path, 0) != right.get(path, 0))
        return left if not self.differs else False

    def work(self, trouble):
        """Both sides work while trouble() lasts; nothing of it is lost afterwards."""
        sides = [Side("left", self.left, self.pause), Side("right", self.right, self.pause)]
        for side in sides:
            self.addCleanup(side.stop.set)
        trouble(sides)
        for side in sides:
            side.stop.set()
        for side in sides:
            side.join(120)
            self.assertFalse(side.is_alive(), f"the {side.name} side hangs")
        self.network.heal()
        healed = time.monotonic()
        for side in sides:
            slowest = ", ".join(f"{when} {took:.2f} s" for when, took in side.slowest.items())
            harness.log(f"{side.name}: {side.operations} operations, the slowest: {slowest}")
            self.assertEqual(side.failures, [], side.mount.tail())
            self.assertGreater(side.operations, 5)
        self.differs = []
        try:
            wait_for("both mounts to show the same tree", self.same, HEAL_SECONDS)
        except AssertionError as error:
            raise AssertionError(f"{error}: they differ in {self.differs[:10]}") from None
        harness.log(f"one tree {time.monotonic() - healed:.1f} s after the network was whole")
        # What the two sides made of the same files may take a moment longer to be told apart.
        expected = sides[0].must_be | sides[1].must_be

        def missing_in(tree):
            return expected - {part for content in tree.values() for part in (content or "").split("\0")}

        def complete():
            tree = self.same()
            return tree and not missing_in(tree) and tree

        try:
            tree = wait_for("everything acknowledged to be there", complete, HEAL_SECONDS)
        except AssertionError as error:
            lost = sorted(missing_in(self.tree(self.left)))
            raise AssertionError(f"{error}: {len(lost)} of {len(expected)} contents are lost: "
                                 f"{[text[:40] for text in lost[:10]]}") from None
        for side in sides:
            self.assertEqual(sorted(side.must_not_be & tree.keys()), [], "what was deleted is back")
        # The trees agree before the jobs of the merges have recounted links and subdirectories.
        self.cluster.admin(1, "wait-converged", "--timeout", "120")
        self.check()
        return sides

    def check(self):
        """fsck of what a mount shows, and both unmounted."""
        harness.log(run([*self.left.on, binary("kvfs-admin"), "fsck", self.left.data], timeout=300).stdout)
        self.left.stop()
        self.right.stop()


class Merging(Sides):
    def test_a_command_merges_what_both_sides_wrote(self):
        name = "shared/plan.txt"
        lines = [f"line {number}\n" for number in range(150_000)]  # more than one answer holds

        def write(mount, changed):
            with open(os.path.join(mount.path, name), "w") as file:
                file.writelines(changed.get(number, line) for number, line in enumerate(lines))

        write(self.left, {})
        self.network.partition([1], [2, 3])
        write(self.left, {0: "from the left\n"})
        write(self.right, {8: "from the right\n"})
        self.network.heal()

        def copies():
            return [other for other in os.listdir(os.path.join(self.left.path, "shared"))
                    if other.startswith("plan.conflict-")]

        wait_for("the conflict copy", copies, HEAL_SECONDS)
        told = run([*self.network.on(1), binary("kvfs-admin"), "status", "--data", self.left.path],
                   check=False).stdout
        self.assertRegex(told, r"note: \d+ unresolved conflict")
        for mount in self.left, self.right:
            conflicts, path = [binary("kvfs-admin"), "conflicts"], os.path.join(mount.path, name)
            self.assertIn("  ancestor  ", run([*conflicts, "show", path]).stdout)
            self.assertTrue(run([*conflicts, "ancestor", path]).stdout == "".join(lines))
        # No command at all merges nothing, and takes nothing away.
        failed = run([binary("kvfs-admin"), "conflicts", "resolve", os.path.join(self.left.path, name),
                      "--merge", ""], check=False)
        self.assertEqual(failed.returncode, 2, failed.stdout)
        self.assertEqual(len(copies()), 1)
        merged = run([binary("kvfs-admin"), "conflicts", "resolve",
                      os.path.join(self.left.path, name), "--merge", "git merge-file"]).stdout
        self.assertIn("from their common ancestor", merged)
        with open(os.path.join(self.left.path, name)) as file:
            self.assertEqual(file.readlines(),
                             ["from the left\n", *lines[1:8], "from the right\n", *lines[9:]])
        self.assertEqual(copies(), [])
        self.check()


class ReplicaAway(Sides):
    def test_open_file_that_loses_a_merge_takes_further_writes(self):
        def contents():
            shared = os.path.join(self.right.path, "shared")
            return {cluster_harness.read(os.path.join(shared, name))
                    for name in os.listdir(shared) if name.split(".")[0] == "old-0"}

        self.cluster.admin(1, "wait-converged", "--timeout", "60")
        self.network.partition([1], [2, 3])
        with open(os.path.join(self.left.path, "shared", "old-0"), "wb", buffering=0) as file:
            file.write(b"left")
            os.fsync(file.fileno())
            cluster_harness.write(os.path.join(self.right.path, "shared", "old-0"), "right")
            self.network.partition([3], [2])
            self.network.reconnect([1, 2])
            wait_for("the conflict copy", lambda: contents() == {"left", "right"}, HEAL_SECONDS)
            file.write(b" goes on")
        self.assertEqual(contents(), {"left goes on", "right"})
        self.network.heal()
        self.cluster.admin(1, "wait-converged", "--timeout", "120")
        self.check()


class Cuts:
    """What holds wherever the network is cut between the left mount and a majority."""

    def test_both_sides_go_on_and_nothing_is_lost(self):
        def trouble(sides):
            self.network.partition(self.LEFT, self.RIGHT)
            for side in sides:
                side.start()
            time.sleep(SECONDS)

        for side in self.work(trouble):
            self.assertLess(side.slowest["first"], FIRST_SECONDS)
            self.assertLess(side.slowest["later"], LATER_SECONDS)

    def test_a_strong_directory_waits_for_a_majority(self):
        def consistency(mount, *names):
            return os.getxattr(os.path.join(mount.path, *names), "user.kvfs.consistency")

        def put(mount, content, *names):
            with open(os.path.join(mount.path, *names), "w") as file:
                file.write(content)

        def get(mount, *names):
            with open(os.path.join(mount.path, *names)) as file:
                return file.read()

        def refused(function, *arguments):
            began = time.monotonic()
            with self.assertRaises(OSError) as caught:
                function(*arguments)
            self.assertEqual(caught.exception.errno, errno.ETIMEDOUT)
            took = time.monotonic() - began
            harness.log(f"{function.__name__}: ETIMEDOUT after {took:.1f} s")
            self.assertLess(took, STRONG_SECONDS)

        name = os.path.join(self.left.path, "strong")
        os.mkdir(name)
        self.assertEqual(consistency(self.left, "strong"), b"available")
        os.setxattr(name, "user.kvfs.consistency", b"strong")
        os.mkdir(os.path.join(name, "inner"))
        self.assertEqual(consistency(self.right, "strong", "inner"), b"strong")
        put(self.left, "before", "strong", "file")
        put(self.left, "before", "strong", "inner", "file")

        self.network.partition(self.LEFT, self.RIGHT)
        put(self.right, "right", "strong", "file")
        put(self.right, "right", "strong", "inner", "new")
        os.remove(os.path.join(self.right.path, "strong", "inner", "file"))
        refused(put, self.left, "left", "strong", "new")
        refused(os.listdir, os.path.join(name, "inner"))
        refused(os.setxattr, name, "user.kvfs.consistency", b"available")
        put(self.left, "left", "sides", "new")  # any other directory
        self.assertEqual(get(self.left, "sides", "new"), "left")
        self.assertEqual(get(self.right, "strong", "file"), "right")

        self.network.heal()
        wait_for("both mounts to show the same tree", self.same, HEAL_SECONDS)
        self.assertEqual(get(self.left, "strong", "file"), "right")
        self.assertEqual(os.listdir(os.path.join(name, "inner")), ["new"])
        self.assertFalse(os.path.exists(os.path.join(name, "new")))
        os.setxattr(name, "user.kvfs.consistency", b"available")
        wait_for("the other mount to know", lambda: consistency(self.right, "strong") == b"available",
                 10)
        # A home that is cut off before it has heard of that goes on refusing.
        self.cluster.admin(1, "wait-converged", "--timeout", "60")
        time_out = time.monotonic() + 30
        self.network.partition(self.LEFT, self.RIGHT)
        put(self.left, "left again", "strong", "new")
        self.assertLess(time.monotonic(), time_out)
        self.network.heal()
        wait_for("both mounts to show the same tree", self.same, HEAL_SECONDS)
        self.assertEqual(get(self.right, "strong", "new"), "left again")
        self.check()


class Partition(Cuts, Sides):
    LEFT, RIGHT = [1], [2, 3]


class TwoDatacentres(Sides):
    """Five nodes in two datacentres; the larger one has the majority."""
    machines = 5
    attributes = {node: f"/datacentre={'east' if node < 4 else 'west'}" for node in range(1, 6)}
    mounted = (4, 1)
    LEFT, RIGHT = [4, 5], [1, 2, 3]


class Datacentres(Cuts, TwoDatacentres):
    def test_one_way_cuts(self):
        def trouble(sides):
            self.network.cut(self.RIGHT, self.LEFT)  # the majority hears nothing of the others
            # The sides hear each other while the cut reverses, so one could simply overwrite the
            # other's edit. Edits at different offsets must all survive.
            for side, offset in zip(sides, (100, 200), strict=True):
                side.offset = offset
                side.start()
            time.sleep(SECONDS / 2)
            self.network.heal()
            self.network.cut(self.LEFT, self.RIGHT)
            time.sleep(SECONDS / 2)

        self.work(trouble)


class Flapping(TwoDatacentres):
    pause = SHORT_PAUSE  # operations must be under way at the moments when the link changes

    def test_a_link_that_flaps(self):
        def trouble(sides):
            self.network.partition(self.LEFT, self.RIGHT)
            for side in sides:
                side.start()
            # Sides that hear each other would replace what the other has written there.
            wait_for("both sides to have edited the old files",
                     lambda: all(side.turns >= OLD_FILES or side.failures for side in sides), 60)
            for percent, seconds in FLAPS * (4 if harness.LONG else 1):
                self.network.heal()
                if percent > 0:
                    self.network.partition(self.LEFT, self.RIGHT, percent=percent)
                time.sleep(seconds)

        self.work(trouble)


class WritesInFlight(TwoDatacentres):
    """The smaller side's mount has a machine of its own, which loses the link after the nodes."""
    clients = 1
    mounted = (6, 1)
    pause = SHORT_PAUSE

    def test_mount_goes_on_although_its_nodes_lack_its_writes(self):
        def trouble(sides):
            def await_turns(count):
                goals = {side: side.turns + count for side in sides}
                wait_for("progress", lambda: all(side.turns >= goal or side.failures
                                                 for side, goal in goals.items()), 120)

            for side in sides:
                side.turns = OLD_FILES  # connected sides would replace each other's edits of those
                side.start()
            await_turns(3)
            self.network.partition(self.LEFT, self.RIGHT)
            await_turns(3)
            self.network.partition([6], self.RIGHT)
            await_turns(15)

        for side in self.work(trouble):
            self.assertLess(max(side.slowest.values()), FIRST_SECONDS)


class MetadataEverywhere(Sides):
    """Six nodes that all have the keys, and three copies of the content."""
    machines = 6
    mounted = (1, 6)

    def test_every_side_lists_and_creates_anywhere(self):
        self.cluster.admin(1, "apply", "--metadata-replicas", "all", "--wait")
        directories = [f"d{number}" for number in range(6)]
        for directory in directories:
            os.mkdir(os.path.join(self.left.path, directory))
        contents = {}
        for size in (1, 3):
            self.cluster.admin(1, "wait-converged", "--timeout", "120")
            before = {os.path.basename(path) for path in contents}
            self.network.partition(range(1, size + 1), range(size + 1, 7))
            for side, mount in enumerate((self.left, self.right)):
                for directory in directories:
                    self.assertEqual(set(os.listdir(os.path.join(mount.path, directory))), before)
                    path = f"{directory}/{size}-{side}"
                    contents[path] = path * 2000
                    cluster_harness.write(os.path.join(mount.path, path), contents[path])
            self.network.heal()
            wait_for("one tree", lambda: contents.items() <= (self.same() or {}).items(), HEAL_SECONDS)

        def is_home(path):
            told = run([*self.left.on, binary("kvfs-admin"), "explain", "--json", f"{self.left.path}/{path}"])
            return [len(chunk["nodes"]) for chunk in json.loads(told.stdout)["chunks"]] == [3]

        self.cluster.admin(1, "wait-converged", "--timeout", "120")
        wait_for("three copies", lambda: all(map(is_home, contents)), HEAL_SECONDS)
        self.check()


class Questions(unittest.TestCase):
    def test_what_is_lost_between_two_nodes_is_not_waited_for(self):
        machines = network.Network(3)
        self.addCleanup(machines.close)
        cluster = Cluster(3, network=machines)
        self.addCleanup(harness.tear_down, cluster.base)
        cluster.start_all().wait_until_all_count()
        machines.partition([3], [1, 2])
        # Too late for what is in their connection, though node 3 is there again afterwards.
        heal = threading.Timer(8.5, machines.heal)
        heal.start()
        self.addCleanup(heal.join)
        nodes = json.loads(cluster.admin(1, "hints", "--json", timeout=60))["nodes"]
        self.assertEqual([node.get("chunks") for node in nodes[:2]], [0, 0])
        for node in cluster.addresses:
            cluster.kill(node)


class Fallbacks(Sides):
    """Five nodes and three replicas: one that is cut off is no home of two partitions in five."""
    machines = 5

    def test_one_node_goes_on_alone_and_gc_takes_what_it_overwrote(self):
        def admin(*words):
            return json.loads(run([*self.network.on(1), binary("kvfs-admin"), *words, "--json"],
                                  timeout=300).stdout)

        def put(name, content):
            with open(os.path.join(lone.path, name), "wb") as file:
                file.write(content)
                file.flush()
                os.fsync(file.fileno())

        root = admin("explain", self.left.path)["partition"]
        node = json.loads(self.cluster.admin(1, "ring", "--json"))["partitions"][root][0]
        lone = self.cluster.mount("lone", machine=node, options=CONTINUE)
        put("large", b"")
        self.cluster.admin(1, "wait-converged", "--timeout", "60")
        self.network.partition([node], [other for other in range(1, 6) if other != node])
        put("large", os.urandom(8 * CHUNK_BYTES))
        contents = {"large": os.urandom(8 * CHUNK_BYTES)}
        contents.update({f"new-{number}/file": os.urandom(300_000) for number in range(10)})
        for name, content in contents.items():
            os.makedirs(os.path.join(lone.path, os.path.dirname(name)), exist_ok=True)
            put(name, content)
        self.network.heal()

        def is_handed_over():
            nodes = json.loads(self.cluster.admin(1, "hints", "--json", check=False))["nodes"]
            return all(one.get("chunks") == 0 and one["unmerged_keys"] == 0 for one in nodes)

        wait_for("the hints to be handed over", is_handed_over, HEAL_SECONDS)
        self.cluster.admin(1, "wait-converged", "--timeout", "60")
        dropped = []

        def is_swept():  # not before this mount too hears the node again
            gc = run([*self.network.on(1), binary("kvfs-admin"), "gc", self.left.path, "--json"],
                     timeout=300, check=False)
            told = json.loads(gc.stdout[gc.stdout.index("{"):])
            dropped.append(told["dropped_references"])
            return gc.returncode == 0 and told["skipped_references"] == 0

        wait_for("gc to look at every reference", is_swept, HEAL_SECONDS)
        self.assertEqual(sum(dropped), 8)
        lone.stop()
        self.cluster.children[node].kill()
        for name, content in contents.items():
            with open(os.path.join(self.right.path, name), "rb") as file:
                self.assertTrue(file.read() == content, name)
        self.check()


if __name__ == "__main__":
    harness.main()
