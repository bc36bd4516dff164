"""Runs clang-tidy on many files at the cost of a few.

clang-tidy spends about ten seconds per translation unit on library headers, however short the file.
So files are concatenated into large units, and a file that passed is skipped until it or something
that it includes changes. Concatenated, not included: some checks look only at the main file.
"""

import bisect
import functools
import hashlib
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import sources

PROGRAM = "clang-tidy-22"
# What the build passes to some target or other. They are the same for all files here, so that no
# configured build is needed.
FLAGS = ["-std=c++23", "-ferror-limit=0", "-I.", "-isystem/usr/include/fuse3", "-DFMT_SHARED",
         "-DSPDLOG_COMPILED_LIB", "-DSPDLOG_FMT_EXTERNAL", "-DTOML_HEADER_ONLY=0",
         '-DKVFS_VERSION="0"', '-DKVFS_FUZZ_CORPUS=""']
MAX_FILES_PER_UNIT = 60  # bounds the memory of one process
COMPILE_ONLY = "--checks=-*,misc-unused-alias-decls"  # clang-tidy refuses to run without any check

DIAGNOSTIC = re.compile(r"^(\S+?):(\d+):(\d+): (?:error|warning): (.*)$", re.MULTILINE)
INCLUDE = re.compile(rb'^\s*(?:#\s*include|import) "(.+?)"', re.MULTILINE)


@dataclass(frozen=True, order=True)
class Finding:
    file: str
    line: int
    column: int
    message: str

    def is_compile_error(self) -> bool:
        return self.message.endswith("[clang-diagnostic-error]")


@functools.cache
def standard_library() -> str:
    """Returns the option that makes clang read the headers of the GCC in PATH, and not Debian's."""
    library = subprocess.check_output(["g++", "-print-libgcc-file-name"], text=True)
    return f"--gcc-install-dir={Path(library.strip()).parent}"


@functools.cache
def content(file: str) -> bytes:
    return Path(file).read_bytes()


@functools.cache
def direct_includes(file: str) -> list[str]:
    names = (name.decode().replace(".pb.h", ".proto") for name in INCLUDE.findall(content(file)))
    return [name for name in names if Path(name).is_file()]


def inputs_of(file: str) -> set[str]:
    """Returns the file and all of the project's files that it includes, directly or not."""
    found: set[str] = set()
    pending = [file]
    while pending:
        if (name := pending.pop()) not in found:
            found.add(name)
            pending += direct_includes(name)
    return found


class PassedFiles:
    """Remembers the files without findings, by a digest of all that the result depends on."""

    def __init__(self, directory: Path, new_files: list[str]) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self._directory = directory
        self._new_files = set(new_files)
        version = subprocess.check_output([PROGRAM, "--version"])
        self._setup = version + content(".clang-tidy") + content(__file__)

    def __contains__(self, file: str) -> bool:
        return self._marker(file).exists()

    def add(self, file: str) -> None:
        self._marker(file).touch()

    def _marker(self, file: str) -> Path:
        digest = hashlib.sha256(self._setup + file.encode())
        for name in sorted(inputs_of(file)):
            digest.update(bytes([name in self._new_files]) + content(name))
        return self._directory / digest.hexdigest()


class Runner:
    """Runs clang-tidy on lists of files, and reports only on `new_files`."""

    def __init__(self, new_files: list[str], scratch: Path) -> None:
        self._new_files = set(new_files)
        self._scratch = scratch
        protos = [str(path) for path in sources.walk() if path.suffix == ".proto"]
        if protos and subprocess.run(["protoc", "-I.", f"--cpp_out={scratch}", *protos]).returncode != 0:
            sys.exit("lint: protoc failed")

    def check(self, files: list[str]) -> set[Finding]:
        """Checks the files in as few units as compile: their file-local names may clash."""
        errors = {found for found in self._run(files, COMPILE_ONLY) if found.is_compile_error()}
        if not errors:
            return self._run(files)
        if len(files) == 1:
            return errors
        blamed = {error.file for error in errors}
        apart = [file for file in files if file in blamed]
        if len(apart) in (0, len(files)):
            apart = files[len(files) // 2:]
        return self.check([file for file in files if file not in apart]) | self.check(apart)

    def _run(self, files: list[str], *options: str) -> set[Finding]:
        first_lines = []
        text = b""
        for file in files:
            first_lines.append(text.count(b"\n") + 1)
            text += (f'#include "{file}"'.encode() if file.endswith(".h") else content(file)) + b"\n"
        with tempfile.NamedTemporaryFile(dir=self._scratch, suffix=".cc") as unit:
            unit.write(text)
            unit.flush()
            done = subprocess.run([PROGRAM, "--quiet", "--config-file=.clang-tidy", "--header-filter=.*",
                                   *options, unit.name, "--", *FLAGS, standard_library(),
                                   f"-isystem{self._scratch}"],
                                  capture_output=True, text=True, errors="replace")

        diagnostics = DIAGNOSTIC.findall(done.stdout)
        if done.returncode not in (0, 1) or (done.returncode == 1 and not diagnostics):
            sys.exit(f"lint: clang-tidy failed on {' '.join(files)}:\n{done.stdout}{done.stderr}")
        findings = set()
        for path, line, column, message in diagnostics:
            if path == unit.name:
                index = bisect.bisect_right(first_lines, int(line)) - 1
                path, line = files[index], int(line) - first_lines[index] + 1
            path = str(Path(path)).removeprefix(f"{Path.cwd()}/")
            findings.add(Finding(path, int(line), int(column), message.replace(",-warnings-as-errors", "")))
        return {found for found in findings if found.file in self._new_files or found.is_compile_error()}


def make_units(files: list[str]) -> list[list[str]]:
    """Groups files that include much the same headers; the largest group comes first."""
    groups = defaultdict(list)
    for file in files:
        groups[file.split("/")[0], sources.is_test(file)].append(file)
    units = [group[start:start + MAX_FILES_PER_UNIT]
             for group in groups.values() for start in range(0, len(group), MAX_FILES_PER_UNIT)]
    return sorted(units, key=len, reverse=True)


def check(files: list[str], work: Path, jobs: int) -> list[str]:
    """Returns the findings in `files`, and compile errors wherever they are."""
    passed = PassedFiles(work / "passed", files)
    units = make_units([file for file in files if file not in passed])
    if not units:
        return []
    with tempfile.TemporaryDirectory(dir=work) as scratch, ThreadPoolExecutor(jobs) as pool:
        runner = Runner(files, Path(scratch))

        def check_unit(unit: list[str]) -> set[Finding]:
            findings = runner.check(unit)
            # A finding in a template may show only through the file that instantiates it, so a file
            # has not passed while one of its headers has a finding.
            faulty = {found.file for found in findings}
            if not any(found.is_compile_error() for found in findings):
                for file in unit:
                    if not inputs_of(file) & faulty:
                        passed.add(file)
            return findings

        findings = sorted({found for result in pool.map(check_unit, units) for found in result})
    return [f"{found.file}:{found.line}:{found.column}: {found.message} (clang-tidy)" for found in findings]
