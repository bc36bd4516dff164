"""Random work that every machine does while all are apart, and what must hold once they have met.

A workload has one directory. It knows kvfs only through the mounts and the commands."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import random
import shutil
import time
import weakref
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import saving
import sqlite_files
from joined_machines import eventually
from model_features import FeaturedMachines, Features
from watched_tree import WatchedTree

CHANGES = ("mkdir", "create", "create", "overwrite", "unlink", "save", "chmod", "link", "rename",
           "move_tree", "remove_tree")


class Workload:
    @staticmethod
    def works_with(features: Features) -> bool:
        return True

    def __init__(self, machines: FeaturedMachines, seed: int) -> None:
        self.machines = machines
        self.directory = f"{seed}-{type(self).__name__}"
        self.random = random.Random(self.directory)
        self.history: list[str] = []
        self.serial = itertools.count()
        self.top(1).mkdir()
        self.prepare()

    @property
    def features(self) -> Features:
        return self.machines.features

    def top(self, machine: int) -> Path:
        return self.machines.path(machine, self.directory)

    def label(self, machine: int) -> str:
        return f"m{machine}n{next(self.serial)}"

    def take_turns(self, steps: int) -> list[int]:
        """Returns each machine `steps` times, in random order."""
        turns = self.machines.all * steps
        self.random.shuffle(turns)
        return turns

    def prepare(self) -> None:
        """Creates the common starting point on machine 1."""
        raise NotImplementedError

    def keep_offline(self) -> None:
        """Makes the thin machines keep what `work` reads."""
        for machine in self.features.thin:
            self.machines.shell(machine, self.directory, "kvfs pin .")

    def unpin(self) -> None:
        for machine in self.features.thin:
            self.machines.shell(machine, self.directory, "kvfs unpin .")

    def work(self) -> None:
        """Changes the directory on all machines, which are apart."""
        raise NotImplementedError

    def check_among(self, machines: list[int]) -> None:
        """Checks what must hold once these have met, while the others are off."""

    def check_fetched(self) -> None:
        """Checks that the thin machines have fetched what `kvfs sync` does not wait for."""

    def check_offline(self, machine: int) -> None:
        """Checks that a thin machine, which is offline after the merge, has what it keeps."""
        for directory, _, names in os.walk(self.top(machine)):
            for name in names:
                with contextlib.suppress(FileNotFoundError):  # the last steps of the merge may rename it
                    Path(directory, name).read_bytes()

    def watch(self) -> None:
        """Checks what must hold during the merge."""

    def finish(self) -> None:
        """Does what a user does after the merge."""

    def check(self) -> None:
        """Checks the result. It changes nothing, so it can be repeated."""
        raise NotImplementedError


class Files(Workload):
    """Each content is written once and starts with its label, so it can be traced under any name."""

    STEPS = 25
    # A scan is not atomic, and the kernel caches names for a second.
    MOST_MISSES, MOST_MISSING_SECONDS = 3, 1.5

    @staticmethod
    def content(label: str) -> bytes:
        source = random.Random(label)
        return label.encode() + b"\0" + source.randbytes(source.choice((10, 10, 10, 2_000, 20_000, 200_000)))

    def entries(self, machine: int) -> tuple[list[Path], list[Path]]:
        """Returns the directories, of which the first is the top, and the files."""
        walk = [(Path(directory), names) for directory, _, names in os.walk(self.top(machine))]
        return sorted(path for path, _ in walk), sorted(path / name for path, names in walk for name in names)

    def labels(self, machine: int, is_merging: bool = False) -> set[str]:
        """Returns the labels of all files. During a merge, skips files that cannot be read."""
        found = set()
        for path in self.entries(machine)[1]:
            with contextlib.suppress(*((OSError,) if is_merging else ())):
                data = path.read_bytes()
                if is_merging and not data:  # its writer showed it so too, between open and write
                    continue
                label = data[:20].partition(b"\0")[0].decode(errors="replace")
                assert data == self.content(label), (
                    f"{path} is no version that was written: {len(data)} bytes, from {data[:20]!r}")
                found.add(label)
        return found

    def prepare(self) -> None:
        self.last_written: dict[tuple[int, int], str] = {}  # by machine and inode
        self.touched: set[tuple[int, int]] = set()
        for operation in ["mkdir"] * 4 + ["create"] * 10:
            self.attempt(1, operation)

    def attempt(self, machine: int, operation: str) -> bool:
        """Applies an operation to random paths. Returns False if it does not apply to them."""
        directories, files = self.entries(machine)
        on_tree = operation in ("mkdir", "move_tree", "remove_tree")
        # Few names, so that the machines collide; "c" can be a file or a directory.
        target = self.random.choice(directories) / self.random.choice("cde" if on_tree else "abc")
        sources = [target] if operation in ("mkdir", "create") else directories[1:] if on_tree else files
        if not sources:
            return False
        source, label = self.random.choice(sources), self.label(machine)
        if operation in ("mkdir", "create", "link", "move_tree") and target.exists():
            return False
        if operation in ("rename", "move_tree") and (target.is_dir() or source in target.parents):
            return False

        def write(path: Path = source) -> Path:
            path.write_bytes(self.content(label))
            self.last_written[machine, path.stat().st_ino] = label
            return path

        paths = (source, target) if operation in ("rename", "link", "move_tree") else (source,)
        names = " ".join(str(path.relative_to(self.top(machine))) for path in paths)
        self.history.append(f"{label} {operation} {names}")
        if operation in ("chmod", "link", "rename"):
            self.touched.add((machine, source.stat().st_ino))
        {
            "mkdir": source.mkdir, "create": write, "overwrite": write,
            "read": source.read_bytes, "unlink": source.unlink,
            "save": lambda: write(source.with_name("temporary")).replace(source),
            "chmod": lambda: source.chmod(self.random.choice((0o600, 0o644, 0o755))),
            "link": lambda: os.link(source, target),
            "rename": lambda: source.replace(target),
            "move_tree": lambda: source.replace(target),
            "remove_tree": lambda: shutil.rmtree(source),
        }[operation]()
        return True

    def work(self) -> None:
        weights = {"mkdir": 4, "create": 9, "overwrite": 4, "read": 2, "unlink": 2, "save": 3, "chmod": 1,
                   "link": 1, "rename": 3, "move_tree": 3, "remove_tree": 1}
        self.common = self.labels(1)
        for machine in self.take_turns(self.STEPS):
            while not self.attempt(machine, *self.random.choices(list(weights), list(weights.values()))):
                pass
        self.held = {machine: self.labels(machine) for machine in self.machines.all}

    def watch(self) -> None:
        for machine, held in self.held.items():
            missing, misses, began = held - self.common, 0, time.monotonic()
            while missing := missing - self.labels(machine, is_merging=True):
                misses += 1
                assert misses <= self.MOST_MISSES or time.monotonic() - began < self.MOST_MISSING_SECONDS, (
                    f"during the merge, machine {machine} cannot reach its own {sorted(missing)}")
                time.sleep(0.05)

    def check(self) -> None:
        found, anywhere = self.labels(1), set.union(*self.held.values())
        lost = ((anywhere - self.common) | set.intersection(*self.held.values())) - found
        assert not lost, f"no machine removed {sorted(lost)}, but they are gone"
        # Another machine's chmod or rename outweighs a deletion, and the write before that applies too.
        anywhere |= {label for (writer, inode), label in self.last_written.items()
                     if any((other, inode) in self.touched for other in self.held if other != writer)}
        assert found <= anywhere, f"every machine removed {sorted(found - anywhere)}, but they are back"


class Rewound(Files):
    """The first machine changes a tree, and the last one rewinds it."""

    @staticmethod
    def works_with(features: Features) -> bool:
        return features.history

    def work(self) -> None:
        time.sleep(1)  # a pause, in which history takes a moment
        self.then, self.model = time.time(), harness.describe_tree(self.top(1), times=False)
        for _ in range(2 * self.STEPS):
            self.attempt(1, self.random.choice(CHANGES))

    def watch(self) -> None:
        pass

    def finish(self) -> None:
        first = json.loads(self.machines.shell(1, "", "kvfs machines . --json"))["nodes"][0]["name"]
        command = f"kvfs rewind . --at @{self.then:.6f} --as {first}"
        eventually(lambda: self.machines.shell(self.machines.all[-1], self.directory,
                                               f"{command} --dry-run"))  # until the first machine answers
        self.machines.shell(self.machines.all[-1], self.directory, command)

    def check(self) -> None:
        tree = harness.describe_tree(self.top(1), times=False)
        differ = [path for path in tree.keys() | self.model.keys() if tree.get(path) != self.model.get(path)]
        assert not differ, f"the rewound tree differs from the model in {differ}"


class Watched(Files):
    """The last machine follows the work of the others by inotify."""

    @staticmethod
    def works_with(features: Features) -> bool:
        return features.events

    def work(self) -> None:
        *writers, reader = self.machines.all
        self.watcher = WatchedTree(self.top(reader))
        weakref.finalize(self, self.watcher.close)
        self.watcher.tree()
        for _ in range(2 * self.STEPS):
            self.attempt(self.random.choice(writers), self.random.choice(CHANGES))

    def watch(self) -> None:
        with contextlib.suppress(OSError):
            self.watcher.tree()

    def finish(self) -> None:
        pass

    def check(self) -> None:
        followed = self.watcher.tree()
        with contextlib.closing(WatchedTree(self.top(1))) as fresh:
            assert followed == fresh.tree(), f"the watcher has {followed}, not {fresh.tree()}"


class Saved(Workload):
    """Each document has one author, who saves it in every common way and sometimes renames it.

    The thin machines pin or cache the documents. The ignore list gets a pattern for them after they were
    shared, and has patterns for the temporary files and for each machine's build results."""

    SIZES = (100, 3_000, 20_000, 300_000)  # a file of up to 4 KiB is stored with its name

    def content(self, machine: int) -> bytes:
        return self.label(machine).encode() + self.random.randbytes(self.random.choice(self.SIZES))

    def build_result(self, machine: int) -> Path:
        return self.machines.path(machine, f"{self.directory}-beside", "build", "result")

    def prepare(self) -> None:
        authors = self.machines.all * 3
        self.documents = {f"{number}.doc": (author, self.content(1)) for number, author in enumerate(authors)}
        for name, (_, data) in self.documents.items():
            (self.top(1) / name).write_bytes(data)
        self.build_result(1).parents[1].mkdir()

    def keep_offline(self) -> None:
        if self.features.ignore_list:
            with self.machines.path(1, ".kvfsignore").open("a") as patterns:
                patterns.write("*.doc\n")
        for machine in self.features.thin:
            self.machines.shell(machine, self.directory, 'for name in *; do kvfs pin "$name"; done'
                                if self.features.pins else "cat * > /dev/null")

    def unpin(self) -> None:
        for machine in self.features.thin if self.features.pins else ():
            self.machines.shell(machine, self.directory, 'for name in *; do kvfs unpin "$name"; done')

    def work(self) -> None:
        for machine in self.machines.all:
            self.check_offline(machine)
        for name, (author, _) in list(self.documents.items()):
            for _ in range(self.random.randint(1, 2)):
                # A rename to a name that the list matches would make the document local.
                if self.random.random() < 0.25:
                    old, name = name, f"{self.label(author)}.txt"
                    self.history.append(f"machine {author} renames {old} to {name}")
                    (self.top(author) / old).rename(self.top(author) / name)
                    del self.documents[old]
                save, data = self.random.choice(saving.WAYS), self.content(author)
                self.history.append(f"machine {author} saves {len(data)} bytes as {name} {save.__name__}")
                save(self.top(author) / name, data)
                self.documents[name] = author, data
        for machine in self.machines.all if self.features.ignore_list else ():
            self.build_result(machine).parent.mkdir(exist_ok=True)
            self.build_result(machine).write_text(str(machine))

    def check_documents(self, machine: int, authors: list[int]) -> None:
        for name, (author, data) in self.documents.items():
            if author in authors:
                assert (self.top(machine) / name).read_bytes() == data, f"{name} differs on machine {machine}"

    def check_among(self, machines: list[int]) -> None:
        for machine in machines:
            self.check_documents(machine, machines)

    def check_fetched(self) -> None:
        for machine in () if self.features.pins else self.features.thin:
            for name in self.documents:
                cached = os.getxattr(self.top(machine) / name, "user.kvfs.cached")
                assert cached.startswith(b"all"), f"machine {machine} had {name}, and now has {cached!r}"

    def check_offline(self, machine: int) -> None:
        self.check_documents(machine, self.machines.all)

    def check(self) -> None:
        assert sorted(os.listdir(self.top(1))) == sorted(self.documents), os.listdir(self.top(1))
        self.check_among(self.machines.all)
        for machine in self.machines.all if self.features.ignore_list else ():
            assert self.build_result(machine).read_text() == str(machine), "a build result is shared"


