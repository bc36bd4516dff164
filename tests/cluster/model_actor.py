"""The processes of the two-mount model test, and the system calls that they make on request.

An actor is a process of its own because user ids, working directories and fcntl locks belong to
processes. It runs the same code on a mount and on the local reference directory."""

import ctypes
import dataclasses
import errno
import fcntl
import mmap
import multiprocessing
import os
import platform
import random
import select
import signal
import stat
import struct
import threading
from multiprocessing.connection import Connection
from typing import Any, Optional

REPLY_SECONDS = 90
MAX_FILE_BYTES = 16 << 20

# (userfaultfd, getdents64), which Python does not wrap.
SYSCALLS = {"x86_64": (323, 217), "aarch64": (282, 61)}.get(platform.machine())
UFFDIO_API = 0xC018AA3F
UFFDIO_REGISTER = 0xC020AA00
PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.mmap.restype = ctypes.c_void_p


@dataclasses.dataclass(frozen=True)
class Failed:
    """The result of a call that set errno."""
    name: str


def payload(tag: int, length: int) -> bytes:
    return random.Random(tag).randbytes(length)


def open_userfaultfd() -> Optional[int]:
    """Returns None where the kernel has none or does not allow it."""
    fd = LIBC.syscall(SYSCALLS[0], os.O_CLOEXEC | os.O_NONBLOCK) if SYSCALLS else -1
    if fd < 0:
        return None
    fcntl.ioctl(fd, UFFDIO_API, struct.pack("QQQ", 0xAA, 0, 0))
    return fd


def can_block_directories() -> bool:
    fd = open_userfaultfd()
    if fd is not None:
        os.close(fd)
    return fd is not None


def _identity(status: os.stat_result) -> dict[str, Any]:
    return {"inode": status.st_ino, "mode": stat.filemode(status.st_mode), "uid": status.st_uid}


def _attributes(status: os.stat_result) -> dict[str, Any]:
    found = {**_identity(status), "links": status.st_nlink}
    if stat.S_ISDIR(status.st_mode):
        del found["links"]  # some local filesystems do not count subdirectories
    else:
        found.update(size=status.st_size, allocated=status.st_blocks * 512)
    return found


def _flags(names: str) -> int:
    return sum(getattr(os, f"O_{name}") for name in names.split("|"))


def _read_mapped(fd: int) -> bytes:
    # Not mmap.mmap(): it closes a duplicate of the descriptor, which ends the process's locks.
    size = ctypes.c_size_t(os.fstat(fd).st_size)
    if size.value == 0:
        return b""
    address = ctypes.c_void_p(
        LIBC.mmap(None, size, mmap.PROT_READ, mmap.MAP_SHARED, fd, ctypes.c_long(0)))
    if address.value == ctypes.c_void_p(-1).value:
        raise OSError(ctypes.get_errno(), "mmap")
    content = ctypes.string_at(address, size.value)
    LIBC.munmap(address, size)
    return content


def _read(fd: int, method: str) -> Any:
    """Returns the whole content or its length, by one of the ways a program can ask."""
    if method == "fstat":
        return os.fstat(fd).st_size
    if method == "lseek":
        return os.lseek(fd, 0, os.SEEK_END)
    if method == "mmap":
        return _read_mapped(fd)
    content = b""
    if method == "sendfile":
        with open(os.memfd_create("copy"), "rb", buffering=0) as copy:
            while os.sendfile(copy.fileno(), fd, copy.tell(), MAX_FILE_BYTES):
                pass
            copy.seek(0)
            return copy.read()
    while piece := os.pread(fd, 1 << 20, len(content)):
        content += piece
    return content


