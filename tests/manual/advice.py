"""Finds the commands and options that the messages in C++ sources advise."""

from __future__ import annotations

import itertools
import re
import shlex
from typing import Container, Iterator

# Stands for what a message inserts at run time. It is a valid number, size, time and name.
VALUE = "1"
PROGRAM = r"kvfs(?:-admin|d)?"
TOKEN = re.compile(r"""//[^\n]*|/\*.*?\*/|R"(\w*)\(.*?\)\1"|"(?:\\.|[^"\\\n])*"|\d[\w'.]*"""
                   r"""|'(?:\\.|[^'\\\n])+'|\w+|::|\S""", re.S)
OPENING, CLOSING = ("(", "[", "{"), (")", "]", "}")
MOST_VARIANTS = 64
SCRIPT = r'\$["({A-Z0-9]|^complete '


def is_literal(token: str) -> bool:
    return token.endswith('"')


def text_of(literal: str) -> str:
    if literal.startswith("R"):
        return literal[literal.index("(") + 1:literal.rindex(")")]
    text = re.sub(r"\\(.)", lambda match: "\n" if match[1] == "n" else match[1], literal[1:-1])
    return re.sub(r"\{\d*\}|%l*[sdu]", VALUE, text)


def skip_to(tokens: list[str], at: int, ends: Container[str]) -> int:
    """Returns the index of the first of `ends` outside brackets, or of the enclosing bracket."""
    depth = 0
    while at < len(tokens) and (depth or not (tokens[at] in ends or tokens[at] in CLOSING)):
        depth += (tokens[at] in OPENING) - (tokens[at] in CLOSING)
        at += 1
    return at


def variants_of(tokens: list[str]) -> list[str]:
    """Returns the texts that an expression can have, with VALUE for all but literals."""
    question = skip_to(tokens, 0, ("?",))
    if question < len(tokens):
        colon = skip_to(tokens, question, (":",))
        return variants_of(tokens[question + 1:colon]) + variants_of(tokens[colon + 1:])
    plus = skip_to(tokens, 0, ("+",))
    if plus < len(tokens):
        pairs = itertools.product(variants_of(tokens[:plus]), variants_of(tokens[plus + 1:]))
        return ["".join(pair) for pair in itertools.islice(pairs, MOST_VARIANTS)]
    if tokens and all(map(is_literal, tokens)):
        return ["".join(map(text_of, tokens))]
    if tokens[:1] == ["("] and skip_to(tokens, 1, ()) == len(tokens) - 1:
        return variants_of(tokens[1:-1])
    return [VALUE]


def messages_in(source: str) -> Iterator[tuple[int, str]]:
    """Yields the line and text of each string literal, with all that is appended to it."""
    matches = [match for match in TOKEN.finditer(source) if not match[0].startswith(("//", "/*"))]
    tokens = [match[0] for match in matches]
    for at, token in enumerate(tokens):
        if is_literal(token) and not (at and is_literal(tokens[at - 1])):
            line = source.count("\n", 0, matches[at].start()) + 1
            for text in variants_of(tokens[at:skip_to(tokens, at, (",", ";", "?", ":"))]):
                yield line, text


def split_commands(line: str) -> Iterator[list[str]]:
    """Yields the calls of kvfs's programs in a line of shell, with VALUE for each placeholder."""
    lexer = shlex.shlex(line, posix=True, punctuation_chars="|&>")
    lexer.whitespace_split = True
    for is_operator, group in itertools.groupby(lexer, lambda word: word[:1] in ("|", "&", ">")):
        words = list(itertools.dropwhile(lambda word: not re.fullmatch(PROGRAM, word), group))
        if words and not is_operator and words[1:2] != ["COMMAND"]:
            yield [VALUE if re.fullmatch(r"[A-Z_]+(\.\.\.)?", word) else word for word in words]


def commands_in(message: str, names: Container[str]) -> Iterator[list[str]]:
    """Yields the commands in backticks, and those that a colon, "run" or the like introduces.
    The latter must begin with an option or one of `names`, which tells them from prose."""
    for quoted in re.findall(rf"`({PROGRAM}(?:\s[^`]*)?)`", message):
        yield from split_commands(quoted)
    for bare, first in re.findall(rf"(?:: |\(|[Rr]un |with )({PROGRAM} ([\w-]+)[^,;:()`\n]*)", message):
        if first in names or first.startswith("--"):
            yield from split_commands(bare.rstrip("."))


def options_in(message: str) -> list[str]:
    """Returns the long options that a sentence names, except in other programs' commands."""
    prose = re.sub(rf"`(?!{PROGRAM}\b|-)[^`]*`", "", re.sub(rf"`((?:{PROGRAM}\b|-)[^`]*)`", r"\1", message))
    if re.match(r"\s*(-\S*\s*)*$", prose) or re.search(SCRIPT, prose):  # not a sentence
        return []
    return re.findall(r"(?<![\w-])--[a-z][a-z-]*", prose)


def mount_options_in(message: str) -> list[str]:
    """Returns the names of the mount options that follow -o."""
    if re.search(SCRIPT, message):
        return []
    lists = re.findall(r"(?<![\w-])-o (?!(?:and|are|is|or)\b)([a-z][^\s`;)]*)", message)
    return [word.partition("=")[0] for one in lists for word in one.rstrip(".:").split(",") if word]