class Git(Workload):
    """Every commit and stash must be listed after `resolve --git`, and the index must fit HEAD."""

    WRITES = ("commit {0}", "commit {0}", "git checkout -qb b{0}; commit {0}", "commit {0}; git tag t{0}",
              "echo {0} > {0}; git add {0}; git stash -qm {0} -- {0}")
    CHORES = ("true", "git status", "git gc -q", "git pack-refs --all")

    def shell(self, machine: int, script: str) -> str:
        return self.machines.shell(machine, self.directory, script)

    def prepare(self) -> None:
        self.shell(1, "repository")
        self.subjects = {"base"}

    def work(self) -> None:
        for machine in self.take_turns(2):
            label = self.label(machine)
            script = f"{self.random.choice(self.WRITES).format(label)}; {self.random.choice(self.CHORES)}"
            self.history.append(script)
            self.shell(machine, script)
            self.subjects.add(label)

    def finish(self) -> None:
        self.history.append(self.shell(self.random.choice(self.machines.all),
                                       "kvfs-admin conflicts resolve --git ."))

    def check(self) -> None:
        listed = self.shell(1, "git fsck --no-dangling; git diff --cached --name-status --exit-code; "
                               "git log --branches --format=%s; git stash list --format=%s")
        lost = self.subjects - {line.split(": ")[-1] for line in listed.splitlines()}
        assert not lost, f"the commits {sorted(lost)} are on no branch"


class Rollback(Workload):
    """Every version of a SQLite database must be sound, and every transaction in one of them."""

    JOURNAL_MODE = "delete"

    def prepare(self) -> None:
        sqlite_files.create(self.top(1) / "n.db", self.JOURNAL_MODE)
        self.committed: dict[str, int] = {}
        self.still_open = contextlib.ExitStack()

    def work(self) -> None:
        for machine in self.take_turns(2):
            label, count = self.label(machine), self.random.choice((1, 20, 200))
            stays_open = self.random.random() < 0.3 and not (self.features.restarts or self.features.off)
            self.history.append(f"{label} inserts {count} rows" + " and stays open" * stays_open)
            database = self.still_open.enter_context(sqlite_files.connect(self.top(machine) / "n.db"))
            sqlite_files.insert(database, label, count)
            self.committed[label] = count
            if not stays_open:
                database.close()

    def finish(self) -> None:
        self.still_open.close()

    def check(self) -> None:
        sqlite_files.check_rows_kept(self.top(1), self.committed)


class Wal(Rollback):
    JOURNAL_MODE = "wal"
