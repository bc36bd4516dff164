"""The random operations of the two-mount model test, in families that can be run alone."""

import os
import random
from typing import Callable, Optional

from model_reference import EVERYONE, UIDS, Descriptor, Reference, Step, Who

READ_METHODS = ("read", "read", "fstat", "lseek", "mmap", "sendfile")
# Inline content, a few pages, and several chunks of 128 KiB take different paths in a mount.
LENGTH_LIMITS = (100, 100, 100, 5000, 5000, 20_000, 300_000)
MAX_SIZE = 1 << 20
MAX_DESCRIPTORS = 8
MAX_DIRECTORIES = 7


class Workload:
    """Each public method is one operation. The mounts take turns, and mostly stay with one file,
    so that each operation meets what the one before has left in the other mount's caches."""

    def __init__(self, reference: Reference, seed: int, families: list[str]) -> None:
        self._ref = reference
        self._random = random.Random(seed)
        self._families = families
        self._who = EVERYONE[0]
        self._last_file = "/f0"
        self._have_blocked: set[Who] = set()

    def plan(self, operations: int) -> list[Step]:
        choices = [operation for family in self._families for operation in FAMILIES[family]]
        for _ in range(operations):
            mount = self._who.mount ^ self._chance(0.85)
            self._who = Who(mount, self._random.choice(UIDS))
            self._random.choice(choices)(self)
        self._compare_everything()
        return self._ref.steps

    def _compare_everything(self) -> None:
        for descriptor in list(self._ref.descriptors):
            self._ref.close(descriptor)
        for directory in self._tree():
            for who in (Who(0, UIDS[0]), Who(1, UIDS[1])):
                self._ref.listdir(who, directory)
                for path in self._files(directory):
                    self._ref.read_file(who, path, "read")
                    self._ref.stat(who, path)

    # ---- choices ----

    def _chance(self, probability: float) -> bool:
        return self._random.random() < probability

    def _other(self) -> Who:
        return Who(1 - self._who.mount, self._random.choice(UIDS))

    def _tree(self) -> list[str]:
        return [path for path in self._ref.directories() if not path.startswith("/own")]

    @staticmethod
    def _files(directory: str) -> list[str]:
        return [os.path.join(directory, f"f{number}") for number in range(3)]

    def _any_file(self) -> str:
        return self._random.choice(self._files(self._random.choice(self._tree())))

    def _file(self) -> str:
        if self._chance(0.25) or os.path.dirname(self._last_file) not in self._tree():
            self._last_file = self._any_file()
        directory, name = os.path.split(self._last_file)
        is_here = directory == self._ref.cwd(self._who)
        return name if is_here and self._chance(0.5) else self._last_file

    def _directory_name(self) -> str:
        return os.path.join(self._random.choice(self._tree()), f"d{self._random.randrange(2)}")

    def _length(self) -> int:
        return self._random.randint(1, self._random.choice(LENGTH_LIMITS))

    def _offset(self) -> int:
        return self._length() - 1

    def _file_mode(self) -> int:
        modes = (0o666, 0o666, 0o644, 0o600) if "users" in self._families else (0o666,)
        return self._random.choice(modes)

    def _directory_mode(self) -> int:
        modes = (0o777, 0o777, 0o1777, 0o755) if "users" in self._families else (0o777,)
        return self._random.choice(modes)

    def _descriptor(self, flags: str = "RDWR|CREAT") -> Optional[Descriptor]:
        """Usually one that this mount has had open for a while."""
        mine = [descriptor for descriptor in self._ref.descriptors
                if descriptor.who.mount == self._who.mount and descriptor.flags == flags]
        if mine and self._chance(0.8):
            return self._random.choice(mine)
        if len(self._ref.descriptors) >= MAX_DESCRIPTORS:
            self._ref.close(self._random.choice(self._ref.descriptors))
        return self._ref.open(self._who, self._file(), flags, self._file_mode())

    def _own_directory(self) -> str:
        """A new directory that no other operation touches."""
        path = f"/own{len(self._ref.steps)}"
        self._ref.mkdir(self._who, path, 0o777)
        return path

    # ---- content ----

    def read_file(self) -> None:
        self._ref.read_file(self._who, self._file(), self._random.choice(READ_METHODS))

    def rewrite_file(self) -> None:
        self._ref.write_file(self._who, self._file(), "WRONLY|CREAT|TRUNC", self._file_mode(), 0,
                             self._length())

    def update_file(self) -> None:
        self._ref.write_file(self._who, self._file(), "WRONLY", 0, self._offset(), self._length())

    def read_rewrite_read(self) -> None:
        path = self._file()
        self._ref.read_file(self._who, path, "fstat")
        self._ref.write_file(self._other(), path, "WRONLY|CREAT|TRUNC", self._file_mode(), 0,
                             self._length())
        self._ref.read_file(self._who, path, self._random.choice(READ_METHODS))

    def stat(self) -> None:
        self._ref.stat(self._who, self._file())

    def read(self) -> None:
        if descriptor := self._descriptor():
            self._ref.read(descriptor, self._random.choice(READ_METHODS))

    def write(self) -> None:
        if descriptor := self._descriptor():
            self._ref.write(descriptor, self._offset(), self._length())

    def ftruncate(self) -> None:
        if descriptor := self._descriptor():
            self._ref.ftruncate(descriptor, self._offset())

    def fstat(self) -> None:
        if descriptor := self._descriptor():
            self._ref.fstat(descriptor)

    def fill_hole(self) -> None:
        if descriptor := self._descriptor():
            self._ref.ftruncate(descriptor, 0)
            self._ref.ftruncate(descriptor, MAX_SIZE // 2)
            self._ref.write(descriptor, self._offset(), self._length())
            self._ref.fstat(descriptor)

    # ---- appends ----

    def append_to_file(self) -> None:
        path = self._file()
        status = self._ref.find(self._who, path)
        flags = "TRUNC" if status and status.st_size > MAX_SIZE else "CREAT"
        self._ref.write_file(self._who, path, f"WRONLY|APPEND|{flags}", self._file_mode(), None,
                             self._length())

    def append(self) -> None:
        if descriptor := self._descriptor("RDWR|CREAT|APPEND"):
            if self._ref.size(descriptor.inode) > MAX_SIZE:
                self._ref.ftruncate(descriptor, self._offset())
            self._ref.write(descriptor, None, self._length())
            if self._chance(0.2):
                self._ref.read(descriptor, "read")

    def append_together(self) -> None:
        """Both mounts hold unpublished appends to one file."""
        path = f"/log{self._random.randrange(2)}"
        writers = [self._ref.open(who, path, "WRONLY|CREAT|APPEND")
                   for who in (self._who, self._other())]
        for _ in range(self._random.randint(2, 8)):
            writer = self._random.choice(writers)
            self._ref.record(writer.who, "append_line", writer.slot, writer.who.mount,
                             len(self._ref.steps), self._length() // 4)
            if self._chance(0.2):
                self._ref.fsync(writer)
        for writer in writers:
            self._ref.close(writer)
        self._ref.record(self._random.choice(writers).who, "read_log", path)

    # ---- names ----

    def look_then_create(self) -> None:
        """The name is missing, appears through the other mount, and is opened."""
        path = self._any_file()
        self._ref.remove(self._who, "unlink", path)
        self._ref.stat(self._who, path)
        self._ref.write_file(self._other(), path, "WRONLY|CREAT", 0o666, 0, self._length())
        self._ref.read_file(self._who, path, "read")

    def create_exclusively(self) -> None:
        self._ref.write_file(self._who, self._file(), "WRONLY|CREAT|EXCL", self._file_mode(), 0,
                             self._length())

    def unlink(self) -> None:
        self._ref.remove(self._who, "unlink", self._file())

    def rename_file(self) -> None:
        self._ref.rename(self._who, self._file(), self._any_file())

    def link(self) -> None:
        self._ref.link(self._who, self._file(), self._any_file())

    def listdir(self) -> None:
        self._ref.listdir(self._who, self._random.choice(self._tree()))

    def replace(self) -> None:
        path, temporary = self._file(), self._any_file()
        self._ref.write_file(self._who, temporary, "WRONLY|CREAT|TRUNC", self._file_mode(), 0,
                             self._length())
        self._ref.rename(self._who, temporary, path)

    def recreate(self) -> None:
        path = self._file()
        self._ref.remove(self._who, "unlink", path)
        self._ref.write_file(self._who, path, "WRONLY|CREAT", self._file_mode(), 0, self._length())

    def replace_while_read(self) -> None:
        path, times = f"{self._own_directory()}/file", self._random.randint(5, 20)
        reader = self._other()
        self._ref.write_file(self._who, path, "WRONLY|CREAT", 0o666, 0, 0)
        self._ref.stat(reader, path)
        self._ref.record(self._who, "keep_replacing", path, times, background=True)
        self._ref.record(reader, "keep_reading", path, times)

    # ---- directories ----

    def mkdir(self) -> None:
        if len(self._tree()) < MAX_DIRECTORIES:
            self._ref.mkdir(self._who, self._directory_name(), self._directory_mode())

    def rmdir(self) -> None:
        path = self._directory_name()
        if path in self._tree() and self._chance(0.7):
            for file in self._files(path):
                self._ref.remove(self._who, "unlink", file)
        self._ref.remove(self._who, "rmdir", path)

    def rename_directory(self) -> None:
        self._ref.rename(self._who, self._directory_name(), self._directory_name())

    def chdir(self) -> None:
        self._ref.chdir(self._who, self._random.choice(self._tree()))

    def getcwd(self) -> None:
        self._ref.getcwd(self._who)

    def enter_new_directory(self) -> None:
        parent, other = self._own_directory(), self._other()
        self._ref.mkdir(other, f"{parent}/made", 0o777)
        self._ref.chdir(self._who, f"{parent}/made")
        self._ref.getcwd(self._who)
        self._ref.rename(other, f"{parent}/made", f"{parent}/moved")
        self._ref.getcwd(self._who)

    def move_working_directory(self) -> None:
        path = self._random.choice(self._tree())
        self._ref.chdir(self._who, path)
        if path != "/":
            self._ref.rename(self._other(), path, self._directory_name())
        self._ref.getcwd(self._who)

    def replace_directory(self) -> None:
        """The other mount moves a directory away and makes a new one under its name."""
        path, moved = self._directory_name(), self._directory_name()
        if path not in self._tree() or len(self._tree()) > MAX_DIRECTORIES:
            return
        self._ref.chdir(self._who, path)
        other = self._other()
        self._ref.rename(other, path, moved)
        self._ref.mkdir(other, path, self._directory_mode())
        if self._chance(0.5):
            self._ref.remove(self._who, "rmdir", path)
        else:
            self._ref.rename(self._who, path, self._directory_name())
        self._ref.getcwd(self._who)

    def chmod(self) -> None:
        if self._chance(0.7):
            self._ref.chmod(self._who, self._file(), self._file_mode())
        else:
            self._ref.chmod(self._who, self._directory_name(), self._directory_mode())

    def revoke_access(self) -> None:
        """The owner takes access away on the other mount, right after this one has had it."""
        path = self._file()
        if status := self._ref.find(self._who, path):
            owner = Who(1 - self._who.mount, status.st_uid)
            self._ref.chmod(owner, self._last_file, 0o666)
            self._ref.stat(self._who, path)
            self._ref.chmod(owner, self._last_file, 0o600)
            flags = self._random.choice(("WRONLY", "WRONLY|TRUNC", "WRONLY|CREAT|TRUNC"))
            self._ref.write_file(self._who, path, flags, 0o666, 0, self._length())

    # ---- locks ----

    def lock_range(self) -> None:
        if descriptor := self._descriptor():
            byte_range = self._random.randrange(8), self._random.randrange(5)
            if self._chance(0.4):
                self._ref.unlock(descriptor, "lockf", *byte_range)
            else:
                self._ref.lock(descriptor, "lockf", self._random.choice(("SH", "EX")), *byte_range)

    def flock(self) -> None:
        # Never a conversion: POSIX leaves open what is held after one that fails.
        if descriptor := self._descriptor():
            if descriptor.flocked:
                self._ref.unlock(descriptor, "flock")
            else:
                self._ref.lock(descriptor, "flock", self._random.choice(("SH", "EX")))

    def update_under_lock(self) -> None:
        """The lock alone must carry the data: there is no open, fsync or close."""
        appends = "append" in self._families and self._chance(0.5)
        descriptor = self._descriptor("RDWR|CREAT|APPEND" if appends else "RDWR|CREAT")
        call, *byte_range = self._random.choice((("flock",), ("lockf", 0, 0)))
        if not descriptor or descriptor.flocked:
            return
        if self._ref.lock(descriptor, call, "EX", *byte_range):
            self._ref.read(descriptor, self._random.choice(READ_METHODS))
            self._ref.write(descriptor, None if appends else self._offset(), self._length(), call)
            self._ref.unlock(descriptor, call, *byte_range)
            descriptor.unpublished = False

    # ---- a call that waits ----

    def follow_while_blocked(self) -> None:
        """An open file follows the other mount while a call waits in a directory that changes."""
        if self._who in self._have_blocked:
            return
        self._have_blocked.add(self._who)
        busy, other = self._own_directory(), self._other()
        path = f"{self._own_directory()}/file"
        for name in (f"{busy}/name", path):
            self._ref.write_file(self._who, name, "WRONLY|CREAT", 0o666, 0, 1000)
        reader = self._ref.open(self._who, path, "RDONLY")
        self._ref.read(reader, "read")
        self._ref.stat(other, f"{busy}/name")
        self._ref.record(self._who, "block_directory", busy)
        self._ref.steps.append(Step(other, "unlink", (f"{busy}/name",), None))  # blocks locally
        for _ in range(2):
            self._ref.write_file(other, path, "WRONLY", 0, 0, 1000)
            self._ref.read(reader, "read")
        self._ref.record(self._who, "unblock_directory")
        self._ref.close(reader)


W = Workload
FAMILIES: dict[str, tuple[Callable[[Workload], None], ...]] = {
    "reopen": (W.rewrite_file, W.update_file, W.read_rewrite_read, W.read_file, W.stat),
    "descriptors": (W.write, W.write, W.ftruncate, W.read, W.read, W.read_file),
    "blocks": (W.fill_hole, W.fstat),
    "append": (W.append_to_file, W.append, W.append, W.append_together, W.read_file),
    "missing": (W.look_then_create,),
    "replace": (W.replace, W.recreate, W.replace_while_read, W.read_file, W.read_file),
    "names": (W.create_exclusively, W.rewrite_file, W.unlink, W.rename_file, W.link, W.listdir,
              W.read_file),
    "directories": (W.mkdir, W.mkdir, W.rmdir, W.rename_directory, W.chdir, W.getcwd,
                    W.enter_new_directory, W.move_working_directory, W.replace_directory),
    "locks": (W.lock_range, W.lock_range, W.flock, W.update_under_lock, W.update_under_lock),
    "users": (W.chmod, W.revoke_access, W.rewrite_file, W.read_file, W.unlink, W.mkdir),
    "blocked": (W.follow_while_blocked,),
}
