"""The page of `kvfs ui`: each action in Chromium on real mounts, and its guards over HTTP."""

import ctypes
import json
import os
import re
import signal
import sys
import time
import unittest
import urllib.parse
from datetime import datetime

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
from browser import Browser
from joined_machines import JoinedMachines, eventually
from page import Page, Server, query

MARKUP = "<b>&it's"
NOT_UTF8 = os.fsdecode(b"--caf\xe9 \xc3\xa9")
FETCH = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).read().decode())"
PICTURE = ('<svg xmlns="http://www.w3.org/2000/svg" width="{}" height="9">'
           '<script>localStorage.ran = 1</script></svg>')


def setUpModule():
    """The tests share two machines. The page is that of the second, which is thin."""
    global machines, folder, server
    machines = JoinedMachines(2, thin=[2])
    unittest.addModuleCleanup(machines.close)
    with open(machines.network.on(2)[1].removeprefix("--net=")) as namespace:
        ctypes.CDLL(None).setns(namespace.fileno(), 0)
    folder = machines.path(2)
    server = Server("--no-browser", folder)
    unittest.addModuleCleanup(server.close)


def kvfs_json(*words):
    return json.loads(machines.run(2, "kvfs", *words, "--json", code=None).stdout)


def pause():
    """Ends a group of changes, and returns a whole second in the pause."""
    time.sleep(3)
    moment = int(time.time())
    time.sleep(0.1)
    return moment


