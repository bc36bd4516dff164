"""On a mount with the option hard, programs wait through an outage of all nodes."""

import subprocess
import sys
import time
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from cluster_harness import Cluster
from operated_cluster import OperatedCluster

LONGER_THAN_ANY_TIMEOUT = 35  # seconds

# Each call fails if the one before it was lost, or has happened twice.
WORK = """
import os, sys
top = sys.argv[1]
number = 0
while not os.path.exists(sys.argv[2]):
    os.mkdir(f"{top}/{number}")
    with open(f"{top}/new", "xb") as file:
        file.write(b"%d" % number * 9000)
        file.flush()
        os.fsync(file.fileno())
    os.rename(f"{top}/new", f"{top}/{number}/file")
    number += 1
print(number)
"""


class HardMount(OperatedCluster):
    def setUp(self):
        self.cluster = Cluster(3)
        self.addCleanup(self.cluster.close)
        self.cluster.start_all().wait_until_all_count()
        self.mount = self.cluster.mount(options=("-o", "hard"))
        self.top = Path(self.mount.path)

    def spawn(self, *command):
        program = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.addCleanup(program.communicate)
        self.addCleanup(program.kill)
        return program

    def kill_nodes(self):
        for node in (1, 2, 3):
            self.cluster.kill(node)

    def test_program_goes_on_after_a_restart_of_all_nodes(self):
        stop = Path(self.cluster.base, "stop")
        program = self.spawn(sys.executable, "-c", WORK, self.top, stop)
        harness.wait_for("the program to work", (self.top / "5").exists, 60)
        self.kill_nodes()
        time.sleep(LONGER_THAN_ANY_TIMEOUT)
        self.assertIsNone(program.poll())
        stop.touch()
        self.cluster.start_all()
        self.assertEqual(program.wait(120), 0)
        other = Path(self.cluster.mount("other").path)
        for number in range(int(program.stdout.read())):
            self.assertEqual((other / str(number) / "file").read_bytes(), b"%d" % number * 9000)

    def test_waiting_program_can_be_killed(self):
        self.kill_nodes()
        program = self.spawn("mkdir", self.top / "directory")
        time.sleep(8)
        self.assertIsNone(program.poll())
        status = harness.run([harness.binary("kvfs"), "status", self.top], check=False, timeout=40)
        self.assertEqual(status.returncode, 2, status.stdout)
        program.terminate()
        self.assertNotEqual(program.wait(8), 0)


if __name__ == "__main__":
    harness.main()
