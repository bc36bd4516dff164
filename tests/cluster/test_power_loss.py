"""Machines that start alone after a power loss."""

import json
import os
import unittest
import uuid

import cluster_harness  # noqa: F401  (puts harness on the path)
import harness
from cluster_harness import binary, read, run, write
from test_machines import Machines


def mount_after_reboot(machines, machine):
    """Mounts with a new boot id, in a private mount namespace. Returns a path that leads there."""
    mount = machines.mounts[machine - 1]
    boot_id = os.path.join(mount.base, "boot_id")
    write(boot_id, f"{uuid.uuid4()}\n")
    run(["unshare", "--mount", "--propagation", "private", "sh", "-c",
         'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"', boot_id,
         binary("kvfs"), "mount", "--data", mount.data, mount.path, *mount.options], timeout=120)
    status = run([binary("kvfs-admin"), "status", "--json", "--data", mount.data], check=False).stdout
    return f"/proc/{json.loads(status)['process']['pid']}/root{mount.path}"


class PowerLoss(unittest.TestCase):
    def test_machines_work_alone_and_merge_later(self):
        machines = Machines(2)
        self.addCleanup(harness.tear_down, machines.base)
        machines.start(1)
        machines.start(2, "--join", machines.addresses[0])
        machines.wait_until_all_keep_everything(1, (1, 2))
        write(machines.path(1, "before"), "on both machines")
        for mount in machines.mounts:
            mount.kill()

        second = mount_after_reboot(machines, 2)
        self.assertIn("rebuilding", machines.admin(2, "status", "--json", check=False))
        self.assertEqual(read(f"{second}/before"), "on both machines")
        os.mkdir(f"{second}/directory")
        write(f"{second}/directory/alone", "x" * 300_000)

        first = mount_after_reboot(machines, 1)
        machines.admin(1, "wait-converged", "--timeout", "120")
        self.assertEqual(read(f"{first}/directory/alone"), "x" * 300_000)

    def test_recover_gives_up_a_replica_that_does_not_return(self):
        machines = Machines(2)
        self.addCleanup(harness.tear_down, machines.base)
        machines.start(1)
        machines.start(2, "--join", machines.addresses[0])
        machines.wait_until_all_keep_everything(1, (1, 2))
        os.mkdir(machines.path(1, "strong"))
        os.setxattr(machines.path(1, "strong"), "user.kvfs.consistency", b"strong")
        for mount in machines.mounts:
            mount.kill()

        first = mount_after_reboot(machines, 1)
        machines.admin(1, "recover", "--yes")
        harness.wait_for("the quorum",
                         lambda: not run(["touch", f"{first}/strong/f"], check=False).returncode)


if __name__ == "__main__":
    harness.main()
