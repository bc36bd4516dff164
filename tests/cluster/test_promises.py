"""The promises of doc/reference/guarantees.md's table and of the README that no other test on real mounts
covers."""

import contextlib
import ctypes
import errno
import fcntl
import glob
import mmap
import os
import struct
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import network
from cluster_harness import Cluster, TwoMountTest, read, run, together, wait_for, write

SOON = 15  # seconds for what is promised within two or five; the rest is for a busy machine
BUFFER_SECONDS = 5
CHUNK_BYTES = 128 << 10
HOUR_NS = 3600 * 10**9
RENAME_NOREPLACE = 1
AT_FDCWD = -100
# ext4's FS_IOC_SHUTDOWN with NOLOGFLUSH: whatever was not synced never reaches the disk.
SHUTDOWN, NO_FLUSH = 0x8004587D, 2
LIBC = ctypes.CDLL(None, use_errno=True)


def read_bytes(path):
    with open(path, "rb") as file:
        return file.read()


def write_bytes(path, content, sync=False):
    with open(path, "wb", buffering=0) as file:
        file.write(content)
        if sync:
            os.fsync(file.fileno())


def sync_directory(path):
    fd = os.open(path, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def rename_noreplace(source, target):
    if LIBC.renameat2(AT_FDCWD, os.fsencode(source), AT_FDCWD, os.fsencode(target),
                      RENAME_NOREPLACE) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def acl_for(uid):
    """user::rw-, user:UID:r--, group::---, mask::r--, other::---, as the kernel stores it."""
    entries = ((1, 6, -1), (2, 4, uid), (4, 0, -1), (16, 4, -1), (32, 0, -1))
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def make_one_of_everything(root):
    """Uses every call that changes names or attributes."""
    def path(*names):
        return os.path.join(root, *names)

    for name in ("kept", "removed"):
        os.mkdir(path(name))
    for name in ("file", "unlinked", "old name"):
        write(path(name), name)
    os.mkfifo(path("fifo"))
    os.symlink("file", path("symlink"))
    os.link(path("file"), path("kept", "link"))
    os.rename(path("old name"), path("kept", "new name"))
    os.unlink(path("unlinked"))
    os.rmdir(path("removed"))
    os.chmod(path("fifo"), 0o604)
    os.chown(path("file"), 61001, 61002)
    os.utime(path("file"), ns=(HOUR_NS, 2 * HOUR_NS))
    os.setxattr(path("file"), "user.colour", b"green")
    os.setxattr(path("kept", "new name"), "system.posix_acl_access", acl_for(61001))


def shows(root, tree):
    try:
        return harness.describe_tree(root) == tree
    except FileNotFoundError:
        return False  # a name that was listed and is still cached as missing, or the reverse


class TwoMounts(TwoMountTest):
    """A healthy cluster."""

    def setUp(self):
        os.mkdir(self.a())
        wait_for("the directory", lambda: os.path.isdir(self.b()), SOON)

    def a(self, *names):
        return os.path.join(self.mounts[0].path, self._testMethodName, *names)

    def b(self, *names):
        return os.path.join(self.mounts[1].path, self._testMethodName, *names)

    def make(self, name, content):
        """A file that both mounts have read."""
        write_bytes(self.a(name), content)
        wait_for("the file", lambda: os.path.exists(self.b(name)), SOON)
        self.assertEqual(read_bytes(self.b(name)), content)

    def open(self, path, flags=os.O_RDWR):
        fd = os.open(path, flags)
        self.addCleanup(os.close, fd)
        return fd

    def test_names_and_attributes_reach_the_other_mount(self):
        make_one_of_everything(self.a())
        wait_for("the same tree", lambda: shows(self.b(), harness.describe_tree(self.a())), SOON)
        # Now over what the other mount has cached.
        os.chown(self.a("file"), 61002, 61001)
        os.utime(self.a("file"), ns=(3 * HOUR_NS, 4 * HOUR_NS))
        os.setxattr(self.a("file"), "user.colour", b"red")
        os.setxattr(self.a("kept", "new name"), "system.posix_acl_access", acl_for(61002))
        wait_for("the changes", lambda: shows(self.b(), harness.describe_tree(self.a())), SOON)

    def test_new_names_are_exact_with_read_level_quorum(self):
        exact = self.cluster.mount("exact", options=("-o", "read_level=quorum"))
        self.addCleanup(exact.stop)
        for number in range(30):
            path = os.path.join(exact.path, self._testMethodName, str(number))
            self.assertFalse(os.path.exists(path))
            write(self.a(str(number)), "new")
            self.assertEqual(read(path), "new")
            os.chmod(self.a(str(number)), 0o600)
            self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)

    def test_one_caller_wins_a_name(self):
        def create(source, name):
            os.close(os.open(name, os.O_CREAT | os.O_EXCL))

        def mkdir(source, name):
            os.mkdir(name)

        def wins(call, path, number, me):
            write(path(f"{call.__name__}-{number}-{me}"), me)
            with contextlib.suppress(FileExistsError):
                call(path(f"{call.__name__}-{number}-{me}"), path(f"{call.__name__}-{number}"))
                return True
            return False

        for call in (create, mkdir, os.link, rename_noreplace):
            for number in range(15):
                won = together(lambda: wins(call, self.a, number, "a"),
                               lambda: wins(call, self.b, number, "b"))
                self.assertEqual(sorted(won), [False, True], call.__name__)
                if call in (os.link, rename_noreplace):
                    self.assertEqual(read(self.a(f"{call.__name__}-{number}") if won[0] else
                                          self.b(f"{call.__name__}-{number}")), "ab"[won[1]])

    def test_one_caller_removes_a_name(self):
        def removes(path):
            with contextlib.suppress(FileNotFoundError):
                os.unlink(path)
                return True
            return False

        for number in range(150):
            self.make(str(number), b"x")
            removed = together(lambda: removes(self.a(str(number))),
                               lambda: removes(self.b(str(number))))
            self.assertEqual(sorted(removed), [False, True])

    def test_attributes_are_published_with_the_writes_before_them(self):
        self.make("file", b"old")
        with open(self.a("file"), "wb", buffering=0) as file:
            file.write(b"the new content")
            os.fchmod(file.fileno(), 0o640)
            os.utime(file.fileno(), ns=(HOUR_NS, HOUR_NS))
            seen = os.stat(self.b("file"))
            if seen.st_mode & 0o777 == 0o640 or seen.st_mtime_ns == HOUR_NS:
                self.assertEqual(read(self.b("file")), "the new content")
        with open(self.b("file")) as file:
            seen = os.fstat(file.fileno())
            self.assertEqual((file.read(), seen.st_mode & 0o777, seen.st_mtime_ns),
                             ("the new content", 0o640, HOUR_NS))

    def test_writes_are_published_without_close_or_fsync(self):
        self.make("file", b"old")
        os.write(self.open(self.a("file")), b"written")
        self.assertEqual(os.pread(self.open(self.a("file"), os.O_RDONLY), 100, 0), b"written")
        wait_for("the write", lambda: read(self.b("file")) == "written", SOON)

    def test_the_largest_appends_land_whole(self):
        size = 1020 << 10
        self.make("log", b"odd")  # no write begins at a page boundary

        def append(path, letters):
            with open(path("log"), "ab", buffering=0) as file:
                for letter in letters:
                    self.assertEqual(file.write(bytes([letter]) * size), size)

        together(lambda: append(self.a, b"abcdef"), lambda: append(self.b, b"ABCDEF"))
        content = read_bytes(self.a("log"))[3:]
        order = content[::size]
        self.assertTrue(content == b"".join(bytes([letter]) * size for letter in order))
        self.assertEqual(bytes(sorted(order, key=lambda letter: letter >= ord("a"))),
                         b"ABCDEFabcdef")

    def test_truncate_is_published_at_once(self):
        self.make("file", b"x" * 300_000)
        fd = self.open(self.a("file"))
        for size in (200_000, 10, 5000, 0):
            os.ftruncate(fd, size)
            self.assertEqual(len(read_bytes(self.b("file"))), size)
        os.truncate(self.a("file"), 77)
        self.assertEqual(read_bytes(self.b("file")), bytes(77))

    def test_writes_to_different_ranges_are_both_kept(self):
        for size in (100, 400_000):
            self.make(str(size), b"-" * size)
            with open(self.a(str(size)), "r+b", 0) as one, open(self.b(str(size)), "r+b", 0) as two:
                os.pwrite(one.fileno(), b"aaaa", 0)
                os.pwrite(two.fileno(), b"bbbb", 8)
            for path in (self.a, self.b):
                self.assertEqual(read_bytes(path(str(size))), b"aaaa----bbbb".ljust(size, b"-"))

    def test_one_read_returns_one_version(self):
        """Past the kernel's page cache, which may hold pages of several."""
        size = 256 << 10
        self.make("file", bytes(size))
        reader = self.open(self.b("file"), os.O_RDONLY | os.O_DIRECT)

        def overwrite():
            with open(self.a("file"), "r+b", buffering=0) as file:
                for version in range(1, 31):
                    os.pwrite(file.fileno(), bytes([version]) * size, 0)
                    os.fsync(file.fileno())

        def keep_reading():
            deadline, version = time.monotonic() + 120, 0
            with mmap.mmap(-1, size) as buffer:
                while version < 30:
                    self.assertLess(time.monotonic(), deadline)
                    self.assertEqual(os.preadv(reader, [buffer], 0), size)
                    self.assertGreaterEqual(buffer[0], version)
                    version = buffer[0]
                    self.assertEqual(buffer[:].count(version), size)

        together(overwrite, keep_reading)

    def test_a_mapping_is_published_by_msync(self):
        self.make("file", bytes(20_000))
        with mmap.mmap(self.open(self.a("file")), 0) as mapped:
            mapped[9000:9006] = b"mapped"
            mapped.flush()
            self.assertEqual(read_bytes(self.b("file"))[9000:9006], b"mapped")

    def test_a_listing_has_every_lasting_entry_once(self):
        lasting = [f"lasting-{number:03}".ljust(200, "-") for number in range(200)]
        passing = [f"passing-{number:03}".ljust(200, "-") for number in range(40)]
        for name in lasting + passing:
            os.mknod(self.a(name))
        wait_for("the entries", lambda: len(os.listdir(self.b())) == 240, SOON)
        listed = []
        with os.scandir(self.b()) as entries:  # long names: it takes several requests
            for entry in entries:
                listed.append(entry.name)
                if len(listed) % 5 == 0 and passing:
                    os.rename(self.a(passing[-1]), self.a("moved-" + passing.pop()))
        self.assertEqual(sorted(name for name in listed if name.startswith("lasting")), lasting)
        self.assertEqual(len(listed), len(set(listed)))

    def test_the_time_set_last_counts(self):
        self.make("file", b"x")
        os.utime(self.a("file"), ns=(9 * HOUR_NS, 9 * HOUR_NS))
        os.utime(self.b("file"), ns=(HOUR_NS, HOUR_NS))  # set later, though it is earlier
        for path in (self.a, self.b):
            wait_for("the mtime", lambda: os.stat(path("file")).st_mtime_ns == HOUR_NS, SOON)
        began = time.time_ns() - 10**9
        write(self.a("file"), "changed")
        wait_for("mtime and ctime of the write", lambda: min(
            os.stat(self.b("file")).st_mtime_ns, os.stat(self.b("file")).st_ctime_ns) > began, SOON)
        read(self.b("file"))
        wait_for("the atime of the read", lambda: os.stat(self.a("file")).st_atime_ns > began, SOON)


