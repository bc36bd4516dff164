"""Random operations against a local directory, with remounts and kill -9 in between."""

import os
import sys
import tempfile

import harness

SEEDS = harness.seeds(harness.size(1, long=8))
# The sizes below are those of a long run on a standalone mount.
DIVISOR = harness.size(4, long=10 if harness.ON_CLUSTER else 1, cluster=40)


class Model(harness.MountedTest):
    def make_reference(self):
        """Returns a local directory that opens devices only if the mount does."""
        if not os.statvfs(self.dir).f_flag & os.ST_NODEV:
            return self.mount.base
        reference = tempfile.mkdtemp(dir=self.mount.base)
        os.chmod(reference, 0o755)
        harness.run(["mount", "--bind", "-o", "nodev", reference, reference])
        self.addCleanup(harness.run, ["umount", "-l", reference])
        return reference

    def model(self, operations, *arguments):
        reference = self.make_reference()
        for seed in SEEDS:
            command = [harness.binary("fs_model_test"), self.dir, "--reference", reference,
                       "--seed", str(seed), "--ops", str(operations // DIVISOR), *arguments]
            output = harness.run(command, check=False, timeout=900, cwd="/")
            harness.log(output.stdout)
            self.assertEqual(output.returncode, 0, "see the replay line above")

    def model_with_hook(self, verb, times):
        hook = f"{sys.executable} {os.path.abspath(harness.__file__)} {verb} {self.mount.base}"
        operations = 60_000
        self.model(operations, "--every", str(operations // DIVISOR // times),
                   "--hook", "true" if harness.LOCAL else hook)

    def test_operations(self):
        self.model(200_000)

    def test_operations_with_remounts(self):
        self.model_with_hook("remount", harness.size(5, long=10, cluster=2))

    def test_operations_with_kills(self):
        self.model_with_hook("kill", harness.size(10, long=20, cluster=3))


if __name__ == "__main__":
    harness.main()
