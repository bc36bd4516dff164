"""The kernel's caches on two mounts of one cluster: appends, opens, working directories."""

import collections
import contextlib
import ctypes
import errno
import fcntl
import glob
import mmap
import multiprocessing
import os
import signal
import struct
import threading
import time
import unittest

import cluster_harness  # noqa: F401  (puts harness on the path)
import harness
import network
from cluster_harness import Cluster, TwoMountTest, wait_for

FORK = multiprocessing.get_context("fork")


@contextlib.contextmanager
def opened(path, flags):
    fd = os.open(path, flags)
    try:
        yield fd
    finally:
        os.close(fd)


def put(path, data, mode="wb"):
    with open(path, mode) as file:
        file.write(data)


def get(path):
    with open(path, "rb") as file:
        return file.read()


@contextlib.contextmanager
def in_processes(*functions):
    """Runs each function in a process. Yields a list that holds their results after the block."""
    with contextlib.ExitStack() as stack:
        pipes, results = [], []
        for function in functions:
            receiver, sender = FORK.Pipe(False)
            process = FORK.Process(target=lambda f=function, s=sender: s.send(f()))
            process.start()
            sender.close()
            stack.callback(process.join, 30)
            stack.callback(process.kill)
            pipes.append(receiver)
        yield results
        for pipe in pipes:
            assert pipe.poll(200), "a process did not finish"
            results.append(pipe.recv())


@contextlib.contextmanager
def paused(mount):
    """Stops a mount's daemon until just after the block, so that the next call of the test gets
    ahead of the change notices."""
    pid = mount.pid()
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        threading.Timer(0.005, os.kill, (pid, signal.SIGCONT)).start()


def become(uid, groups=()):
    os.setgroups(groups)
    os.setgid(uid)
    os.setuid(uid)


@contextlib.contextmanager
def without_capabilities():
    """Empties this thread's effective capabilities for a while."""
    libc = ctypes.CDLL(None)
    header = (ctypes.c_uint32 * 2)(0x20080522, 0)  # _LINUX_CAPABILITY_VERSION_3
    sets = (ctypes.c_uint32 * 6)()  # effective, permitted, inheritable; for two words
    assert libc.capget(header, sets) == 0
    assert libc.capset(header, (ctypes.c_uint32 * 6)(0, sets[1], sets[2], 0, sets[4], sets[5])) == 0
    try:
        yield
    finally:
        assert libc.capset(header, sets) == 0


def enter_user_namespace(first):
    """Becomes root of a namespace whose ten users and groups are those from `first` on."""
    clone_newuser = 0x10000000
    pid, entered = os.getpid(), FORK.Event()

    def map_ids():
        assert entered.wait(30)
        for name in ("uid_map", "gid_map"):
            put(f"/proc/{pid}/{name}", f"0 {first} 10".encode())

    with in_processes(map_ids):
        assert ctypes.CDLL(None).unshare(clone_newuser) == 0
        entered.set()
    become(0)


def set_reader_acl(path, uid):
    """Lets the owner read and write, and one other user read."""
    entries = ((1, 6, 0), (2, 4, uid), (4, 0, 0), (16, 4, 0), (32, 0, 0))
    os.setxattr(path, "system.posix_acl_access",
                struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries))


class TwoMounts(TwoMountTest):
    """self.a and self.b are one new directory, as each mount shows it."""

    def setUp(self):
        self.a, self.b = (os.path.join(mount.path, self._testMethodName) for mount in self.mounts)
        self.addCleanup(os.chdir, "/")
        os.mkdir(self.a)
        wait_for("the other mount to see the directory", lambda: os.path.isdir(self.b))

    def make(self, name, data=b""):
        """Makes a file that both mounts know, and returns its two paths."""
        put(f"{self.a}/{name}", data)
        wait_for("the other mount to see the file", lambda: os.path.exists(f"{self.b}/{name}"))
        return f"{self.a}/{name}", f"{self.b}/{name}"


