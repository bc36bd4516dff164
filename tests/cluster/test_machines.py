"""Machines that each are a node and have the mount, with one command on each (`kvfs mount --listen`):
a store that was alone becomes a cluster, others join it, and one that is away goes on."""

import json
import os
import unittest

import cluster_harness
import harness
from cluster_harness import binary, read, run, wait_for, write


class Machines:
    """Machines 1..n, each with a data directory and a mount of its own."""

    def __init__(self, count, network=None):
        """They are on loopback, or each on its machine of `network`."""
        self.base = cluster_harness.make_base()
        self.name = os.path.basename(self.base)
        self.options = ("--insecure",) if network else ()
        self.addresses = ([f"{network.address(i + 1)}:7101" for i in range(count)] if network else
                          [f"127.0.0.1:{port}" for port in cluster_harness.free_ports(count)])
        self.mounts = [harness.Mount(base=os.path.join(self.base, f"m{i + 1}"),
                                     on=network.on(i + 1) if network else ())
                       for i in range(count)]

    def start(self, machine, *options):
        if not any("local_first" in option for option in options):  # the machines work while others are off
            options += cluster_harness.CONTINUE
        return self.mounts[machine - 1].start("--listen", self.addresses[machine - 1], "--cluster",
                                              self.name, *self.options, *options)

    def path(self, machine, *names):
        return os.path.join(self.mounts[machine - 1].path, *names)

    def admin(self, machine, *command, check=True):
        return run([*self.mounts[machine - 1].on, binary("kvfs-admin"), *command, "--peer",
                    self.addresses[machine - 1], "--cluster", self.name], check=check, timeout=180).stdout

    def members(self, machine):
        """How each node is, as this machine sees it, and how much it keeps."""
        nodes = json.loads(self.admin(machine, "members", "--json"))["nodes"]
        return {node["node_id"]: (node["code"], node["partitions"]) for node in nodes}

    def wait_until_all_keep_everything(self, machine, nodes):
        everything = {node: ("UN", 256) for node in nodes}

        def have_it():
            moves = json.loads(self.admin(machine, "transfers", "--json"))
            return (self.members(machine) == everything and not moves["in_transition"] and
                    all(node["in_transition"] is False for node in moves["nodes"]))

        wait_for("all to keep everything", have_it, 60)
        self.admin(machine, "wait-converged", "--timeout", "60")


class SeveralMachines(unittest.TestCase):
    def test_a_lone_store_becomes_a_cluster(self):
        machines = Machines(3)
        self.addCleanup(harness.tear_down, machines.base)
        alone = machines.mounts[0].start()
        run(["cp", "-a", os.path.join(harness.SOURCE, "kvcore/ring"), machines.path(1, "ring")])
        with open(machines.path(1, "large"), "wb") as file:
            file.write(os.urandom(3 << 20))
        os.link(machines.path(1, "large"), machines.path(1, "ring", "linked"))
        os.mkdir(machines.path(1, "strong"))
        os.setxattr(machines.path(1, "strong"), "user.kvfs.consistency", b"strong")
        before = harness.describe_tree(alone.path)
        alone.stop()

        # The same directory, now as the first node of a cluster.
        machines.start(1)
        self.assertEqual(harness.describe_tree(alone.path), before)
        self.assertEqual(os.getxattr(machines.path(1, "strong"), "user.kvfs.consistency"), b"strong")
        write(machines.path(1, "first"), "written by 1")
        # Others come with one command, and get their share without another.
        machines.start(2, "--join", machines.addresses[0])
        machines.start(3, "--join", machines.addresses[1])
        write(machines.path(3, "third"), "written by 3")
        machines.wait_until_all_keep_everything(3, (1, 2, 3))
        self.assertEqual(read(machines.path(2, "third")), "written by 3")
        del before[b""]  # whose times have changed
        for machine in (2, 3):
            found = harness.describe_tree(machines.path(machine))
            self.assertEqual({name: found.get(name) for name in before}, before)

        # The first is lost: everything is on the others.
        machines.mounts[0].kill()
        write(machines.path(2, "ring", "more"), "without 1")
        self.assertEqual(read(machines.path(3, "first")), "written by 1")
        found = harness.describe_tree(machines.path(3, "large"))
        self.assertEqual(found[b""][-2], before[b"large"][-2])
        # It comes back with the same command, and nobody else needs to be named.
        machines.start(1)
        self.assertEqual(read(machines.path(1, "ring", "more")), "without 1")
        machines.admin(1, "wait-converged", "--timeout", "60")
        for mount in machines.mounts:
            mount.stop()
        # It is no lone store any more.
        done = run([binary("kvfs"), "mount", "--data", alone.data, alone.path], check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("--listen HOST:PORT", done.stdout)

    def test_a_machine_that_is_away_goes_on(self):
        machines = Machines(3)
        self.addCleanup(harness.tear_down, machines.base)
        machines.start(1)
        machines.start(2, "--join", machines.addresses[0])
        machines.start(3, "--join", machines.addresses[0])
        write(machines.path(1, "plan"), "of all")
        machines.wait_until_all_keep_everything(1, (1, 2, 3))
        for mount in machines.mounts:
            mount.stop()

        # Started where it reaches nobody.
        machines.start(3)
        self.assertEqual(read(machines.path(3, "plan")), "of all")
        write(machines.path(3, "plan"), "of 3")
        os.mkdir(machines.path(3, "train"))
        write(machines.path(3, "train", "notes"), "written on the way")
        # The others go on without it.
        machines.mounts[2].stop()
        machines.start(1)
        machines.start(2)
        write(machines.path(1, "home"), "written at home")

        machines.start(3)
        wait_for("3 to be heard", lambda: machines.members(1)[3][0] == "UN", 60)
        machines.admin(1, "wait-converged", "--timeout", "60")
        for machine in (1, 2, 3):
            self.assertEqual(sorted(os.listdir(machines.path(machine))), ["home", "plan", "train"])
            self.assertEqual(read(machines.path(machine, "plan")), "of 3")
            self.assertEqual(read(machines.path(machine, "train", "notes")), "written on the way")
            self.assertEqual(read(machines.path(machine, "home")), "written at home")
        for mount in machines.mounts:
            mount.stop()


if __name__ == "__main__":
    harness.main()
