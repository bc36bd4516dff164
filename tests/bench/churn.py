#!/usr/bin/env python3
"""churn.py MOUNT DATA [--minutes N] [--live MIB] [--rate MIB_PER_SECOND]

Space amplification: makes, overwrites, appends to, renames and deletes files of random bytes in the
empty mount MOUNT, and prints for each minute the least and the most that its data directory DATA
held, as a multiple of what the files did. The files are left."""

import argparse
import contextlib
import itertools
import os
import pathlib
import random
import time

MIB = 1 << 20


class Files:
    def __init__(self, directory):
        self.names = (directory / str(number) for number in itertools.count())
        self.sizes = {}
        self.choose = random.Random(1)
        self.written = 0

    def live(self):
        return sum(self.sizes.values())

    def write(self, path, offset):
        """1 KiB to 4 MiB, every order of magnitude as often."""
        data = os.urandom(int(2 ** self.choose.uniform(10, 22)))
        with open(path, "r+b" if path in self.sizes else "wb") as file:
            file.seek(offset)
            file.write(data)
        self.sizes[path] = max(self.sizes.get(path, 0), offset + len(data))
        self.written += len(data)

    def make(self):
        self.write(next(self.names), 0)

    def change(self, most_bytes):
        path, dice = self.choose.choice(list(self.sizes)), self.choose.random()
        if self.live() > most_bytes:
            path.unlink()
            del self.sizes[path]
        elif dice < 0.4:
            self.make()
        elif dice < 0.7:
            self.write(path, self.choose.randrange(self.sizes[path]))
        elif dice < 0.9:
            self.write(path, self.sizes[path])
        else:
            self.sizes[path.rename(next(self.names))] = self.sizes.pop(path)


def disk_use(directory):
    total = 0
    for path in directory.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # compaction took it away meanwhile
            total += path.lstat().st_blocks * 512
    return total


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mount", type=pathlib.Path)
    parser.add_argument("data", type=pathlib.Path)
    parser.add_argument("--minutes", type=int, default=60)
    parser.add_argument("--live", type=int, default=1024)
    parser.add_argument("--rate", type=float, default=4)
    arguments = parser.parse_args()
    files = Files(arguments.mount)
    while files.live() < arguments.live * MIB:
        files.make()
    began, filled, ratios = time.monotonic(), files.written, []
    for second in range(1, 60 * arguments.minutes + 1):
        while files.written - filled < second * arguments.rate * MIB:
            files.change(arguments.live * MIB)
        ratios.append(disk_use(arguments.data) / files.live())
        if second % 60 == 0:
            print(f"minute {second // 60}: {min(ratios[-60:]):.2f} to {max(ratios[-60:]):.2f}", flush=True)
        time.sleep(max(0, began + second - time.monotonic()))
    print(f"at most {max(ratios):.2f}; {files.written / 1e9:.1f} GB written")


if __name__ == "__main__":
    main()