class Appends(TwoMounts):
    def test_appends_in_turn(self):
        for size in (0, 4000, 131_000, 3_000_000):
            expected = os.urandom(size)
            paths = self.make(f"log{size}", expected)
            for number in range(40):
                line = b"line %d\n" % number
                put(paths[number % 2], line, "ab")
                expected += line
            for path in paths:
                self.assertTrue(get(path) == expected, path)

    def test_descriptors_that_stay_open(self):
        """With a lock, also where fcntl has turned O_APPEND on, and read back at once."""
        paths = self.make("log")
        expected = b""
        with opened(paths[0], os.O_RDWR | os.O_APPEND) as one, opened(paths[1], os.O_RDWR) as two:
            fcntl.fcntl(two, fcntl.F_SETFL, os.O_APPEND)
            for number in range(20):
                fd = (one, two)[number % 2]
                line = b"%d %s\n" % (number, b"x" * 700)
                fcntl.flock(fd, fcntl.LOCK_EX)
                os.write(fd, line)
                expected += line
                self.assertEqual(os.pread(fd, 1 << 20, 0), expected)
                fcntl.flock(fd, fcntl.LOCK_UN)

    def test_concurrent_writes_land_whole_once_and_in_order(self):
        """Two writers on each mount. The kernel splits most of these writes at a page boundary."""
        paths = self.make("log")
        sizes = [100, 3000, 5000, 70_000, 900] * 12 + [1020 << 10]

        def record(writer, number):
            return (b"%d %d " % (writer, number)).ljust(sizes[number] - 1, b"%d" % writer) + b"\n"

        def append(writer):
            for number in range(len(sizes)):
                with opened(paths[writer % 2], os.O_RDWR | os.O_APPEND) as fd:
                    os.write(fd, record(writer, number))

        with in_processes(*(lambda w=writer: append(w) for writer in range(4))):
            pass
        for path in paths:
            counts = collections.Counter()
            for line in get(path).splitlines(keepends=True):
                writer = int(line[:1])
                self.assertTrue(line == record(writer, counts[writer]), line[:20])
                counts[writer] += 1
            self.assertEqual(counts, dict.fromkeys(range(4), len(sizes)))

    def test_notice_of_a_longer_file_leaves_a_write_in_progress_alone(self):
        """The write waits in the page cache, where the other mount's version of the file ends."""
        paths = self.make("log")
        daemon, lines = self.one.pid(), [b"1" * 500_000 + b"\n", b"2" * 50_000 + b"\n"]
        flags = os.O_WRONLY | os.O_APPEND
        with opened(paths[0], flags) as one, opened(paths[1], flags) as two:
            for _ in range(60):
                os.kill(daemon, signal.SIGSTOP)
                try:
                    os.write(two, lines[1])
                    os.fsync(two)
                    writer = threading.Thread(target=os.write, args=(one, lines[0]))
                    writer.start()
                finally:
                    os.kill(daemon, signal.SIGCONT)
                writer.join()
                os.fsync(one)
        found = collections.Counter(get(paths[1]).splitlines(keepends=True))
        self.assertTrue(found == dict.fromkeys(lines, 60), [(len(line), n) for line, n in found.items()])

    def test_large_direct_append_keeps_its_order(self):
        """The kernel sends the parts of such a write in parallel."""
        paths = self.make("log")
        data = os.urandom(12 << 20)
        with mmap.mmap(-1, len(data)) as aligned:
            aligned.write(data)
            with opened(paths[0], os.O_WRONLY | os.O_APPEND | os.O_DIRECT) as fd:
                self.assertEqual(os.write(fd, aligned), len(data))
        self.assertTrue(get(paths[1]) == data)

    def test_mapped_page_of_an_appending_descriptor_stays_in_place(self):
        paths = self.make("log", b"0123")
        with opened(paths[0], os.O_RDWR | os.O_APPEND) as fd, mmap.mmap(fd, 4) as page:
            page[1:2] = b"x"
            page.flush()
        self.assertEqual(get(paths[1]), b"0x23")


