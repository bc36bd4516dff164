"""SQLite databases with one table of labelled rows, for tests of conflicts."""

from __future__ import annotations

import collections
import contextlib
import shutil
import sqlite3
import tempfile
from pathlib import Path


def connect(path: Path) -> contextlib.closing[sqlite3.Connection]:
    return contextlib.closing(
        sqlite3.connect(path, timeout=60, isolation_level=None, check_same_thread=False))


def create(path: Path, journal_mode: str) -> None:
    """Copies an empty database to `path`, so that no machine has to wait for a lock's lease there."""
    with tempfile.TemporaryDirectory() as scratch:
        with connect(Path(scratch, "db")) as database:
            database.executescript(f"pragma journal_mode={journal_mode}; create table t(label, filler)")
        shutil.copyfile(Path(scratch, "db"), path)


def insert(database: sqlite3.Connection, label: str, count: int) -> None:
    """Commits `count` rows in one transaction."""
    database.execute("insert into t values " + ",".join(["(:label, randomblob(200))"] * count),
                     {"label": label})


def copy_with_journal(source: Path, target: Path) -> None:
    shutil.copyfile(source, target)
    for suffix in ("-wal", "-journal"):
        if Path(f"{source}{suffix}").exists():
            shutil.copyfile(f"{source}{suffix}", f"{target}{suffix}")


def rows(path: Path) -> collections.Counter[str]:
    """Checks a database's integrity and counts its rows by label, without changing its files."""
    with tempfile.TemporaryDirectory() as scratch:
        copy_with_journal(path, Path(scratch, "db"))
        try:
            with connect(Path(scratch, "db")) as database:
                verdict = database.execute("pragma integrity_check").fetchall()
                assert verdict == [("ok",)], f"{path.name} is corrupt: {str(verdict)[:200]}"
                return collections.Counter(label for label, in database.execute("select label from t"))
        except sqlite3.DatabaseError as error:
            raise AssertionError(f"{path.name} is corrupt: {error}") from None


def check_rows_kept(directory: Path, committed: dict[str, int]) -> None:
    """Checks that every *.db is sound, and that each transaction is whole in one of them."""
    versions = [rows(path) for path in directory.glob("*.db")]
    lost = [label for label, count in committed.items() if all(found[label] != count for found in versions)]
    assert not lost, f"the rows {lost} are in none of {sorted(path.name for path in directory.iterdir())}"
