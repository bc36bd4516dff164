"""Installs ESLint in the build directory, and runs it."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

SETTINGS = Path(__file__).resolve().parent / "npm"


def install(home: Path) -> str:
    """Returns npm's message if it fails. Uses the network only after package.json has changed."""
    wanted = (SETTINGS / "package.json").read_text()
    shutil.copytree(SETTINGS, home, dirs_exist_ok=True)
    installed = home / "installed.json"
    if installed.exists() and installed.read_text() == wanted:
        return ""
    done = subprocess.run(["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=home,
                          capture_output=True, text=True)
    if done.returncode != 0:
        return f"npm cannot install ESLint: {done.stderr}"
    installed.write_text(wanted)
    return ""


def check(files: list[str], work: Path) -> Iterator[str]:
    if not files:
        return
    home = work / "eslint"
    if failure := install(home) if shutil.which("npm") else "npm is missing; install Node.js 26":
        yield f"{failure} (eslint)"
        return
    done = subprocess.run([str(home / "node_modules/.bin/eslint"), f"--config={home / 'eslint.config.mjs'}",
                           "--format=json", *files], capture_output=True, text=True)
    if not done.stdout:
        yield f"failed with status {done.returncode}: {done.stderr} (eslint)"
        return
    for result in json.loads(done.stdout):
        for finding in result["messages"]:
            file = os.path.relpath(result["filePath"])
            yield f"{file}:{finding.get('line', 1)}: {finding['message']} [{finding['ruleId']}] (eslint)"
