"""Programs that watch a local-first mount hear of the other machine's changes."""

import json
import os
import subprocess
import time
from pathlib import Path

import cluster_harness
import harness
import test_id_mapping
from joined_machines import eventually

CHANGES = [
    ("echo 1 > d/new", ["CREATE d/new", "MODIFY d/new", "CLOSE_WRITE,CLOSE d/new"]),
    ("echo 2 >> d/old", ["MODIFY d/old", "CLOSE_WRITE,CLOSE d/old"]),
    ("chmod 755 d/old", ["ATTRIB d/old"]),
    ("echo 3 >> d/old", ["MODIFY d/old", "CLOSE_WRITE,CLOSE d/old"]),
    ("mv d/new d/old", ["MOVED_FROM d/new", "MOVED_TO d/old"]),
    ("ln -s old d/link", ["CREATE d/link"]),
    ("mkdir d/sub", ["CREATE,ISDIR d/sub"]),
    ("chmod 700 d/sub", ["ATTRIB,ISDIR d/sub"]),
    ("mv d/sub d/moved", ["MOVED_FROM,ISDIR d/sub", "MOVED_TO,ISDIR d/moved"]),
    ("mv d/old d/moved", ["MOVED_FROM d/old", "MOVED_TO d/moved/old"]),
    ("rm d/moved/old", ["DELETE d/moved/old"]),
    ("rmdir d/moved", ["DELETE,ISDIR d/moved", "DELETE_SELF d/moved/"]),
]


class Watching(test_id_mapping.Person):
    """Machine 1 writes, and machine 2 watches."""

    def setUp(self):
        super().setUp()
        self.shell(1, "mkdir d; echo 1 > d/old")
        self.join(2, self.invite())
        self.assert_shows(2, "cat d/old", "1")
        self.output = Path(self.base, "output")

    def watch(self, *command):
        with self.output.open("a") as output:
            watcher = subprocess.Popen([*self.as_user(2), "env", "-C", self.path(2), *command],
                                       stdout=output, stderr=output)
        self.addCleanup(watcher.wait)
        self.addCleanup(watcher.terminate)
        return watcher

    def assert_prints(self, *lines):
        for line in lines:
            eventually(lambda: self.assertIn(line, self.output.read_text().splitlines()), 30)
        os.truncate(self.output, 0)


class AsOrdinaryUser(Watching):
    users = {1: test_id_mapping.ALICE, 2: test_id_mapping.BOB}

    def test_each_change_raises_its_events(self):
        self.watch("inotifywait", "-mr", "--format=%e %w%f", "d")
        self.assert_prints("Watches established.")
        for script, events in CHANGES:
            self.shell(1, script)
            self.assert_prints(*events)

    def test_calls_in_quick_succession_raise_the_events_of_each_file(self):
        self.shell(1, "echo 1 > d/gone; echo 1 > d/mode")
        self.assert_shows(2, "cat d/mode", "1")
        self.watch("inotifywait", "-mr", "--format=%e %w%f", "d")
        self.assert_prints("Watches established.")
        self.shell(1, "rm d/gone & ln -s old d/link & chmod 600 d/mode; wait")
        self.assert_prints("DELETE d/gone", "CREATE d/link", "ATTRIB d/mode")

        self.shell(1, "printf saved > d/tmp; mv d/tmp d/old")
        either = r"(?m)^(MOVED_TO|CLOSE_WRITE,CLOSE) d/old$"  # the rename may share the write's record
        eventually(lambda: self.assertRegex(self.output.read_text(), either), 30)
        self.assert_shows(2, "cat d/old", "saved")


class AsRoot(Watching):
    def test_tail_and_node_follow_a_file_that_is_replaced(self):
        self.watch("tail", "-F", "d/old")
        self.watch("node", "-e", "for (const path of ['d', 'd/old']) "
                   "fs.watch(path, (kind, name) => console.log(path, kind, name)); console.log('ready')")
        self.assert_prints("1", "ready")
        self.shell(1, "echo appended >> d/old")
        self.assert_prints("appended", "d change old", "d/old change old")
        self.shell(1, "echo replaced > d/tmp; mv d/tmp d/old")
        self.assert_prints("replaced")

    def test_events_change_nothing_and_disturb_no_reader(self):
        self.shell(1, "for i in 1 2 3; do echo $i > d/$i; done")
        self.assert_shows(2, "cat d/3", "3")
        self.watch("inotifywait", "-mre", "create", "--format=%f", "d")
        self.assert_prints("Watches established.")
        script = "for i in $(seq 300); do echo $i > t; mv t old; mkdir s; rmdir s; done; touch -d @7 old end"
        with subprocess.Popen(["sh", "-ec", script], cwd=self.path(1, "d")) as writer:
            while writer.poll() is None:
                self.assertRegex(Path(self.path(2, "d/old")).read_text(), r"^\d+\n$")
                self.assertEqual(os.stat(self.path(2, "d/old")).st_mode & 0o111, 0)
        self.assert_prints("end")
        self.kvfs(2, "sync", self.path(2))
        self.assertEqual(self.shell(1, "ls d | xargs; stat -c %Y d/old; cat d/old"), "1 2 3 end old\n7\n300")

    def test_filesystem_on_top_of_the_mount_point_is_left_alone(self):
        below = os.open(self.path(2, "d"), os.O_RDONLY)
        self.addCleanup(os.close, below)
        harness.run(["mount", "-t", "tmpfs", "cover", self.path(2)])
        self.addCleanup(harness.run, ["umount", "-l", self.path(2)])
        self.shell(2, "mkdir d; touch d/old")
        self.shell(1, "rm d/old; touch d/new")
        eventually(lambda: self.assertEqual(os.listdir(below), ["new"]))
        time.sleep(1)  # for the echoes that must not come
        self.assertEqual(self.shell(2, "ls d"), "old")

    def test_development_server_reloads(self):
        server = ("require('http').createServer().listen(0, '127.0.0.1', "
                  "() => console.log('serving', require('./page.json')))")
        Path(self.path(1, "d/server.js")).write_text(server)
        self.shell(1, "echo 1 > d/page.json")
        self.assert_shows(2, "cat d/page.json", "1")
        self.watch("node", "--watch", "d/server.js")
        self.assert_prints("serving 1")

        def save_and_check():  # Node does not say when it has begun to watch
            self.shell(1, "printf 2 | dd of=d/page.json conv=notrunc; sleep 3")
            self.assertIn("serving 2", self.output.read_text())

        eventually(save_and_check)

    def test_option_turns_them_off(self):
        self.remount(2, "--data", self.data(2), "-o", "noevents")
        self.assert_off("noevents")

    def test_mount_that_does_not_know_its_own_calls_raises_none(self):
        preload = {"LD_PRELOAD": cluster_harness.binary("libkvfs_thread_id_preload.so"),
                   "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
        self.kvfs(2, "mount", "--replace", "--data", self.data(2), self.path(2), env=os.environ | preload)
        self.assert_off("does not recognise")

    def assert_off(self, reason):
        problems = json.loads(self.kvfs(2, "status", self.path(2), "--json", code=None).stdout)["problems"]
        self.assertIn(reason, {one["kind"]: one["message"] for one in problems}["events-off"])
        self.watch("inotifywait", "-e", "create", "--format=%f", "d")
        self.assert_prints("Watches established.")
        self.shell(1, "touch d/remote")
        self.assert_shows(2, "ls d/remote", "d/remote")
        self.shell(2, "touch d/local")
        self.assert_prints("local")


if __name__ == "__main__":
    harness.main()
