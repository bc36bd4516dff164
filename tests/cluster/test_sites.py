"""Clusters with keys whose machines reach only some of the others: a witness, and a proxy."""

import errno
import json
import os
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
