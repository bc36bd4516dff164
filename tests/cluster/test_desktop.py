"""What tells the user: `kvfs events`, and kvfs-notify on stand-ins for the desktop."""

import json
import os
import signal
import subprocess
import time
import unittest
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from joined_machines import ENVIRONMENT, JoinedMachines, eventually

MARKUP = "<b>&it's"
NETWORK_MANAGER = ("org.freedesktop.NetworkManager", "/org/freedesktop/NetworkManager")


class Desktop(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2, thin=[2])
        self.addCleanup(self.machines.close)
        self.environment = {**os.environ, **ENVIRONMENT}

    def start(self, name, *command):
        """Returns the process, and the file that gets its output."""
        path = self.machines.base / name
        with open(path, "w") as output:
            process = subprocess.Popen(command, stdout=output, env=self.environment, start_new_session=True)
        self.addCleanup(lambda: (process.poll() is None and os.killpg(process.pid, signal.SIGKILL),
                                 process.wait()))
        return process, path

    def first_line(self, path):
        harness.wait_for(path.name, lambda: "\n" in path.read_text())
        return path.read_text().splitlines()[0]

    def kvfs(self, machine, *words):
        return self.machines.run(machine, "kvfs", *words, self.machines.path(machine)).stdout

    def make_conflicts(self, *names):
        with self.machines.apart():
            for machine in self.machines.all:
                for name in names:
                    self.machines.path(machine, name).write_text(f"<i>side {machine}")

    def test_events_begin_with_the_present_and_follow_each_change(self):
        def await_event(kind, text):
            eventually(lambda: self.assertTrue(any(
                event["event"] == kind and text in event["message"]
                for event in map(json.loads, events.read_text().splitlines()))))

        self.make_conflicts("earlier")
        process, events = self.start("events", "kvfs", "events", "--json", self.machines.path(1))
        _, text = self.start("text", "kvfs", "events", self.machines.path(1))
        await_event("conflict", "/earlier")
        await_event("machine-online", "")
        self.kvfs(1, "pause")
        await_event("machine-offline", "")
        await_event("problem", "paused")
        self.kvfs(1, "resume")
        await_event("problem-ended", "paused")
        self.make_conflicts("odd\n\033name")
        await_event("conflict", "/odd\n\033name")
        eventually(lambda: self.assertIn(r"odd\n\x1bname", text.read_text()))
        self.machines.shell(1, "", "rm earlier.conflict-*")
        await_event("conflict-resolved", "/earlier")
        self.kvfs(1, "umount")
        self.assertEqual(process.wait(30), 1)

    def test_events_let_the_machines_become_idle(self):
        def check_quiet():
            before = self.machines.network.received(1), switches.read_text()
            time.sleep(4)
            self.assertLess(self.machines.network.received(1) - before[0], 300)
            self.assertEqual(switches.read_text(), before[1])

        for machine in self.machines.all:
            process, events = self.start(f"events{machine}", "kvfs", "events", self.machines.path(machine))
            self.first_line(events)
        switches = Path(f"/proc/{process.pid}/schedstat")
        eventually(check_quiet, 90)
        self.kvfs(1, "umount")
        eventually(lambda: self.assertIn("is offline", events.read_text()))

    def call(self, *words):
        harness.run(["dbus-send", "--session", "--print-reply", f"--dest={NETWORK_MANAGER[0]}",
                     NETWORK_MANAGER[1], *words], env=self.environment)

    def set_metered(self, state, method="org.freedesktop.DBus.Properties.Set"):
        self.call(method, f"string:{NETWORK_MANAGER[0]}", "string:Metered", f"variant:uint32:{state}")

    def await_paused(self, *expected):
        eventually(lambda: self.assertEqual(
            tuple((self.machines.data(machine) / "paused").exists() for machine in self.machines.all),
            expected))

    def test_notifier_shows_conflicts_and_pauses_on_a_metered_connection(self):
        _, address = self.start("bus", "dbus-daemon", "--session", "--print-address",
                                f"--address=unix:dir={self.machines.base}")
        for bus in ("SESSION", "SYSTEM"):
            self.environment[f"DBUS_{bus}_BUS_ADDRESS"] = self.first_line(address)
        mock = ("/usr/bin/python3", "-u", "-m", "dbusmock", "--session")
        _, shown = self.start("shown", *mock, "--template=notification_daemon")
        self.start("network", *mock, *NETWORK_MANAGER, NETWORK_MANAGER[0])
        eventually(lambda: self.set_metered(4, "org.freedesktop.DBus.Mock.AddProperty"))
        self.make_conflicts(MARKUP, *"bcde")
        self.start("notifier", Path(harness.SOURCE, "packaging/kvfs-notify"))
        eventually(lambda: self.assertIn("conflicts in kvfs", shown.read_text()))
        self.assertLessEqual(shown.read_text().count(" Notify "), 2)  # at most one for each mount
        self.machines.shell(1, "", "rm ?.conflict-*")
        self.make_conflicts("<u>")
        eventually(lambda: self.assertIn("/&lt;u&gt; has a conflict", shown.read_text()))
        self.assertNotIn("<b>", shown.read_text())
        self.set_metered(1)
        self.await_paused(True, True)
        self.kvfs(1, "pause")
        self.set_metered(2)
        self.await_paused(True, False)
        self.kvfs(1, "resume", "--reason=metered")
        self.await_paused(True, False)


if __name__ == "__main__":
    harness.main()
