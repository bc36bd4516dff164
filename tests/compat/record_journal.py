#!/usr/bin/env python3
"""Records the fixture of store format 4: two local-first machines with unmerged journals.

    record_journal.py BIN_DIRECTORY

Needs root. A format is recorded once; never record it again to make a test pass."""

import json
import os
import sys

import fixtures
import harness
from harness import binary, run, wait_for
from record_release import diverge, save


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    harness.BIN = os.path.abspath(sys.argv[1])
    harness.prepare()
    os.makedirs(fixtures.FORMAT_4)
    with fixtures.machines(2) as cluster:
        left = fixtures.listening_mount(cluster, 1, "-o", "local_first,trash=7")
        right = fixtures.listening_mount(cluster, 2, "-o", "local_first", "--join", cluster.addresses[1])

        def journal(mount):
            return json.loads(run([binary("kvfs"), "sync", mount.path, "--json"], check=False).stdout)

        def wait_until_apart():
            for mount in (left, right):
                wait_for("the cut", lambda mount=mount: not journal(mount)["peers"][0]["is_reachable"], 60)

        wait_for("machine 2 to keep everything", lambda: journal(right)["mode"] == "local", 60)
        state = diverge(cluster, left, right, wait_until_apart)
        save(fixtures.FORMAT_4, "journals", cluster.base, ["node1", "node2"], state)


if __name__ == "__main__":
    main()