class Opens(TwoMounts):
    def test_length_and_content_after_a_close(self):
        def by_sendfile(fd, _):
            with open(os.memfd_create("copy"), "r+b", buffering=0) as copy:
                os.sendfile(copy.fileno(), fd, 0, 1 << 20)
                return os.pread(copy.fileno(), 1 << 20, 0)

        def by_mmap(fd, size):
            with mmap.mmap(fd, size, prot=mmap.PROT_READ) as pages:
                return pages[:]

        ways = {
            "read": lambda fd, _: os.read(fd, 1 << 20),
            "fstat": lambda fd, _: os.read(fd, os.fstat(fd).st_size),
            "lseek": lambda fd, _: os.pread(fd, os.lseek(fd, 0, os.SEEK_END), 0),
            "sendfile": by_sendfile,
            "mmap": by_mmap,
        }
        here, there = self.make("f", b"x")
        for number in range(40):
            for index, (way, read) in enumerate(ways.items()):
                size = (10, 9000, 300, 20_000, 4096, 5000, 1)[(number + index) % 7] + number
                data = os.urandom(size)
                os.stat(there)
                put(here, data)
                with opened(there, os.O_RDONLY) as fd:
                    found = read(fd, size)
                self.assertEqual((way, len(found)), (way, size))
                self.assertTrue(found == data, way)

    def test_name_that_was_just_replaced_or_moved_away(self):
        here, there = self.make("f")
        for number in range(60):
            data = b"version %d" % number
            get(there)
            put(f"{self.a}/new", data)
            if number % 3 == 1:
                os.rename(here, f"{self.a}/rotated")
            elif number % 3 == 2:
                os.link(here, f"{self.a}/link{number}")
            os.rename(f"{self.a}/new", here)
            self.assertEqual(get(there), data)

    def test_no_estale_while_a_file_is_replaced_or_unlinked(self):
        here, there = self.make("f", b"whole")
        end = time.monotonic() + 4

        def replace():
            while time.monotonic() < end:
                put(f"{self.a}/new", b"whole")
                os.rename(f"{self.a}/new", here)

        def recreate():
            while time.monotonic() < end:
                put(f"{self.a}/g", b"")
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(f"{self.a}/g")

        def count(function):
            outcomes = collections.Counter()
            while time.monotonic() < end:
                try:
                    outcomes[function()] += 1
                except OSError as error:
                    outcomes[errno.errorcode[error.errno]] += 1
            return set(outcomes)

        with in_processes(
            replace,
            recreate,
            lambda: count(lambda: get(there)),
            lambda: count(lambda: get(f"{self.b}/g")),
            lambda: count(lambda: put(f"{self.b}/g", b"", "ab")),
        ) as results:
            pass
        self.assertEqual(results[2], {b"whole"})
        self.assertLessEqual(results[3], {b"", "ENOENT"})
        self.assertEqual(results[4], {None})

    def test_create_that_races_checks_permissions(self):
        os.chmod(self.a, 0o1777)
        wait_for("the mode", lambda: os.stat(self.b).st_mode & 0o1000)
        start = FORK.Barrier(2)

        def create(uid, directory):
            become(uid)
            outcomes = set()
            for number in range(100):
                start.wait(60)
                try:
                    fd = os.open(f"{directory}/f{number}", os.O_RDWR | os.O_CREAT, 0o600)
                except OSError as error:
                    outcomes.add(errno.errorcode[error.errno])
                    continue
                outcomes.add("own" if os.fstat(fd).st_uid == uid else "foreign")
                os.close(fd)
            return outcomes

        with in_processes(lambda: create(61001, self.a), lambda: create(61002, self.b)) as results:
            pass
        self.assertEqual(results[0] | results[1], {"own", "EACCES"})

    def test_open_that_both_modes_allow_succeeds_during_chmods(self):
        modes = {"group": (0o640, 0o660), "acl": (0o640, 0o660), "setuid": (0o4755, 0o4775),
                 "closed": (0o640, 0o660), "container": (0o640, 0o660), "outside": (0o640, 0o660)}
        for name in modes:
            os.chmod(self.make(name)[0], modes[name][0])
        os.chown(f"{self.a}/group", 0, 61005)
        os.chown(f"{self.a}/container", 62003, 62003)
        set_reader_acl(f"{self.a}/acl", 61001)
        wait_for("the owners and the ACL", lambda: os.stat(f"{self.b}/group").st_gid == 61005
                 and os.stat(f"{self.b}/container").st_uid == 62003 and os.listxattr(f"{self.b}/acl"))
        done = FORK.Event()

        def change(name):
            while not done.is_set():
                for mode in modes[name]:
                    os.chmod(f"{self.a}/{name}", mode)

        def read(name):
            if name in ("container", "outside"):
                enter_user_namespace(62000)
            else:
                become(61001, [61005])
            outcomes = set()
            for _ in range(150):
                try:
                    outcomes.add(get(f"{self.b}/{name}"))
                except OSError as error:
                    outcomes.add(errno.errorcode[error.errno])
            done.set()
            return outcomes

        for name in modes:
            done.clear()
            with self.subTest(name):
                with in_processes(lambda: read(name), lambda: change(name)) as results:
                    pass
                self.assertEqual(results[0], {"EACCES" if name in ("closed", "outside") else b""})

    def test_open_sees_a_chmod(self):
        here, there = self.make("f")
        self.addCleanup(os.seteuid, 0)
        for number in range(30):
            os.chmod(here, 0o666)
            get(there)
            os.stat(there)
            os.chmod(here, 0o600)
            os.seteuid(61001)
            self.assertRaises(PermissionError, open, there, "rw"[number % 2])
            os.seteuid(0)

    def test_open_sees_a_user_removed_from_the_acl(self):
        self.addCleanup(os.seteuid, 0)
        for number in range(10):
            here, there = self.make(f"f{number}")
            set_reader_acl(here, 61001)
            wait_for("the ACL", lambda: os.listxattr(there))
            os.seteuid(61001)
            wait_for("access", lambda: os.access(there, os.R_OK, effective_ids=True))
            get(there)
            os.seteuid(0)
            with paused(self.two):
                set_reader_acl(here, 61002)  # the mode stays
            os.seteuid(61001)
            self.assertRaises(PermissionError, get, there)
            os.seteuid(0)

    def test_root_without_capabilities_sees_its_removal_from_the_acl(self):
        for number in range(10):
            here, there = self.make(f"f{number}")
            os.chown(here, 61003, 61003)
            set_reader_acl(here, 0)
            wait_for("the ACL", lambda: os.stat(there).st_uid == 61003 and os.listxattr(there))
            with without_capabilities():
                wait_for("access", lambda: os.access(there, os.R_OK, effective_ids=True))
                get(there)
            with paused(self.two):
                set_reader_acl(here, 61002)
            with without_capabilities():
                self.assertRaises(PermissionError, get, there)
            self.assertEqual(get(there), b"")


