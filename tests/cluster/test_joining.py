"""`kvfs invite`, `kvfs join` and `kvfs-admin remove`, on machines that move, sleep and sit behind NAT."""

import json
import os
import shutil
import signal
import subprocess
import threading
import time
import unittest

import cluster_harness
import harness
import network
from cluster_harness import binary, read, wait_for, write

NOBODY = 65534
NAMES = {1: "desktop", 2: "laptop", 3: "tablet", 4: "server"}


def content(path):
    try:
        return read(path)
    except FileNotFoundError:
        return None


class Household(unittest.TestCase):
    """Machines in network namespaces, each with a home directory. Only machine 1 has a mount."""

    count = 2
    users = {}  # by machine, the uid and gid that run kvfs there; otherwise root
    programs = {}  # by machine, the directory of another release's programs

    def setUp(self):
        self.network = network.Network(self.count)
        self.addCleanup(self.network.close)
        self.base = cluster_harness.make_base()
        self.addCleanup(harness.tear_down, self.base)
        for machine in self.network.machines:
            os.makedirs(self.home(machine))
            os.chown(self.home(machine), *self.users.get(machine, (0, 0)))
        os.mkdir(self.path(1))
        os.chown(self.path(1), *self.users.get(1, (0, 0)))
        self.kvfs(1, "mount", "--data", self.data(1), self.path(1))

    def home(self, machine):
        return os.path.join(self.base, NAMES[machine])

    def data(self, machine):
        return os.path.join(self.home(machine), "data")

    def path(self, machine, *names):
        return os.path.join(self.home(machine), "kvfs", *names)

    def as_user(self, machine):
        if machine not in self.users:
            return []
        uid, gid = self.users[machine]
        return ["setpriv", f"--reuid={uid}", f"--regid={gid}", "--clear-groups",
                "env", "-C", "/", f"HOME={self.home(machine)}", "XDG_DATA_HOME="]

    def call(self, machine, program, *words, code=0, **options):
        command = [*self.as_user(machine), os.path.join(self.programs.get(machine, harness.BIN), program)]
        done = subprocess.run([*self.network.on(machine), "unshare", "--uts", "sh", "-c",
                               'hostname "$0" && exec "$@"', NAMES[machine], *command, *words],
                              capture_output=True, text=True, timeout=120, check=False, **options)
        if code is not None:
            self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def kvfs(self, machine, *words, **options):
        return self.call(machine, "kvfs", *words, **options)

    def admin(self, machine, *words, **options):
        return self.call(machine, "kvfs-admin", *words, "--data", self.data(machine), **options)

    def invite(self, *words, inviter=1):
        return self.kvfs(inviter, "invite", self.path(inviter), *words).stdout

    def status(self, machine):
        return " ".join(self.kvfs(machine, "status", self.path(machine), code=None).stdout.split())

    def voters(self, machine):
        return sorted(name for name, node in self.nodes(machine).items() if node["in_layout"])

    def remove(self, machine, *words, **options):
        return self.kvfs(machine, "remove", *words, self.path(machine), **options)

    def mount(self, *machines):
        for machine in machines:
            self.kvfs(machine, "mount", self.path(machine))

    def join(self, machine, token, *words, **options):
        return self.kvfs(machine, "join", token, self.path(machine), "--data", self.data(machine), *words,
                         **options)

    def nodes(self, machine):
        nodes = json.loads(self.admin(machine, "members", "--json").stdout)["nodes"]
        return {node["name"]: node for node in nodes}

    def assert_syncs(self, source, target, seconds=20):
        name = f"from-{source}-at-{time.monotonic()}"
        write(self.path(source, name), name)
        wait_for(f"machine {target} to get the file", lambda: content(self.path(target, name)) == name,
                 seconds)

    def lose(self, machine):
        self.kvfs(machine, "umount", self.path(machine))


