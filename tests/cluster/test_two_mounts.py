"""Two mounts of one cluster: each sees at once what the other does, and they exclude each other."""

import errno
import fcntl
import os
import signal
import sqlite3
import statistics
import struct
import subprocess
import sys
import threading
import time

import cluster_harness  # noqa: F401
import harness
from cluster_harness import TwoMountTest, binary, run

MOST_MEDIAN_SECONDS = 0.050


class TwoMounts(TwoMountTest):
    def setUp(self):
        self.dir = self._testMethodName
        os.mkdir(self.here())
        self.until(lambda: os.path.isdir(self.there()))

    def here(self, *names):
        return os.path.join(self.one.path, self.dir, *names)

    def there(self, *names):
        return os.path.join(self.two.path, self.dir, *names)

    def until(self, condition, timeout=20):
        """How long it takes until the condition holds, seconds."""
        began = time.monotonic()
        while not condition():
            self.assertLess(time.monotonic() - began, timeout, "never")
            time.sleep(0.0005)
        return time.monotonic() - began

    def tearDown(self):
        run([binary("kvfs-admin"), "fsck", self.one.data], timeout=300)


class Latency(TwoMounts):
    """These measure milliseconds, so ctest runs nothing beside them."""

    def size_there(self, name):
        try:
            return os.stat(self.there(name)).st_size
        except FileNotFoundError:
            return -1

    def test_changes_are_seen_at_once(self):
        """From the return of a call on one mount to stat or readdir on the other."""
        times = {what: [] for what in ("create", "close", "chmod", "rename", "unlink", "mkdir", "rmdir")}
        for number in range(20):
            name, moved, sub = f"f{number}", f"m{number}", f"d{number}"
            with open(self.here(name), "w"):
                pass
            times["create"].append(self.until(lambda: name in os.listdir(self.there())))
            self.assertEqual(self.size_there(name), 0)
            with open(self.here(name), "w") as file:
                file.write("x" * (100 + number))
            times["close"].append(self.until(lambda: self.size_there(name) == 100 + number))
            os.chmod(self.here(name), 0o640)
            times["chmod"].append(self.until(lambda: os.stat(self.there(name)).st_mode & 0o777 == 0o640))
            os.rename(self.here(name), self.here(moved))
            times["rename"].append(
                self.until(lambda: self.size_there(name) == -1 and self.size_there(moved) > 0))
            os.remove(self.here(moved))
            times["unlink"].append(self.until(lambda: self.size_there(moved) == -1))
            os.mkdir(self.here(sub))
            times["mkdir"].append(self.until(lambda: os.path.isdir(self.there(sub))))
            os.rmdir(self.here(sub))
            times["rmdir"].append(self.until(lambda: not os.path.exists(self.there(sub))))
        for what, taken in times.items():
            median = statistics.median(taken)
            print(f"{what:8} seen by the other mount after {median * 1000:6.2f} ms (median), "
                  f"{max(taken) * 1000:6.2f} ms (longest)", flush=True)
            self.assertLess(median, MOST_MEDIAN_SECONDS, what)

    def test_with_a_node_away(self):
        """Whoever is the primary instead tells of changes too."""
        os.mkdir(self.here("before"))
        self.cluster.kill(2)
        try:
            for number in range(10):  # until nobody waits for the dead node any more
                os.mkdir(self.here(f"d{number}"))
            taken = []
            for number in range(20):
                self.assertTrue(os.path.isdir(self.there(f"d{number % 10}")))
                os.rename(self.here(f"d{number % 10}"), self.here("moved"))
                taken.append(self.until(lambda: not os.path.exists(self.there(f"d{number % 10}"))))
                os.rename(self.here("moved"), self.here(f"d{number % 10}"))
                self.until(lambda: os.path.isdir(self.there(f"d{number % 10}")))
        finally:
            self.cluster.start(2)
        median = statistics.median(taken)
        print(f"with a node away a rename is seen after {median * 1000:.2f} ms (median), "
              f"{max(taken) * 1000:.2f} ms (longest)", flush=True)
        self.assertLess(median, MOST_MEDIAN_SECONDS)


