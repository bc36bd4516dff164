"""Nodes get over passing trouble without a restart."""

import contextlib
import json
import os
import resource
import socket
import time

from cluster_harness import Cluster, binary, read, run, together, wait_for
import harness
from operated_cluster import OperatedCluster, contents, fill

GREETING = b"\xff" + bytes(8) + b"\x7f\x03\x00NULL".ljust(55, b"\0")  # ZeroMQ's, without keys


def answers(cluster, asked):
    """Returns for each node whether it answers the asked one."""
    done = run([binary("kvfs-admin"), "status", "--json", "--data", cluster.data(asked)], check=False)
    return [node["answers"] for node in json.loads(done.stdout)["nodes"]]


class NoRestart(OperatedCluster):
    def test_node_that_once_ran_without_its_keys_is_reached_again(self):
        cluster = Cluster(3)
        self.addCleanup(cluster.close)
        allow = os.path.join(cluster.base, "allow")
        keys = {node: ("--key", os.path.join(cluster.base, f"key{node}"), "--allow", allow)
                for node in (1, 2, 3)}
        with open(allow, "w") as file:
            for node, options in keys.items():
                file.write(f"{node} {run([binary('kvfs-admin'), 'keygen', options[1]]).stdout}")

        def all_answer(asked):
            return answers(cluster, asked) == [True] * 3

        for node, options in keys.items():
            cluster.start(node, options=options)
        wait_for("all to answer", lambda: all_answer(1))
        cluster.stop(3)
        cluster.start(3)
        time.sleep(3)  # the fault itself: the others dial it, and their handshakes fail
        for node, reason in ((1, "a peer that has no key"), (3, "a peer that uses keys")):
            wait_for("the log line", lambda: reason in read(cluster.log(node)), 60)
        cluster.stop(3)
        cluster.start(3, options=keys[3])
        wait_for("all to answer again", lambda: all(map(all_answer, keys)), 60)

    def test_node_is_reached_again_after_the_handshake_of_one_lane_has_failed(self):
        cluster = Cluster(2)
        self.addCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        cluster.stop(2)
        host, port = cluster.addresses[2].split(":")

        def fail_request_lane():
            peer = listener.accept()[0]
            with peer, peer.makefile("rb") as sent, contextlib.suppress(ConnectionError):
                peer.sendall(GREETING)
                header = sent.read(len(GREETING) + 2)
                # The READY command ends with the routing id, and that with the lane.
                is_request_lane = header and sent.read(header[-1])[-1:] == b"\x01"
                if is_request_lane:
                    peer.sendall(b"\x04\x06\x05WRONG")
                    sent.read()
                return is_request_lane

        with socket.create_server((host, int(port))) as listener:
            listener.settimeout(60)
            wait_for("the request lane", fail_request_lane, 60)
        cluster.start(2)
        wait_for("both to answer", lambda: answers(cluster, 1) == [True] * 2, 60)

    def test_node_survives_running_out_of_descriptors(self):
        self.start(1)
        pid = self.cluster.children[1].pid
        soft, hard = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        self.assertEqual(soft, hard)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, hard))
        wait_for("the log line", lambda: "out of file descriptors" in read(self.cluster.log(1)))
        host, port = self.cluster.addresses[1].split(":")
        with socket.create_connection((host, int(port))):
            # More than a memtable and a blob file hold, so that the engine needs new files.
            large = run(["dd", "if=/dev/urandom", f"of={self.mount.path}/large", "bs=1M", "count=300",
                         "conv=fsync"], check=False)
        self.assertIn("No space left", large.stdout)

        resource.prlimit(pid, resource.RLIMIT_NOFILE, (soft, hard))
        wait_for("the log line", lambda: "are available again" in read(self.cluster.log(1)))
        wait_for("writes to work", lambda: run(["dd", "if=/dev/urandom", f"of={self.mount.path}/large",
                                                "bs=1M", "count=9", "conv=fsync"],
                                               check=False).returncode == 0, 60)
        self.assertEqual(fill(self.mount.path, "later"), self.contents_of_a_new_mount())
        self.cluster.admin(1, "fsck")

    def test_clients_beyond_the_budget_wait_while_the_others_work(self):
        self.start(1)
        pid = self.cluster.children[1].pid
        limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        host, port = self.cluster.addresses[1].split(":")
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (400, limits[1]))
        # The connections of `kvfs-admin` would end too soon; these are ZeroMQ's greeting and READY.
        ready = b"\x05READY\x0bSocket-Type\0\0\0\x06DEALER"
        admitted = []
        for _ in range(400):
            client = socket.create_connection((host, int(port)), timeout=30)
            self.addCleanup(client.close)
            client.sendall(GREETING + bytes([4, len(ready)]) + ready)
            with client.makefile("rb") as answer:
                is_ready = answer.read(72)[66:] == b"\x05READY"
            if is_ready:
                admitted.append(client)
            else:
                client.close()
        self.assertTrue(200 < len(admitted) <= 300, len(admitted))
        fill(self.mount.path, "meanwhile")

        for client in admitted:
            client.close()
        self.assertEqual(len(self.contents_of_a_new_mount()), 48)

    def test_silent_connections_leave_descriptors_for_the_store(self):
        self.start(1)
        pid = self.cluster.children[1].pid
        host, port = self.cluster.addresses[1].split(":")
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (200, 200))
        clients = [socket.create_connection((host, int(port)), timeout=30) for _ in range(220)]
        for client in clients:
            self.addCleanup(client.close)
        # Their handshakes time out after 5 s.
        wait_for("spare descriptors", lambda: len(os.listdir(f"/proc/{pid}/fd")) <= 180, 4)
        fill(self.mount.path, "meanwhile")

    def test_second_mount_a_leaves_a_cluster_mount_alone(self):
        self.start(1)
        path = os.path.join(self.cluster.base, "from-fstab")
        os.mkdir(path)
        options = f"cluster={self.cluster.name},data={self.cluster.base}/fstab-data"
        for _ in range(2):
            run([os.path.join(harness.SOURCE, "packaging/mount.kvfs"), self.cluster.peers, path, "-o",
                 options], env=dict(os.environ, PATH=f"{harness.BIN}:{os.environ['PATH']}"))
            self.assertEqual(len(run(["findmnt", "-n", "-M", path]).stdout.splitlines()), 1)
        self.assertEqual(len(contents(path)), 24)

    def test_200_clients_on_one_node(self):
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.close)
        command = self.cluster.command
        self.cluster.command = lambda node: ["prlimit", "--nofile=128:", *command(node)]
        self.cluster.start_all().wait_until_all_count()
        mounts = [self.cluster.mount(f"client{i}-", options=("--memory", "64M"))
                  for i in range(harness.size(70, long=200))]

        def work(number):
            return lambda: fill(mounts[number].path, f"of{number}-", 1)

        together(*map(work, range(len(mounts))))
        self.assertEqual(len(contents(mounts[0].path)), 2 * len(mounts))
        self.assertNotIn("out of file descriptors", read(self.cluster.log(1)))


if __name__ == "__main__":
    harness.main()
