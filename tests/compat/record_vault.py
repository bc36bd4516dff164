#!/usr/bin/env python3
"""Records a vault of the present format, which test_vault_format.py recovers.

    KVFS_BIN=BIN_DIRECTORY record_vault.py NAME

Needs root. A format is recorded once; never record it again to make a test pass."""

import hashlib
import json
import sys
import tarfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster"))

from joined_machines import JoinedMachines  # noqa: E402

FORMATS = Path(__file__).resolve().parent / "formats"


def digests(top):
    return {str(path.relative_to(top)): hashlib.sha256(path.read_bytes()).hexdigest()
            for path in sorted(top.rglob("*")) if path.is_file()}


def record(machines, fixture):
    """The vault has a checkpoint, batches of two machines, and the removal of its founder."""
    vault, phrase = machines.base / "vault", machines.base / "phrase"
    machines.shell(1, "", "mkdir notes; echo first > notes/a; yes chunks | head -c 300K > large")
    for machine in (1, 2):
        machines.run(machine, "kvfs", "vault", "add", "--phrase-file", phrase, vault, machines.path(machine))
    machines.separate()
    machines.shell(1, "", "echo more >> large; kvfs sync")
    machines.shell(2, "", "kvfs remove --force 1; mv notes/a notes/b; kvfs sync")
    state = {"phrase": phrase.read_text().strip(), "files": digests(machines.path(2))}
    for machine in (1, 2):
        machines.run(machine, "kvfs", "umount", machines.path(machine))
    fixture.mkdir()
    (fixture / "vault.json").write_text(json.dumps(state, indent=1) + "\n")
    with tarfile.open(fixture / "vault.tar.xz", "w:xz") as archive:
        archive.add(vault, "vault")


if __name__ == "__main__":
    joined = JoinedMachines(2)
    try:
        record(joined, FORMATS / sys.argv[1])
    finally:
        joined.close()
