"""A vault of each format is recovered for ever."""

import json
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path

from record_vault import FIXTURE, digests  # first: it puts harness on the path

import harness


class VaultFormat(unittest.TestCase):
    def test_format_1_is_recovered(self):
        state = json.loads((FIXTURE / "vault.json").read_text())
        with tempfile.TemporaryDirectory() as name, tarfile.open(FIXTURE / "vault.tar.xz") as archive:
            top = Path(name)
            archive.extractall(top)
            subprocess.run([harness.binary("kvfs"), "recover", top / "vault", top / "files"],
                           input=state["phrase"], text=True, check=True, timeout=120)
            self.assertEqual(digests(top / "files"), state["files"])


if __name__ == "__main__":
    harness.main()
