"""When the harness skips a test, and when it fails it instead."""

import os
import signal
import sys
import tempfile
import unittest

import harness

# Runs a test file as user argv[1], on a machine where /dev/fuse is as argv[2] says.
RUN_ON_FAKE_MACHINE = """
import os, runpy, sys
uid, device = int(sys.argv[1]), sys.argv[2]
exists = os.path.exists
os.geteuid = lambda: uid
os.path.exists = lambda path: device == "present" if path == "/dev/fuse" else exists(path)
sys.argv = sys.argv[3:]
sys.path.insert(0, os.path.dirname(sys.argv[0]))
runpy.run_path(sys.argv[0], run_name="__main__")
"""

# One of each way in which a test reaches the harness.
ENTRY_POINTS = (["tests/fuse/test_editors.py"], ["tests/cluster/test_commands.py"],
                ["tests/cluster/test_partition.py"], ["tests/cluster/run_suite.py", "sqlite"],
                ["tests/compat/test_stores.py"], ["packaging/test_packages.py", "build"])


class Skipping(unittest.TestCase):
    def run_file(self, command, uid, device, **variables):
        with tempfile.TemporaryDirectory() as directory:
            os.symlink("/bin/false", os.path.join(directory, "kvfs"))
            environment = {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1",
                           "KVFS_BIN": directory, "KVFS_TEST_TMP": directory, **variables}
            return harness.run([sys.executable, "-c", RUN_ON_FAKE_MACHINE, str(uid), device,
                                os.path.join(harness.SOURCE, command[0]), *command[1:]],
                               check=False, env=environment, cwd=directory)

    def expect_everywhere(self, code, word, **variables):
        for command in ENTRY_POINTS:
            for uid, device, reason in ((1000, "present", "mounting needs root"),
                                        (0, "absent", "this machine has no /dev/fuse")):
                with self.subTest(command=command, reason=reason):
                    done = self.run_file(command, uid, device, **variables)
                    self.assertEqual(done.returncode, code, done.stdout)
                    self.assertIn(f"{word}: {reason}", done.stdout)

    def test_unable_to_mount_is_a_skip(self):
        self.expect_everywhere(harness.SKIP, "SKIPPED")

    def test_unable_to_mount_is_a_failure_in_ci(self):
        self.expect_everywhere(1, "FAILED", CI="true")

    def test_long_tests_stay_skipped_in_ci(self):
        for command in (["tests/fuse/test_million.py"], ["tests/cluster/run_suite.py", "--long", "git"]):
            with self.subTest(command=command):
                done = self.run_file(command, 0, "present", CI="true")
                self.assertEqual(done.returncode, harness.SKIP, done.stdout)
                self.assertIn("KVFS_LONG=1", done.stdout)


# Sends signal argv[1] to a daemon, and waits until its supervisor has restarted it.
SIGNAL_A_DAEMON = """
import os, sys, harness
harness.prepare()
mount = harness.Mount()
harness.run([harness.binary("kvfs"), "mount", "--data", mount.data, mount.path])
pids = harness.kvfs_pids(mount.base)
parent = {pid: int(open(f"/proc/{pid}/stat").read().rsplit(")", 1)[1].split()[1]) for pid in pids}
os.kill(next(pid for pid in pids if parent[pid] in pids), int(sys.argv[1]))
harness.wait_for("the restart", lambda: "restarting" in open(mount.data + "/kvfs.log").read())
"""


class Crashing(unittest.TestCase):
    def run_with(self, number):
        done = harness.run([sys.executable, "-c", SIGNAL_A_DAEMON, str(int(number))], check=False,
                           cwd=os.path.dirname(os.path.abspath(__file__)))
        if done.returncode == harness.SKIP:
            self.skipTest(done.stdout)
        return done

    def test_crash_fails_the_run_although_the_supervisor_repairs_it(self):
        done = self.run_with(signal.SIGABRT)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("a daemon has crashed", done.stdout)
        self.assertIn("stack trace", done.stdout)

    def test_kill_is_no_crash(self):
        done = self.run_with(signal.SIGKILL)
        self.assertEqual(done.returncode, 0, done.stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