class Joining(Household):
    def test_two_commands_and_then_plain_mounts(self):
        write(self.path(1, "old"), "from standalone days")
        token = self.invite()
        self.assertRegex(token, r"\Akvfs1_[-\w]+\n\Z")
        joined = self.join(2, token)
        self.assertIn("joined as laptop", joined.stdout)
        self.assertIn("works offline", joined.stdout)
        self.assert_syncs(2, 1)
        self.assertIn("laptop (id 2): up to date", self.kvfs(1, "sync", self.path(1)).stdout)
        self.assertRegex(self.admin(2, "status").stdout, r"1 +desktop +UN")
        keys = json.loads(self.admin(1, "keys", "list", "--json").stdout)["keys"]
        self.assertEqual([key["name"] for key in keys], ["desktop", "laptop"])

        for machine in (1, 2):
            self.kvfs(machine, "umount", self.path(machine))
        self.kvfs(2, "mount", self.path(2))
        self.assertEqual(read(self.path(2, "old")), "from standalone days")
        write(self.path(2, "alone"), "offline")
        self.kvfs(1, "mount", self.path(1))
        wait_for("the offline write", lambda: content(self.path(1, "alone")) == "offline")

    def test_bad_tokens_are_refused_with_the_reason_and_change_nothing(self):
        used, expiring = self.invite(), self.invite("--expires", "1s")
        expired_at = time.monotonic() + 1
        self.kvfs(2, "join", self.path(2), "--data", self.data(2), input=used.replace("\n", "\r\n"))
        self.lose(2)
        shutil.rmtree(self.home(2))
        os.mkdir(self.home(2))
        time.sleep(max(0, expired_at - time.monotonic()))
        for token, reason in ((used, "already used by laptop"), (expiring, "has expired"),
                              (used[:-9], "incomplete or mistyped"), ("10.0.0.1:7101", "not a token")):
            self.assertIn(reason, self.join(2, token, code=1).stderr)
            self.assertEqual(os.listdir(self.home(2)), [])

    def test_a_waiting_join_does_not_show_its_token(self):
        token = self.invite().strip()
        self.lose(1)
        command = [*self.network.on(2), binary("kvfs"), "join", token, self.path(2), "--data", self.data(2)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as joining:
            try:
                wait_for("the token to be erased",
                         lambda: "*" * len(token) in read(f"/proc/{joining.pid}/cmdline"))
            finally:
                joining.kill()

    def test_a_mistake_on_the_new_machine_leaves_the_token_unused(self):
        token = self.invite()
        os.mkdir(self.path(2))
        write(self.path(2, "mine"), "x")
        self.assertIn("is not empty", self.join(2, token, code=1).stderr)
        os.unlink(self.path(2, "mine"))
        self.assertIn("not a valid machine name", self.join(2, token, "--name", "a b", code=1).stderr)
        self.assertIn("unknown mount option", self.join(2, token, "-o", "nonsense", code=1).stderr)
        self.assertIn("joined as work", self.join(2, token, "--name", "work").stdout)

    def test_the_first_copy_resumes_after_a_kill_on_either_side(self):
        size = 24 << 20
        harness.run(["sh", "-ec", f"head -c {size} /dev/urandom | split -b 100K"], cwd=self.path(1))
        original = harness.describe_tree(self.path(1), directory_times=False)  # these may differ
        joining = threading.Thread(target=self.join, args=(2, self.invite(), "-o", "bwlimit=1M"),
                                   kwargs={"code": None})
        joining.start()
        self.addCleanup(joining.join)

        def status(machine):
            return json.loads(self.admin(machine, "status", "--json", code=None).stdout or "{}")

        wait_for("the mount", lambda: status(2), 120)
        for machine in (1, 2):
            wait_for("a third of the copy", lambda: self.network.received(2) > machine * size / 3, 120)
            os.kill(status(machine)["process"]["pid"], signal.SIGKILL)
        wait_for("the rest", lambda: status(2).get("journal", {}).get("mode") == "local", 120)
        self.lose(1)
        self.assertEqual(harness.describe_tree(self.path(2), directory_times=False), original)
        self.assertLess(self.network.received(2), 1.5 * size)

    def test_a_mount_in_use_stays_standalone(self):
        with open(self.path(1, "open"), "w"):
            refused = self.kvfs(1, "invite", self.path(1), code=1)
        self.assertEqual(refused.stdout, "")
        self.assertIn("is in use", refused.stderr)
        self.kvfs(1, "umount", self.path(1))
        self.kvfs(1, "mount", "--data", self.data(1), self.path(1))
        self.assertIn("standalone", self.admin(1, "members", code=1).stderr)

    def test_the_remembered_options_can_be_edited(self):
        self.invite()
        self.lose(1)
        options = os.path.join(self.data(1), "mount.conf")
        saved = read(options)
        write(options, saved + "insecure\n")
        self.assertIn("mount.conf: line 5", self.kvfs(1, "mount", self.path(1), code=1).stderr)
        write(options, "\ufeff" + saved + "advertise = home.test:17101  # the router\r\n")
        self.kvfs(1, "mount", self.path(1))
        self.assertEqual(self.nodes(1)["desktop"]["address"], "home.test:17101")

    def test_a_cluster_with_keys_made_by_hand_invites_too(self):
        self.lose(1)
        key, allow = os.path.join(self.home(1), "key"), os.path.join(self.home(1), "allow")
        write(allow, "7 " + self.call(1, "kvfs-admin", "keygen", key).stdout)
        self.kvfs(1, "mount", "--data", self.data(1), self.path(1), "--key", key, "--allow", allow,
                  "--listen", "0.0.0.0:7101")
        self.join(2, self.invite())
        machines = json.loads(self.kvfs(2, "machines", self.path(2), "--json").stdout)["machines"]
        self.assertEqual([one["node_id"] for one in machines if one["is_self"]], [8])
        self.assert_syncs(2, 1)
        self.assert_syncs(1, 2)

    def test_the_daemon_listens_again_after_a_crash(self):
        self.join(2, self.invite())
        daemon = max(harness.kvfs_pids(self.home(1)))
        os.kill(daemon, signal.SIGKILL)
        wait_for("the restart", lambda: harness.has_ended(daemon) and
                 self.admin(1, "members", code=None).returncode == 0)
        self.assert_syncs(1, 2)


class OrdinaryUser(Household):
    def test_plain_commands_work_with_the_default_directory(self):
        os.chmod(self.base, 0o755)
        os.chown(self.home(2), NOBODY, NOBODY)

        def as_user(*words):
            user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
            return cluster_harness.run([*self.network.on(2), *user, *words], cwd="/", timeout=120,
                                       env={**os.environ, "HOME": self.home(2), "XDG_DATA_HOME": ""}).stdout

        self.assertIn("works offline", as_user(binary("kvfs"), "join", self.invite(), self.path(2)))
        as_user(binary("kvfs"), "umount", self.path(2))
        as_user(binary("kvfs"), "mount", self.path(2))
        as_user("touch", self.path(2, "mine"))
        wait_for("the file", lambda: os.path.exists(self.path(1, "mine")))
        self.assertRegex(as_user(binary("kvfs"), "invite", self.path(2)), r"\Akvfs1_")


class Ipv6(Household):
    def test_machines_without_ipv4(self):
        for machine in (1, 2):
            self.network.readdress(machine, None)
            cluster_harness.run([*self.network.on(machine), "ip", "address", "add", f"fd00:97::{machine}/64",
                                 "dev", "eth0", "nodad"])
        self.join(2, self.invite())
        self.assertEqual(self.nodes(1)["laptop"]["address"], "[fd00:97::2]:7101")
        self.assert_syncs(2, 1)


class LostMachines(Household):
    def setUp(self):
        super().setUp()
        write(self.path(1, "shared"), "x" * 300_000)
        self.join(2, self.invite())

    def test_fsck_finds_nothing_with_or_without_the_other(self):
        for is_away in (False, True):
            if is_away:
                self.lose(2)
            write(self.path(1, "deleted"), "x" * 10_000)
            os.unlink(self.path(1, "deleted"))
            self.assertEqual(json.loads(self.admin(1, "fsck", "--json").stdout)["problem_count"], 0)

    def test_a_machine_that_was_declared_lost_is_salvaged(self):
        self.lose(1)
        write(self.path(2, "late"), "only here")
        self.lose(2)
        self.kvfs(1, "mount", self.path(1))
        self.admin(1, "recover", "--yes")
        self.call(2, "kvfs-admin", "salvage", self.data(2), input="yes\n")
        self.kvfs(2, "mount", self.path(2))
        self.kvfs(1, "import", self.path(2), self.path(1))
        self.assertEqual(read(self.path(1, "late")), "only here")
        self.assertEqual(len(json.loads(self.admin(1, "ring", "--json").stdout)["members"]), 1)

    def test_one_of_two_is_removed_and_locked_out(self):
        self.assertIn("is running", self.admin(1, "remove", "laptop", code=1).stderr)
        self.assertIn("laptop (id 2)", self.admin(1, "remove", "lapdog", code=1).stderr)
        self.lose(2)
        self.assertIn("revoked its key", self.admin(1, "remove", "laptop").stdout)
        self.assertEqual(list(self.nodes(1)), ["desktop"])
        # A strong directory needs a majority.
        os.mkdir(self.path(1, "strong"))
        os.setxattr(self.path(1, "strong"), "user.kvfs.consistency", b"strong")
        write(self.path(1, "strong", "file"), "alone")

        self.kvfs(2, "mount", self.path(2))
        write(self.path(2, "stolen"), "x")
        wait_for("the refusal", lambda: "is not allowed" in read(os.path.join(self.data(1), "kvfs.log")))
        self.assertEqual(self.kvfs(2, "sync", self.path(2), code=None).returncode, 2)
        self.assertEqual(sorted(os.listdir(self.path(1))), ["shared", "strong"])
        self.assertNotIn("strong", os.listdir(self.path(2)))

    def test_a_machine_with_a_new_disk_joins_again(self):
        self.lose(2)
        shutil.rmtree(self.data(2))
        self.assertIn("missing or empty", self.kvfs(2, "mount", self.path(2), code=1).stderr)
        write(self.path(1, "meanwhile"), "y")
        joined = self.join(2, self.invite())
        self.assertIn("replaces the unreachable laptop", joined.stderr)
        self.assertIn("works offline", joined.stdout)
        wait_for("its vote", lambda: [node["name"] for node in self.nodes(1).values()
                                      if node["in_layout"] and node["is_member"]] == ["desktop", "laptop"])
        self.assert_syncs(2, 1)
        self.lose(1)
        self.assertEqual((read(self.path(2, "shared")), read(self.path(2, "meanwhile"))),
                         ("x" * 300_000, "y"))


class ThreeMachines(Household):
    count = 3

    def test_a_namesake_joins_beside_a_sleeping_machine_until_that_is_removed(self):
        for machine in (2, 3):
            self.join(machine, self.invite())
        self.lose(3)
        shutil.rmtree(self.data(3))
        key = os.path.join(self.home(3), "disk.key")
        self.call(3, "kvfs-admin", "keygen", "--encryption", key)
        joined = self.join(3, self.invite(), "-o", f"encryption_key={key}")
        self.assertIn("joined as tablet-2;", joined.stdout)
        self.assertIn("kvfs remove tablet", joined.stderr)
        self.assertTrue(os.path.exists(os.path.join(self.data(3), "KEY")))
        self.admin(2, "remove", "tablet")
        wait_for("the removal", lambda: list(self.nodes(1)) == ["desktop", "laptop", "tablet-2"])
        self.assert_syncs(3, 2)


class Moving(Household):
    def setUp(self):
        super().setUp()
        self.join(2, self.invite())
        self.assert_syncs(2, 1)

    def test_machines_find_each_other_after_each_has_changed_its_address(self):
        for mover, host in ((2, 102), (1, 101)):
            address = self.network.readdress(mover, host)
            began = time.monotonic()
            self.assert_syncs(2, 1)
            self.assert_syncs(1, 2)
            harness.log(f"in sync {time.monotonic() - began:.1f} s after machine {mover} moved")
            wait_for("the new address to be known", lambda mover=mover, address=address:
                     self.nodes(3 - mover)[NAMES[mover]]["address"] == f"{address}:7101")

    def test_a_suspended_machine_wakes_up_at_another_address(self):
        pids = harness.kvfs_pids(self.home(2))
        for pid in pids:
            harness.stop_process(pid)
        self.network.readdress(2, 102)
        write(self.path(1, "overnight"), "x")
        wait_for("the desktop to notice", lambda: self.nodes(1)["laptop"]["state"] != "up")
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
        wait_for("the file", lambda: content(self.path(2, "overnight")) == "x", 20)

    def test_a_mount_starts_away_from_its_address_and_without_any(self):
        self.lose(2)
        self.network.readdress(2, None)
        self.kvfs(2, "mount", self.path(2), "--listen", f"{self.network.address(2)}:7101")
        write(self.path(2, "on-the-train"), "x")
        self.network.readdress(2, 102)
        wait_for("the file", lambda: content(self.path(1, "on-the-train")) == "x", 20)


class SharedAddress(Household):
    def test_a_machine_does_not_dial_itself_while_the_inviter_is_off(self):
        for machine in (1, 2):  # Docker gives every machine this address.
            harness.run([*self.network.on(machine), "ip", "address", "add", "172.17.0.1/16", "dev", "eth0"])
        self.join(2, self.invite())
        self.assert_syncs(1, 2)
        self.lose(1)
        write(self.path(2, "alone"), "x")
        self.kvfs(2, "sync", self.path(2), "--timeout=12", code=2)  # long enough to try each address
        self.assertNotIn("refused a connection", read(os.path.join(self.data(2), "kvfs.log")))
        self.kvfs(1, "mount", self.path(1))
        wait_for("the file", lambda: content(self.path(1, "alone")) == "x")


class ForwardedPort(Household):
    def test_the_inviter_advertises_its_routers_port(self):
        self.network.put_behind_nat(1, forward=17101)
        self.network.put_behind_nat(2)
        public = f"{self.network.address(1)}:17101"
        self.join(2, self.invite("--advertise", public))
        self.assertEqual(self.nodes(2)["desktop"]["address"], public)
        self.assert_syncs(1, 2)


class BehindNat(Household):
    count = 3

    def test_two_machines_behind_nat_sync_through_the_third(self):
        for machine in (2, 3):
            self.network.put_behind_nat(machine)
            self.assertIn("works offline", self.join(machine, self.invite()).stdout)
        for source, target in ((2, 3), (3, 2), (1, 3)):
            self.assert_syncs(source, target)
        for machine in (1, 2, 3):
            wait_for("all to be up", lambda machine=machine:
                     [node["state"] for node in self.nodes(machine).values()] == ["up"] * 3)
        self.assertEqual(self.kvfs(2, "sync", self.path(2)).returncode, 0)
        self.admin(3, "wait-converged", "--timeout", "60")


if __name__ == "__main__":
    harness.main()
