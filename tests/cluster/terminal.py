"""Runs a command of a joined machine on a pseudo-terminal, as a person does."""

from __future__ import annotations

import os
import pty
import select
import subprocess
import time
from pathlib import Path

from joined_machines import JoinedMachines


class Terminal:
    def __init__(self, machines: JoinedMachines, machine: int, *command: str | Path) -> None:
        self.keyboard, screen = pty.openpty()
        self.unread = ""
        self.process = subprocess.Popen([*machines.network.on(machine), *command], cwd="/", stdin=screen,
                                        stdout=screen, stderr=screen,
                                        env={**os.environ, **machines.environment, "NO_COLOR": "1"})
        os.close(screen)

    def __enter__(self) -> Terminal:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        os.close(self.keyboard)

    def read_until(self, prompt: str | None) -> str:
        """Returns the output up to and including `prompt`, or with None all that is left."""
        deadline = time.monotonic() + 60
        while prompt is None or prompt not in self.unread:
            assert select.select([self.keyboard], [], [], max(deadline - time.monotonic(), 0))[0], self.unread
            try:
                self.unread += os.fsdecode(os.read(self.keyboard, 4096)).replace("\r", "")
            except OSError:  # the command has ended
                assert prompt is None, self.unread
                return self.unread
        text, _, self.unread = self.unread.partition(prompt)
        return text + prompt

    def type(self, line: str) -> None:
        os.write(self.keyboard, f"{line}\n".encode())

    def finish(self) -> tuple[int, str]:
        text = self.read_until(None)
        return self.process.wait(60), text
