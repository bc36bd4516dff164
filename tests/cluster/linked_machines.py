"""A fixture of machines that each run `kvfs mount --listen` in a network namespace of their own."""

import contextlib
import json
import threading
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import network
from cluster_harness import binary, run, wait_for
from test_machines import Machines


class LinkedMachines(unittest.TestCase):
    count = 3  # machines, of which the first three are started
    options = "local_first,lock_lease=3"

    def setUp(self):
        self.network = network.Network(self.count)
        self.addCleanup(self.network.close)
        self.machines = Machines(self.count, self.network)
        self.addCleanup(harness.tear_down, self.machines.base)
        self.path = self.machines.path
        self.machines.start(1, "-o", self.options)
        for machine in (2, 3):
            self.join(machine)

    def join(self, machine):
        self.machines.start(machine, "-o", self.options, "--join", self.machines.addresses[0])
        self.machines.wait_until_all_keep_everything(1, range(1, machine + 1))
        if self.is_local_first():
            wait_for("the new machine to work locally", lambda: self.journal(machine)["mode"] == "local", 60)

    def is_local_first(self):
        return "local_first" in self.options

    def mount(self, machine):
        return self.machines.mounts[machine - 1]

    def admin(self, machine, *words):
        return run([*self.mount(machine).on, binary("kvfs-admin"), *words, "--data",
                    self.mount(machine).data], check=False).stdout

    def journal(self, machine):
        return json.loads(self.admin(machine, "status", "--json"))["journal"]

    def sync(self, machine, *words):
        return run([binary("kvfs"), "sync", self.path(machine), *words], check=False)

    def isolate(self, machine):
        self.network.partition([machine], [other for other in self.network.machines if other != machine])

    def wait_until_offline(self, machine):
        """Returns when the machine has applied what had arrived, and gets nothing more."""
        def is_offline():
            peers = json.loads(self.sync(machine, "--json", "--timeout", "0.01").stdout)["peers"]
            return not any(peer["is_reachable"] for peer in peers)

        wait_for("the machine to notice the cut", is_offline)

    def converge(self, timeout=120):
        self.network.heal()
        for machine in (1, 2, 3) if self.is_local_first() else ():
            wait_for("all machines to have everything",
                     lambda machine=machine: self.sync(machine).returncode == 0, timeout)
        self.machines.admin(1, "wait-converged", "--timeout", str(timeout))

    def assert_one_tree(self):
        for machine in (2, 3):
            # A directory can show the time at which a change arrived.
            harness.compare_trees(self, self.path(1), self.path(machine), directory_times=False)
        conflicts = json.loads(run([binary("kvfs-admin"), "conflicts", "list", self.path(1), "--json"],
                                   check=False).stdout)
        self.assertEqual(conflicts["conflicts"], [])

    @contextlib.contextmanager
    def repeating(self, step):
        """Calls `step` in a loop on a thread; yields the list of its results."""
        results, errors, stop = [], [], threading.Event()

        def loop():
            try:
                while not stop.is_set():
                    results.append(step())
            except Exception as error:
                errors.append(error)

        thread = threading.Thread(target=loop)
        thread.start()
        try:
            yield results
        finally:
            stop.set()
            thread.join()
        self.assertEqual(errors, [])
