"""A quorum mount that starts before its node, or stops after it, as at boot and shutdown."""

import mmap
import os
import signal
import subprocess
import time
import unittest

from cluster_harness import Cluster, binary, harness, read, run, wait_for, write

# Well below the minute for which a request waits for its node.
STOP_SECONDS = 30


class AbsentNode(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.close)
        self.path, self.data = (os.path.join(self.cluster.base, name) for name in ("mnt", "data"))
        self.file = os.path.join(self.path, "file")
        os.mkdir(self.path)
        self.command = [binary("kvfs"), "mount", "--peers", self.cluster.peers, "--cluster",
                        self.cluster.name, "--data", self.data, self.path, "-o", "attr_timeout=0"]

    def mount(self):
        self.cluster.start(1)
        run(self.command)
        write(self.file, "closed")

    def hold(self, script):
        """Starts a shell in the mount that stays after the script."""
        shell = subprocess.Popen(["sh", "-c", script + "; echo >&2; read line"], cwd=self.path,
                                 stdin=subprocess.PIPE, stderr=subprocess.PIPE)
        self.addCleanup(shell.kill)
        shell.stderr.readline()

    def terminate(self):
        os.kill(harness.kvfs_pids(self.data)[0], signal.SIGTERM)

    def await_exit(self):
        wait_for("the daemon to exit", lambda: not harness.kvfs_pids(self.data), STOP_SECONDS)
        self.assertFalse(harness.is_mounted(self.path))

    def test_a_busy_mount_stops_without_its_node(self):
        self.mount()
        self.hold("exec 3<>file; flock 3")
        self.cluster.stop(1)
        self.terminate()
        self.await_exit()
        self.cluster.start(1)
        run(self.command)
        self.assertEqual(read(self.file), "closed")

    def test_umount_reports_promptly_that_it_could_not_sync(self):
        self.mount()
        self.cluster.stop(1)
        time.sleep(3)  # until the mount's caches have expired
        done = run([binary("kvfs"), "umount", self.path], timeout=STOP_SECONDS, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("is unmounted, but", done.stdout)

    def test_buffered_writes_still_wait_for_the_node(self):
        self.command += ["-o", "attr_timeout=60"]
        self.mount()
        self.hold("exec 1<>file; printf buffered")
        self.cluster.kill(1)
        self.terminate()
        time.sleep(8)  # longer than a mount without buffered writes stays
        self.cluster.start(1)
        self.await_exit()
        run(self.command)
        self.assertEqual(read(self.file), "buffered")

    def test_mapped_pages_survive_umount(self):
        self.mount()
        size = 128 << 20
        os.truncate(self.file, size)
        with open(self.file, "r+b") as file, mmap.mmap(file.fileno(), size) as pages:
            file.close()
            pages.write(b"m" * size)
        run([binary("kvfs"), "umount", self.path])
        run(self.command)
        self.assertEqual(read(self.file).count("m"), size)

    def test_mapped_pages_survive_a_stop_signal(self):
        self.mount()
        size = 128 << 20
        os.truncate(self.file, size)
        with open(self.file, "r+b") as file:
            pages = mmap.mmap(file.fileno(), size)
        with pages:
            pages.write(b"m" * size)
            self.terminate()
            self.await_exit()
        run(self.command)
        self.assertEqual(read(self.file).count("m"), size)

    def test_retry_waits_for_a_late_node(self):
        with subprocess.Popen([*self.command, "-o", "retry=120"], stderr=subprocess.PIPE, text=True) as mount:
            self.assertIn("no node of the cluster", mount.stderr.readline())
            self.cluster.start(1)
            self.assertEqual(mount.wait(120), 0)
        self.assertTrue(harness.is_mounted(self.path))

    def test_retry_ends(self):
        self.assertEqual(run([*self.command, "-o", "retry=6"], check=False, timeout=60).returncode, 1)


if __name__ == "__main__":
    harness.main()
