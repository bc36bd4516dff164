"""A full disk: write() says so, deletes work, space comes back, no restart."""

import errno
import os
import shutil
import signal
import time
import unittest
from unittest import mock

import harness
from harness import Image, Mount, binary, run, wait_for

MIB = 1 << 20


class OnSmallDisk(unittest.TestCase):
    def setUp(self):
        self.base = harness.make_base()
        self.addCleanup(harness.tear_down, self.base)

    def start_on_disk(self, mib, *options):
        Image(os.path.join(self.base, "disk.img"), os.path.join(self.base, "disk"),
              "ext4", mib, ["-m", "0"])
        self.start(os.path.join(self.base, "disk/data"), *options)

    def start(self, data, *options):
        self.mount = Mount(self.base, data=data)
        self.mount.start(*options)
        self.addCleanup(self.mount.kill)
        self.dir = os.path.join(self.base, "disk") if harness.LOCAL else self.mount.path
        self.pid = None if harness.LOCAL else self.mount.pid()
        self.content = {}

    def path(self, name):
        return os.path.join(self.dir, name)

    def put(self, name, size):
        """Writes a file of random bytes; remembers it if everything succeeded. Returns
        the errno and the call it came from, or None."""
        data = os.urandom(size)
        step = "open"
        try:
            fd = os.open(self.path(name), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
        except OSError as failure:
            return failure.errno, step
        try:
            step = "write"
            view = memoryview(data)
            while view:
                view = view[os.write(fd, view[:131072]):]
            step = "close"
        except OSError as failure:
            try:
                os.close(fd)
            except OSError:
                pass  # it may say the same again
            return failure.errno, step
        try:
            os.close(fd)
        except OSError as failure:
            return failure.errno, step
        self.content[name] = data
        return None

    def fill(self, prefix, size, limit):
        for i in range(limit):
            failed = self.put(f"{prefix}{i}", size)
            if failed:
                harness.log(f"full after {i} files of {size} bytes: {failed}")
                return failed
        self.fail(f"{limit} files of {size} bytes fit")

    def check_content(self):
        for name, data in self.content.items():
            with open(self.path(name), "rb") as file:
                self.assertTrue(file.read() == data, f"{name} has changed")

    def remove(self, names):
        for name in names:
            os.unlink(self.path(name))
            self.content.pop(name, None)

    def still_the_same_daemon(self):
        if not harness.LOCAL:
            self.assertEqual(self.mount.pid(), self.pid)

    def fill_from_outside(self):
        """Takes every free block of the disk, as another program would."""
        with open(os.path.join(self.base, "disk/other"), "ab", buffering=0) as file:
            for size in 16 * MIB, MIB, 4096, 1024:
                os.fsync(file.fileno())  # ext4 hands out freed blocks only after a commit
                with self.assertRaises(OSError) as full:
                    while True:
                        os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
                self.assertEqual(full.exception.errno, errno.ENOSPC)


class DiskFull(OnSmallDisk):
    def test_full_of_data(self):
        self.start_on_disk(600)
        failed = self.fill("f", MIB, 700)
        self.assertEqual(failed[0], errno.ENOSPC)
        self.assertIn(failed[1], ("open", "write"), "write() itself must say it")
        self.assertGreater(len(self.content), 250, "too much was kept back")
        self.check_content()

        # Overwriting may fail, but then the old content is whole: in the kernel's pages too.
        for name, size in ("f0", 1000), ("f1", MIB):
            with open(self.path(name), "r+b") as file:
                old = file.read()
                try:
                    written = os.pwrite(file.fileno(), b"n" * size, 0)
                    os.fsync(file.fileno())
                    self.content[name] = b"n" * written + old[written:]
                except OSError as failure:
                    self.assertEqual(failure.errno, errno.ENOSPC)
        self.check_content()

        for round_ in range(harness.size(1, long=3)):
            names = sorted(self.content)
            self.remove(names[:len(names) // 2])
            wait_for("space to come back", lambda: self.put("again", 20 * MIB) is None, 60)
            self.check_content()
            self.fill(f"r{round_}.", MIB, 700)
        self.still_the_same_daemon()
        self.remove(list(self.content))
        self.assertEqual([n for n in os.listdir(self.dir)
                          if os.path.getsize(self.path(n)) > 0 and n in self.content], [])
        run(f"rm -rf {self.dir}/f* {self.dir}/r*")
        wait_for("all space to come back", lambda: self.put("large", 250 * MIB) is None, 90)
        self.still_the_same_daemon()
        self.mount.remount()
        self.check_content()

    def test_full_of_small_files(self):
        self.start_on_disk(300)
        os.mkdir(self.path("d"))
        failed = self.fill("d/s", 3000, 200_000)
        self.assertEqual(failed[0], errno.ENOSPC)
        some = dict(list(self.content.items())[::50])
        everything, self.content = self.content, some
        self.check_content()
        self.mount.crash()
        self.check_content()
        self.content = {}
        run(["rm", "-rf", self.path("d")])
        os.mkdir(self.path("d"))
        wait_for("space to come back", lambda: self.put("large", 60 * MIB) is None, 90)
        self.check_content()

    def delete_for_space(self, name):
        self.remove([name])
        wait_for(f"the space of {name}", lambda: shutil.disk_usage(self.mount.data).free > 15 * MIB, 60)

    @unittest.skipIf(harness.LOCAL, "the reserve of kvfs")
    def test_deleting_frees_a_disk_that_another_program_has_filled(self):
        self.start_on_disk(400)
        for name in "first", "second", "third":
            self.assertIsNone(self.put(name, 30 * MIB))
        self.assertIsNone(self.put("kept", MIB))
        run(["sync", self.path("kept")])
        self.fill_from_outside()
        reserve = os.path.join(self.mount.data, "RESERVE")
        held = os.path.getsize(reserve)
        self.delete_for_space("first")
        wait_for("the refill of the reserve", lambda: os.path.getsize(reserve) >= held, 60)
        self.fill_from_outside()
        self.delete_for_space("second")
        self.still_the_same_daemon()
        self.mount.kill()
        self.fill_from_outside()
        self.mount.start()
        self.delete_for_space("third")
        self.check_content()

    @unittest.skipIf(harness.LOCAL, "the reserve of kvfs")
    def test_small_store_holds_a_small_reserve(self):
        self.start(os.path.join(self.base, "data"))
        held = os.stat(os.path.join(self.mount.data, "RESERVE"))
        self.assertGreaterEqual(held.st_blocks * 512, held.st_size)
        self.assertEqual(held.st_size, 8 * MIB)

    @unittest.skipIf(harness.LOCAL, "an option of kvfs")
    def test_capacity(self):
        self.start(os.path.join(self.base, "data"), "--capacity", "400M")
        st = os.statvfs(self.dir)
        self.assertAlmostEqual(st.f_blocks * st.f_frsize / MIB, 400, delta=40)
        failed = self.fill("f", MIB, 500)
        self.assertEqual(failed[0], errno.ENOSPC)
        self.assertGreater(len(self.content), 150, "too much was kept back")
        st = os.statvfs(self.dir)
        self.assertLess(st.f_bavail * st.f_frsize, 20 * MIB, "df shows that it is full")
        self.assertLess(self.mount.disk_use(), 440 * MIB)
        names = sorted(self.content)
        self.remove(names[:100])
        wait_for("space to come back", lambda: self.put("again", 40 * MIB) is None, 60)
        self.check_content()
        self.still_the_same_daemon()


@unittest.skipIf(harness.LOCAL, "the buffers of kvfs")
class AcceptedWrites(OnSmallDisk):
    def setUp(self):
        super().setUp()
        self.disk = os.path.join(self.base, "disk")
        os.mkdir(self.disk)
        run(["mount", "-t", "tmpfs", "-o", "size=120M", "tmpfs", self.disk])
        self.start(os.path.join(self.disk, "data"))

    def kvfs(self, command):
        done = run([binary("kvfs"), command, self.mount.path], cwd="/", check=False)
        return done.returncode, " ".join(done.stdout.split())

    def test_close_succeeds_on_a_disk_that_kvfs_has_filled(self):
        for mib, size in (133, 100_000), (146, 3 * MIB), (159, 700_000), (172, 20_000):
            error, step = self.fill(f"{size}.", size, 5000)
            self.assertEqual(error, errno.ENOSPC)
            self.assertIn(step, ("open", "write"))
            self.assertNotIn("buffered writes", self.kvfs("status")[1])
            run(["mount", "-o", f"remount,size={mib}M", self.disk])
            time.sleep(1.1)  # until the daemon asks the disk again
        self.mount.remount()
        self.check_content()

    def fail_to_close(self, data):
        """Fills the disk between write and close. False if the daemon has committed before that."""
        fd = os.open(self.path("f"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        self.assertEqual(os.write(fd, data), len(data))
        os.kill(self.pid, signal.SIGSTOP)
        try:
            self.fill_from_outside()
            time.sleep(1.1)  # until the daemon asks the disk again
        finally:
            os.kill(self.pid, signal.SIGCONT)
        try:
            os.close(fd)
        except OSError as failure:
            self.assertEqual(failure.errno, errno.ENOSPC)
            self.content["f"] = data
            return True
        os.unlink(os.path.join(self.disk, "other"))
        time.sleep(1.1)
        return False

    def test_umount_refuses_while_another_program_keeps_the_disk_full(self):
        wait_for("a failed close", lambda: self.fail_to_close(os.urandom(MIB)), 60)
        wait_for("the warning", lambda: "cannot store buffered writes" in self.kvfs("status")[1])
        code, said = self.kvfs("status")
        self.assertNotEqual(code, 0)
        self.assertNotIn("up to date", said)
        code, said = self.kvfs("umount")
        self.assertEqual(code, 1)
        self.assertIn("No space left on device", said)
        self.assertIn("kvfs umount --force", said)
        self.check_content()

        os.unlink(os.path.join(self.disk, "other"))
        self.mount.remount()
        self.check_content()


class AcceptedWritesLocalFirst(AcceptedWrites):
    def setUp(self):
        patch = mock.patch.object(harness, "LOCAL_FIRST", True)
        patch.start()
        self.addCleanup(patch.stop)
        super().setUp()


if __name__ == "__main__":
    harness.main()
