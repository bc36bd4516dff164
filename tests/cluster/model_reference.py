"""The oracle of the two-mount model test: what each call must return, and how soon.

Reference makes each call on a local directory and records it as a Step. It also tracks what each
mount may still have cached, as doc/operations/quorum-mounts.md allows. A call whose result may be old is
recorded as polled. A call that cannot be repeated is preceded by polled lookups of whatever it
needs that may be old. Everything else must match at the first try."""

import collections
import dataclasses
import enum
import os
import stat
from typing import Any, NamedTuple, Optional

from model_actor import Actor, Failed


class Who(NamedTuple):
    mount: int
    uid: int


UIDS = (61001, 61002)
EVERYONE = [Who(mount, uid) for mount in (0, 1) for uid in UIDS]


@dataclasses.dataclass
class Step:
    who: Who
    call: str
    arguments: tuple
    expected: Any
    polled: bool = False      # repeat it until it matches
    background: bool = False  # it runs during the next step
    may_miss: bool = False    # repeat it while it fails with ENOENT


@dataclasses.dataclass(eq=False)
class Descriptor:
    who: Who
    slot: int
    inode: int
    flags: str
    unpublished: bool = False  # has writes that the other mount need not see yet
    # Writes of the other mount that it need not show yet, by the lock that they were made under
    # ("flock", "lockf" or None). Taking that kind of lock makes them visible.
    unseen: set[Optional[str]] = dataclasses.field(default_factory=set)
    flocked: bool = False


class Cached(enum.Flag):
    """What a mount may still believe of a name."""
    NOTHING = 0
    MISSING = enum.auto()     # that it does not exist
    OTHER = enum.auto()       # that it leads to an inode that it has left
    RESTRICTED = enum.auto()  # that it has permissions that refuse what is allowed now
    PERMITTED = enum.auto()   # that it has permissions that allow what is refused now
    ANYTHING = MISSING | OTHER | RESTRICTED | PERMITTED


def _beliefs() -> dict[Any, Cached]:
    return collections.defaultdict(lambda: Cached.NOTHING)


@dataclasses.dataclass
class MaybeOld:
    """What the other mount has changed since this one was last seen to be up to date."""
    names: dict[tuple[int, str], Cached] = dataclasses.field(default_factory=_beliefs)
    # The inodes that a name with Cached.OTHER may lead to.
    former: dict[tuple[int, str], set[int]] = dataclasses.field(
        default_factory=lambda: collections.defaultdict(set))
    permissions: dict[int, Cached] = dataclasses.field(default_factory=_beliefs)
    attributes: set[int] = dataclasses.field(default_factory=set)
    listings: set[int] = dataclasses.field(default_factory=set)


