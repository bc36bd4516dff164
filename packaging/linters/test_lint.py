"""Runs the linters on a small tree with planted faults. Exits with 77 if a linter is not installed."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
LINTERS = ["clang-format-22", "clang-tidy-22", "flake8", "mypy", "shellcheck"]

# No library headers, which would take clang-tidy seconds.
DIVISION = "inline double Half(int n) { return 1.0 * (n / 2); }\n"
# File name: (text, linter that must object, line).
FAULTS = {
    "format.cc": ("int a;\nint  b;\n", "clang-format-22", 2),
    "tidy.cc": ("// Loses the remainder.\n" + DIVISION.replace("Half", "Other"), "clang-tidy", 2),
    "tidy.h": ("#pragma once\n\n" + DIVISION, "clang-tidy", 3),
    "unused.cc": ("namespace x {\nint y;\n}\nusing x::y;\n", "clang-tidy", 4),
    "style.py": ("import os\n", "flake8", 1),
    "typed.py": ("\nCOUNT: int = 'one'\n", "mypy", 2),
    "script": ("#!/bin/sh\necho $1\n", "shellcheck", 2),
}


class Lint(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(HERE, self.root / "packaging/linters")
        for name in (".clang-format", ".clang-tidy", ".flake8"):
            shutil.copy(HERE.parents[1] / name, self.root)
        self.old = [f"packaging/linters/{path.name}" for path in HERE.glob("*.py")]

    def write(self, name, text, old=False):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        if old:
            self.old.append(name)

    def lint(self):
        """Returns the findings as (file, line, linter); the linter is empty for the list's own faults."""
        self.write("packaging/linters/old_files.txt", "".join(f"{name}\n" for name in self.old))
        done = subprocess.run([sys.executable, "-B", self.root / "packaging/linters/main.py"],
                              capture_output=True, text=True, timeout=100,
                              env={**os.environ, "XDG_CACHE_HOME": str(self.root / "build")})
        found = re.findall(r"^(\S+?):(\d+):.*?(?: \(([\w-]+)\))?$", done.stdout, re.MULTILINE)
        self.assertEqual((done.returncode, done.stderr), (1 if found else 0, ""), done.stdout)
        return {(file, int(line), linter) for file, line, linter in found}

    def test_each_linter_reports_new_files_only(self):
        for name, (text, _, _) in FAULTS.items():
            self.write(f"new/{name}", text)
            self.write(f"old/{name}", text, old=True)
        self.write("user/includes_old.cc", '#include "old/tidy.h"\n')
        self.write("tests/untyped.py", FAULTS["typed.py"][0])
        self.assertEqual(self.lint(),
                         {(f"new/{name}", line, linter) for name, (_, linter, line) in FAULTS.items()})

    def test_clashing_local_names_are_no_finding_and_hide_none(self):
        local = "namespace {\nconstexpr int kLimit = 1;\n}\n"
        self.write("fs/a/one.cc", local)
        self.write("fs/b/two.cc", local + DIVISION)
        self.assertEqual(self.lint(), {("fs/b/two.cc", 4, "clang-tidy")})

    def test_file_that_does_not_compile_is_a_finding(self):
        self.write("fs/bad.cc", '#include "missing.h"\n')
        self.write("fs/later.cc", DIVISION)
        self.assertEqual(self.lint(), {("fs/bad.cc", 1, "clang-tidy"), ("fs/later.cc", 1, "clang-tidy")})

    def test_passed_file_is_checked_again_when_its_header_changes(self):
        self.write("fs/number.h", "using Number = double;\n", old=True)
        self.write("fs/half.cc", '#include "fs/number.h"\n' + DIVISION.replace("int n", "Number n"))
        self.assertEqual(self.lint(), set())
        self.write("fs/number.h", "using Number = int;\n")
        for _ in range(2):
            self.assertEqual(self.lint(), {("fs/half.cc", 2, "clang-tidy")})

    def test_javascript_is_checked(self):
        installed = HERE.parents[1] / "build/lint/eslint"
        if not (installed / "node_modules").is_dir():
            self.skipTest("packaging/lint has not yet installed ESLint")
        shutil.copytree(installed, self.root / "build/lint/eslint", symlinks=True)
        self.write("web/page.js", "document.title = 'known';\ndocumnet.title = 'unknown';\n")
        self.assertEqual(self.lint(), {("web/page.js", 2, "eslint")})

    def test_stale_entry_is_a_finding(self):
        self.old.insert(0, "fs/gone.cc")
        self.assertEqual(self.lint(), {("packaging/linters/old_files.txt", 1, "")})


if __name__ == "__main__":
    if missing := [linter for linter in LINTERS if not shutil.which(linter)]:
        print(f"SKIPPED: packaging/lint has not yet installed {', '.join(missing)}")
        sys.exit(77)
    unittest.main()
