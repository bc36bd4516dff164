"""What tells the user: `kvfs events`, kvfs-notify on stand-ins for the desktop, and `kvfs ui`."""

import ctypes
import json
import os
import signal
import subprocess
import sys
import time
import unittest
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from browser import Browser
from joined_machines import ENVIRONMENT, JoinedMachines, eventually

MARKUP = "<b>&it's"
NETWORK_MANAGER = ("org.freedesktop.NetworkManager", "/org/freedesktop/NetworkManager")
FETCH = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).read().decode())"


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

    def test_page_shows_names_as_text_and_only_to_its_user(self):
        self.make_conflicts(MARKUP)
        self.machines.shell(2, "",
                            "mkdir work; kvfs pin work; echo first > notes; sleep 2.5; echo oops > notes")
        self.machines.converge()
        # The browser and the page get a network of their own.
        with open(self.machines.network.on(2)[1].removeprefix("--net=")) as namespace:
            ctypes.CDLL(None).setns(namespace.fileno(), 0)
        process, output = self.start("ui", "kvfs", "ui", "--no-browser", self.machines.path(2))
        url = self.first_line(output)
        browser = Browser(str(self.machines.base / "profile"))
        self.addCleanup(browser.close)
        browser.call("Page.navigate", url=url)

        def text(selector):
            return browser.evaluate(f"[...document.querySelectorAll('{selector}')].map(e => e.textContent)")

        eventually(lambda: self.assertEqual(sorted(text("#conflicts pre")), ["<i>side 1", "<i>side 2"]))
        self.assertIn(f"/{MARKUP}", text("#conflicts b"))
        self.assertEqual(text("section i"), [])
        self.assertEqual(text("#pins .row"), ["/work"])
        self.assertRegex(text("#machines .row")[1], "up to date.*lan 10")
        eventually(lambda: self.assertIn("notes", text("#changes code")[0]))
        self.machines.shell(2, "", text("#changes code")[0])
        self.assertEqual(self.machines.path(2, "notes").read_text(), "first\n")
        self.machines.network.limit_rate(2, "2mbit")
        self.machines.path(2, "large").write_bytes(os.urandom(4 << 20))
        eventually(lambda: self.assertRegex(" ".join(text("#transfers .row")), "To .* left"))
        browser.set_width(360)
        self.assertLessEqual(browser.evaluate("document.documentElement.scrollWidth"), 360)
        browser.call("Page.navigate", url=url + "ring")
        eventually(lambda: self.assertEqual(len(text("#nodes tbody tr")), 2))
        self.assertIn("mountpoint", harness.run([sys.executable, "-c", FETCH, url + "overview.json"]).stdout)
        other = harness.run(["/usr/bin/python3", "-c", FETCH, url + "overview.json"], user=65534, check=False)
        self.assertRegex(other.stdout, "Connection reset|closed connection")
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(60), 0)


if __name__ == "__main__":
    harness.main()
