"""Everything that scripts could use of the last release is still there, except the intended breaks.

breaks.txt beside its interface.txt lists those. A line `# WORDS` begins a group of facts, and the changelog's
upgrade steps must have these words."""

import os
import unittest
from pathlib import Path

import fixtures
import harness
import interface


def read_breaks(path):
    """Returns the words of the changelog for each fact that is gone."""
    breaks = {}
    words = None
    for line in filter(None, path.read_text().splitlines() if path.exists() else ()):
        if line.startswith("# "):
            words = line.removeprefix("# ")
        else:
            breaks[line] = words
    return breaks


class Interface(unittest.TestCase):
    maxDiff = None
    release = Path(fixtures.releases()[-1])

    def test_only_the_intended_breaks_are_missing(self):
        recorded = set((self.release / "interface.txt").read_text().splitlines())
        missing = recorded - interface.collect(str(self.release))
        self.assertEqual(sorted(missing), sorted(read_breaks(self.release / "breaks.txt")))

    def test_each_break_has_its_upgrade_step(self):
        changelog = Path(harness.SOURCE, "CHANGELOG.md").read_text()
        steps = " ".join(changelog.split("To upgrade:")[1].split("\nNew:")[0].split())
        for fact, words in read_breaks(self.release / "breaks.txt").items():
            self.assertIn(words, steps, fact)

    def test_only_the_last_release_has_a_list(self):
        listed = [release for release in fixtures.releases() if os.path.exists(release + "/interface.txt")]
        self.assertEqual(listed, [str(self.release)])


if __name__ == "__main__":
    harness.main()