class Failures(unittest.TestCase):
    """Nodes on disks of their own, which can lose what was not synced."""

    def setUp(self):
        self.cluster = Cluster()
        self.addCleanup(harness.tear_down, self.cluster.base)
        self.cluster.data = lambda node: os.path.join(self.cluster.base, f"disk{node}", "data")
        self.disks = [self.disk(node, mib=1024) for node in self.cluster.addresses]
        self.cluster.start_all().wait_until_all_count()
        self.mount = self.cluster.mount()

    def disk(self, node, mib=None):
        path = os.path.join(self.cluster.base, f"disk{node}")
        return harness.Image(path + ".img", path, "ext4", mib)

    def path(self, *names):
        return os.path.join(self.mount.path, *names)

    def kill_everything(self):
        for child in self.cluster.children.values():
            child.kill()
        self.mount.kill()
        for node in self.cluster.addresses:
            self.cluster.kill(node)

    def lose_power(self):
        for disk in self.disks:
            self.assertTrue(os.path.ismount(disk.path))  # never the machine's own disk
            fd = os.open(disk.path, os.O_RDONLY)
            fcntl.ioctl(fd, SHUTDOWN, struct.pack("I", NO_FLUSH))
            os.close(fd)
        self.kill_everything()
        for disk in self.disks:
            disk.close()
            # Another test's mount namespace may hold the dead filesystem for a moment longer, and
            # mount(8) would then reuse it.
            wait_for("the loop device to go", lambda: not run(["losetup", "-j", disk.image]).stdout)
        self.disks = [self.disk(node) for node in self.cluster.addresses]

    def restart(self, nodes=(1, 2, 3)):
        for node in nodes:
            self.cluster.start(node)
        self.mount.start()

    def test_acknowledged_calls_survive_kill_of_every_process(self):
        make_one_of_everything(self.path())
        write_bytes(self.path("large"), os.urandom(500_000))
        tree = harness.describe_tree(self.path())
        self.kill_everything()
        self.restart(nodes=(2, 3))  # any majority has it
        self.assertEqual(harness.describe_tree(self.path()), tree)

    def test_fsync_survives_power_loss_of_every_node(self):
        contents = {"small": b"small", "large": os.urandom(500_000)}
        os.mkdir(self.path("directory"))
        for name, content in contents.items():
            write_bytes(self.path("directory", name), content, sync=True)
        self.lose_power()
        self.restart()
        for name, content in contents.items():
            self.assertTrue(read_bytes(self.path("directory", name)) == content, name)

        os.symlink("small", self.path("directory", "symlink"))
        os.rename(self.path("directory", "large"), self.path("directory", "renamed"))
        sync_directory(self.path("directory"))
        self.lose_power()
        self.restart()
        self.assertEqual(sorted(os.listdir(self.path("directory"))),
                         ["renamed", "small", "symlink"])

    def test_what_is_closed_reaches_the_disks_without_fsync(self):
        content = os.urandom(500_000)
        write_bytes(self.path("file"), content)
        time.sleep(2 * BUFFER_SECONDS)  # it cannot be polled: looking takes the power away
        self.lose_power()
        self.restart()
        self.assertTrue(read_bytes(self.path("file")) == content)

    def test_damaged_content_is_never_returned(self):
        damaged_on = {"readable": (1, 2), "lost": (1, 2, 3)}
        contents = {name: os.urandom(8 * CHUNK_BYTES) for name in damaged_on}
        for name, content in contents.items():
            write_bytes(self.path(name), content, sync=True)
        self.cluster.admin(1, "wait-converged", "--timeout", "60")
        self.mount.stop()
        for node in self.cluster.addresses:
            self.cluster.stop(node)
        for name, nodes in damaged_on.items():
            for node in nodes:
                for offset in range(1000, len(contents[name]), CHUNK_BYTES):
                    self.damage(node, contents[name][offset:offset + 32])
        self.restart()
        self.assertTrue(read_bytes(self.path("readable")) == contents["readable"])
        with self.assertRaises(OSError) as caught:
            read_bytes(self.path("lost"))
        self.assertEqual(caught.exception.errno, errno.EIO)

    def damage(self, node, needle):
        for path in glob.glob(f"{self.cluster.data(node)}/**/*.blob", recursive=True):
            with open(path, "r+b") as file:
                if (offset := file.read().find(needle)) >= 0:
                    os.pwrite(file.fileno(), bytes(len(needle)), offset)
                    return
        self.fail(f"the content is not in the blob files of node {node}")


