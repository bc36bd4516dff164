"""A fixture in which all tests of a class share two machines and one network partition.

Each test is a generator with a directory of its own. It prepares, yields, works while the machines
are apart, yields again, and checks the merged result."""

import functools
import unittest

from joined_machines import JoinedMachines, eventually


def across_partition(steps):
    """Turns such a generator into a test method of a SharedPartition."""
    @functools.wraps(steps)
    def test(self):
        if steps.__name__ in self.errors:
            raise self.errors[steps.__name__]
        if self.compares_trees:
            eventually(lambda: self.machines.check_one_tree(self.directory))
        self.assertEqual(list(self.running[steps.__name__]), [], "the test must yield twice")

    return test


class SharedPartition(unittest.TestCase):
    compares_trees = True  # before the last part of each test

    @classmethod
    def setUpClass(cls):
        cls.machines = JoinedMachines(2)
        cls.addClassCleanup(cls.machines.close)
        cls.running, cls.errors = {}, {}
        for name in unittest.defaultTestLoader.getTestCaseNames(cls):
            case = cls(name)
            case.path(1).mkdir()
            if steps := getattr(getattr(cls, name), "__wrapped__", None):
                cls.running[name] = steps(case)
                cls.addClassCleanup(cls.running[name].close)
        cls.advance()
        with cls.machines.apart():
            cls.advance()

    @classmethod
    def advance(cls):
        for name, steps in cls.running.items():
            try:
                next(steps)
            except Exception as error:
                cls.errors.setdefault(name, error)

    @property
    def directory(self):
        return self._testMethodName.removeprefix("test_")

    def path(self, machine, *names):
        return self.machines.path(machine, self.directory, *names)

    def on(self, machine, script, code=0):
        return self.machines.shell(machine, self.directory, script, code)

    def on_both(self, script):
        """Machine 2 runs it later, so its versions win."""
        for machine in (1, 2):
            self.on(machine, script)

    def resolve(self, arguments, code=0):
        return self.on(1, f"kvfs-admin conflicts resolve {arguments}", code)

    def names(self, machine=1):
        return sorted(path.name for path in self.path(machine).iterdir())

    def copies(self):
        return sorted(str(path.relative_to(self.path(1))) for path in self.path(1).rglob("*.conflict-*"))

    def conflicts(self):
        return self.machines.conflicts(1, self.directory)