class Calls:
    """A path that begins with "/" starts at the model's root, any other at the working directory.
    A slot names an open descriptor. Calls that can create return the identity of what they made."""

    def __init__(self, root: str) -> None:
        self._root = root
        self._fds: dict[int, int] = {}
        self._userfaultfd = open_userfaultfd()  # needs root, which the actor gives up next
        self._blocked: Optional[threading.Thread] = None

    def _path(self, path: str) -> str:
        return self._root + path if path.startswith("/") else path

    # ---- names ----

    def lookup(self, path: str) -> dict[str, Any]:
        return _identity(os.lstat(self._path(path)))

    def stat(self, path: str) -> dict[str, Any]:
        return _attributes(os.lstat(self._path(path)))

    def listdir(self, path: str) -> list[str]:
        return sorted(os.listdir(self._path(path)))

    def mkdir(self, path: str, mode: int) -> dict[str, Any]:
        os.mkdir(self._path(path), mode)
        return self.lookup(path)

    def rmdir(self, path: str) -> None:
        os.rmdir(self._path(path))

    def unlink(self, path: str) -> None:
        os.unlink(self._path(path))

    def rename(self, source: str, target: str) -> None:
        os.rename(self._path(source), self._path(target))

    def link(self, source: str, target: str) -> None:
        os.link(self._path(source), self._path(target))

    def chmod(self, path: str, mode: int) -> None:
        os.chmod(self._path(path), mode)

    def chdir(self, path: str) -> None:
        os.chdir(self._path(path))

    def getcwd(self) -> str:
        return os.getcwd()[len(self._root):] or "/"

    # ---- descriptors ----

    def open(self, slot: int, path: str, flags: str, mode: int, identify: bool) -> Any:
        self._fds[slot] = os.open(self._path(path), _flags(flags), mode)
        return _identity(os.fstat(self._fds[slot])) if identify else None

    def close(self, slot: int) -> None:
        os.close(self._fds.pop(slot))

    def read(self, slot: int, method: str) -> Any:
        return _read(self._fds[slot], method)

    def write(self, slot: int, offset: Optional[int], tag: int, length: int) -> int:
        if offset is None:
            return os.write(self._fds[slot], payload(tag, length))
        return os.pwrite(self._fds[slot], payload(tag, length), offset)

    def ftruncate(self, slot: int, size: int) -> None:
        os.ftruncate(self._fds[slot], size)

    def fsync(self, slot: int) -> None:
        os.fsync(self._fds[slot])

    def fstat(self, slot: int) -> dict[str, Any]:
        return _attributes(os.fstat(self._fds[slot]))

    def lockf(self, slot: int, kind: str, start: int, length: int) -> None:
        how = fcntl.LOCK_UN if kind == "UN" else getattr(fcntl, f"LOCK_{kind}") | fcntl.LOCK_NB
        fcntl.lockf(self._fds[slot], how, length, start)

    def flock(self, slot: int, kind: str) -> None:
        fcntl.flock(self._fds[slot], getattr(fcntl, f"LOCK_{kind}") | fcntl.LOCK_NB)

    # ---- open, use and close in one request, so that nothing pauses between them ----

    def read_file(self, path: str, method: str) -> Any:
        fd = os.open(self._path(path), os.O_RDONLY)  # open() would refresh the size with an fstat
        try:
            return _read(fd, method)
        finally:
            os.close(fd)

    def write_file(self, path: str, flags: str, mode: int, identify: bool, offset: Optional[int],
                   tag: int, length: int) -> Any:
        made = self.open(-1, path, flags, mode, identify)
        try:
            return made, self.write(-1, offset, tag, length)
        finally:
            self.close(-1)

    # ---- logs that both mounts append to without publishing in between ----

    def append_line(self, slot: int, writer: int, tag: int, length: int) -> int:
        return os.write(self._fds[slot], b"%d %d %s\n" % (writer, tag, b"x" * length))

    def read_log(self, path: str) -> bytes:
        """Groups the lines by writer: only each writer's own order is promised."""
        lines = self.read_file(path, "read").splitlines(keepends=True)
        return b"".join(sorted(lines, key=lambda line: line[:1]))

    # ---- calls that run while another actor does ----

    def keep_replacing(self, path: str, times: int) -> None:
        for version in range(1, times + 1):
            with open(self._path(path + ".new"), "wb") as file:
                file.write(bytes([version]) * version * 100)
            self.rename(path + ".new", path)

    def keep_reading(self, path: str, last: int) -> Optional[str]:
        """Reads what keep_replacing writes, up to its last version. Returns what was wrong."""
        version = 0
        while version < last:
            content = self.read_file(path, "read")
            previous, version = version, content[0] if content else 0
            if content != bytes([version]) * version * 100 or version < previous:
                return f"{len(content)} bytes of version {version} after version {previous}"
        return None

    def block_directory(self, path: str) -> None:
        """Leaves a getdents() waiting with the kernel's lock on the directory, as a call does that
        waits for the nodes. It waits for a page of its buffer. Works once per actor."""
        page = mmap.mmap(-1, mmap.PAGESIZE, flags=mmap.MAP_PRIVATE)
        address = ctypes.addressof(ctypes.c_char.from_buffer(page))
        fcntl.ioctl(self._userfaultfd, UFFDIO_REGISTER,
                    struct.pack("QQQQ", address, len(page), 1, 0))
        directory = os.open(self._path(path), os.O_RDONLY)

        def list_directory() -> None:
            LIBC.syscall(SYSCALLS[1], directory, ctypes.c_void_p(address), len(page))
            os.close(directory)

        self._blocked = threading.Thread(target=list_directory)
        self._blocked.start()
        select.select([self._userfaultfd], [], [])

    def unblock_directory(self) -> None:
        os.close(self._userfaultfd)
        self._blocked.join()


def _serve(connection: Connection, root: str, uid: int) -> None:
    calls = Calls(root)
    os.chdir(root)
    os.umask(0)
    os.setgroups([])
    os.setgid(uid)
    os.setuid(uid)
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)  # a test that is killed leaves no actor behind
    while True:
        name, arguments = connection.recv()
        try:
            connection.send(getattr(calls, name)(*arguments))
        except OSError as error:
            connection.send(Failed(errno.errorcode[error.errno]))


class Actor:
    """A process that makes Calls below `root` as the user `uid`."""

    def __init__(self, root: str, uid: int) -> None:
        context = multiprocessing.get_context("fork")
        self._connection, theirs = context.Pipe()
        self._process = context.Process(target=_serve, args=(theirs, root, uid), daemon=True)
        self._process.start()
        theirs.close()

    def start(self, name: str, arguments: tuple) -> None:
        self._connection.send((name, arguments))

    def answers_within(self, seconds: float) -> bool:
        return self._connection.poll(seconds)

    def result(self) -> Any:
        if not self.answers_within(REPLY_SECONDS):
            return Failed(f"no answer in {REPLY_SECONDS} s")
        try:
            return self._connection.recv()
        except EOFError:
            return Failed("the process died")  # SIGBUS in a mapping, for example

    def call(self, name: str, arguments: tuple) -> Any:
        self.start(name, arguments)
        return self.result()

    def close(self) -> None:
        self._process.kill()
        self._process.join(5)  # it may be waiting for a mount that hangs
        self._connection.close()