class Actions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.browser = Browser(str(machines.base / "profile"))
        cls.addClassCleanup(cls.browser.close)
        cls.browser.call("Emulation.setFocusEmulationEnabled", enabled=True)
        cls.browser.set_width(360)
        cls.page = Page(cls.browser, server)

    def tearDown(self):
        self.assertLessEqual(self.browser.evaluate("document.documentElement.scrollWidth"), 360)
        self.assertIsNone(self.browser.evaluate("localStorage.ran"))

    def test_undo_asks_and_then_brings_a_directory_back(self):
        machines.shell(2, "", "mkdir trip; echo tickets > trip/plan")
        pause()
        machines.shell(2, "", "rm -r trip")
        self.page.open("changes", folder)
        self.page.wait("#view .card > li:first-child", "deleted", "trip")
        self.page.press("Undo")
        self.page.wait("dialog", "restore", "trip/plan")
        self.browser.press("Escape")
        eventually(lambda: self.assertEqual(self.page.each("dialog"), []))
        self.assertFalse((folder / "trip").exists())
        self.page.press("Undo")
        self.page.confirm("Undo", "trip/plan", outcome="Restored")
        self.assertEqual((folder / "trip/plan").read_text(), "tickets\n")

    def test_old_version_can_be_found_read_downloaded_and_restored(self):
        past = folder / "past"
        past.mkdir()
        (past / NOT_UTF8).write_text("<i>first")
        (past / "gone").write_text("gone")
        moment = pause()
        (past / NOT_UTF8).write_text("second")
        (past / "gone").unlink()
        (past / "later").write_text("later")
        self.page.open("files", folder, path=past)
        self.page.wait("#view ul", "later")
        self.page.type("input[type=datetime-local]", datetime.fromtimestamp(moment).isoformat())
        self.page.press("Show this time")
        eventually(lambda: self.assertEqual(self.page.each("#view li a"), ["--caf\\xe9 é", "gone"]))

        self.page.press("gone")
        self.page.wait("#view pre", "gone")
        downloads = machines.base / "downloads"
        self.browser.call("Page.setDownloadBehavior", behavior="allow", downloadPath=str(downloads))
        self.page.press("Download")
        eventually(lambda: self.assertEqual((downloads / "gone").read_text(), "gone"))

        self.page.press("past", "h2")
        self.page.press("--caf")
        self.page.wait("#view pre", "<i>first")
        self.page.wait("#view", "Earlier versions")
        self.page.press("Restore this version")
        self.page.confirm("Restore", "restore 1 item", outcome="Restored 1 item")
        self.assertEqual((past / NOT_UTF8).read_text(), "<i>first")
        self.assertEqual(sorted(os.listdir(past)), [NOT_UTF8, "later"])

    def test_large_directory_comes_in_pages_now_and_in_the_past(self):
        machines.shell(2, "", "mkdir many; cd many; seq -f name%03g 350 | xargs touch")
        for at in ("", datetime.fromtimestamp(pause()).astimezone().isoformat()):
            self.page.open("files", folder, path=folder / "many", at=at)
            self.page.press("Show more")
            eventually(lambda: self.assertEqual(self.page.each("#view li a"),
                                                [f"name{number:03}" for number in range(1, 351)]))
            self.page.type("input[type=search]", "ME349")
            eventually(lambda: self.assertEqual(self.page.each("#view li a"), ["name349"]))

    def test_conflicts_are_compared_and_settled(self):
        def choose(name, label, within="details[open]", having=""):
            self.page.open("conflicts", folder)
            self.page.press(name)
            self.page.press(label, within, having)

        (folder / "list").write_text("a\nb\nc\nd\ne\n")
        (folder / "draft").write_text("first")
        with machines.apart():
            machines.path(1, "draft").unlink()
            (folder / "draft").write_text("second")
            for machine, text in ((1, "A\nb\nc\nd\ne\n"), (2, "a\nb\nc\nd\nE\n")):
                machines.path(machine, "list").write_text(text)
                machines.path(machine, "logo.svg").write_text(PICTURE.format(machine * 10))
                for name in (MARKUP, "one", "two"):
                    machines.path(machine, name).write_text(f"<i>side {machine}\n")

        choose(MARKUP, "Merge")
        self.page.wait("dialog", "Nothing can be settled")
        self.page.press("Close", "dialog")
        self.page.wait("details[open] pre", "<i>side 1", "<i>side 2")
        self.assertEqual(self.page.each("main i, main b b"), [])
        loser = next(folder.glob(f"{MARKUP}.conflict-*"))
        content = loser.read_text()
        (folder / MARKUP).write_text("an edit that the page has not shown\n")
        self.page.press("Keep this version", ".side", loser.name)
        self.page.wait("dialog", "has changed since it was shown")
        self.page.press("Close", "dialog")
        self.page.wait("details[open] pre", "an edit that")
        self.assertTrue(loser.exists())
        self.page.press("Keep this version", ".side", loser.name)
        self.page.confirm("Keep this version", "remove", loser.name, outcome="Settled 1 conflict")
        self.assertEqual(((folder / MARKUP).read_text(), loser.exists()), (content, False))

        choose("draft", "Dismiss")
        self.page.confirm("Dismiss", "no file will change", outcome="Settled 1 conflict")
        self.assertEqual((folder / "draft").read_text(), "second")

        choose("list", "Merge")
        self.page.confirm("Merge", "A\nb\nc\nd\nE\n", outcome="Settled 1 conflict")
        self.assertEqual((folder / "list").read_text(), "A\nb\nc\nd\nE\n")

        choose("logo.svg", "Keep both")
        eventually(lambda: self.assertEqual(sorted(self.page.each(".side img", "e.naturalWidth")), [10, 20]))
        self.page.confirm("Keep both", "Nothing will be removed", outcome="Settled 1 conflict")
        self.assertEqual(len(list(folder.glob("logo*.svg"))), 2)

        self.page.press("Keep the newest")
        self.page.confirm("Keep the newest", "one.conflict-", "two.conflict-", outcome="Settled 2 conflicts")
        self.page.wait("#view", "No conflicts")
        self.assertEqual(list(folder.glob("???.conflict-*")), [])

    def test_repository_is_settled_as_a_whole(self):
        machines.shell(1, "", "mkdir code; cd code; repository")
        machines.converge()
        machines.shell(2, "", "kvfs pin code; kvfs sync")
        with machines.apart():
            for machine in machines.all:
                machines.shell(machine, "code", "commit by$M")
        self.page.open("conflicts", folder)
        self.page.press("Keep both in git")
        self.page.confirm("Keep both in git", "refs", outcome="Settled 1 conflict")
        self.assertEqual(sorted(machines.shell(2, "code", "git log --all --format=%s").split()),
                         ["base", "by1", "by2"])
        machines.shell(2, "", "kvfs unpin code")

    def test_pin_unpin_and_evict(self):
        def await_cached(state):
            eventually(lambda: self.assertEqual(os.getxattr(folder / "film", "user.kvfs.cached"), state))

        machines.path(1, "film").write_bytes(os.urandom(1 << 20))
        machines.converge()
        self.page.open("files", folder)
        self.page.press("Pin", "#view li", "film")
        self.page.confirm("Pin", "offline", outcome="Pinned 1.0 MiB")
        await_cached(b"all,pinned")
        self.page.press("Space")
        self.page.wait("#view h2", "MiB on this machine")
        self.page.wait("#view .card:not(.pins) li", "film", "MiB")
        self.page.press("Unpin", ".pins li", "film")
        self.page.confirm("Unpin", "cache", outcome="Unpinned")
        await_cached(b"all")
        self.page.press("Files")
        self.page.press("Evict", "#view li", "film")
        self.page.confirm("Evict", "frees the space", outcome="Freed")
        await_cached(b"none")

    def test_pause_and_resume(self):
        self.page.open("machines", folder)
        self.page.wait("#view li", "up to date", "lan 10")
        self.page.press("Pause")
        self.page.confirm("Pause", "send and receive nothing", outcome="paused")
        self.assertTrue((machines.data(2) / "paused").exists())
        self.page.press("Resume")
        self.page.confirm("Resume", "again", outcome="resumed")
        self.assertFalse((machines.data(2) / "paused").exists())

    def test_vault_and_its_visits_are_shown(self):
        third, vault = machines.base / "third", machines.base / "vault"
        third.mkdir()
        machines.run(2, "kvfs", "mount", "--data", f"{third}.data", third)
        self.addCleanup(machines.run, 2, "kvfs", "umount", third)
        machines.run(2, "kvfs", "vault", "add", "--phrase-file", machines.base / "phrase", vault, third)
        self.page.open("machines", third)
        self.page.wait("#view li", str(vault), "up to date", "was last there")

    def test_file_in_transit_is_shown(self):
        machines.converge()
        machines.network.limit_rate(2, "2mbit")
        self.addCleanup(machines.network.limit_rate, 2, "10gbit")
        self.page.open("machines", folder)
        (folder / "large").write_bytes(os.urandom(8 << 20))
        self.page.wait(".transfer", "Sending large", "of 8.0 MiB left")
        self.page.open("machines", machines.path(1))
        self.page.wait(".transfer", "Receiving")

    def test_new_folder_appears_and_a_machine_is_invited_and_removed(self):
        second, guest = machines.base / "second", machines.base / "guest"
        second.mkdir()
        machines.run(2, "kvfs", "mount", "--data", f"{second}.data", second)
        self.page.open("changes", folder)
        self.page.press("second", "#folders")
        self.page.wait("h1", "second")
        self.page.press("Machines")
        tokens = []
        for is_read_only in ("false", "true"):
            self.page.press("Invite a machine")
            self.page.wait("dialog label")
            self.page.each("dialog input", f"e.checked = {is_read_only}")
            self.page.confirm("Make a token", "like a password", outcome="kvfs1_")
            tokens += self.page.each("dialog pre")
            self.page.press("Close", "dialog")
        self.assertCountEqual([one["read_only"] for one in kvfs_json("tokens", second)["tokens"]],
                              [False, True])
        machines.run(1, "kvfs", "join", tokens[1], guest, "--data", f"{guest}.data", "--name=guest")
        self.page.wait("#view li", "guest", "read-only")

        self.page.press("Remove", "#view li", "guest")
        self.page.confirm("Remove", "no more changes", outcome="is running;")
        self.page.press("Close", "dialog")
        self.page.press("Remove", "#view li", "guest")
        self.page.wait("dialog label")
        self.page.each("dialog input", "e.checked = true")
        self.page.confirm("Remove", "no more changes", outcome="revoked its key")
        for mountpoint in (guest, second):
            machines.run(2, "kvfs", "umount", mountpoint)

    def test_content_never_runs(self):
        (folder / "active.html").write_text("<script>localStorage.ran = 1</script>")
        (folder / "active.svg").write_text(PICTURE.format(7))
        self.browser.call("Page.setDownloadBehavior", behavior="deny")
        for name in ("active.html", "active.svg"):
            opened = self.browser.call("Page.navigate", url=f"{server.url}file?{query(path=folder / name)}")
            self.assertTrue(opened.get("isDownload"), opened)
        self.page.open("file", folder, path=folder / "active.html")
        self.page.wait("#view pre", "<script>")
        self.page.open("file", folder, path=folder / "active.svg")
        eventually(lambda: self.assertEqual(self.page.each("#view img", "e.naturalWidth"), [7]))

    def test_dark_mode(self):
        self.page.open("changes", folder)
        self.page.wait("h1", "kvfs")
        for scheme in ("dark", "light"):
            self.browser.call("Emulation.setEmulatedMedia",
                              features=[{"name": "prefers-color-scheme", "value": scheme}])
            [colour] = self.page.each("body", "getComputedStyle(e).backgroundColor")
            self.assertEqual(int(re.search(r"\d+", colour)[0]) < 128, scheme == "dark", colour)

    def test_ring_is_below_the_same_address(self):
        self.browser.call("Page.navigate", url=server.url + "ring")
        eventually(lambda: self.assertEqual(len(self.page.each("#nodes tbody tr")), 2))
        self.page.open("machines", folder)
        self.page.wait("#view a", "Details for operators")


