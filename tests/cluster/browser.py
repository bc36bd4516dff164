"""Drives a headless Chromium over its DevTools pipe, to use a page as a person does."""

from __future__ import annotations

import json
import shutil
import subprocess
import unittest
from typing import Any

OPTIONS = ("--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run",
           "--disable-background-networking", "--disable-component-update", "--disable-sync",
           "--disable-dev-shm-usage", "--no-proxy-server", "--remote-debugging-pipe",
           "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")


class Browser:
    """One tab. Skips the test if Chromium is not installed."""

    def __init__(self, profile: str) -> None:
        program = shutil.which("chromium")
        if program is None:
            raise unittest.SkipTest("no chromium")
        # Chromium reads commands from descriptor 3 and replies on descriptor 4.
        self._child = subprocess.Popen(
            ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", program, *OPTIONS,
             f"--user-data-dir={profile}"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._calls = 0
        self._session: dict[str, str] = {}
        tab = self.call("Target.createTarget", url="about:blank")
        self._session = self.call("Target.attachToTarget", flatten=True, **tab)

    def call(self, method: str, **parameters: Any) -> dict[str, Any]:
        self._calls += 1
        request = {"id": self._calls, "method": method, "params": parameters, **self._session}
        self._child.stdin.write(json.dumps(request).encode() + b"\0")
        self._child.stdin.flush()
        while True:
            message = self._receive()
            if message.get("id") == self._calls:
                if "error" in message:
                    raise AssertionError(f"{method}: {message['error']}")
                return message["result"]

    def _receive(self) -> dict[str, Any]:
        message = bytearray()
        while (byte := self._child.stdout.read(1)) != b"\0":
            if not byte:
                raise AssertionError("Chromium has exited")
            message += byte
        return json.loads(message)

    def set_width(self, pixels: int) -> None:
        self.call("Emulation.setDeviceMetricsOverride", width=pixels, height=800, deviceScaleFactor=1,
                  mobile=False)

    def press(self, key: str) -> None:
        code, text = {"Enter": (13, "\r"), "Escape": (27, ""), "Tab": (9, "")}[key]
        self.call("Input.dispatchKeyEvent", type="keyDown", key=key, windowsVirtualKeyCode=code, text=text)
        self.call("Input.dispatchKeyEvent", type="keyUp", key=key, windowsVirtualKeyCode=code)

    def evaluate(self, expression: str) -> Any:
        return self.call("Runtime.evaluate", expression=expression, returnByValue=True)["result"].get("value")

    def close(self) -> None:
        self._child.communicate(timeout=60)  # Chromium exits when the pipe closes
