"""Clusters with keys whose machines reach only some of the others: a witness, and a proxy."""

import errno
import fcntl
import json
import os
import re
import subprocess
import time
import unittest
from pathlib import Path

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import network
from cluster_harness import Cluster, binary, run, wait_for


class KeyedCluster(unittest.TestCase):
    def start(self, nodes, machines, attributes=None, staged=None):
        self.network = network.Network(machines)
        self.addCleanup(self.network.close)
        self.cluster = Cluster(nodes, network=self.network, attributes=attributes)
        self.addCleanup(self.cluster.close)
        self.base = Path(self.cluster.base)
        holders = [*range(1, nodes + 1), *([staged] if staged else []), "client"]
        (self.base / "allow").write_text("".join(
            f"{one} {run([binary('kvfs-admin'), 'keygen', self.base / f'key-{one}']).stdout}"
            for one in holders))
        for node in range(1, nodes + 1):
            self.cluster.start(node, options=self.keys(node))
        wait_for("the cluster", lambda: self.admin("status", check=False).returncode == 0, 120)

    def keys(self, holder):
        return ("--key", str(self.base / f"key-{holder}"), "--allow", str(self.base / "allow"))

    def admin(self, *words, check=True):
        return run([*self.network.on(1), binary("kvfs-admin"), *words, "--json", *self.keys(1),
                    "--cluster", self.cluster.name, "--peer", f"1={self.cluster.addresses[1]}"], check=check)

    def plain(self, *words):
        """Returns what a command prints for people."""
        return run([*self.network.on(1), binary("kvfs-admin"), *words, *self.keys(1), "--cluster",
                    self.cluster.name, "--peer", f"1={self.cluster.addresses[1]}"], check=False).stdout

    def metric(self, name):
        return float(re.search(rf"^{name}(?:{{.*}})? (\S+)", self.plain("metrics"), re.M)[1])

    def chunks(self):
        return {node["node_id"]: node["chunks"] for node in json.loads(self.admin("scrub").stdout)["nodes"]}

    def mount(self, machine, peer):
        base = self.base / f"mount{machine}"
        base.mkdir()
        mount = harness.Mount(base=str(base), on=self.network.on(machine))
        mount.start("--peers", f"{peer}={self.cluster.addresses[peer]}", "--cluster", self.cluster.name,
                    *self.keys("client"))
        return Path(mount.path)


def save(path, size):
    content = os.urandom(size)
    with open(path, "xb") as file:
        file.write(content)
        os.fsync(file.fileno())
    return content