class Reference:
    def __init__(self, root: str) -> None:
        self.root = root
        self.steps: list[Step] = []
        self.descriptors: list[Descriptor] = []
        self._actors = {who: Actor(root, who.uid) for who in EVERYONE}
        self._old = (MaybeOld(), MaybeOld())
        # Holding every inode keeps the local filesystem from using its number again.
        self._pins: dict[int, int] = {}
        self._cwd = dict.fromkeys(EVERYONE, self._pin(root).st_ino)
        self._closed_with_flock: set[int] = set()
        # Actors whose working directory may have moved, and whether their mount has since locked a
        # directory. The kernel cannot move its entry while the old parent is locked.
        self._move_was_hindered: dict[Who, bool] = {}

    def close_all(self) -> None:
        for actor in self._actors.values():
            actor.close()
        for fd in self._pins.values():
            os.close(fd)

    # ---- the local tree ----

    def _pin(self, path: str) -> os.stat_result:
        status = os.lstat(path)
        if status.st_ino not in self._pins:
            self._pins[status.st_ino] = os.open(path, os.O_PATH)
        return status

    def _by_inode(self, inode: int) -> str:
        return f"/proc/self/fd/{self._pins[inode]}"

    def find(self, who: Who, path: str) -> Optional[os.stat_result]:
        start = self.root if path.startswith("/") else self._by_inode(self._cwd[who])
        try:
            return self._pin(f"{start}/{path}")
        except FileNotFoundError:
            return None

    def directories(self) -> list[str]:
        return sorted(path[len(self.root):] or "/" for path, _, _ in os.walk(self.root))

    def cwd(self, who: Who) -> str:
        return os.readlink(self._by_inode(self._cwd[who]))[len(self.root):] or "/"

    def size(self, inode: int) -> int:
        return os.fstat(self._pins[inode]).st_size

    def _parent(self, who: Who, path: str) -> os.stat_result:
        return self.find(who, os.path.dirname(path) or ".")

    def _key(self, who: Who, path: str) -> tuple[int, str]:
        return self._parent(who, path).st_ino, os.path.basename(path)

    # ---- recording ----

    def record(self, who: Who, call: str, *arguments: Any, polled: bool = False,
               background: bool = False) -> Any:
        """Makes a call that needs no bookkeeping. Returns its result."""
        result = self._actors[who].call(call, arguments)
        if isinstance(result, dict) and "allocated" in result:
            # Filesystems allocate differently, but none stores data in less room than it takes.
            with open(self._by_inode(result["inode"]), "rb") as file:
                result["allocated"] = result["size"] - file.read().count(0)
        self.steps.append(Step(who, call, arguments, result, polled, background))
        return result

    def _succeeds(self, who: Who, call: str, *arguments: Any, polled: bool = False) -> bool:
        return not isinstance(self.record(who, call, *arguments, polled=polled), Failed)

    def _publish_for(self, who: Who, inode: int) -> None:
        """Publishes the other mount's writes. Until then `who` may or may not see them."""
        for descriptor in list(self.descriptors):
            if (descriptor.inode == inode and descriptor.unpublished and
                    descriptor.who.mount != who.mount):
                (self.fsync if len(self.steps) % 3 else self.close)(descriptor)

    def _resolve(self, who: Who, path: str, harmless: Cached = Cached.NOTHING) -> None:
        """Waits until the mount knows every directory on the path, and then its last name, unless
        all that it may believe of that name is `harmless` to the coming call."""
        key = None
        if path not in ("/", "."):
            self._resolve(who, os.path.dirname(path) or ".")
            key = self._key(who, path)
        old, status = self._old[who.mount], self.find(who, path)
        inode = status.st_ino if status else None
        if old.permissions[inode]:
            self._publish_for(who, inode)  # a chmod is published with the writes before it
        if (old.names[key] | old.permissions[inode]) & ~harmless:
            self.record(who, "lookup", path, polled=True)
            old.names[key] = old.permissions[inode] = Cached.NOTHING
            old.former.pop(key, None)

    def _locks_a_directory(self, who: Who) -> None:
        for other in self._move_was_hindered:
            self._move_was_hindered[other] |= other.mount == who.mount

    def _resolve_to_change(self, who: Who, path: str, harmless: Cached) -> None:
        self._locks_a_directory(who)
        parent = self._parent(who, path)
        if parent.st_mode & stat.S_ISVTX:
            harmless = Cached.NOTHING  # the kernel decides by the owner that it has cached
        if not parent.st_mode & (stat.S_IWUSR if parent.st_uid == who.uid else stat.S_IWOTH):
            harmless &= ~Cached.MISSING  # the kernel refuses to create it before the mount hears of it
        self._resolve(who, path, harmless)

    def _resolve_if_missing(self, who: Who, path: str, *others: str) -> None:
        """The kernel refuses by itself to take a cached name out of, or into, a closed directory."""
        modes = [stat.S_IMODE(self._parent(who, name).st_mode) for name in (path, *others)]
        if not self.find(who, path) and set(modes) != {0o777}:
            self._resolve(who, path)

    def _resolve_to_create(self, who: Who, path: str) -> None:
        # The kernel answers EEXIST by itself for a name that it believes to exist.
        self._resolve_to_change(who, path,
                                Cached.ANYTHING if self.find(who, path) else Cached.MISSING)

    def _resolve_to_open(self, who: Who, path: str, harmless: Cached) -> None:
        # Not RESTRICTED: the kernel refuses an open before the mount hears of it.
        self._resolve_to_change(who, path, harmless | Cached.OTHER | Cached.PERMITTED)
        if status := self.find(who, path):
            self._publish_for(who, status.st_ino)

    def _content_changed(self, who: Who, inode: int, lock: Optional[str] = None) -> None:
        self._old[1 - who.mount].attributes.add(inode)
        for descriptor in self.descriptors:
            if descriptor.inode == inode and descriptor.who.mount != who.mount:
                descriptor.unseen.add(lock)

    def _name_added(self, who: Who, path: str, was_missing: bool = True) -> None:
        old, key = self._old[1 - who.mount], self._key(who, path)
        if was_missing:
            old.names[key] |= Cached.MISSING
        old.listings.add(key[0])
        old.attributes.add(self.find(who, path).st_ino)

    def _name_removed(self, who: Who, key: tuple[int, str], status: os.stat_result) -> None:
        old = self._old[1 - who.mount]
        old.names[key] |= Cached.OTHER | old.permissions[status.st_ino]
        old.former[key].add(status.st_ino)
        if status.st_mode & 0o666 != 0o666:
            old.names[key] |= Cached.RESTRICTED
        old.listings.add(key[0])
        old.attributes.add(status.st_ino)
        if os.fstat(self._pins[status.st_ino]).st_nlink == 0:
            for other in EVERYONE:
                if self._cwd[other] == status.st_ino:
                    self.chdir(other, "/")

    # ---- names ----

    def stat(self, who: Who, path: str) -> None:
        self._resolve(who, path)
        status, old = self.find(who, path), self._old[who.mount]
        inode = status.st_ino if status else None
        self._publish_for(who, inode)
        self.record(who, "stat", path, polled=inode in old.attributes)
        old.attributes.discard(inode)

    def listdir(self, who: Who, path: str) -> None:
        self._resolve(who, path)
        inode, old = self.find(who, path).st_ino, self._old[who.mount]
        self.record(who, "listdir", path, polled=inode in old.listings)
        old.listings.discard(inode)

    def mkdir(self, who: Who, path: str, mode: int) -> None:
        self._resolve_to_create(who, path)
        if self._succeeds(who, "mkdir", path, mode):
            self._name_added(who, path)

    def remove(self, who: Who, call: str, path: str) -> None:
        self._resolve_to_change(who, path, ~Cached.MISSING)
        self._resolve_if_missing(who, path)
        key, status = self._key(who, path), self.find(who, path)
        if self._succeeds(who, call, path):
            self._name_removed(who, key, status)

    def _candidates(self, who: Who, path: str) -> set[int]:
        """The inodes that the mount may find under a name."""
        status = self.find(who, path)
        return self._old[who.mount].former[self._key(who, path)] | ({status.st_ino} if status else set())

    def _ancestors(self, who: Who, path: str) -> set[int]:
        parent = os.path.dirname(path)
        return set() if parent == path else {self._parent(who, path).st_ino} | self._ancestors(who, parent)

    def rename(self, who: Who, source: str, target: str) -> None:
        # The kernel answers by itself if it takes both for one inode, or one for the other's ancestor.
        sources, targets = self._candidates(who, source), self._candidates(who, target)
        if sources & (targets | self._ancestors(who, target)) or targets & self._ancestors(who, source):
            self._resolve(who, source)
            self._resolve(who, target)
        # A directory that moves must be writable, and the kernel checks that.
        self._resolve_to_change(who, source, Cached.OTHER)
        self._resolve_to_change(who, target, Cached.ANYTHING)
        self._resolve_if_missing(who, source, target)
        source_key, target_key = self._key(who, source), self._key(who, target)
        moved, replaced = self.find(who, source), self.find(who, target)
        if not self._succeeds(who, "rename", source, target):
            return
        if replaced and replaced.st_ino == moved.st_ino:
            return
        for other in EVERYONE:
            if stat.S_ISDIR(moved.st_mode) and other.mount != who.mount:
                self._move_was_hindered.setdefault(other, False)
        old = self._old[who.mount]
        old.names[target_key] |= old.names[source_key]  # the kernel moves its cached entry, old or not
        old.former[target_key] |= old.former[source_key]
        self._name_removed(who, source_key, moved)
        if replaced:
            self._name_removed(who, target_key, replaced)
        self._name_added(who, target, was_missing=not replaced)

    def link(self, who: Who, source: str, target: str) -> None:
        self._resolve(who, source)
        self._resolve_to_create(who, target)
        if self._succeeds(who, "link", source, target):
            self._name_added(who, target)

    def chmod(self, who: Who, path: str, mode: int) -> None:
        self._resolve(who, path)
        self._locks_a_directory(who)
        before, old = self.find(who, path), self._old[1 - who.mount]
        if before:
            self._publish_for(who, before.st_ino)  # or a chmod held with them would come later
        if self._succeeds(who, "chmod", path, mode):
            old.permissions[before.st_ino] |= Cached.PERMITTED
            if mode & ~before.st_mode:
                old.permissions[before.st_ino] |= Cached.RESTRICTED
            old.attributes.add(before.st_ino)

    def chdir(self, who: Who, path: str) -> None:
        self._resolve(who, path)
        if self._succeeds(who, "chdir", path):
            self._cwd[who] = self.find(who, path).st_ino

    def getcwd(self, who: Who) -> None:
        self.record(who, "getcwd", polled=True)
        self.steps[-1].may_miss = self._move_was_hindered.pop(who, False)

    # ---- whole files ----

    def read_file(self, who: Who, path: str, method: str) -> None:
        self._resolve_to_open(who, path, Cached.MISSING)
        self.record(who, "read_file", path, method)
        self.steps[-1].may_miss = Cached.MISSING in self._old[who.mount].names[self._key(who, path)]

    def _open(self, who: Who, path: str, flags: str) -> bool:
        """Prepares an open. Returns whether it would make a new file."""
        if "EXCL" in flags:
            self._resolve_to_create(who, path)
        else:
            self._resolve_to_open(who, path, Cached.MISSING if "CREAT" in flags else Cached.NOTHING)
        return self.find(who, path) is None

    def write_file(self, who: Who, path: str, flags: str, mode: int, offset: Optional[int],
                   length: int) -> None:
        is_new = self._open(who, path, flags)
        if self._succeeds(who, "write_file", path, flags, mode, is_new, offset, len(self.steps),
                          length):
            if is_new:
                self._name_added(who, path)
            self._content_changed(who, self.find(who, path).st_ino)

    # ---- descriptors ----

    def open(self, who: Who, path: str, flags: str, mode: int = 0o666) -> Optional[Descriptor]:
        is_new = self._open(who, path, flags)
        slot = len(self.steps)
        if not self._succeeds(who, "open", slot, path, flags, mode, is_new):
            return None
        if is_new:
            self._name_added(who, path)
        self.descriptors.append(Descriptor(who, slot, self.find(who, path).st_ino, flags))
        return self.descriptors[-1]

    def close(self, descriptor: Descriptor) -> None:
        self.record(descriptor.who, "close", descriptor.slot)
        self.descriptors.remove(descriptor)
        if descriptor.flocked:
            self._closed_with_flock.add(descriptor.inode)

    def fsync(self, descriptor: Descriptor) -> None:
        self.record(descriptor.who, "fsync", descriptor.slot)
        descriptor.unpublished = False

    def read(self, descriptor: Descriptor, method: str) -> None:
        self._publish_for(descriptor.who, descriptor.inode)
        if descriptor.unseen and method == "mmap":
            method = "read"  # a mapping of a file that turns out shorter raises SIGBUS
        self.record(descriptor.who, "read", descriptor.slot, method,
                    polled=bool(descriptor.unseen))

    def fstat(self, descriptor: Descriptor) -> None:
        who, inode = descriptor.who, descriptor.inode
        self._publish_for(who, inode)
        self.record(who, "fstat", descriptor.slot, polled=inode in self._old[who.mount].attributes)

    def write(self, descriptor: Descriptor, offset: Optional[int], length: int,
              lock: Optional[str] = None) -> None:
        self._publish_for(descriptor.who, descriptor.inode)
        self.record(descriptor.who, "write", descriptor.slot, offset, len(self.steps), length)
        descriptor.unpublished = True
        self._content_changed(descriptor.who, descriptor.inode, lock)

    def ftruncate(self, descriptor: Descriptor, size: int) -> None:
        self._publish_for(descriptor.who, descriptor.inode)
        self.record(descriptor.who, "ftruncate", descriptor.slot, size)
        self._content_changed(descriptor.who, descriptor.inode)

    def lock(self, descriptor: Descriptor, call: str, kind: str, *byte_range: int) -> bool:
        self._publish_for(descriptor.who, descriptor.inode)
        # The kernel reports the last close, which ends a flock, after close() has returned.
        polled = call == "flock" and descriptor.inode in self._closed_with_flock
        if not self._succeeds(descriptor.who, call, descriptor.slot, kind, *byte_range):
            return False
        self.steps[-1].polled = polled
        descriptor.unseen.discard(call)
        descriptor.flocked |= call == "flock"
        return True

    def unlock(self, descriptor: Descriptor, call: str, *byte_range: int) -> None:
        self.record(descriptor.who, call, descriptor.slot, "UN", *byte_range)
        descriptor.flocked &= call != "flock"
