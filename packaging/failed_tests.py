"""Print the last lines of each test that failed in a JUnit report of ctest."""

import argparse
import re
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

LAST_LINES = 40
LINE_WIDTH = 400
# tests/cluster/run_parallel.py puts this line before the output of each of its jobs.
JOB_HEADING = re.compile(r"^---- (\S+): exit code (-?\d+) after .*\n", re.MULTILINE)
PASSING_CODES = ("0", "77")


def has_failed(case: ElementTree.Element) -> bool:
    # ctest also reports a test as skipped if it could not start it.
    skipped = case.find("skipped")
    if skipped is not None:
        return not skipped.get("message", "").startswith(("SKIP_", "Disabled"))
    return case.get("status") == "fail"


def failures(report: Path) -> Iterator[tuple[str, str]]:
    """Yields the name and output of each failed test, or of its failed jobs if it names any."""
    for case in filter(has_failed, ElementTree.parse(report).iter("testcase")):
        name, output = case.get("name", ""), case.findtext("system-out", "")
        parts = JOB_HEADING.split(output)
        jobs = [(f"{name}, {job}", text) for job, code, text in zip(parts[1::3], parts[2::3], parts[3::3])
                if code not in PASSING_CODES]
        yield from jobs or [(f"{name}, after {float(case.get('time', 0)):.0f} s", output)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("report", type=Path)
    for name, output in failures(parser.parse_args().report):
        print(f"\n==== {name}")
        for line in output.rstrip().splitlines()[-LAST_LINES:]:
            print(line[:LINE_WIDTH])


if __name__ == "__main__":
    main()
