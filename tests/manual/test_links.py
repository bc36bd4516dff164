"""Checks that the manual and the sources refer only to things that exist.

    test_links.py [ROOT]       check a source tree (default: the one that holds this file)
    test_links.py --self-test  check that planted faults are found

Four things are checked: relative links and their #anchors; repository paths that a page names in
backquotes; pages and decision records that any other file cites; and that links lead from
doc/README.md to every page. Findings are printed as FILE:LINE: MESSAGE, and make the exit status 1.
"""

from __future__ import annotations

import argparse
import collections
import fnmatch
import os
import posixpath
import re
import sys
import tempfile
import urllib.parse
from pathlib import Path
from typing import Iterator, NamedTuple

INDEX = "doc/README.md"
TOP_PAGES = ("README.md", "CONTRIBUTING.md")
FOLDERS = (".ci", "cmake", "doc", "fs", "kvcore", "packaging", "tests", "tools", "transport")
# This file holds planted faults. The folders hold recorded data, which is never edited.
NOT_SCANNED = ("tests/manual/test_links.py", "tests/compat/releases/", "tests/fuzz/corpus/")
# File names that the manual uses as patterns.
EXAMPLE_NAMES = {"x.h", "x.cc", "x_test.cc"}

CODE_SPAN = re.compile(r"(`+)(?!`)((?:(?!\n\n).)+?)(?<!`)\1(?!`)", re.S)
LINK = re.compile(r"\]\(<?([^)\s>]+)|^\[[^\]^]+\]: +(\S+)|<(?:a|img)\b[^>]*?(?:href|src)=\"([^\"]+)", re.M)
SOURCE_NAME = re.compile(r"[\w*/-]+\.(?:h|cc|py|proto)")
PLACEHOLDER = re.compile(r"<[^>]*>|NAME|FILE|\.\.\.")
# A page anywhere in a path, as where it is installed; or any path that begins with the folder.
CITED_PATH = re.compile(r"\bdoc/(?:(?!doc/)[\w-]+/)*[\w-]+\.md|(?<![\w/.-])doc/[\w/-]+(?:\.\w+)?")
CITED_DECISIONS = re.compile(r"\b[Dd]ecisions?(?: records?)?[\s/#]+(\d{4}(?:(?:,|,? and)\s\d{4})*)\b")


class Finding(NamedTuple):
    file: str
    line: int
    message: str


def line_of(text: str, offset: int) -> int:
    return text.count("\n", 0, offset) + 1


def blank(match: re.Match[str]) -> str:
    """Returns spaces in place of the match, so that offsets and line numbers stay valid."""
    return re.sub(r"[^\n]", " ", match.group())


def without_fenced_blocks(text: str) -> str:
    return re.sub(r"^ *(```+|~~~+)[^`\n]*\n.*?^ *\1 *$", blank, text, flags=re.M | re.S)


def anchors_of(text: str) -> set[str]:
    """Returns the anchors that GitHub gives to a page."""
    text = without_fenced_blocks(text)
    anchors = set(re.findall(r"<a (?:id|name)=\"([^\"]+)\"", text))
    seen: collections.Counter[str] = collections.Counter()
    for heading in re.findall(r"^#{1,6} +(.*?) *$", text, re.M):
        words = re.sub(r"\]\([^)]*\)", "", heading).lower()
        anchor = re.sub(r"[^\w -]", "", words).replace(" ", "-")
        anchors.add(f"{anchor}-{seen[anchor]}" if seen[anchor] else anchor)
        seen[anchor] += 1
    return anchors


