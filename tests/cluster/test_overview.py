"""`kvfs status` and `kvfs tokens` on machines that joined by token."""

import json
import os
import unittest

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import JoinedMachines, eventually


class TwoMachines(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2)
        self.addCleanup(self.machines.close)

    def kvfs(self, command, *words, code=0):
        done = self.machines.run(1, "kvfs", command, self.machines.path(1), *words, code=code)
        return done.stdout + done.stderr

    def other_machine(self):
        return json.loads(self.kvfs("status", "--json", code=None))["machines"][1]

    def assert_status(self, pattern):
        eventually(lambda: self.assertRegex(self.kvfs("status"), pattern), 30)

    def test_machine_that_is_off_is_no_problem(self):
        connected = r"up to date  \[lan [\d.]+:7101\]\n"
        self.assert_status(rf": local-first, .* used, .* free\n.* this machine\n.* {connected}History: .*\n$")
        with self.machines.apart():
            for machine in (1, 2):
                self.machines.path(machine, "f").write_text(f"by {machine}")
            seen = self.other_machine()["last_seen_millis"]
            self.kvfs("umount")
            self.machines.mount(1)
            self.assertEqual(self.other_machine()["last_seen_millis"], seen)
            self.assert_status(r"this machine\n.* offline, last seen .* ago; lacks \d+ changes? .*\n"
                               r"History: .*\n$")
            details = self.machines.run(1, "kvfs-admin", "status", self.machines.path(1), code=2).stdout
            self.assertNotIn("kvfs-admin recover", details)
        self.assert_status(rf"{connected}History: .*\n1 conflict;")
        watched = self.machines.shell(1, "", f"kvfs status --watch {self.machines.path(1)} | head -n 6")
        self.assertEqual(watched.count("local-first"), 2)

    def test_rate_and_time_left(self):
        self.kvfs("umount")
        self.kvfs("mount", "--data", self.machines.data(1), "-o", "bwlimit=500K")
        for number in range(100):
            self.machines.path(1, str(number)).write_bytes(os.urandom(200_000))
        self.assert_status(r"lacks \d+ changes \(.* MiB\), [3-6]\d\d KiB/s, \d+ s left")

    def test_tokens_are_listed_and_revoked(self):
        def listed():
            return [token["id"] for token in json.loads(self.kvfs("tokens", "--json"))["tokens"]]

        self.assertEqual(listed(), [], "the token of machine 2 is used")
        tokens = [self.kvfs("invite", "--expires", f"{hours}h").strip() for hours in (1, 2, 3, 4)]
        ids = listed()
        for bad in ("", ids[0][:3], tokens[0][:-5]):
            self.kvfs("tokens", "--revoke", bad, code=1)
        self.kvfs("tokens", "--revoke", tokens[0])
        self.kvfs("tokens", "--revoke", ids[1].upper() + "\r\n")
        self.assertEqual(listed(), ids[2:])
        self.assertIn("no unused token", self.kvfs("tokens", "--revoke", ids[1], code=1))
        self.assertEqual(self.kvfs("tokens", "--revoke", "all").count("revoked"), 2)
        third = self.machines.base / "third"
        refused = self.machines.run(2, "kvfs", "join", tokens[3], third, "--data", f"{third}.data", code=1)
        self.assertIn("was revoked", refused.stderr)


class Standalone(unittest.TestCase):
    def test_two_lines_and_no_tokens(self):
        machines = JoinedMachines(1)
        self.addCleanup(machines.close)
        self.assertRegex(machines.run(1, "kvfs", "status", machines.path(1)).stdout,
                         r"^.*: standalone, .* used, .* free\nHistory: .* for 7 days\n$")
        self.assertIn("no unused tokens", machines.run(1, "kvfs", "tokens", machines.path(1)).stdout)


if __name__ == "__main__":
    harness.main()
