"""What `kvfs-admin status` and the web page say about copies, nodes and conflicts."""

from __future__ import annotations

import json
import os
import re
import unittest

import cluster_harness
import harness
from browser import Browser
from cluster_harness import Cluster, binary, run, wait_for, write
from test_machines import Machines

# The second name must stay text in the page, and must wrap although it has no spaces.
CONFLICTING = ("plan.txt", "<img src=x>" + "long" * 40)

OVERFLOWING = """[document.documentElement, ...document.querySelectorAll("section")]
    .filter(box => box.scrollWidth > box.clientWidth).map(box => box.id || box.tagName)"""


def unwrapped(text: str) -> str:
    return " ".join(text.split())


class TwoMachines(unittest.TestCase):
    """Two machines that have written the same files while apart."""

    @classmethod
    def setUpClass(cls) -> None:
        machines = cls.machines = Machines(2)
        cls.addClassCleanup(harness.tear_down, machines.base)
        cls.http = f"127.0.0.1:{cluster_harness.free_ports(1)[0]}"
        machines.start(1)
        machines.start(2, "--join", machines.addresses[0])
        machines.wait_until_all_keep_everything(1, (1, 2))
        cls.before = json.loads(cls.admin("status", "--json"))
        machines.mounts[1].stop()
        for name in CONFLICTING:
            write(machines.path(1, name), "one")
        machines.mounts[0].stop()
        machines.start(2)
        for name in CONFLICTING:
            write(machines.path(2, name), "two")
        machines.start(1, "-o", f"http={cls.http}")
        wait_for("both conflicts to be listed", lambda: cls.listed() == len(CONFLICTING), 120)
        machines.admin(1, "wait-converged")

    @classmethod
    def admin(cls, *words: str) -> str:
        return run([binary("kvfs-admin"), *words, "--data", cls.machines.path(1)], check=False).stdout

    @classmethod
    def listed(cls) -> int:
        done = run([binary("kvfs-admin"), "conflicts", "list", cls.machines.path(1), "--json"])
        return len(json.loads(done.stdout)["conflicts"])

    def test_status_says_that_data_has_two_copies(self) -> None:
        self.assertIn("note: Data has 2 copies; 3 are configured. what to do: Add a node to get the third.",
                      unwrapped(self.admin("status")))

    def test_only_json_has_the_placeholder_datacentre(self) -> None:
        for command in (["status"], ["members"], ["ring"], ["ring", "--svg"], ["plan", "--add", "3"]):
            with self.subTest(command=command):
                text = self.machines.admin(1, *command, check=False)
                self.assertRegex(text, "(?i)layout|address")
                self.assertNotRegex(text, r"(?i)\bhere\b|datacentre")
        self.assertEqual([node["datacentre"] for node in self.before["nodes"]], ["here", "here"])

    def test_status_counts_conflicts_and_names_the_command(self) -> None:
        self.assertEqual(self.before["filesystem"]["unresolved_conflicts"], 0)
        filesystem = json.loads(self.admin("status", "--json"))["filesystem"]
        self.assertEqual(filesystem["unresolved_conflicts"], self.listed())
        self.assertFalse(filesystem["unresolved_conflicts_is_more"])
        text = unwrapped(self.admin("status"))
        self.assertIn("unresolved conflicts 2;", text)
        self.assertIn("note: 2 unresolved conflicts.", text)
        self.assertIn(f"`kvfs-admin conflicts list {self.machines.path(1)}`", text)

    def test_web_page_reports_conflicts_and_clips_nothing(self) -> None:
        browser = Browser(os.path.join(self.machines.base, "browser"))
        self.addCleanup(browser.close)
        browser.call("Page.navigate", url=f"http://{self.http}/")
        headline = 'document.getElementById("state")?.textContent'
        wait_for("the page to load", lambda: browser.evaluate(headline) not in (None, "loading…"), 60)
        self.assertEqual(browser.evaluate(headline), "2 unresolved conflicts")
        self.assertIn(CONFLICTING[1], browser.evaluate("document.body.innerText"))
        self.assertEqual(browser.evaluate("document.images.length"), 0)
        for width in (1280, 400):
            with self.subTest(width=width):
                browser.set_width(width)
                self.assertEqual(browser.evaluate(OVERFLOWING), [])


class NodeTable(unittest.TestCase):
    def test_addresses_legend_and_named_datacentres(self) -> None:
        cluster = Cluster(3, attributes={node: "/datacentre=east" for node in (1, 2, 3)})
        self.addCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        status = cluster.admin(1, "status")
        for node, address in cluster.addresses.items():
            self.assertRegex(status, rf"\n +{node}  UN  {re.escape(address)} ")
        self.assertIn("\nUN = up, SN = suspected to be down, DN = down\n", status)
        self.assertNotIn("LN", status)
        for command in ("members", "ring"):
            self.assertEqual(cluster.admin(1, command).count(" east "), 3)

        cluster.join(4)
        cluster.stop(3)
        for line in ("\nLN = stopped cleanly\n", "\nUJ = up; not in the layout\n"):
            wait_for(f"{line!r} in the legend",
                     lambda line=line: line in cluster.admin(1, "status", check=False), 60)


if __name__ == "__main__":
    harness.main()
