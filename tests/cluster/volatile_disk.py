"""A machine's disk, which loses what was not synced when the power fails."""

import fcntl
import os
import struct
import uuid

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness

EXT4_IOC_SHUTDOWN = 0x8004587D
NO_LOG_FLUSH = 2
BOOT_ID = "/proc/sys/kernel/random/boot_id"


def restore_boot_id():
    """The next test could mount nothing over a file that has been deleted."""
    while harness.is_mounted(BOOT_ID):
        harness.run(["umount", "--lazy", BOOT_ID])


class VolatileDisk:
    """An ext4 at `path`. It changes the boot id, so use it only after private_machine.enter()."""

    def __init__(self, test, path):
        self.path = path
        self.image = harness.Image(f"{path}.img", path, "ext4", mib=2048,
                                   options=["-E", "lazy_itable_init=1,lazy_journal_init=1"])
        self.device = harness.run(["findmnt", "-no", "SOURCE", path]).stdout.strip()
        # Otherwise the loop device would go with its mount, and another test could get its number.
        test.addCleanup(os.close, os.open(self.device, os.O_RDONLY))
        test.addCleanup(restore_boot_id)
        self.reboot()

    def sync(self):
        harness.run(["sync", "--file-system", self.path])

    def cut_power(self):
        """The programs that use the disk must have been killed."""
        directory = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(directory, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
        os.close(directory)
        self.reboot()

    def reboot(self):
        for _, mountpoint, _ in reversed(harness.mounts()):
            if mountpoint.startswith(f"{self.path}/"):
                harness.run(["umount", "-l", mountpoint])
        self.image.close()
        # With the usual five seconds, the journal would hide most missing syncs.
        harness.run(["mount", "-o", "commit=600,noinit_itable", self.device, self.path])
        boot_id = f"{self.path}.boot-{uuid.uuid4()}"
        with open(boot_id, "w") as file:
            file.write(f"{uuid.uuid4()}\n")
        harness.run(["mount", "--bind", boot_id, BOOT_ID])
