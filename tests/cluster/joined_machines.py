"""Machines in network namespaces that are set up as a user does it, by `kvfs invite` and `kvfs join`."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import threading
import time
from pathlib import Path
from typing import Callable, Container, Iterator, Sequence

import cluster_harness
import harness
import network
import private_machine

ENVIRONMENT = {
    "PATH": f"{os.path.abspath(harness.BIN)}:{os.environ['PATH']}",
    "GIT_CONFIG_GLOBAL": "/dev/null", "GIT_CONFIG_NOSYSTEM": "1", "GIT_TEMPLATE_DIR": "",
    "GIT_AUTHOR_NAME": "Test", "GIT_AUTHOR_EMAIL": "test@example.org",
    "GIT_COMMITTER_NAME": "Test", "GIT_COMMITTER_EMAIL": "test@example.org",
}
# `commit NAME` commits a new file of that name, with that subject. `repository` starts one.
SHELL_FUNCTIONS = """
commit() { echo "$1" > "$1"; git add "$1"; git commit -qm "$1"; }
repository() { git init -qb main; commit base; }
"""


def eventually(check: Callable[[], object], seconds: float = 60) -> None:
    """Repeats `check` until it passes. After the deadline, raises its latest error."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            check()
            return
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
        time.sleep(0.2)


class JoinedMachines:
    """Machines 1..count with local-first mounts. Create it before starting any thread."""

    environment = ENVIRONMENT

    def __init__(self, count: int, make_network: Callable[[int], network.Network] = network.Network,
                 thin: Container[int] = (), options: Sequence[str] = ()) -> None:
        private_machine.enter()
        self.network = make_network(count)
        self.all = list(self.network.machines)
        self.base = Path(cluster_harness.make_base())
        for machine in self.all:
            self.path(machine).mkdir(parents=True)
        self.mount(1)
        for machine in self.all[1:]:
            self.join(machine, *options, *(["--cache=32M"] if machine in thin else []))
        if options:  # some need a local-first mount, which machine 1 has only since it invited
            with open(self.data(1) / "mount.conf", "a") as remembered:
                remembered.writelines(f"{word}\n" for word in options if word != "-o")
            self.remount(1)
        if count > 1:
            self.converge()

    def join(self, machine: int, *words: str, inviter: int = 1) -> str:
        token = self.run(inviter, "kvfs", "invite", self.path(inviter)).stdout.strip()
        return self.run(machine, "kvfs", "join", token, self.path(machine), "--data", self.data(machine),
                        *words).stdout

    def close(self) -> None:
        harness.tear_down(str(self.base))
        self.network.close()

    def path(self, machine: int, *names: str) -> Path:
        return self.base.joinpath(f"m{machine}", "kvfs", *names)

    def data(self, machine: int) -> Path:
        return self.base / f"m{machine}" / "data"

    def run(self, machine: int, *command: str | Path, code: int | None = 0) -> subprocess.CompletedProcess:
        """Runs a program on a machine, and checks its exit code unless `code` is None."""
        done = harness.run([*self.network.on(machine), *command], check=False, cwd="/",
                           stderr=subprocess.PIPE, env={**os.environ, **self.environment})
        assert code in (None, done.returncode), (
            f"exit {done.returncode} on machine {machine}: {command}\n{done.stdout}{done.stderr}")
        return done

    def shell(self, machine: int, directory: str, script: str, code: int | None = 0) -> str:
        """Runs `sh -e` in a directory of the mount, with the machine's number in $M. Returns all output."""
        done = self.run(machine, "env", "-C", self.path(machine, directory), f"M={machine}",
                        "sh", "-ec", SHELL_FUNCTIONS + script, code=code)
        return done.stdout + done.stderr

    def mount(self, machine: int) -> None:
        self.run(machine, "kvfs", "mount", "--data", self.data(machine), self.path(machine))

    def remount(self, machine: int, *words: str) -> None:
        self.run(machine, "kvfs", "mount", "--replace", "--data", self.data(machine), self.path(machine),
                 *words)

    def kill_in_burst(self, machine: int) -> dict[str, bytes]:
        """Kills the daemon while a program writes without a pause. Returns the files that it has closed."""
        closed: dict[str, bytes] = {}

        def write() -> None:
            with contextlib.suppress(OSError):
                while True:
                    name, content = f"burst{len(closed)}", os.urandom(100)
                    self.path(machine, name).write_bytes(content)
                    closed[name] = content

        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        harness.wait_for("some files", lambda: len(closed) >= 20)
        harness.wait_for("the daemon to end", lambda: not harness.kill_all(str(self.data(machine))))
        writer.join()
        harness.run(["umount", "--lazy", self.path(machine)], check=False)
        return closed

    def kill_in_hold(self, machine: int, name: str) -> bytes:
        """Kills the daemon while a new file is open. Returns the bytes that it has committed."""
        content = os.urandom(300_000)
        with contextlib.suppress(OSError), self.path(machine, name).open("wb", buffering=0) as file:
            file.write(content)
            os.close(os.dup(file.fileno()))
            time.sleep(0.3)  # for the seal
            harness.wait_for("the daemon to end", lambda: not harness.kill_all(str(self.data(machine))))
        harness.run(["umount", "--lazy", self.path(machine)], check=False)
        return content

    def conflicts(self, machine: int, directory: str = "") -> list[dict]:
        return json.loads(self.shell(machine, directory, "kvfs-admin conflicts list . --json"))["conflicts"]

    def separate(self) -> None:
        """Cuts all links, and returns when every machine has noticed."""
        def check_alone(machine: int) -> None:
            done = self.run(machine, "kvfs", "sync", self.path(machine), "--json", "--timeout=0.01",
                            code=None)
            assert not any(peer["is_reachable"] for peer in json.loads(done.stdout)["peers"]), done.stdout

        self.network.partition(*([machine] for machine in self.all))
        for machine in self.all:
            eventually(lambda: check_alone(machine))

    def converge(self, seconds: int = 120) -> None:
        """Restores all links, and returns when all changes have been exchanged and merged."""
        def sync() -> None:
            for machine in self.all:
                self.run(machine, "kvfs", "sync", self.path(machine))

        self.network.heal()
        eventually(sync, seconds)
        self.run(1, "kvfs-admin", "wait-converged", "--data", self.data(1), f"--timeout={seconds}")
        eventually(sync, seconds)

    @contextlib.contextmanager
    def apart(self) -> Iterator[None]:
        self.converge()
        self.separate()
        yield
        self.converge()

    def check_one_tree(self, directory: str = "") -> None:
        first, *others = (harness.describe_tree(self.path(machine, directory), times=False)
                          for machine in self.all)
        for machine, tree in enumerate(others, 2):
            differ = sorted(path for path in first.keys() | tree.keys() if first.get(path) != tree.get(path))
            assert not differ, f"machines 1 and {machine} differ in {differ[:5]}"
