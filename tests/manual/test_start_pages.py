"""Runs the commands of the tutorials on real mounts, and checks the output they show.

A page's `console` blocks are run in order, as root:

    # COMMAND           on the only machine
    second# COMMAND     on that machine; `each#` means on all of them
    > MORE              a further line of the command

The lines after a command are its output. Spacing is ignored, a line `...` stands for any lines, and
VARYING lists what differs between runs. A token in the output stands for the real one in later
commands. The comments `<!-- test: disconnect NAME -->` and `<!-- test: reconnect -->` do to the
network what the text asks of the reader, and `<!-- test: quickstart -->` starts and mounts three nodes as
`packaging/quickstart --nodes 3` does, without installing anything.

Every machine has its own network namespace, host name, mount table, home directory and /var/lib, so default
directories and commands without a target reach nothing outside the test."""

from __future__ import annotations

import ctypes
import dataclasses
import os
import re
import subprocess
import sys
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster"))

import cluster_harness  # noqa: E402,F401 (it puts harness on the path)
import harness  # noqa: E402
import network  # noqa: E402

SOURCE = Path(harness.SOURCE)
MACHINES = ("first", "second", "third")
CLONE_NEWNS = 0x20000
MNT_DETACH = 2

TOKEN = r"kvfs1_\S+"
VARYING = (
    TOKEN,
    r"(?<=-)\d{8}T\d{6}Z-[0-9a-f]+",
    r"layout \d+(?: \([0-9a-f]{16}\))?",
    r"\d+ (?:items|references)",
    r"[\d.]+ MiB \(\d+ %\)",  # depends on the version of Snappy
    r"(?<=\.\d )\d+(?= -$)",  # a node's incarnation, which rises whenever it was too slow to answer
    r"\[[0-9a-f]{8}:\d+ after \{[^}]*\}\]",  # a vector clock
    r"(?<=^context: )[0-9a-f-]+",
)
# Commands that change nothing. They are repeated until the cluster has caught up with the page.
POLLED = re.compile(r"(cat|ls|head|kvfs machines|kvfs-admin (members|transfers|hints))\b[^>]*")
POLL_SECONDS = 60

# The directories, files and ports are those of packaging/quickstart.
QUICKSTART = """
cluster=/var/lib/kvfs-cluster
mkdir -p kvfs $cluster/node{1,2,3}
echo tutorial >$cluster/name
for n in 1 2 3; do
  setsid kvfsd --node-id $n --members 1=127.0.0.1:7101,2=127.0.0.1:7102,3=127.0.0.1:7103 \\
    --cluster tutorial --data $cluster/node$n >$cluster/node$n.log 2>&1 </dev/null &
  echo $! >$cluster/node$n.pid
  until grep -qs ' is ready on ' $cluster/node$n.log; do kill -0 $!; sleep 0.1; done
done
kvfs mount --peers 127.0.0.1:7101,127.0.0.1:7102,127.0.0.1:7103 --cluster tutorial kvfs
kvfs-admin wait-converged
"""
QUICKSTART_DOWN = """
kvfs umount kvfs || true
for pid in $(cat /var/lib/kvfs-cluster/node*.pid); do
  if grep -qs /var/lib/kvfs-cluster /proc/$pid/cmdline; then kill -KILL $pid; fi
done
"""


@dataclasses.dataclass
class Step:
    """A command with its output, or (without a machine) the words of a test comment."""

    where: str
    machine: str | None
    command: str
    output: list[str] = dataclasses.field(default_factory=list)


def steps_of(page: str) -> list[Step]:
    steps: list[Step] = []
    in_block = False
    for number, line in enumerate((SOURCE / page).read_text().splitlines(), 1):
        where = f"{page}:{number}"
        if line.startswith("```"):
            in_block = line == "```console"
        elif not in_block:
            if comment := re.fullmatch(r"<!-- test: (.*) -->", line):
                steps.append(Step(where, None, comment[1]))
        elif prompt := re.fullmatch(r"(\w*)# +(.*)", line):
            steps.append(Step(where, prompt[1] or MACHINES[0], prompt[2]))
        elif line.startswith("> "):
            steps[-1].command += "\n" + line[2:]
        else:
            steps[-1].output.append(line)
    return steps


def normalized(lines: list[str]) -> list[str]:
    """Returns the lines that are not blank, with single spaces and `*` for what varies."""
    return [re.sub("|".join(VARYING), "*", " ".join(line.split())) for line in lines if line.strip()]


def matches(shown: list[str], output: str) -> bool:
    pattern = "".join(r"(?:.*\n)*" if line == "..." else re.escape(line) + "\n"
                      for line in normalized(shown))
    return bool(re.fullmatch(pattern, "".join(line + "\n" for line in normalized(output.splitlines()))))


