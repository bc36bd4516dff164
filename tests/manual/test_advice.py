"""Every command and option that a message or help text advises is accepted by its parser.

    test_advice.py BIN_DIRECTORY
"""

from __future__ import annotations

import functools
import re
import subprocess
import sys
import unittest
from pathlib import Path

import advice
import command_reference

SOURCE = Path(__file__).resolve().parents[2]
BIN = Path()
# The messages of these folders are printed by one program only, except the daemon's replies (*_admin.cc).
ONLY_PROGRAM = {"tools/mount/": "kvfs", "tools/mount_daemon/": "kvfs", "tools/import/": "kvfs",
                "tools/backup/": "kvfs-admin"}
INCOMPLETE = re.compile(r"is required|needs a value|missing command|requires --")


@functools.cache
def help_texts() -> list[command_reference.Command]:
    return [command for program in command_reference.PROGRAMS
            for command in command_reference.walk(BIN, program)]


@functools.cache
def messages() -> list[tuple[str, str]]:
    """Returns the place and text of all messages of the product."""
    found = []
    for folder in ("fs", "kvcore", "tools", "transport"):
        for path in sorted((SOURCE / folder).rglob("*")):
            if path.suffix in (".cc", ".h", ".html") and "_test" not in path.name:
                found += [(f"{path.relative_to(SOURCE)}:{line}", text)
                          for line, text in advice.messages_in(path.read_text(encoding="utf-8"))]
    return found


def error_of(*words: str) -> str:
    done = subprocess.run([BIN / words[0], *words[1:]], stdin=subprocess.DEVNULL, capture_output=True,
                          encoding="utf-8", timeout=60)
    return "" if done.returncode == 0 else done.stderr.partition("\n")[0] or f"exit {done.returncode}"


@functools.cache
def refusal(*words: str) -> str:
    """Returns the parser's error, if any. A text may name a command and its options without any
    operand; one that gives operands must give all."""
    error = error_of(words[0], "--parse-only", *words[1:])
    name = tuple(word for word in words if not word.startswith("-"))
    is_only_named = any(command.words == name for command in help_texts())
    return "" if is_only_named and INCOMPLETE.search(error) else error


@functools.cache
def is_mount_option(name: str) -> bool:
    """The parser stops at the first bad word, so nothing is mounted."""
    errors = (error_of("kvfs", "mount", "-o", f"{word},no_such_option", "/no/such/directory")
              for word in (name, f"{name}={advice.VALUE}"))
    return any(f"unknown mount option '{name}" not in error for error in errors)


class Advice(unittest.TestCase):
    maxDiff = None

    def assert_accepted(self, commands, at_least):
        self.assertGreater(len(commands), at_least, "the search finds too little")
        self.assertEqual([f"{place}: {' '.join(words)}: {refusal(*words)}"
                          for place, words in commands if refusal(*words)], [])

    def test_commands_in_messages(self):
        names = {command.words[-1] for command in help_texts()}
        self.assert_accepted([(place, words) for place, text in messages()
                              for words in advice.commands_in(text, names)], at_least=150)

    def test_examples_in_help_texts(self):
        example = re.compile(rf"^  {advice.PROGRAM} (?:.*\\\n)*.*", re.M)
        self.assert_accepted([(" ".join(command.words), words) for command in help_texts()
                              for line in example.findall(command.text)
                              for words in advice.split_commands(line.replace("\\\n", ""))], at_least=80)

    def test_options_in_messages(self):
        defined = {(command.words[0], option) for command in help_texts()
                   for option in re.findall(r"^  (?:-\w, )?(--[a-z-]+)", command.text, re.M)}
        unknown = []
        for place, text in messages():
            is_for_any = "_admin." in place or "kvfs-admin" in text or "kvfsd" in text
            programs = [program for folder, program in ONLY_PROGRAM.items()
                        if place.startswith(folder) and not is_for_any]
            unknown += [f"{place}: {option}" for option in advice.options_in(text)
                        if not any((program, option) in defined
                                   for program in programs or command_reference.PROGRAMS)]
        self.assertEqual(unknown, [])

    def test_mount_options_in_messages(self):
        named = [(place, name) for place, text in messages() for name in advice.mount_options_in(text)]
        self.assertGreater(len(named), 4, "the search finds too little")
        self.assertEqual([f"{place}: -o {name}" for place, name in named if not is_mount_option(name)], [])


class TheCheckItself(unittest.TestCase):
    def test_messages_are_put_together(self):
        source = '''// `kvfs comment`
            Fail("run `kvfs snap" "shot --list " + Quote(a + b) + (c ? "`" : " --json`"), 1'000, '"');
            Log("to undo: kvfs rewind {} --at TIME; it says: kvfs is fine", path);'''
        found = [words for _, text in advice.messages_in(source)
                 for words in advice.commands_in(text, ["rewind"])]
        self.assertEqual(found, [["kvfs", "snapshot", "--list", "1"],
                                 ["kvfs", "snapshot", "--list", "1", "--json"],
                                 ["kvfs", "rewind", "1", "--at", "1"]])

    def test_wrong_advice_is_refused(self):
        for line in ("kvfs status --data DIR", "kvfs fsck", "kvfs-admin conflicts forget", "kvfsd --peers",
                     "kvfs mount --data DIR", "kvfs sync A B", "kvfs rewind --undo"):
            self.assertTrue(refusal(*line.split()), line)
        self.assertFalse(is_mount_option("no_trash"))


if __name__ == "__main__":
    BIN = Path(sys.argv.pop(1)).resolve()
    unittest.main()