class SeeingEachOther(TwoMounts):
    def test_an_open_file_is_followed(self):
        """Also what the kernel holds of a file that stays open is what was published last."""
        for size in (100, 10_000, 3_000_000):
            path, there = self.here(f"f{size}"), self.there(f"f{size}")
            with open(path, "wb") as file:
                file.write(b"a" * size)
            self.until(lambda: os.path.exists(there))
            with open(there, "rb") as reader:
                self.assertEqual(os.pread(reader.fileno(), 4, size - 4), b"aaaa")
                with open(path, "r+b") as writer:
                    writer.seek(size - 4)
                    writer.write(b"bbbb")
                self.until(lambda: os.pread(reader.fileno(), 4, size - 4) == b"bbbb")

    def test_names_under_the_feet(self):
        """A directory that somebody works in is moved and removed by the other mount."""
        os.makedirs(self.here("a", "b"))
        self.until(lambda: os.path.isdir(self.there("a", "b")))
        inside = os.open(self.there("a", "b"), os.O_RDONLY)
        self.addCleanup(os.close, inside)
        os.rename(self.here("a", "b"), self.here("c"))
        self.until(lambda: os.path.isdir(self.there("c")) and not os.path.exists(self.there("a", "b")))
        self.assertEqual(os.listdir(inside), [])
        with open(self.here("c", "file"), "w") as file:
            file.write("seen")
        self.until(lambda: os.listdir(inside) == ["file"])
        os.remove(self.here("c", "file"))
        os.rmdir(self.here("c"))
        self.until(lambda: not os.path.exists(self.there("c")))
        with self.assertRaises(OSError) as caught:
            os.close(os.open("x", os.O_CREAT | os.O_WRONLY, dir_fd=inside))
        self.assertIn(caught.exception.errno, (errno.ENOENT, errno.ESTALE))

    def test_earlier_read_keeps_the_access_time_that_another_mount_sets(self):
        for name in ("link", "first", "second"):
            os.symlink("target", self.here(name))
            os.utime(self.here(name), (1, 1), follow_symlinks=False)
        self.until(lambda: os.path.islink(self.there("second")))
        os.readlink(self.there("link"))
        time.sleep(0.002)  # mounts are ordered by the millisecond
        os.utime(self.here("link"), (1000, 1000), follow_symlinks=False)
        # Access times are written in rounds. Once a later round shows, that of the link is over.
        for name in ("first", "second"):
            os.readlink(self.there(name))
            self.until(lambda name=name: os.lstat(self.here(name)).st_atime > 1)
        self.assertEqual(os.lstat(self.here("link")).st_atime, 1000)


F_OFD_SETLK = 37  # of <fcntl.h>; Python's module has no name for it before 3.13


def ofd_lock(fd, kind, start, length):
    fcntl.fcntl(fd, F_OFD_SETLK, struct.pack("hhqqi4x", kind, os.SEEK_SET, start, length, 0))


def first_conflict(fd, start, length):
    """What fcntl(F_GETLK) says to a wish to write: kind, start and length."""
    lock = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, start, length, 0)
    kind, _, start, length, _ = struct.unpack("hhqqi4x", fcntl.fcntl(fd, fcntl.F_GETLK, lock))
    return kind, start, length