def leave_the_mount_namespace() -> None:
    """Gives this process a private mount table without the mounts of other tests."""
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.unshare(CLONE_NEWNS) != 0:
        reason = f"no mount namespaces here: {os.strerror(ctypes.get_errno())}"
        if os.environ.get("CI") == "true":
            raise AssertionError(f"{reason}, and CI=true allows no skipping")
        raise unittest.SkipTest(reason)
    harness.run(["mount", "--make-rprivate", "/"])
    # Our copy of another test's mount would keep its daemon or its loop device in use.
    foreign = (os.path.join(harness.TMP, harness.PREFIX), "/run/netns/")
    for _, path, kind in reversed(harness.mounts()):
        if kind == "fuse.kvfs" or path.startswith(foreign):
            libc.umount2(os.fsencode(path), MNT_DETACH)  # fails if its owner has removed it
    if any(kind == "fuse.kvfs" for _, _, kind in harness.mounts()):
        raise AssertionError("a kvfs mount from outside the test is still visible")
    os.makedirs("/run/netns", exist_ok=True)
    harness.run(["mount", "-t", "tmpfs", "netns", "/run/netns"])


class PageNetwork(network.Network):
    """A network with the addresses that the pages use."""

    def address(self, machine: int) -> str:
        return f"192.168.1.{10 + machine}"


class Machine:
    """Runs commands in the namespaces of one machine, which an idle process keeps alive."""

    def __init__(self, directory: Path, on_network: list[str]) -> None:
        self._directory = directory
        self._home = directory / "home"
        for name in ("home", "bin", "lib"):
            (directory / name).mkdir(parents=True)
        script = ('hostname "$2" && mount --bind "$1" bin && mount --bind lib /var/lib && '
                  'echo ready && exec cat')
        self._holder = subprocess.Popen(
            [*on_network, "unshare", "--mount", "--uts", "sh", "-c", script, "sh",
             os.path.abspath(harness.BIN), directory.name],
            cwd=directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        if self._holder.stdout.readline() != "ready\n":
            raise AssertionError(f"cannot set up the namespaces of {directory}")

    def run(self, command: str) -> tuple[int, str]:
        """Returns the exit code, and the output as it would be with /root as the home directory."""
        environment = {"HOME": str(self._home), "LC_ALL": "C",
                       "PATH": f"{self._directory}/bin:{os.environ['PATH']}"}
        done = harness.run(["nsenter", f"--target={self._holder.pid}", "--mount", "--net", "--uts",
                            "bash", "-o", "pipefail", "-ec", f"cd\n{command}"],
                           check=False, timeout=120, env=environment, stdin=subprocess.DEVNULL)
        return done.returncode, done.stdout.replace(str(self._home), "/root")

    def close(self) -> None:
        self._holder.communicate()


class StartPages(unittest.TestCase):
    def follow(self, page: str, names: tuple[str, ...]) -> None:
        steps = steps_of(page)
        self.assertTrue(steps, f"{page} has no commands")
        leave_the_mount_namespace()
        base = harness.make_base()
        self.addCleanup(harness.tear_down, base)
        links = PageNetwork(len(names))
        self.addCleanup(links.close)
        machines = {}
        for number, name in enumerate(names, 1):
            machines[name] = Machine(Path(base, name), links.on(number))
            self.addCleanup(machines[name].close)
        real_tokens: dict[str, str] = {}
        for step in steps:
            if step.machine:
                for name in names if step.machine == "each" else [step.machine]:
                    self.run_step(step, machines[name], real_tokens)
            elif step.command == "quickstart":
                self.addCleanup(machines[names[0]].run, QUICKSTART_DOWN)
                code, output = machines[names[0]].run(QUICKSTART)
                self.assertEqual(code, 0, output)
            elif step.command == "reconnect":
                links.heal()
            else:
                away = names.index(step.command.removeprefix("disconnect ")) + 1
                links.partition([away], [other for other in links.machines if other != away])

    def run_step(self, step: Step, machine: Machine, real_tokens: dict[str, str]) -> None:
        command = re.sub(TOKEN, lambda token: real_tokens[token[0]], step.command)
        shown = "\n".join(step.output)
        began = time.monotonic()
        patience = POLL_SECONDS if POLLED.fullmatch(command) else 0
        while True:
            code, output = machine.run(command)
            if code == 0 and matches(step.output, output):
                break
            if time.monotonic() - began >= patience:
                self.fail(f"{step.where}: `{command}` exited with {code} and printed\n{output}\n"
                          f"The page shows\n{shown}")
            time.sleep(0.1)
        real_tokens.update(zip(re.findall(TOKEN, shown), re.findall(TOKEN, output)))
        harness.log(f"{step.machine}# {command}  ({time.monotonic() - began:.1f} s)\n{output}".rstrip())

    def test_one_machine(self) -> None:
        self.follow("doc/guides/mounting.md", MACHINES[:1])

    def test_several_machines(self) -> None:
        self.follow("doc/guides/machines.md", MACHINES)

    def test_your_folder(self) -> None:
        self.follow("doc/start/your-folder.md", MACHINES[:2])

    def test_key_value_store(self) -> None:
        self.follow("doc/operations/key-value-store.md", MACHINES[:1])

    def test_other_devices(self) -> None:
        self.follow("doc/guides/other-devices.md", MACHINES[:2])

    def test_readme_transcript_is_an_excerpt_of_your_folder(self) -> None:
        page = iter(steps_of("doc/start/your-folder.md"))
        excerpt = steps_of("README.md")
        self.assertTrue(excerpt, "README.md has no transcript")
        for step in excerpt:
            self.assertTrue(any((other.machine, other.command) == (step.machine, step.command)
                                and matches(step.output, "\n".join(other.output)) for other in page),
                            f"{step.where}: this step is not on the page, or not in this order")


if __name__ == "__main__":
    harness.main()