class Witness(KeyedCluster):
    SITES = {node: f"/datacentre={'east' if node < 3 else 'west'}" for node in (1, 2, 3, 4)}

    def test_either_site_goes_on_without_the_other(self):
        self.start(5, 5, {**self.SITES, 5: "/datacentre=third/role=witness"})
        east, west = self.mount(1, 1), self.mount(3, 3)
        for name, here, there, lost in (("a", east, west, [3, 4]), ("b", west, east, [1, 2])):
            # Written on the side that is about to go, and so readable only if it has crossed.
            before = save(there / f"{name}-before", 1 << 20)
            self.network.partition(lost, [node for node in range(1, 6) if node not in lost])
            self.assertEqual((here / f"{name}-before").read_bytes(), before)
            meanwhile = save(here / f"{name}-lock", 1 << 20)
            with self.assertRaises(OSError) as caught:
                save(there / f"{name}-lock", 1)
            self.assertEqual(caught.exception.errno, errno.ETIMEDOUT)
            self.network.heal()
            self.admin("wait-converged", "--timeout", "120")
            self.assertEqual((there / f"{name}-lock").read_bytes(), meanwhile)
        chunks = self.chunks()
        self.assertEqual(chunks, {**dict.fromkeys(self.SITES, chunks[1]), 5: 0})

    def test_sites_that_reach_only_the_witness_are_reported(self):
        self.start(5, 5, {**self.SITES, 5: "/datacentre=third/role=witness"})
        self.admin("ok-to-stop", "--datacentre", "west", "--timeout", "60")
        self.assertEqual(self.admin("ok-to-stop", "3", "4", "5", check=False).returncode, 2)
        self.assertRegex(self.plain("status"), r"DATACENTRE(?s:.*) west ")
        self.network.cut([1, 2], [3, 4])
        self.network.cut([3, 4], [1, 2])
        wait_for("the warning", lambda: "sites-apart" in self.admin("status", check=False).stdout, 60)
        wait_for("the metric", lambda: self.metric("kvfs_unreachable_datacentres") == 1, 60)
        self.assertEqual(self.metric("kvfs_layout_nodes_down"), 2)

    def test_slow_link_does_not_leave_a_chunk_in_one_site(self):
        self.start(5, 6, {**self.SITES, 5: "/datacentre=third/role=witness"})
        east, west = self.mount(6, 1), self.mount(3, 3)
        (east / "first").touch()
        for command in ("qdisc add dev eth0 root handle 1: htb",
                        "class add dev eth0 parent 1: classid 1:1 htb rate 600kbit",
                        *(f"filter add dev eth0 parent 1: protocol ip u32 match ip dst "
                          f"{self.network.address(node)} flowid 1:1" for node in (3, 4))):
            run([*self.network.on(6), "tc", *command.split()])
        content = save(east / "file", 120_000)
        self.network.partition([1, 2, 6], [3, 4, 5])
        self.assertEqual((west / "file").read_bytes(), content)

    def test_removing_the_site_with_the_only_copy_is_not_healthy(self):
        self.start(5, 5, {**self.SITES, 5: "/datacentre=third/role=witness"})
        for node in (1, 2):
            self.cluster.kill(node)
        save(self.mount(3, 3) / "file", 1 << 20)
        for node in (3, 4):
            self.cluster.kill(node)
        for node in (1, 2):
            self.cluster.start(node, options=self.keys(node))
        wait_for("the removal", lambda: self.admin("apply", "--remove-datacentre", "west", "--wait",
                                                   check=False).returncode == 0, 120)

        def names_the_loss():
            for command in ("verify", "status"):
                done = self.admin(command, check=False)
                self.assertNotEqual(done.returncode, 0, done.stdout)
            return "no node has the content" in done.stdout

        wait_for("the loss to be named", names_the_loss, 120)

    def test_witness_joins_two_sites(self):
        self.start(4, 5, self.SITES, staged=5)
        top = self.mount(1, 1)
        content = save(top / "before", 1 << 20)
        self.cluster.peers = f"1={self.cluster.addresses[1]}"
        self.cluster.addresses[5] = f"{self.network.address(5)}:7101"
        self.cluster.joined.add(5)
        self.cluster.start(5, options=(*self.keys(5), "--datacentre", "third"))

        def codes():
            return [node["code"] for node in json.loads(self.admin("members").stdout)["nodes"]]

        wait_for("node 5 to be known", lambda: codes()[4:] == ["UJ"])
        self.admin("join", "5/role=witness", "--wait")
        self.assertEqual((codes(), self.chunks()[5]), (["UN"] * 4 + ["UW"], 0))
        for node in (3, 4):
            self.cluster.kill(node)
        save(top / "after", 1 << 20)
        self.assertEqual((top / "before").read_bytes(), content)


