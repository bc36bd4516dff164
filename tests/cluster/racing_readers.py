#!/usr/bin/env python3
"""racing_readers.py write|read DIRECTORY ROUNDS: checks that a kernel's caches follow another machine.

Run `write` on one machine and `read` on another. In each round the writer passes through a few states
that both can compute, while the reader's threads keep looking up and listing all names. The reader must
come to see the last state without opening a file. It then confirms the round, through the filesystem.
"""

import contextlib
import os
import random
import shutil
import stat
import sys
import threading
import time

NAMES = [f"n{number}" for number in range(8)]
STATES_PER_ROUND = 3
PATIENCE_SECONDS = 120


def state(number):
    """Returns the kind, mode and size of each name that exists. A directory's size counts its files."""
    chance = random.Random(number)
    kinds = {name: chance.choice(["absent", "file", "file", "directory", "link"]) for name in NAMES}
    return {name: (kind, 0o777 if kind == "link" else chance.choice([0o700, 0o750, 0o755]),
                   chance.randrange(1, 4 if kind == "directory" else 200))
            for name, kind in kinds.items() if kind != "absent"}


def make(path, kind, mode, size):
    if kind == "link":
        os.symlink("x" * size, path)
        return
    if kind == "file":
        with open(path, "wb") as file:
            file.write(b"x" * size)
    else:
        os.makedirs(path, exist_ok=True)
        for child in os.listdir(path):
            os.unlink(f"{path}/{child}")
        for child in range(size):
            os.mknod(f"{path}/{child}")
    os.chmod(path, mode)


def change(tree, old, new, chance):
    for name in NAMES:
        path = f"{tree}/{name}"
        if name in old and name in new and old[name][0] == new[name][0] != "link" and chance.random() < 0.5:
            make(path, *new[name])  # in place
            continue
        if name in old and old[name][0] == "directory":
            os.rename(path, f"{tree}/gone")
            shutil.rmtree(f"{tree}/gone")
        elif name in old and (name not in new or new[name][0] == "directory"):
            os.unlink(path)
        if name in new:
            make(f"{tree}/new", *new[name])
            os.rename(f"{tree}/new", path)


def observe(tree):
    """Returns the listing and the state, as the kernel shows them."""
    seen = {}
    for name in [*NAMES, "new", "gone"]:
        with contextlib.suppress(FileNotFoundError):
            found = os.lstat(f"{tree}/{name}")
            kind = {stat.S_IFREG: "file", stat.S_IFDIR: "directory", stat.S_IFLNK: "link"}
            size = len(os.listdir(f"{tree}/{name}")) if stat.S_ISDIR(found.st_mode) else found.st_size
            seen[name] = (kind[stat.S_IFMT(found.st_mode)], stat.S_IMODE(found.st_mode), size)
    return sorted(os.listdir(tree)), seen


def await_value(what, look, expected):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            seen = look()
        except OSError as error:  # a name has changed in the middle of the look
            seen = error
        if seen == expected:
            return
        if time.monotonic() > deadline:
            sys.exit(f"{what}: expected\n{expected}\nbut the kernel still shows\n{seen}")
        time.sleep(0.002)


def write(top, rounds):
    os.mkdir(f"{top}/tree")
    chance, old = random.Random(0), {}
    for round_number in range(rounds):
        for step in range(STATES_PER_ROUND):
            new = state(round_number * STATES_PER_ROUND + step)
            change(f"{top}/tree", old, new, chance)
            old = new
        await_value(f"confirmation {round_number}", lambda: os.path.exists(f"{top}/seen{round_number}"), True)


def read(top, rounds):
    def keep_looking():
        while True:
            with contextlib.suppress(OSError):
                observe(f"{top}/tree")

    for _ in range(2):
        threading.Thread(target=keep_looking, daemon=True).start()
    for round_number in range(rounds):
        last = state((round_number + 1) * STATES_PER_ROUND - 1)
        await_value(f"round {round_number}", lambda: observe(f"{top}/tree"), (sorted(last), last))
        os.mknod(f"{top}/seen{round_number}")


if __name__ == "__main__":
    {"write": write, "read": read}[sys.argv[1]](sys.argv[2], int(sys.argv[3]))
