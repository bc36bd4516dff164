"""A vault of each format is recovered for ever."""

import json
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path

from record_vault import FORMATS, digests  # first: it puts harness on the path

import harness


class VaultFormat(unittest.TestCase):
    def assert_recovers(self, fixture, lost=()):
        state = json.loads((fixture / "vault.json").read_text())
        with tempfile.TemporaryDirectory() as name, tarfile.open(fixture / "vault.tar.xz") as archive:
            top = Path(name)
            archive.extractall(top)
            for pattern in lost:
                paths = list((top / "vault").glob(pattern))
                self.assertTrue(paths, pattern)
                for path in paths:
                    path.unlink()
            subprocess.run([harness.binary("kvfs"), "recover", top / "vault", top / "files"],
                           input=state["phrase"], text=True, check=True, timeout=120)
            self.assertEqual(digests(top / "files"), state["files"])

    def test_format_1_is_recovered(self):
        self.assert_recovers(FORMATS / "vault-1")

    def test_format_1_with_copies_is_recovered_also_from_the_copies(self):
        self.assert_recovers(FORMATS / "vault-1-copies")
        self.assert_recovers(FORMATS / "vault-1-copies", lost=("root", "keys/" + "?" * 32))


if __name__ == "__main__":
    harness.main()
