"""Run clang-format, clang-tidy, flake8, mypy, shellcheck and ESLint on the new files of kvfs.

A file is new unless packaging/linters/old_files.txt lists it. mypy leaves out tests. Findings are
printed as FILE:LINE: followed by the message. The exit status is 1 if there are any.
"""

import argparse
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import eslint
import sources
import tidy

ROOT = Path(__file__).resolve().parents[2]
WORK = ROOT / "build" / "lint"
# Checkouts share what clang-tidy has passed, as they share the compiler's cache.
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "kvfs" / "lint"


def run(command: list[str], files: list[str]) -> list[str]:
    """Returns the linter's output, each line marked with its name, if the linter fails."""
    if not files:
        return []
    done = subprocess.run(command + files, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, errors="replace")
    if done.returncode == 0:
        return []
    lines = done.stdout.splitlines() or [f"failed with status {done.returncode}"]
    return [f"{line} ({command[0]})" for line in lines]


def check_format(files: list[str]) -> list[str]:
    lines = run(["clang-format-22", "--dry-run", "--Werror", "--ferror-limit=3"], files)
    return [line for line in lines if " error: " in line] or lines  # without the quoted source


def check_types(files: list[str]) -> Iterator[str]:
    # One run per folder, because scripts in different folders may have the same module name.
    for folder in sorted({os.path.dirname(file) for file in files}):
        yield from run(["mypy", "--strict", "--follow-imports=silent", "--no-error-summary",
                        f"--cache-dir={WORK / 'mypy'}"],
                       [file for file in files if os.path.dirname(file) == folder])


def check(new: dict[str, sources.Language], jobs: int) -> Iterator[str]:
    def written_in(language: sources.Language) -> list[str]:
        return [file for file in new if new[file] is language]

    python = written_in(sources.Language.PYTHON)
    cpp = written_in(sources.Language.CPP)
    yield from check_format(cpp)
    yield from run(["flake8", f"--jobs={jobs}"], python)
    yield from check_types([file for file in python if not sources.is_test(file)])
    yield from run(["shellcheck", "--external-sources", "--format=gcc"],
                   written_in(sources.Language.SHELL))
    yield from eslint.check(written_in(sources.Language.JAVASCRIPT), WORK)
    yield from tidy.check(cpp, CACHE, jobs)


def main() -> int:
    parser = argparse.ArgumentParser(prog="packaging/lint", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("paths", nargs="*", metavar="PATH", type=Path, default=[ROOT],
                        help="check only the new files among these files and folders")
    parser.add_argument("-j", "--jobs", type=int, default=len(os.sched_getaffinity(0)), metavar="N",
                        help="processes to run at once (default: one per processor)")
    args = parser.parse_args()
    if args.jobs < 1:
        parser.error("--jobs must be at least 1")
    paths = [path.resolve() for path in args.paths]
    for path in paths:
        if not path.exists() or not path.is_relative_to(ROOT):
            parser.error(f"{path} is not a file or folder in {ROOT}")

    os.chdir(ROOT)
    present = sources.find_all()
    old = sources.read_old_files()
    new = {file: language for file, language in present.items()
           if file not in old and any((ROOT / file).is_relative_to(path) for path in paths)}
    stale = [f"{sources.OLD_FILES}:{line}: {file} is gone; delete this line, or write the new path"
             for file, line in old.items() if file not in present]

    count = 0
    for findings in (stale, check(new, args.jobs)):
        for finding in findings:
            print(finding, flush=True)
            count += 1
    print(f"lint: {len(new)} new files, {count} findings")
    return 1 if count else 0


if __name__ == "__main__":
    sys.exit(main())
