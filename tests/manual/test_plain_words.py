"""A person's guides need no kvfs-admin, and use none of the operators' words."""

import re
import unittest
from pathlib import Path

DOC = Path(__file__).resolve().parents[2] / "doc"
OPERATORS_WORDS = re.compile(r"kvfs-admin|(?<![\w-])(?:i?nodes?|quorums?|partitions?)\b(?!\.js)", re.I)
# The page that names the installed programs.
MAY_NAME_PROGRAMS = "| `kvfs-admin` |"


def offences(text):
    lines = re.sub(r"\]\([^)]*\)", "]", text).splitlines()  # the address of a link is not read
    return [line for line in lines if OPERATORS_WORDS.search(line.removeprefix(MAY_NAME_PROGRAMS))]


class PlainWords(unittest.TestCase):
    def test_guides(self):
        pages = [*DOC.glob("start/*.md"), *DOC.glob("guides/*.md")]
        self.assertGreater(len(pages), 10)
        self.assertEqual([f"{page.name}: {line}" for page in pages for line in offences(page.read_text())],
                         [])

    def test_the_check_itself(self):
        self.assertEqual(len(offences("run `kvfs-admin fsck`\nNode 2\nnew inodes\na quorum")), 4)
        self.assertEqual(offences("node_modules, Node.js, --ignore-inode, [servers](quorum-mounts.md)"), [])


if __name__ == "__main__":
    unittest.main()
