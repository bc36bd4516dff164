"""Everything that scripts could use of an earlier release is still there."""

import os
import unittest

import fixtures
import harness
import interface


class Interface(unittest.TestCase):
    maxDiff = None

    def test_nothing_recorded_is_missing(self):
        offered = interface.collect(fixtures.releases()[0])
        for release in fixtures.releases():
            with self.subTest(release=os.path.basename(release)):
                with open(os.path.join(release, "interface.txt")) as file:
                    recorded = set(file.read().splitlines())
                self.assertEqual(sorted(recorded - offered), [])


if __name__ == "__main__":
    harness.main()