class Guards(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.outside = machines.base / "outside"
        cls.outside.write_text("private")

    def test_reading_needs_the_secret_and_the_user(self):
        for route in ("", "main.js", "folders", "overview.json", f"list?{query(path=folder)}"):
            self.assertEqual(server.send("GET", server.root + route).status, 200, route)
            for wrong in ("/", f"/{'0' * 32}/"):
                refusal = server.send("GET", wrong + route)
                self.assertEqual(refusal.status, 403, route)
                self.assertNotIn(server.root.encode(), refusal.body)
        fetch = ["-c", FETCH, server.url + "overview.json"]
        self.assertIn("mountpoint", harness.run([sys.executable, *fetch]).stdout)
        other = harness.run(["/usr/bin/python3", *fetch], user=65534, check=False)
        self.assertRegex(other.stdout, "Connection reset|closed connection")

    def test_action_needs_a_post_from_the_page_which_may_be_forwarded(self):
        target = f"{server.root}run/pause?{query(path=folder)}"
        self.assertEqual(server.send("GET", target).status, 405)
        for headers in ({}, {"Origin": "null"}, {"Origin": "http://127.0.0.1:1"},
                        {"Host": "other.example", "Origin": "http://other.example"}):
            self.assertEqual(server.send("POST", target, **headers).status, 403, headers)
        self.assertFalse((machines.data(2) / "paused").exists())
        self.addCleanup(machines.run, 2, "kvfs", "resume", folder)
        server.send("POST", target, Host="localhost:8000", Origin="http://localhost:8000")
        self.assertTrue((machines.data(2) / "paused").exists())

    def test_paths_stay_in_the_folder(self):
        (folder / "to-file").symlink_to(self.outside)
        (folder / "to-directory").symlink_to(machines.base)
        for path in (self.outside, f"{folder}/../../outside", folder / "to-file", folder / "to-directory",
                     folder / "to-directory/outside", f"{folder}/to-file\0", f"{folder}x", "--help", ""):
            for response in (server.get("file", path=path), server.get("list", path=path),
                             server.post("run/evict", path=path)):
                self.assertEqual(response.status, 400, (path, response.body))
        os.mkfifo(folder / "pipe")
        self.assertEqual(server.get("file", path=folder / "pipe").status, 400)
        self.assertEqual(server.post("run/remove", path=folder, value="--all").status, 400)
        self.assertEqual(server.post("run/umount", path=folder).status, 400)

    def test_link_that_appears_as_the_command_starts_leads_to_no_other_folder(self):
        """The commands run as the page runs them once it has checked their path."""
        (folder / "swapped").symlink_to(machines.path(1))
        self.addCleanup((folder / "swapped").unlink)
        for path, code in ((folder, 0), (folder / "swapped", 1)):
            done = machines.run(2, "env", f"KVFS_ONLY_STORE={machines.data(2)}", "kvfs", "history",
                                f"{path}/", code=code)
        self.assertIn("another folder", done.stderr)

    def test_download_is_not_held_in_memory(self):
        with open(folder / "sparse", "wb") as file:
            file.truncate(96 << 20)
        for at in ("", "now"):
            self.assertEqual(len(server.get("file", path=folder / "sparse", at=at).body), 96 << 20)
        with open(f"/proc/{server.process.pid}/status") as status:
            self.assertLess(int(re.search(r"VmHWM:\s*(\d+)", status.read())[1]), 80 << 10)
        self.assertEqual(server.get("file", path=folder / "never", at="now").status, 404)

    def test_browser_gets_a_ticket_instead_of_the_secret(self):
        launcher = machines.base / "bin/xdg-open"
        launcher.parent.mkdir()
        launcher.write_text('#!/bin/sh\necho "$1" > "$0.tmp"; mv "$0.tmp" "$0.address"\n')
        launcher.chmod(0o755)
        own = Server(PATH=f"{launcher.parent}:{machines.environment['PATH']}")
        self.addCleanup(own.close)
        harness.wait_for("the browser", launcher.with_suffix(".address").exists)
        ticket = urllib.parse.urlsplit(launcher.with_suffix(".address").read_text().strip()).path
        self.assertEqual(len({ticket, own.root, server.root}), 3)
        self.assertEqual(own.send("GET", ticket).getheader("Location"), own.root)
        self.assertEqual(own.send("GET", ticket).status, 403)
        own.process.send_signal(signal.SIGINT)
        self.assertEqual(own.process.wait(60), 0)


if __name__ == "__main__":
    harness.main()
