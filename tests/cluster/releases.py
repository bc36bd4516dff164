#!/usr/bin/env python3
"""Builds the programs of earlier releases from the git history, for the tests that run them.

    releases.py DIRECTORY [VERSION...]

Puts them in DIRECTORY/VERSION, unless they are there already. Without a version it builds all, and
`previous` names the latest. The tests use them if KVFS_RELEASES names DIRECTORY."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
# As in doc/operations/upgrading.md.
COMMITS = {"0.1": "8a5aa48", "0.2": "c530179", "0.3": "b97be1e", "0.4": "04a81e07", "0.5": "7bb5ec22",
           "0.6": "4a666acf"}
PREVIOUS = list(COMMITS)[-1]
# They were built with it, and take every warning for an error.
NEED_GCC_12 = ("0.1", "0.2", "0.3", "0.4", "0.5")
PROGRAMS = ("kvfs", "kvfsd", "kvfs-admin")


def programs_of(version: str) -> str:
    """Returns the directory of a release's programs, or skips the test."""
    directory = os.environ.get("KVFS_RELEASES")
    if not directory or not Path(directory, version).is_dir():
        raise unittest.SkipTest(f"needs the programs in $KVFS_RELEASES/{version}; see releases.py")
    return str(Path(directory, version).resolve())


def build(version: str, target: Path) -> None:
    with tempfile.TemporaryDirectory(dir=target.parent) as source:
        archive = subprocess.run(["git", "-C", SOURCE, "archive", COMMITS[version]], stdout=subprocess.PIPE,
                                 check=True).stdout
        subprocess.run(["tar", "-x"], input=archive, cwd=source, check=True)
        compiler = ["-DCMAKE_CXX_COMPILER=g++-12"] if version in NEED_GCC_12 else []
        # Without optimisation, which is quicker to compile.
        subprocess.run(["cmake", "--preset", "release", "-DCMAKE_CXX_FLAGS=-O0", *compiler], cwd=source,
                       check=True)
        subprocess.run(["cmake", "--build", "build/release", f"-j{len(os.sched_getaffinity(0))}",
                        "--target", *PROGRAMS], cwd=source, check=True)
        shutil.move(Path(source, "build/release/bin"), target)


def main() -> None:
    versions = [PREVIOUS if word == "previous" else word for word in sys.argv[2:]] or list(COMMITS)
    if len(sys.argv) < 2 or sys.argv[1].startswith("-") or not set(versions) <= COMMITS.keys():
        sys.exit(__doc__)
    directory = Path(sys.argv[1]).resolve()
    directory.mkdir(parents=True, exist_ok=True)
    for version in versions:
        if not (directory / version).is_dir():
            build(version, directory / version)


if __name__ == "__main__":
    main()