class Operating(KeyedCluster):
    def test_status_passes_only_when_a_returned_node_has_its_chunks(self):
        self.start(3, 3)
        top = self.mount(1, 1)
        self.admin("config", "set", "bwlimit", "1M")
        self.network.partition([3], [1, 2])
        for number in range(40):
            save(top / str(number), 128_000)
        self.assertEqual(self.admin("ok-to-stop", "2", check=False).returncode, 2)
        self.network.heal()
        wait_for("status to pass", lambda: self.admin("status", check=False).returncode == 0, 180)
        chunks = self.chunks()
        self.assertEqual(chunks[3], chunks[1])
        self.admin("ok-to-stop", "2")

    def test_node_may_not_stop_while_the_other_two_are_apart(self):
        self.start(3, 3)
        self.network.cut([2], [3])
        self.network.cut([3], [2])
        refused = self.admin("ok-to-stop", "1", check=False)
        self.assertEqual(refused.returncode, 2)
        self.assertIn("nodes-apart", refused.stdout)
        self.network.heal()
        self.admin("ok-to-stop", "1", "--timeout", "60")

    def test_verify_passes_while_a_program_writes(self):
        self.start(3, 3)
        writer = subprocess.Popen(["sh", "-c", "while :; do echo x > $0; done", self.mount(1, 1) / "file"])
        self.addCleanup(writer.wait)
        self.addCleanup(writer.kill)
        for _ in range(20):
            self.admin("verify")

    def test_marked_node_is_rebuilt_only_after_the_mark_is_removed(self):
        self.start(4, 4)
        self.assertEqual(json.loads(self.admin("maintenance", "on", "4").stdout), {"in_maintenance": [4]})
        self.admin("config", "set", "rebuild-after", "1")
        self.cluster.stop(4)
        time.sleep(8)
        self.assertEqual(json.loads(self.admin("transfers").stdout)["layout_number"], 1)
        self.assertIn("marked for maintenance", self.admin("status", check=False).stdout)
        self.admin("maintenance", "off", "4")
        wait_for("the rebuild", lambda: json.loads(self.admin("transfers").stdout)["layout_number"] > 1, 90)

    def test_limits_change_without_a_restart(self):
        self.start(3, 3)
        for name, value, shown in (("max-hints", "7", "7"), ("move-rate", "2M", "2.0 MiB"),
                                   ("bwlimit", "unlimited", "unlimited")):
            self.admin("config", "set", name, value)
            self.assertEqual(self.admin("config", "set", name, "x", check=False).returncode, 1)
            self.assertEqual(json.loads(self.admin("config", "get", name).stdout), {name: shown})
        self.assertEqual(self.admin("config", "set", "max-hints", "0", check=False).returncode, 1)

    def test_leave_revokes_the_key(self):
        self.start(4, 4)

        def has_key():
            keys = json.loads(self.admin("keys", "list").stdout)["keys"]
            return any(key.get("node_id") == 4 for key in keys)

        self.admin("leave", "4", "--wait", "--keep-key")
        self.assertTrue(has_key())
        self.admin("leave", "4", "--wait")
        self.assertFalse(has_key())

    def test_leaver_hands_all_chunks_over_before_its_key_is_revoked(self):
        self.start(4, 4)
        top = self.mount(1, 1)
        for number in range(20):
            save(top / str(number), 100_000)
        self.admin("leave", "4", "--wait")
        self.cluster.stop(4)
        checked = run([binary("kvfs-admin"), "fsck", "--json", self.cluster.data(4)], check=False,
                      stderr=subprocess.PIPE)
        self.assertEqual(json.loads(checked.stdout)["chunks"], 0)

    def test_clients_are_listed_with_their_locks(self):
        self.start(3, 3)
        one, two = self.mount(1, 1), self.mount(2, 2)
        (one / "dir").mkdir()
        save(one / "dir/file", 1)
        with open(one / "dir/file", "r+b") as held, open(two / "dir/file", "r+b") as other:
            fcntl.flock(held, fcntl.LOCK_EX)
            with self.assertRaises(BlockingIOError):
                fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
            listed = json.loads(self.admin("clients").stdout)
        self.assertGreaterEqual(len(listed["clients"]), 2)
        self.assertIn(("/dir/file", "flock"), [(lock["path"], lock["kind"]) for lock in listed["locks"]])


class Proxy(KeyedCluster):
    def test_mount_that_reaches_one_node_works_through_it(self):
        self.start(5, 7)
        self.network.partition([6], [1, 2, 3, 4])
        near, far = self.mount(7, 1), self.mount(6, 5)
        for number in range(8):
            (far / str(number)).mkdir()
            content = save(far / str(number) / "file", 1 << 20)
            self.assertEqual((near / str(number) / "file").read_bytes(), content)
        content = save(near / "other", 4 << 20)
        self.assertEqual((far / "other").read_bytes(), content)

        self.network.heal()
        self.cluster.kill(5)  # so only direct connections are left
        content = save(far / "direct", 1 << 20)
        self.assertEqual((near / "direct").read_bytes(), content)


if __name__ == "__main__":
    harness.main()
