"""A machine that cannot store the changes of another says why, and so does the other."""

import json
import os
import re

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import test_joining
from cluster_harness import read, run, wait_for


class FullDisk(test_joining.Household):
    def status(self, machine):
        return json.loads(self.admin(machine, "status", "--json", code=None).stdout)

    def receiving(self):
        return next(job for job in self.status(2)["jobs"] if job["name"] == "journal-receive")

    def log(self, machine):
        return read(os.path.join(self.data(machine), "kvfs.log"))

    def test_both_machines_name_the_full_disk_until_it_has_room(self):
        run(["mount", "-t", "tmpfs", "-o", "size=400M", "tmpfs", self.home(2)])
        self.join(2, self.invite())
        self.assert_syncs(1, 2)
        filler, space = os.path.join(self.home(2), "filler"), os.statvfs(self.home(2))
        run(["fallocate", "-l", str(space.f_bavail * space.f_frsize - (40 << 20)), filler])
        video = os.urandom(48 << 20)
        with open(self.path(1, "video"), "wb") as file:
            file.write(video)

        wait_for("several attempts", lambda: (job := self.receiving())["state"] == "failing" and
                 job["failures"] > 3, 90)
        reason = r"cannot receive changes from node 1: the disk .*is full"
        for done in (self.kvfs(1, "sync", self.path(1), code=2), self.kvfs(2, "sync", self.path(2)),
                     self.admin(1, "status", code=2), self.admin(2, "status", code=2)):
            self.assertRegex(" ".join(done.stdout.split()), reason + ".*last progress .*next attempt ")
        (peer,) = json.loads(self.kvfs(1, "sync", self.path(1), "--json", code=2).stdout)["peers"]
        job = next(job for job in peer["stuck_jobs"] if job["name"] == "journal-receive")
        self.assertEqual((job["peer"], job["last_error_code"]), (1, "NO_SPACE"))
        self.assertTrue(0 < job["last_progress_millis"] <= job["last_error_millis"], job)
        self.assertLess(job["last_error_millis"], job["next_attempt_millis"])
        self.assertIn("job-failing", [warning["kind"] for warning in self.status(1)["cluster"]["warnings"]])
        self.assertIn('kvfs_job_state{name="journal-receive",peer="1"} 2', self.admin(2, "metrics").stdout)
        self.assertIn('kvfs_journal_peer_job_state{name="journal-receive",peer="1",node="2"} 2',
                      self.admin(1, "metrics").stdout)
        self.assertEqual(len(re.findall("node 2 " + reason, self.log(1))), 1)

        os.unlink(filler)
        wait_for("the sync", lambda: self.kvfs(1, "sync", self.path(1), code=None).returncode == 0, 90)
        wait_for("the recovery", lambda: self.admin(1, "status", code=None).returncode == 0, 120)
        self.assertEqual(self.receiving()["state"], "ok")
        self.assertEqual(len(re.findall(reason, self.log(2))), 1)
        self.assertIn("no longer stuck trying to receive changes from node 1", self.log(2))
        with open(self.path(2, "video"), "rb") as file:
            self.assertTrue(file.read() == video)

    def test_deleting_the_file_that_does_not_fit_lets_later_changes_through(self):
        run(["mount", "-t", "tmpfs", "-o", "size=400M", "tmpfs", self.home(2)])
        self.join(2, self.invite())
        space = os.statvfs(self.home(2))
        run(["fallocate", "-l", str(space.f_bavail * space.f_frsize - (40 << 20)),
             os.path.join(self.home(2), "filler")])
        with open(self.path(1, "video"), "wb") as file:
            file.write(os.urandom(48 << 20))
        wait_for("the writer to hear of it", lambda: "is full" in self.log(1), 90)
        os.unlink(self.path(1, "video"))
        self.assert_syncs(1, 2, seconds=40)  # less than a deleted file's grace period
        self.assertFalse(os.path.exists(self.path(2, "video")))


class SeveralPeers(test_joining.Household):
    count = 3

    def test_each_metric_is_declared_once(self):
        for machine in (2, 3):
            self.join(machine, self.invite())
        names = re.findall(r"^# TYPE (\w+)", self.admin(1, "metrics").stdout, re.M)
        self.assertIn("kvfs_journal_behind_changes", names)
        self.assertCountEqual(names, set(names))


if __name__ == "__main__":
    harness.main()
