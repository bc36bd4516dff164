"""Kills a local-first machine while its store has both an unsealed burst and held files."""

from __future__ import annotations

import contextlib
import hashlib
import os
import random
import re
import signal
from pathlib import Path

import harness

# Keys of the journal begin with 0x03 and a letter (doc/formats/journal.md).
BURST, HELD = b"\x03o", b"\x03H"
ENTRY = re.compile(r'^  "([0-9a-f]+)" @ \d+ (\w+)', re.MULTILINE)


def kill_in_burst_and_hold(mount: harness.Mount) -> dict[str, str]:
    """Returns the SHA-256 of each file whose content was committed. The file `overwritten` must exist."""
    held = {"new and open": b"chunks of a held file\n" * 15000, "overwritten": b"half of a save\n" * 500}
    closed = {f"closed {number}": random.Random(number).randbytes(300 * number) for number in range(20)}
    daemons = harness.kvfs_pids(mount.data)
    # Closing a file of a dead mount fails.
    with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
        for name, content in held.items():
            file = stack.enter_context(open(Path(mount.path, name), "wb", buffering=0))
            file.write(content)
            os.close(os.dup(file.fileno()))  # commits the content; fsync would end the hold
        harness.wait_for("the seal", lambda: count_keys(mount.data, HELD) == len(held))
        for name, content in closed.items():
            Path(mount.path, name).write_bytes(content)
        for pid in daemons:  # at once, since a pause would seal the burst
            os.kill(pid, signal.SIGKILL)
    mount.kill()
    assert count_keys(mount.data, HELD) >= len(held), "the files were not held"
    assert count_keys(mount.data, BURST) > 0, "the kill was late; record the release again"
    return {name: hashlib.sha256(content).hexdigest() for name, content in (held | closed).items()}


def count_keys(data: str, prefix: bytes) -> int:
    """Counts in the store's write-ahead logs, which have all that a short run has written."""
    keys = set()
    for log in sorted(Path(data).glob("[0-9]*.log")):
        dump = harness.run([harness.binary("kvfs-admin"), "engine", "dump", log], check=False).stdout
        for key, kind in ENTRY.findall(dump):
            if kind == "delete":
                keys.discard(bytes.fromhex(key))
            else:
                keys.add(bytes.fromhex(key))
    return sum(key.startswith(prefix) for key in keys)
