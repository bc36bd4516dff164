"""Work on a machine that is cut off, with and without `-o local_first`."""

import contextlib
import itertools
import os
import time

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from cluster_harness import read, write
from linked_machines import LinkedMachines


class LocalFirst(LinkedMachines):
    errors_after_a_cut = ()

    def test_many_files_in_one_directory(self):
        count = harness.size(8_000, long=100_000)
        self.isolate(1)
        os.mkdir(self.path(1, "many"))
        began = time.monotonic()
        for number in range(count):
            write(self.path(1, "many", str(number)), f"{number:4096}")
        written = time.monotonic()
        self.converge(timeout=600)
        harness.log(f"{count} files: written in {written - began:.1f} s, "
                    f"merged in {time.monotonic() - written:.1f} s")
        self.assertEqual(len(os.listdir(self.path(3, "many"))), count)
        self.assertEqual(int(read(self.path(3, "many", str(count - 1)))), count - 1)

    def test_a_flapping_link_causes_no_error(self):
        durations = []

        def timed(operation, *arguments, **keywords):
            began = time.monotonic()
            result = operation(*arguments, **keywords)
            durations.append((time.monotonic() - began, operation.__name__, arguments[0]))
            return result

        def worker(machine):
            turns = itertools.count()

            def step():
                turn = next(turns)
                name = self.path(machine, "common", f"{machine}-{turn % 20}")
                content = str(turn) * (1 + turn % 3 * 3000)
                timed(write, name + ".tmp", content)
                timed(os.rename, name + ".tmp", name)
                self.assertEqual(timed(read, name), content)
                own = self.path(machine, f"own{machine}", str(turn))
                timed(os.makedirs, own)
                timed(write, os.path.join(own, "file"), content)
                self.assertEqual(timed(os.listdir, own), ["file"])
                self.assertIn(os.path.basename(name), timed(os.listdir, self.path(machine, "common")))
                other = self.path(machine, f"own{3 - machine}")
                for directory in sorted(timed(os.listdir, other), key=int)[-2:]:
                    with contextlib.suppress(*self.errors_after_a_cut):
                        timed(os.listdir, os.path.join(other, directory))
                time.sleep(0.05)

            return step

        for name in ("common", "own1", "own2"):
            os.mkdir(self.path(1, name))
        self.converge()
        with self.repeating(worker(1)), self.repeating(worker(2)):
            for _ in range(harness.size(3, long=15)):
                self.isolate(1)
                time.sleep(4)
                self.network.heal()
                time.sleep(2)
        healed = time.monotonic()
        self.converge()
        harness.log(f"{len(durations)} operations, one tree after {time.monotonic() - healed:.1f} s; "
                    f"slowest: {sorted(durations)[-3:]}")
        self.assert_one_tree()


class DefaultLevel(LocalFirst):
    options = "lock_lease=3"
    # The one replica that is left may lack the other mount's latest directory until the link returns.
    errors_after_a_cut = (FileNotFoundError,)


if __name__ == "__main__":
    harness.main()