class Space(unittest.TestCase):
    def space_for(self, files):
        """Returns the bytes that a standalone store takes for these contents, without its reserve."""
        mount = harness.Mount().start()
        self.addCleanup(mount.close)
        for number, content in enumerate(files):
            with open(os.path.join(mount.path, str(number)), "wb") as file:
                file.write(content)
        mount.remount()
        for number, content in enumerate(files):
            with open(os.path.join(mount.path, str(number)), "rb") as file:
                self.assertTrue(file.read() == content)
        return mount.disk_use() - os.path.getsize(os.path.join(mount.data, "RESERVE"))

    def test_content_is_compressed(self):
        text = b"".join(b"%08d: each line has its own number, and then the same words\n" % number
                        for number in range(500_000))
        self.assertLess(self.space_for([text]), len(text) / 3)

    def test_equal_content_is_stored_once(self):
        noise = os.urandom(8 << 20)
        self.assertAlmostEqual(self.space_for([noise] * 4) / len(noise), 1, delta=0.5)


class Partition(unittest.TestCase):
    def test_what_both_sides_did_is_kept(self):
        machines = network.Network(3)
        self.addCleanup(machines.close)
        cluster = Cluster(3, network=machines)
        self.addCleanup(harness.tear_down, cluster.base)
        cluster.start_all().wait_until_all_count()
        mounts = {"left": cluster.mount("left", machine=1, options=cluster_harness.CONTINUE),
                  "right": cluster.mount("right", machine=2, options=cluster_harness.CONTINUE)}
        sides = {side: mount.path for side, mount in mounts.items()}
        write(f"{sides['left']}/log", "before\n")
        cluster.admin(1, "wait-converged", "--timeout", "60")
        machines.partition([1], [2, 3])
        for side, root in sides.items():
            with open(f"{root}/log", "a") as file:
                file.write(f"{side}\n")
            with open(f"{root}/exclusive", "x") as file:
                file.write(side)
            os.mkdir(f"{root}/directory")
            write(f"{root}/directory/{side}", side)
        machines.heal()

        def contents(root, prefix):
            return sorted(read(f"{root}/{name}") for name in os.listdir(root)
                          if name.startswith(prefix))

        def is_merged(root):
            with contextlib.suppress(FileNotFoundError):  # names move while conflicts are resolved
                return (contents(root, "log") == ["before\nleft\nright\n"] and
                        contents(root, "exclusive") == ["left", "right"] and
                        contents(f"{root}/directory", "") == ["left", "right"])

        for root in sides.values():
            wait_for("both sides' work", lambda: is_merged(root), 90)
        for mount in mounts.values():
            mount.stop()
        for node in cluster.addresses:
            cluster.kill(node)


if __name__ == "__main__":
    harness.main()
