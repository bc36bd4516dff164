"""Finds the source files below the current directory, without git: a source archive has no history."""

import enum
import os
import re
from collections.abc import Iterator
from pathlib import Path

OLD_FILES = Path("packaging/linters/old_files.txt")


class Language(enum.Enum):
    CPP = enum.auto()
    JAVASCRIPT = enum.auto()
    PYTHON = enum.auto()
    SHELL = enum.auto()


SUFFIXES = {".cc": Language.CPP, ".h": Language.CPP, ".js": Language.JAVASCRIPT,
            ".py": Language.PYTHON, ".sh": Language.SHELL}


def walk() -> Iterator[Path]:
    """Yields every regular file outside of build directories and the state of tools."""
    for folder, subfolders, names in os.walk("."):
        if folder != "." and ("CMakeCache.txt" in names or "pyvenv.cfg" in names):
            subfolders.clear()
            continue
        if folder == ".":
            subfolders[:] = set(subfolders) - {"build", ".git", ".cache"}
        subfolders.sort()
        paths = (Path(folder, name) for name in sorted(names))
        yield from (path for path in paths if path.is_file() and not path.is_symlink())


def language_of(path: Path) -> Language | None:
    if path.suffix in SUFFIXES:
        return SUFFIXES[path.suffix]
    with path.open("rb") as file:
        first_line = file.readline(100)
    if re.match(rb"#!.*\bpython3?\b", first_line):
        return Language.PYTHON
    if re.match(rb"#!.*\b(ba|da)?sh\b", first_line):
        return Language.SHELL
    return None


def find_all() -> dict[str, Language]:
    return {str(path): language for path in walk() if (language := language_of(path))}


def read_old_files() -> dict[str, int]:
    """Returns the files that are exempt, each with its line in the list."""
    lines = enumerate(OLD_FILES.read_text().splitlines(), start=1)
    return {line: number for number, line in lines if line and not line.startswith("#")}


def is_test(file: str) -> bool:
    name = os.path.basename(file)
    return file.startswith("tests/") or name.startswith("test_") or "_test" in name
