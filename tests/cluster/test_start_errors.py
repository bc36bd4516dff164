"""A mount that cannot start names the cause."""

import os
import unittest
import uuid

import cluster_harness  # noqa: F401  (puts harness on the path)
import harness
from cluster_harness import binary, run, write
from test_machines import Machines


def after_reboot(base):
    """Returns a command prefix that runs a program with a new boot id, in a private mount namespace."""
    boot_id = os.path.join(base, "boot_id")
    write(boot_id, f"{uuid.uuid4()}\n")
    return ["unshare", "--mount", "--propagation", "private", "sh", "-c",
            'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"', boot_id]


class PowerLoss(unittest.TestCase):
    def test_machine_that_is_alone_after_a_power_loss_says_so(self):
        machines = Machines(2)
        self.addCleanup(harness.tear_down, machines.base)
        machines.start(1)
        machines.start(2, "--join", machines.addresses[0])
        machines.wait_until_all_keep_everything(1, (1, 2))
        write(machines.path(1, "file"), "not synced")
        for mount in machines.mounts:
            mount.kill()

        first = machines.mounts[0]
        done = run([*after_reboot(machines.base), binary("kvfs"), "mount", "--data", first.data,
                    "--listen", machines.addresses[0], "--cluster", machines.name, first.path],
                   check=False, timeout=120)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("node 1 is recovering after a power loss", done.stdout)
        self.assertIn("start the other nodes", done.stdout)


if __name__ == "__main__":
    harness.main()
