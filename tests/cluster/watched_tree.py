"""A copy of a tree in memory, which rereads a directory only after an inotify event in it."""

from __future__ import annotations

import contextlib
import ctypes
import os
import struct
from pathlib import Path

LIBC = ctypes.CDLL(None, use_errno=True)
CHANGES = 0x3CE  # modify, attrib, close_write, moved_from, moved_to, create, delete
EVENT = struct.Struct("iIII")


class WatchedTree:
    def __init__(self, top: Path) -> None:
        self.top = top
        self.inotify = LIBC.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        # By watch: for each name, the mode and content of a file or the watch of a directory.
        self.listings: dict[int, dict[str, int | tuple[int, bytes]]] = {}

    def close(self) -> None:
        os.close(self.inotify)

    def watch(self, directory: Path) -> int:
        watch = LIBC.inotify_add_watch(self.inotify, bytes(directory), CHANGES)
        if watch < 0:
            raise OSError(ctypes.get_errno(), f"cannot watch {directory}")
        return watch

    def tree(self) -> dict:
        """Takes the events so far, and returns the copy. Raises OSError if it meets a change."""
        with contextlib.suppress(BlockingIOError):
            while events := os.read(self.inotify, 4096):
                while events:
                    watch, _, _, length = EVENT.unpack_from(events)
                    self.listings.pop(watch, None)
                    events = events[EVENT.size + length:]
        return self.subtree(self.top, self.watch(self.top))

    def subtree(self, directory: Path, watch: int) -> dict:
        if watch not in self.listings:
            listing = {path.name: self.watch(path) if path.is_dir()
                       else (path.stat().st_mode, path.read_bytes()[:20]) for path in directory.iterdir()}
            if self.watch(directory) != watch:
                raise OSError(f"{directory} has been replaced")
            self.listings[watch] = listing
        return {name: self.subtree(directory / name, entry) if isinstance(entry, int) else entry
                for name, entry in self.listings[watch].items()}