def is_refused(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        if error.errno not in (errno.EAGAIN, errno.EACCES):
            raise
        return True
    return False


# Adds 1 to the number in a file, again and again, keeping the file open. Arguments: path, times.
COUNT = """
import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
for _ in range(int(sys.argv[2])):
    fcntl.lockf(fd, fcntl.LOCK_EX, 20, 0)
    number = int(os.pread(fd, 20, 0) or b"0")
    os.pwrite(fd, b"%020d" % (number + 1), 0)
    fcntl.lockf(fd, fcntl.LOCK_UN, 20, 0)
"""

# Locks a file; after a line on standard input: what unlocking says, and locking again, and that once
# the file was opened anew.
HOLD = """
import errno, fcntl, os, sys
def said(fd, how):
    try:
        fcntl.lockf(fd, how)
        return "0"
    except OSError as error:
        return errno.errorcode[error.errno]
fd = os.open(sys.argv[1], os.O_RDWR)
fcntl.lockf(fd, fcntl.LOCK_EX)
print("locked", flush=True)
sys.stdin.readline()
print(said(fd, fcntl.LOCK_UN), said(fd, fcntl.LOCK_EX | fcntl.LOCK_NB))
os.close(fd)
print(said(os.open(sys.argv[1], os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB))
"""

# The same in a database. Arguments: path, times.
COUNT_IN_DATABASE = """
import sqlite3, sys
database = sqlite3.connect(sys.argv[1], timeout=120, isolation_level=None)
for _ in range(int(sys.argv[2])):
    database.execute("BEGIN IMMEDIATE")
    (number,) = database.execute("SELECT number FROM counter").fetchone()
    database.execute("UPDATE counter SET number = ?", (number + 1,))
    database.execute("INSERT INTO log VALUES (?, ?)", (number + 1, "x" * 500))
    database.execute("COMMIT")
"""


class ExcludingEachOther(TwoMounts):
    def make(self, name, content=b""):
        """A file that both mounts know."""
        with open(self.here(name), "wb") as file:
            file.write(content)
        self.until(lambda: os.path.exists(self.there(name)))
        return self.here(name), self.there(name)

    def open(self, path, flags=os.O_RDWR):
        fd = os.open(path, flags)
        self.addCleanup(self.close, fd)
        return fd

    @staticmethod
    def close(fd):
        try:
            os.close(fd)
        except OSError:
            pass  # the test has closed it

    def run_all(self, script, arguments):
        children = [subprocess.Popen([sys.executable, "-c", script, *map(str, each)],
                                     stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
                    for each in arguments]
        for child in children:
            output, _ = child.communicate(timeout=300)
            self.assertEqual(child.returncode, 0, output)

    def test_flock_command(self):
        here, there = self.make("lock")
        holder = subprocess.Popen(["flock", here, "cat"], stdin=subprocess.PIPE)
        try:
            self.until(lambda: subprocess.run(["flock", "-n", there, "true"]).returncode == 1)
            waiter = subprocess.Popen(["flock", there, "true"])
            interrupted = subprocess.Popen(["flock", there, "true"])
            time.sleep(1)
            self.assertIsNone(waiter.poll())
            interrupted.terminate()
            interrupted.wait(10)
        finally:
            holder.communicate(timeout=30)
        began = time.monotonic()
        self.assertEqual(waiter.wait(30), 0)
        print(f"who waits on the other mount has the lock after {(time.monotonic() - began) * 1000:.1f} ms",
              flush=True)
        self.assertEqual(subprocess.run(["flock", "-n", here, "true"]).returncode, 0)

    def test_ranges(self):
        here, there = self.make("ranges")
        one, two = self.open(here), self.open(there)
        fcntl.lockf(one, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, 0)
        fcntl.lockf(two, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, 10)
        self.assertTrue(is_refused(fcntl.lockf, two, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 9))
        self.assertTrue(is_refused(fcntl.lockf, one, fcntl.LOCK_EX | fcntl.LOCK_NB, 0, 5))
        self.assertEqual(first_conflict(one, 15, 5), (fcntl.F_WRLCK, 10, 10))
        self.assertEqual(first_conflict(one, 20, 5)[0], fcntl.F_UNLCK)
        fcntl.lockf(one, fcntl.LOCK_SH | fcntl.LOCK_NB, 10, 0)
        fcntl.lockf(two, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, 9)
        self.assertTrue(is_refused(fcntl.lockf, one, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, 0))
        # Whoever closes a file has no lock on it any more, whatever else he has it open as.
        os.close(self.open(there, os.O_RDONLY))
        fcntl.lockf(one, fcntl.LOCK_EX | fcntl.LOCK_NB, 0, 0)
        os.close(self.open(here, os.O_RDONLY))
        fcntl.lockf(two, fcntl.LOCK_EX | fcntl.LOCK_NB, 0, 0)

    def test_locks_of_open_files(self):
        here, there = self.make("ofd")
        one, again, two = self.open(here), self.open(here), self.open(there)
        ofd_lock(one, fcntl.F_WRLCK, 0, 10)
        self.assertTrue(is_refused(ofd_lock, again, fcntl.F_WRLCK, 5, 1))
        self.assertTrue(is_refused(ofd_lock, two, fcntl.F_RDLCK, 5, 1))
        os.close(again)
        self.assertTrue(is_refused(ofd_lock, two, fcntl.F_RDLCK, 5, 1))
        os.close(one)
        # The kernel tells of the last close of an open file behind the back of close(2).
        self.until(lambda: not is_refused(ofd_lock, two, fcntl.F_WRLCK, 0, 0))

    def test_one_of_all_makes_a_name(self):
        made = []

        def make(path):
            for number in range(50):
                try:
                    os.close(os.open(path(f"name{number}"), os.O_CREAT | os.O_EXCL))
                    made.append(number)
                except FileExistsError:
                    pass

        makers = [threading.Thread(target=make, args=(path,))
                  for path in (self.here, self.there, self.here, self.there)]
        for maker in makers:
            maker.start()
        for maker in makers:
            maker.join(120)
        self.assertEqual(sorted(made), list(range(50)))

    def test_a_counter(self):
        here, there = self.make("counter", b"0" * 20)
        times = 40
        began = time.monotonic()
        self.run_all(COUNT, [(here, 200)])
        print(f"lock, read, write, unlock without others: {(time.monotonic() - began) * 5:.1f} ms",
              flush=True)
        with open(here, "r+b") as file:
            file.write(b"0" * 20)
        self.run_all(COUNT, [(path, times) for path in (here, there, here, there)])
        for path in (here, there):
            with open(path, "rb") as file:
                self.assertEqual(int(file.read()), 4 * times)

    def test_a_database(self):
        here, there = self.here("base"), self.there("base")
        with sqlite3.connect(here) as database:
            database.execute("CREATE TABLE counter (number)")
            database.execute("CREATE TABLE log (number, text)")
            database.execute("INSERT INTO counter VALUES (0)")
        database.close()
        self.until(lambda: os.path.exists(there))
        times = 25
        self.run_all(COUNT_IN_DATABASE, [(path, times) for path in (here, there, here, there)])
        for path in (here, there):
            database = sqlite3.connect(path)
            self.assertEqual(database.execute("PRAGMA integrity_check").fetchall(), [("ok",)])
            self.assertEqual(database.execute("SELECT number FROM counter").fetchall(), [(4 * times,)])
            self.assertEqual(database.execute("SELECT count(DISTINCT number) FROM log").fetchall(),
                             [(4 * times,)])
            database.close()

    def test_a_mount_that_was_cut_off_loses_its_locks(self):
        """Stopped for longer than its lease, and then goes on."""
        lease = 3
        third = self.cluster.mount("stopped", options=("-o", f"lock_lease={lease}"))
        here, _ = self.make("lock")
        path = os.path.join(third.path, self.dir, "lock")
        holder = subprocess.Popen([sys.executable, "-c", HOLD, path], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE, text=True)
        try:
            self.assertEqual(holder.stdout.readline(), "locked\n")
            daemon = third.pid()
            harness.stop_process(daemon)
            try:
                mine = self.open(here)
                self.until(lambda: not is_refused(fcntl.lockf, mine, fcntl.LOCK_EX | fcntl.LOCK_NB))
            finally:
                os.kill(daemon, signal.SIGCONT)
            time.sleep(1)
            output, _ = holder.communicate("\n", timeout=60)
        finally:
            holder.kill()
        self.assertEqual(output.split(), ["EIO", "EIO", "EAGAIN"])
        self.assertIn("are lost: their lease expired", third.tail(100))
        third.stop()

    def test_a_killed_mount_releases_after_its_lease(self):
        lease = 5
        third = self.cluster.mount("third", options=("-o", f"lock_lease={lease}"))
        here, _ = self.make("lock")
        path = os.path.join(third.path, self.dir, "lock")
        holder = subprocess.Popen(["flock", path, "cat"], stdin=subprocess.PIPE)
        try:
            self.until(lambda: subprocess.run(["flock", "-n", here, "true"]).returncode == 1)
            time.sleep(2 * lease)  # it is renewed
            self.assertEqual(subprocess.run(["flock", "-n", here, "true"]).returncode, 1)
            third.kill()
            taken = self.until(lambda: subprocess.run(["flock", "-n", here, "true"]).returncode == 0)
        finally:
            holder.kill()
            holder.communicate(timeout=30)
        print(f"the lock of a killed mount is free after {taken:.1f} s, its lease being {lease} s",
              flush=True)
        self.assertGreater(taken, lease * 0.6)  # it was renewed at most a third before
        self.assertLess(taken, lease + 3)


if __name__ == "__main__":
    harness.main()
