"""Gives a test its own /dev/fuse and /var/lib, so that it can use them as a desktop's users do."""

import ctypes
import functools
import os
import stat
import tempfile

import harness

CLONE_NEWNS = 0x20000
MS_BIND, MS_REC, MS_PRIVATE = 0x1000, 0x4000, 0x40000
MNT_DETACH = 2

_libc = ctypes.CDLL(None, use_errno=True)


def _check(result, what):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), what)


def _mount(source, target, kind="", flags=0, options=""):
    _check(_libc.mount(os.fsencode(source), os.fsencode(target), kind.encode(), ctypes.c_ulong(flags),
                       options.encode()), target)


@functools.cache
def enter():
    """Moves this process into a mount namespace for good. Call it before making mounts or networks.

    There, every user may open /dev/fuse, and root's default directories start out empty."""
    _check(_libc.unshare(CLONE_NEWNS), "unshare")
    _mount("none", "/", flags=MS_REC | MS_PRIVATE)
    # A copy of another test's mount would keep its daemon alive after that test has unmounted it.
    for _, mountpoint, kind in reversed(harness.mounts()):
        if kind in ("fuse.kvfs", "nsfs") or mountpoint.startswith(os.path.join(harness.TMP, harness.PREFIX)):
            _libc.umount2(os.fsencode(mountpoint), MNT_DETACH)  # its owner may have removed it already
    os.makedirs("/run/netns", exist_ok=True)
    for directory in ("/run/netns", "/var/lib"):
        _mount("tmpfs", directory, "tmpfs", options="mode=755")
    device = os.path.join(tempfile.mkdtemp(dir="/var/lib"), "fuse")
    os.mknod(device, stat.S_IFCHR, os.stat("/dev/fuse").st_rdev)
    os.chmod(device, 0o666)
    _mount(device, "/dev/fuse", flags=MS_BIND)
