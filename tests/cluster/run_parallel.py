"""Runs the tests of one file at the same time, each in a process of its own.

Most cluster tests sleep through time-outs of kvfs that no option shortens, so their waits overlap
at little cost. Each still starts a cluster, so the load that the ctest entry declares bounds their
number. Tests that share a fixture (setUpClass) stay in one process, in order.
With KVFS_LONG=1, the tests of a file that has long variants keep the processors busy, and run one
after the other."""

from __future__ import annotations

import argparse
import concurrent.futures
import importlib
import os
import re
import subprocess
import sys
import tempfile
import time
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness

PASSING = (0, harness.SKIP)
JOBS_PER_SLOT = 4


def jobs_of(file: str) -> list[str]:
    """Returns the parts of a file that can run apart, as `Class` or `Class.test`."""
    sys.path.insert(0, os.path.dirname(file))
    module = importlib.import_module(os.path.basename(file).removesuffix(".py"))
    jobs = []
    for name, case in vars(module).items():
        if not (isinstance(case, type) and issubclass(case, unittest.TestCase)):
            continue
        tests = unittest.defaultTestLoader.getTestCaseNames(case)
        bases = [base for base in case.__mro__ if base is not unittest.TestCase]
        if tests and any("setUpClass" in vars(base) for base in bases):
            jobs.append(name)
        else:
            jobs += [f"{name}.{test}" for test in tests]
    return jobs


def has_long_variants(file: str) -> bool:
    with open(file) as source:
        return re.search(r"\bharness\.(LONG|size)\b", source.read()) is not None


def select(jobs: list[str], names: list[str]) -> list[str]:
    """Returns the jobs with these names or in these classes. Exits if a name matches none."""
    selected = []
    for name in names:
        found = [job for job in jobs if name in (job, job.partition(".")[0])]
        if not found:
            sys.exit(f"no test {name}; there are: {', '.join(jobs)}")
        selected += found
    return selected


def run_job(file: str, job: str) -> tuple[int, str]:
    """Runs a job and returns its exit code and report. Prints the report unless the job failed."""
    began = time.monotonic()
    # A file, since a process that a failed test leaves behind would keep a pipe open.
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        code = subprocess.call([sys.executable, file, job], stdout=output, stderr=output)
        output.seek(0)
        report = f"---- {job}: exit code {code} after {time.monotonic() - began:.0f} s\n{output.read()}"
    if code in PASSING:
        harness.log(report)
    return code, report


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", type=os.path.abspath, help="test_NAME.py")
    parser.add_argument("--only", nargs="+", default=[], metavar="NAME", help="Class or Class.test")
    parser.add_argument("--without", nargs="+", default=[], metavar="NAME", help="Class or Class.test")
    parser.add_argument("--slots", type=int, default=2 * len(os.sched_getaffinity(0)), metavar="N",
                        help="half cores to use: the ctest entry's PROCESSORS (default: all)")
    arguments = parser.parse_args()
    harness.prepare()
    known = jobs_of(arguments.file)
    excluded = select(known, arguments.without)
    jobs = [job for job in select(known, arguments.only) or known if job not in excluded]
    if not jobs:
        sys.exit("no test is selected")
    at_once = 1 if harness.LONG and has_long_variants(arguments.file) else JOBS_PER_SLOT * arguments.slots
    with concurrent.futures.ThreadPoolExecutor(at_once) as pool:
        results = list(pool.map(lambda job: run_job(arguments.file, job), jobs))
    failed = {job: report for job, (code, report) in zip(jobs, results) if code not in PASSING}
    if failed:
        # Failures come last, where a log that is cut to its end still has them.
        sys.exit("\n".join([*failed.values(), f"FAILED: {', '.join(failed)}"]))
    return 0 if any(code == 0 for code, _ in results) else harness.SKIP


if __name__ == "__main__":
    sys.exit(main())