class WorkingDirectories(TwoMounts):
    def test_directory_that_the_other_mount_has_just_made(self):
        for number in range(30):
            there = f"{self.b}/d{number}"
            os.mkdir(f"{self.a}/d{number}")
            deadline = time.monotonic() + 30
            while not os.path.isdir(there):
                self.assertLess(time.monotonic(), deadline)
            os.chdir(there)
            time.sleep(0.02)  # the change notice arrives after the lookup
            self.assertEqual(os.getcwd(), there)

    def test_directory_that_the_other_mount_moves(self):
        os.makedirs(f"{self.a}/d0/inner")
        os.mkdir(f"{self.a}/other")
        wait_for("the directory", lambda: os.path.isdir(f"{self.b}/d0/inner"))
        os.chdir(f"{self.b}/d0/inner")
        old = "d0"
        for number in range(1, 9):
            new = f"other/d{number}" if number % 4 < 2 else f"d{number}"
            os.rename(f"{self.a}/{old}", f"{self.a}/{new}")
            if number % 2:  # a failed lookup of the old name makes the kernel detach the directory
                wait_for("the old name to go", lambda p=f"{self.b}/{old}": not os.path.exists(p))
            wait_for("getcwd to follow", lambda p=f"{self.b}/{new}/inner": self.cwd() == p)
            old = new

    def test_rmdir_of_a_reused_name_spares_the_moved_directory(self):
        for number in range(15):
            old, new = f"old{number}", f"new{number}"
            os.mkdir(f"{self.b}/{old}")
            os.chdir(f"{self.b}/{old}")
            wait_for("the directory", lambda p=f"{self.a}/{old}": os.path.isdir(p))
            with paused(self.mounts[1]):
                os.rename(f"{self.a}/{old}", f"{self.a}/{new}")
                os.mkdir(f"{self.a}/{old}")
            os.rmdir(f"{self.b}/{old}")
            put("file", b"")
            wait_for("getcwd to follow", lambda p=f"{self.b}/{new}": self.cwd() == p)

    def test_move_to_a_name_that_this_kernel_has_cached(self):
        for number in range(12):
            old, new = f"old{number}", f"parent{number}/new"
            os.mkdir(f"{self.b}/{old}")
            os.makedirs(f"{self.b}/{new}")
            if number % 2:
                os.rmdir(f"{self.b}/{new}")
            self.assertEqual(os.path.exists(f"{self.b}/{new}"), not number % 2)
            os.chdir(f"{self.b}/{old}")
            for path in (old, os.path.dirname(new)):
                wait_for("the directory", lambda p=f"{self.a}/{path}": os.path.isdir(p))
            os.rename(f"{self.a}/{old}", f"{self.a}/{new}")
            os.path.exists(f"{self.b}/{old}")  # races with the mount's lookup of the new name
            wait_for("getcwd to follow", lambda p=f"{self.b}/{new}": self.cwd() == p)

    @staticmethod
    def cwd():
        with contextlib.suppress(FileNotFoundError):
            return os.getcwd()


