"""The ways in which programs save a file. Each function replaces the content of `path` by `data`."""

from __future__ import annotations

import mmap
from pathlib import Path


def in_place(path: Path, data: bytes) -> None:
    path.write_bytes(data)


def by_rename(path: Path, data: bytes) -> None:
    temporary = path.with_name(path.name + ".tmp")
    temporary.write_bytes(data)
    temporary.replace(path)


def by_unlink_and_create(path: Path, data: bytes) -> None:
    """As `git checkout` does."""
    path.unlink()
    path.write_bytes(data)


def by_moving_the_old_one_aside(path: Path, data: bytes) -> None:
    """As vim does."""
    backup = path.replace(path.with_name(path.name + "~"))
    path.write_bytes(data)
    backup.unlink()


def through_a_mapping(path: Path, data: bytes) -> None:
    with path.open("r+b") as file:
        file.truncate(len(data))
        with mmap.mmap(file.fileno(), len(data)) as mapping:
            mapping[:] = data


WAYS = (in_place, by_rename, by_unlink_and_create, by_moving_the_old_one_aside, through_a_mapping)
