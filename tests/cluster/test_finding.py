"""How commands find their mount, and that the web page agrees with them."""

import json
import os
import signal
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually

PAGE = "127.0.0.1:9102"  # inside a machine's own network namespace
FETCH = """import sys, urllib.request as web
print(web.build_opener(web.ProxyHandler({})).open(sys.argv[1]).read().decode())"""


class TwoMounts(unittest.TestCase):
    """The machines share one mount table, so each sees both mounts."""

    @classmethod
    def setUpClass(cls):
        cls.machines = JoinedMachines(2)
        cls.addClassCleanup(cls.machines.close)
        cls.machines.remount(1, "-o", f"http={PAGE}")
        cls.machines.shell(1, "", "mkdir -p a/b; touch a/b/file a/b/FORMAT")
        cls.machines.converge()

    def said(self, *words, code=0):
        done = self.machines.run(1, *words, code=code)
        return done.stdout + done.stderr

    def page(self, name):
        return json.loads(self.said("python3", "-c", FETCH, f"http://{PAGE}/{name}.json"))

    def test_any_path_on_a_mount_names_it(self):
        for place in ("", ".", "..", "file"):
            for machine in (1, 2):
                status = json.loads(self.machines.shell(machine, "a/b", f"kvfs status --json {place}"))
                self.assertEqual(status["mountpoint"], str(self.machines.path(machine)))
        for place in ("", "."):
            self.machines.shell(1, "a/b", f"""
                for name in sync tokens cache 'local list' pause resume; do kvfs $name {place}; done
                for name in 'config list' metrics 'conflicts list'; do kvfs-admin $name {place}; done""")
            self.machines.converge()
        self.assertIn("No such file", self.said("kvfs", "status", self.machines.path(1, "typo"), code=1))

    def test_umount_of_a_subdirectory_only_offers_the_mount_point(self):
        self.assertIn(f"`kvfs umount {self.machines.path(1)}`",
                      self.said("kvfs", "umount", self.machines.path(1, "a"), code=1))

    def test_each_program_advises_its_own_way_to_choose_a_mount(self):
        for command in ("tokens", "cache", "invite", "local list"):
            self.assertIn("inside one, or pass its mount point:", self.said("kvfs", *command.split(), code=1))
        self.assertIn("or pass --data MOUNTPOINT:", self.said("kvfs-admin", "config", "list", code=1))

    def test_the_page_lists_no_conflict_that_is_gone(self):
        def check(kinds):
            listed = self.machines.conflicts(1)
            self.assertEqual(sorted(conflict["kind"] for conflict in listed), kinds)
            self.assertEqual(self.page("conflicts")["conflicts"], listed)
            status = json.loads(self.machines.shell(1, "", "kvfs status --json"))
            self.assertEqual(status["conflicts"], len(kinds))

        self.machines.shell(1, "", "mkdir d; echo 0 > d/both; echo 0 > d/one; echo 0 > top")
        with self.machines.apart():
            self.machines.shell(1, "", "echo 1 > d/both; echo 1 > d/one; echo 1 > top")
            self.machines.shell(2, "", "echo 2 > d/both; rm d/one top")
        eventually(lambda: check(["content", "edit-and-delete", "edit-and-delete"]))
        self.machines.shell(1, "", "rm -r d")
        eventually(lambda: check(["edit-and-delete"]))
        self.machines.shell(1, "", "rm top")
        eventually(lambda: check([]))

    def test_the_page_has_the_problems_of_status(self):
        def check():
            status = json.loads(self.machines.shell(1, "", "kvfs status --json", code=2))
            self.assertIn("ignore-list", [problem["kind"] for problem in status["problems"]])
            self.assertEqual(self.page("status")["overview"]["problems"], status["problems"])

        def check_healthy():
            for machine in (1, 2):
                self.machines.shell(machine, "", "kvfs status")

        self.machines.shell(1, "", "seq 300000 > .kvfsignore")  # too large
        self.addCleanup(eventually, check_healthy)
        self.addCleanup(self.machines.shell, 1, "", "rm .kvfsignore")
        eventually(check)


class OneMount(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(1)
        self.addCleanup(self.machines.close)
        self.mnt, self.data = self.machines.path(1), self.machines.data(1)

    def test_advice_fits_the_directory(self):
        self.machines.run(1, "kvfs", "umount", self.mnt)
        for place, advice in ((self.mnt, f"is not mounted; run `kvfs mount {self.mnt}`"),
                              (self.data, f"`kvfs mount --data {self.data} MOUNTPOINT`"),
                              (self.mnt / "sub", "does not exist"),
                              (self.mnt.parent, "is neither on a kvfs mount nor a data directory")):
            for command in (["kvfs", "status"], ["kvfs", "sync"], ["kvfs-admin", "status"]):
                self.assertIn(advice, self.machines.run(1, *command, place, code=1).stderr)

    def test_a_dead_mount_and_a_bind_mount_are_not_further_mounts(self):
        daemon = json.loads(self.machines.run(1, "kvfs-admin", "status", "--json").stdout)["process"]["pid"]
        os.kill(daemon, signal.SIGKILL)
        eventually(lambda: self.assertIn("crashed", self.machines.run(1, "kvfs", "status").stdout))
        (self.machines.base / "bound").mkdir()
        harness.run(["mount", "--bind", self.mnt, self.machines.base / "bound"])
        self.machines.run(1, "kvfs", "status")

    def test_a_data_directory_on_a_mount_is_itself(self):
        self.machines.run(1, "kvfs-admin", "checkpoint", self.machines.base / "copy")
        harness.run(["cp", "-r", self.machines.base / "copy", self.mnt])
        self.assertIn("no kvfs daemon is running",
                      self.machines.run(1, "kvfs", "status", self.mnt / "copy", code=1).stderr)


if __name__ == "__main__":
    harness.main()
