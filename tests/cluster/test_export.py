"""`kvfs-admin export` and `fsck` on the unmounted stores of joined machines and of nodes."""

import json
import os
import subprocess
import unittest
from pathlib import Path

import cluster_harness
import harness
from joined_machines import JoinedMachines, eventually


def offline(*words, code=0):
    """Runs kvfs-admin without a network. Returns its JSON, or its message if it is to fail."""
    done = harness.run(["unshare", "--net", harness.binary("kvfs-admin"), *words, "--json"],
                       check=False, stderr=subprocess.PIPE)
    assert done.returncode == code, f"exit {done.returncode}: {done.stdout}{done.stderr}"
    return done.stderr if code == 1 else json.loads(done.stdout)


def texts(directory, pattern):
    return sorted(path.read_text() for path in directory.glob(pattern))


class Joined(unittest.TestCase):
    maxDiff = None

    def start(self, count, **options):
        self.machines = JoinedMachines(count, **options)
        self.addCleanup(self.machines.close)
        self.out = self.machines.base / "out"
        return self.machines

    def unmount(self, machine):
        self.machines.run(machine, "kvfs", "umount", self.machines.path(machine))
        return self.machines.data(machine)

    def test_unsent_changes_and_local_files(self):
        machines = self.start(2)
        machines.shell(1, "", "printf '*.o\\nbuild\\n' > .kvfsignore; mkdir d; seq 99999 > d/f; "
                              "seq 99999 > d/patched; echo 1 > d/gone; echo 2 > d/moved; ln -s f d/l")
        machines.shell(1, "", "mkdir -p old/a older/a; seq 9999 | tee old/a/f > older/a/f; rm -r older")
        machines.converge()
        machines.separate()
        machines.shell(2, "", "rm -r old; echo offline >> d/f; "
                              "echo x | dd of=d/patched bs=1 seek=9999 conv=notrunc; "
                              "rm d/gone; mkdir -p new/build/deep; mv d/moved new; ln new/moved link; "
                              "seq 99999 > new/build/deep/local; echo 1 > d/x.o; echo 2 > top.o")
        tree = harness.describe_tree(machines.path(2))
        self.assertIn("is in use", offline("export", machines.data(2), self.out, code=1))
        data = self.unmount(2)
        self.assertEqual(offline("export", data, self.out)["problems"], [])
        self.assertEqual(harness.describe_tree(self.out), tree)

        self.assertEqual(offline("fsck", data)["problems"], [])
        self.assertIn("belongs to a cluster", offline("fsck", "--repair", data, code=1))
        for store in data / "local", data:
            blob = max(store.glob("*.blob"), key=os.path.getsize)
            intact = blob.read_bytes()
            blob.write_bytes(intact[:5000] + bytes([intact[5000] ^ 1]) + intact[5001:])
            problems = offline("fsck", data, code=2)["problems"]
            self.assertEqual({one["message"].startswith("machine-local") for one in problems},
                             {store != data})
            blob.write_bytes(intact)

    def test_files_of_an_unsealed_burst(self):
        machines = self.start(2)
        closed = machines.kill_in_burst(2)
        self.assertEqual(offline("export", machines.data(2), self.out)["problems"], [])
        self.assertEqual({name: (self.out / name).read_bytes() for name in closed}, closed)

    def test_file_that_was_held(self):
        machines = self.start(2)
        content = machines.kill_in_hold(2, "held")
        self.assertEqual(offline("export", machines.data(2), self.out)["problems"], [])
        self.assertTrue((self.out / "held").read_bytes() == content)
        self.assertEqual(offline("fsck", machines.data(2))["problems"], [])

    def test_shared_file_that_a_local_one_hides(self):
        machines = self.start(2)
        machines.separate()
        machines.shell(2, "", "echo name > .kvfsignore; echo local > name")
        machines.shell(1, "", "echo shared > name")
        machines.converge()
        offline("export", self.unmount(2), self.out)
        self.assertEqual([(self.out / name).read_text() for name in ("name", "name.conflict-1")],
                         ["local\n", "shared\n"])

    def test_thin_machine_names_what_it_has_not_cached(self):
        machines = self.start(2, thin=[2])
        machines.shell(1, "", "for f in cached uncached; do head -c 2M /dev/urandom >$f; done; echo 1 >small")
        machines.converge()
        cached = machines.path(2, "cached").read_bytes()
        machines.separate()
        machines.shell(2, "", "seq 99999 > own")
        own = machines.path(2, "own").read_bytes()
        data = self.unmount(2)
        problems = offline("export", data, self.out, code=2)["problems"]
        self.assertEqual([(one["path"], one["kind"]) for one in problems],
                         [(str(self.out / "uncached"), "missing")])
        self.assertTrue({path.name: path.read_bytes() for path in self.out.iterdir()} ==
                        {"cached": cached, "own": own, "small": b"1\n"})
        self.assertEqual(offline("fsck", data)["problems"], [])

    def test_conflicts_that_no_majority_has_resolved(self):
        machines = self.start(4)
        machines.shell(1, "", "echo old > small; seq 99999 > large; echo old > deleted; mkdir removed")
        machines.converge()
        machines.separate()
        for machine in 1, 2:
            machines.shell(machine, "", "echo $M > small; seq 1$M 99999 > large; echo $M > new; "
                                        "mkdir twice; echo $M > twice/$M")
        machines.shell(1, "", "rm deleted; rmdir removed")
        machines.shell(2, "", "echo edited > deleted; echo rescued > removed/file")
        large = [machines.path(machine, "large").read_text() for machine in (1, 2)]
        machines.network.reconnect([1, 2])

        def has_sent():
            self.assertIn("up to date", machines.run(2, "kvfs", "sync", machines.path(2), "--timeout=1",
                                                     code=None).stdout)
        eventually(has_sent)
        data = self.unmount(1)
        done = harness.run([harness.binary("kvfs-admin"), "export", data, self.out, "--json"],
                           check=False, stderr=None)
        self.assertLessEqual({one["kind"] for one in json.loads(done.stdout)["problems"]}, {"nameless"})
        for pattern in "small*", "new*", "twice*/*":
            self.assertEqual(texts(self.out, pattern), ["1\n", "2\n"], pattern)
        self.assertTrue(texts(self.out, "large*") == large)
        self.assertEqual(texts(self.out, "**/*deleted"), ["edited\n"])
        self.assertEqual(texts(self.out, "**/*file"), ["rescued\n"])
        self.assertEqual(offline("fsck", data)["problems"], [])


class Node(unittest.TestCase):
    def test_writes_without_a_quorum(self):
        cluster = cluster_harness.Cluster()
        self.addCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        root = Path(cluster.mount(options=cluster_harness.CONTINUE).path)
        (root / "agreed").write_text("agreed" * 9999)
        cluster.admin(1, "wait-converged")
        for node in 2, 3:
            cluster.kill(node)
        eventually(lambda: (root / "alone").write_text("alone" * 9999))
        cluster.kill(1)
        out = Path(cluster.base, "out")
        offline("export", cluster.data(1), out)
        self.assertTrue(texts(out, "*") == ["agreed" * 9999, "alone" * 9999])
        self.assertEqual(offline("fsck", cluster.data(1))["problems"], [])


if __name__ == "__main__":
    harness.main()