class Notifications(TwoMounts):
    def test_call_that_waits_in_one_directory_does_not_delay_other_files(self):
        """With write_level=all and a node away, mkdir waits while it holds its directory's lock."""
        os.mkdir(f"{self.a}/busy")
        put(f"{self.a}/f", b"old")
        strict = self.cluster.mount("strict", options=("-o", "write_level=all,noatime"))
        there = os.path.join(strict.path, self._testMethodName)
        os.mkdir(f"{there}/busy/first")
        with opened(f"{there}/f", os.O_RDONLY) as fd:
            self.assertEqual(os.pread(fd, 3, 0), b"old")
            harness.stop_process(self.cluster.children[3].pid)
            self.addCleanup(self.cluster.children[3].send_signal, signal.SIGCONT)
            os.mkdir(f"{self.a}/busy/settle")  # returns once the stopped node is passed over
            put(f"{self.a}/f", b"old", "r+b")

            def wait_in_directory():
                with contextlib.suppress(OSError):
                    os.mkdir(f"{there}/busy/waiting")

            waiter = threading.Thread(target=wait_in_directory, daemon=True)
            waiter.start()
            for number in range(6):
                data = b"%03d" % number
                put(f"{self.a}/busy/name{number}", b"")
                time.sleep(0.1)  # so that the name is announced first
                put(f"{self.a}/f", data, "r+b")
                wait_for("the open file to follow", lambda d=data: os.pread(fd, 3, 0) == d, 15)
            self.assertTrue(waiter.is_alive())
        self.cluster.children[3].send_signal(signal.SIGCONT)
        waiter.join(60)


class Partition(unittest.TestCase):
    """Mounts on machines 1 and 2 of three."""

    def setUp(self):
        self.network = network.Network(3)
        self.addCleanup(self.network.close)
        self.cluster = Cluster(3, network=self.network)
        self.addCleanup(self.cluster.close)
        self.cluster.start_all().wait_until_all_count()
        self.a, self.b = (self.cluster.mount(f"m{m}", machine=m, options=cluster_harness.CONTINUE).path
                          for m in (1, 2))

    def test_appended_lines_of_both_sides_are_joined(self):
        self.append_on_both_sides(b"\n", versions=1)

    def test_appends_of_both_sides_are_kept(self):
        self.append_on_both_sides(b" ", versions=2)

    def append_on_both_sides(self, separator, versions):
        put(f"{self.a}/log", b"before\n")
        self.cluster.admin(1, "wait-converged")
        wait_for("the other mount to see the file", lambda: os.path.exists(f"{self.b}/log"))
        written = {b"before"}
        flags = os.O_WRONLY | os.O_APPEND
        with opened(f"{self.a}/log", flags) as one, opened(f"{self.b}/log", flags) as two:

            def append(phase):
                for number in range(3):
                    for side, fd in enumerate((one, two)):
                        line = b"%s-%d-%d" % (phase, side, number)
                        os.write(fd, line + separator)
                        os.fsync(fd)
                        written.add(line)

            self.network.partition([1], [2, 3])
            append(b"apart")
            self.network.heal()
            self.cluster.admin(1, "wait-converged")
            wait_for("the versions", lambda: len(glob.glob(f"{self.a}/log*")) == versions, 60)
            append(b"healed")
        files = [get(path).split() for path in glob.glob(f"{self.a}/log*")]
        lines = collections.Counter(line for file in files for line in file)
        self.assertEqual(lines, {**dict.fromkeys(written, 1), b"before": versions})


if __name__ == "__main__":
    harness.main()