class Tree:
    """The files of a source tree, named by their paths relative to its root."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.files = {path.name for path in root.iterdir() if path.is_file() and path.name != ".git"}
        self.folders = {"."}
        for top in FOLDERS:
            for folder, subfolders, names in os.walk(root / top):
                subfolders[:] = [name for name in subfolders if not name.startswith((".", "__"))]
                relative = Path(folder).relative_to(root).as_posix()
                self.folders.add(relative)
                self.files.update(f"{relative}/{name}" for name in names)
        self.pages = {file: self.read(file) for file in sorted(self.files)
                      if file in TOP_PAGES or (file.startswith("doc/") and file.endswith(".md"))}
        self.decisions = {match[1] for page in self.pages
                          if (match := re.match(r"doc/decisions/(\d{4})-", page))}
        # A module may be named without its extension.
        self.names = self.files | self.folders | {posixpath.splitext(file)[0] for file in self.files}
        self.names.update(f"doc/decisions/{number}" for number in self.decisions)
        self.folder_names = {posixpath.basename(folder) for folder in self.folders} - {"."}

    def read(self, file: str) -> str:
        """Returns the text of a file, or nothing for a binary one."""
        data = (self.root / file).read_bytes()
        return "" if b"\0" in data else data.decode(errors="replace")

    def has(self, pattern: str) -> bool:
        pattern = pattern.rstrip("/")
        return pattern in self.names or bool(fnmatch.filter(self.names, pattern))

    def links(self, page: str) -> Iterator[tuple[int, str, str]]:
        """Yields line, target file and anchor of each relative link of a page."""
        text = CODE_SPAN.sub(blank, without_fenced_blocks(self.pages[page]))
        for match in LINK.finditer(text):
            url = urllib.parse.urlsplit(match[1] or match[2] or match[3])
            if not url.scheme:
                path = posixpath.join(posixpath.dirname(page), urllib.parse.unquote(url.path))
                target = posixpath.normpath(path) if url.path else page
                yield line_of(text, match.start()), target, url.fragment


def check_links(tree: Tree) -> Iterator[Finding]:
    for page in tree.pages:
        for line, target, anchor in tree.links(page):
            if target not in tree.files and target not in tree.folders:
                yield Finding(page, line, f"link to {target}, which does not exist")
            elif anchor and target in tree.pages and anchor not in anchors_of(tree.pages[target]):
                yield Finding(page, line, f"{target} has no heading #{anchor}")


def is_missing_path(tree: Tree, word: str) -> bool:
    """Returns whether `word` looks like a path of the repository, or the end of one, and is none."""
    pattern = PLACEHOLDER.sub("*", word)
    first, slash, rest = pattern.partition("/")
    if word in EXAMPLE_NAMES or not re.fullmatch(r"[\w.*/@+-]+", pattern):
        return False
    if slash and first in FOLDERS:
        return not tree.has(pattern)
    is_source = first not in ("", "build") and SOURCE_NAME.fullmatch(pattern)
    if is_source or (rest and first in tree.folder_names):
        return not tree.has(pattern) and not tree.has("*/" + pattern)
    return False


def check_named_paths(tree: Tree) -> Iterator[Finding]:
    for page, text in tree.pages.items():
        text = without_fenced_blocks(text)
        for span in CODE_SPAN.finditer(text):
            for word in span[2].split():
                path = re.split(r"[:#]", word.removeprefix("./"))[0].rstrip(",;")
                if is_missing_path(tree, path):
                    yield Finding(page, line_of(text, span.start()), f"`{path}` is not in the repository")


def check_citations(tree: Tree) -> Iterator[Finding]:
    for file in sorted(tree.files):
        if file.startswith(NOT_SCANNED):
            continue
        text = tree.read(file)
        if "doc/" in text:
            # The paths in a page's links and backquotes have their own checks.
            plain = LINK.sub(blank, CODE_SPAN.sub(blank, text)) if file in tree.pages else text
            for match in CITED_PATH.finditer(plain):
                if not tree.has(match.group()):
                    yield Finding(file, line_of(text, match.start()),
                                  f"cites {match.group()}, which does not exist")
        if "ecision" in text:
            for match in CITED_DECISIONS.finditer(text):
                if re.match(r"decisions/\d", match.group()):
                    continue  # a path, checked above
                for number in sorted(set(re.findall(r"\d{4}", match[1])) - tree.decisions):
                    yield Finding(file, line_of(text, match.start()),
                                  f"cites decision {number}, which does not exist")


def check_reachable(tree: Tree) -> Iterator[Finding]:
    if INDEX not in tree.pages:
        yield Finding(INDEX, 1, "the index of the manual does not exist")
        return
    reached, pending = {INDEX}, [INDEX]
    while pending:
        for _, target, _ in tree.links(pending.pop()):
            page = posixpath.join(target, "README.md") if target in tree.folders else target
            if page in tree.pages and page not in reached:
                reached.add(page)
                pending.append(page)
    for page in tree.pages:
        if page not in reached and page not in TOP_PAGES:
            yield Finding(page, 1, f"no links lead here from {INDEX}")


def check(root: Path) -> list[Finding]:
    tree = Tree(root)
    return sorted({*check_links(tree), *check_named_paths(tree), *check_citations(tree),
                   *check_reachable(tree)})


SOUND_TREE = {
    "README.md": "[manual](doc/README.md) [web](https://example.org/none.md)\n",
    "doc/README.md": "[guide](guides/use.md#the--o-option-1) [decisions](decisions/)\n",
    "doc/guides/use.md": ("# Use\n## The `-o` option\n## The `-o` option\n"
                          "[top](#use) `[text](none.md)` `fs/vfs/file` `vfs/file.h` `fs/*/file.h` `c/<ino>`\n"
                          "```\n# Comment\n[text](none.md)\n```\n"),
    "doc/decisions/README.md": "[0001](0001-first.md)\n",
    "doc/decisions/0001-first.md": "# First\n",
    "fs/vfs/file.h": "// doc/guides/use.md, doc/decisions/0001, decision 0001. /usr/share/doc/kvfs\n",
}
# Each line, added to its file in SOUND_TREE, must cause exactly one finding, at that line.
PLANTED_FAULTS = (
    ("README.md", "[text](doc/none.md)"),
    ("README.md", "![picture](none.png)"),
    ("README.md", "[text]: none.md"),
    ("README.md", "[text](#none)"),
    ("README.md", "[text](doc/guides/use.md#comment)"),
    ("README.md", "`doc/none.md`"),
    ("README.md", "    less doc/none.md"),
    ("doc/guides/use.md", "[text](README.md)"),
    ("doc/guides/use.md", "`fs/vfs/none`"),
    ("doc/guides/use.md", "`python3 tests/none.py --all`"),
    ("doc/guides/use.md", "`vfs/none`"),
    ("doc/guides/use.md", "`none_test.cc`"),
    ("doc/guides/use.md", "See decision 0002."),
    ("doc/unlinked.md", "# Unlinked"),
    ("fs/vfs/file.h", "// doc/use.md"),
    ("fs/vfs/file.h", "// (doc/decisions/0002)."),
    ("fs/vfs/file.h", "// doc/decisions/0001-other.md"),
    ("fs/vfs/file.h", "// Decisions 0001 and 0002."),
    ("fs/vfs/file.h", "// See decision\n// 0002."),
    ("packaging/kvfs.service", "Documentation=file:/usr/share/doc/kvfs/doc/none.md"),
)


def check_files(files: dict[str, str]) -> list[Finding]:
    with tempfile.TemporaryDirectory() as root:
        for file, text in files.items():
            Path(root, file).parent.mkdir(parents=True, exist_ok=True)
            Path(root, file).write_text(text, encoding="utf-8")
        return check(Path(root))


def self_test() -> Iterator[Finding]:
    yield from check_files(SOUND_TREE)
    for file, fault in PLANTED_FAULTS:
        before = SOUND_TREE.get(file, "")
        line = line_of(before, len(before))
        found = check_files({**SOUND_TREE, file: f"{before}{fault}\n"})
        if [(finding.file, finding.line) for finding in found] != [(file, line)]:
            yield Finding(file, line, f"planted {fault!r}, found {found}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("root", nargs="?", type=Path, default=Path(__file__).resolve().parents[2])
    parser.add_argument("--self-test", action="store_true")
    arguments = parser.parse_args()
    findings = list(self_test()) if arguments.self_test else check(arguments.root)
    for finding in findings:
        print(f"{finding.file}:{finding.line}: {finding.message}")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
