"""Gives a test a machine on which kvfs was never installed or used, and which it cannot change."""

import ctypes
import functools
import os
import stat
import tempfile
from pathlib import Path

CLONE_NEWNS = 0x20000
MS_BIND, MS_REC, MS_PRIVATE = 0x1000, 0x4000, 0x40000
MNT_DETACH = 2
PROGRAM_DIRECTORIES = ("/usr/local/bin", "/usr/bin", "/usr/sbin")

_libc = ctypes.CDLL(None, use_errno=True)


def _check(result, what):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), what)


def _mount(source, target, kind="", flags=0, options=""):
    _check(_libc.mount(os.fsencode(source), os.fsencode(target), kind.encode(), ctypes.c_ulong(flags),
                       options.encode()), target)


def _empty(directory):
    _mount("tmpfs", directory, "tmpfs", options="mode=755")


def _scratch():
    return Path(tempfile.mkdtemp(dir="/var/lib"))


def mounts():
    """Returns the source, mount point and type of everything that is mounted."""
    found = []
    with open("/proc/self/mounts", "rb") as file:  # a mount point need not be valid UTF-8
        for line in file:
            found.append(tuple(os.fsdecode(field.decode("unicode_escape").encode("latin-1"))
                               for field in line.split(b" ")[:3]))
    return found


def _empty_var_lib():
    """Keeps the list of Debian packages, from which packaging/release takes the licences."""
    packages = Path("/var/lib/dpkg")
    kept = os.open(packages, os.O_PATH) if packages.exists() else None
    _empty("/var/lib")
    if kept is not None:
        packages.mkdir()
        _mount(f"/proc/self/fd/{kept}", packages, flags=MS_BIND)
        os.close(kept)


@functools.cache
def enter():
    """Moves this process into a mount namespace for good. Call it before making mounts or networks.

    There, no kvfs is mounted, root's default directories start out empty, no service manager runs,
    and every user may open /dev/fuse."""
    _check(_libc.unshare(CLONE_NEWNS), "unshare")
    _mount("none", "/", flags=MS_REC | MS_PRIVATE)
    # A copy of a mount would also keep its daemon alive after its owner has unmounted it.
    for _, mountpoint, kind in reversed(mounts()):
        if kind in ("fuse.kvfs", "nsfs"):
            _libc.umount2(os.fsencode(mountpoint), MNT_DETACH)  # its owner may have removed it already
    os.makedirs("/run/netns", exist_ok=True)
    for directory in filter(os.path.isdir, ("/run/netns", "/run/systemd", "/etc/kvfs")):
        _empty(directory)
    _empty_var_lib()
    device = _scratch() / "fuse"
    os.mknod(device, stat.S_IFCHR, os.stat("/dev/fuse").st_rdev)
    device.chmod(0o666)
    _mount(device, "/dev/fuse", flags=MS_BIND)


def hide_installed_programs(tested):
    """Hides kvfs's programs and mount helpers from this process, except those in the directory `tested`."""
    enter()
    for directory in map(Path, PROGRAM_DIRECTORIES):
        installed = [*directory.glob("kvfs*"), *directory.glob("mount*.kvfs")]
        if installed and directory.resolve() != Path(tested).resolve():
            upper = _scratch()
            upper.chmod(0o755)  # it becomes the directory's mode
            _mount("overlay", directory, "overlay",
                   options=f"lowerdir={directory},upperdir={upper},workdir={_scratch()}")
            for program in installed:
                program.unlink()
