"""Print the slowest tests in JUnit reports of ctest."""

import argparse
import heapq
from pathlib import Path
from xml.etree import ElementTree

COUNT = 10


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("reports", type=Path, nargs="+")
    times = [(float(case.get("time", 0)), case.get("name", ""))
             for report in parser.parse_args().reports for case in ElementTree.parse(report).iter("testcase")]
    print("The slowest tests:")
    for seconds, name in heapq.nlargest(COUNT, times):
        print(f"{seconds:6.1f} s  {name}")


if __name__ == "__main__":
    main()
