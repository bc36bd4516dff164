"""How nodes are started: configuration files, keys, joining; and what is refused."""

import errno
import json
import os
import time
import unittest

import cluster_harness
import harness
from cluster_harness import Cluster, binary, read, run, wait_for, write


def refused(test, command, *words):
    done = run(command, check=False, timeout=60)
    test.assertEqual(done.returncode, 1, done.stdout)
    for word in words:
        test.assertIn(word, done.stdout)


class Configuration(unittest.TestCase):
    def setUp(self):
        self.base = cluster_harness.make_base()
        self.file = os.path.join(self.base, "node.toml")
        self.addCleanup(harness.tear_down, self.base)

    def write(self, text):
        with open(self.file, "w") as file:
            file.write(text)

    def check(self, *words):
        return [binary("kvfsd"), "--config", self.file, "--check-config", *words]

    def test_a_node_from_a_file(self):
        [port] = cluster_harness.free_ports(1)
        self.write(f"""
data = "{self.base}/node1"
node-id = 1
cluster = "{os.path.basename(self.base)}"
memory = "128M"
[[members]]
node = 1
address = "127.0.0.1:{port}"
zone = "a"
""")
        self.assertIn("ok", run(self.check(), timeout=60).stdout)
        self.assertFalse(os.path.exists(f"{self.base}/node1"))
        # The command line wins.
        refused(self, self.check("--memory", "1"), "memory must be between")
        cluster = Cluster(1, base=self.base)
        cluster.command = lambda node, *options: [binary("kvfsd"), "--config", self.file, *options]
        cluster.start(1)
        done = run([binary("kvfs-admin"), "--peer", f"127.0.0.1:{port}", "--cluster", cluster.name,
                    "members", "--json"], timeout=60)
        self.assertEqual(json.loads(done.stdout)["nodes"][0]["zone"], "a")
        cluster.stop(1)

    def test_what_is_wrong_is_named(self):
        self.write('data = "/a"\nreplica = 3\n')
        refused(self, self.check(), f"{self.file}:2: 'replica'", "did you mean 'replicas'?")
        self.write('data = "/a"\nnode-id =\n')
        refused(self, self.check(), f"{self.file}:2:")
        self.write('data = "/a"\nnode-id = 1\nmembers = "1=nowhere"\n')
        refused(self, self.check(), "'nowhere' is not HOST:PORT")
        self.write('data = "/a"\n')
        refused(self, self.check(), "--listen HOST:PORT or --members")
        self.write("")
        refused(self, [binary("kvfsd"), "--config", self.file + "x", "--check-config"], "cannot read")
        refused(self, [binary("kvfsd"), "--check-config"], "--config FILE")

    def test_the_check_reads_the_files_that_a_start_would(self):
        key, allow = os.path.join(self.base, "key"), os.path.join(self.base, "allow")
        self.write(f'data = "{self.base}/data"\nlisten = "192.0.2.1:7101"\n')
        refused(self, self.check(), "reachable from other machines")
        with_keys = self.check("--key", key, "--allow", allow)
        refused(self, with_keys, f"cannot read {key}")
        public = run([binary("kvfs-admin"), "keygen", key]).stdout.strip()
        for text, words in (("1 nonsense", "line 1 must be"), (f"client {public}", "does not list the key")):
            cluster_harness.write(allow, text)
            refused(self, with_keys, words)
        cluster_harness.write(allow, f"1 {public}")
        refused(self, [*with_keys, "--join", "192.0.2.2:7101"], "has no node id")
        refused(self, [*with_keys, "--encryption-key", key], "is not a key")
        refused(self, [*with_keys, "--data", os.path.join(allow, "data")], "is not a directory")
        self.assertIn("ok", run(with_keys).stdout)

    def test_a_node_starts_from_files_as_people_write_them(self):
        [port] = cluster_harness.free_ports(1)
        key, secret = os.path.join(self.base, "key"), os.path.join(self.base, "secret")
        public = run([binary("kvfs-admin"), "keygen", key]).stdout.strip()
        run([binary("kvfs-admin"), "keygen", "--encryption", secret])
        cluster_harness.write(os.path.join(self.base, "allow"), f"1\t{public.upper()}  the only node # yes\n")
        self.write(f'data = "~/data"\nkey = "~/key"\nallow = "~/allow"\nencryption-key = "~/secret"\n'
                   f'node-id = 1\nmembers = " 1=localhost:{port} "\n')
        for path in (key, secret, os.path.join(self.base, "allow"), self.file):
            text = cluster_harness.read(path)
            with open(path, "w", encoding="utf-8-sig", newline="\r\n") as file:
                file.write(text)
        cluster = Cluster(1, base=self.base)
        cluster.command = lambda node: ["env", f"HOME={self.base}", binary("kvfsd"), "--config", self.file]
        cluster.start(1)
        self.assertTrue(os.path.exists(os.path.join(self.base, "data", "KEY")))
        members = run(["env", f"HOME={self.base}", binary("kvfs-admin"), f"--peer=1=localhost:{port}",
                       "--key=~/key", "--allow=~/allow", "members"])
        self.assertIn(f"localhost:{port}", members.stdout)
        cluster.stop(1)


class Keys(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3)
        self.addCleanup(self.cluster.close)
        self.allow = os.path.join(self.cluster.base, "allow")
        lines = [f"{node} {self.keygen(node)}" for node in (1, 2, 3)]
        lines.append(f"client {self.keygen('client')}")
        lines.append(f"admin {self.keygen('admin')}")
        with open(self.allow, "w") as file:
            file.write("# who may speak\n" + "\n".join(lines) + "\n")
        plain = self.cluster.command
        self.cluster.command = lambda node, *options: plain(
            node, "--key", self.key(node), "--allow", self.allow, *options)

    def key(self, name):
        return os.path.join(self.cluster.base, f"key-{name}")

    def keygen(self, name):
        return run([binary("kvfs-admin"), "keygen", self.key(name)], timeout=60).stdout.strip()

    def admin(self, *words, key="admin", peer=None):
        return [binary("kvfs-admin"), "--peer", peer or f"1={self.cluster.addresses[1]}",
                *words, "--cluster", self.cluster.name, "--key", self.key(key), "--allow",
                self.allow]

    def test_a_cluster_with_keys(self):
        self.cluster.start_all()
        # The admin's key, and that of a node.
        for key in ("admin", 2):
            done = run(self.admin("status", "--json", key=key), check=False, timeout=60)
            self.assertEqual(len(json.loads(done.stdout)["nodes"]), 3)
        wait_for("all to be up", lambda: run(self.admin("status"), check=False, timeout=60)
                 .stdout.count(" UN ") == 3)
        # A mount needs only a majority, but status warns until every new node has heard the others.
        wait_for("all to count", lambda: run(self.admin("status"), check=False, timeout=60)
                 .returncode == 0)
        mount = harness.Mount(base=os.path.join(self.cluster.base, "mnt"))
        peers = ",".join(f"{node}={address}" for node, address in self.cluster.addresses.items())
        mount.start("--peers", peers, "--cluster", self.cluster.name, "--key", self.key("client"),
                    "--allow", self.allow)
        with open(f"{mount.path}/file", "w") as file:
            file.write("secret")
        # The key of the mount may not ask the nodes; the mount itself answers all the same.
        def here(*words):
            return run([binary("kvfs-admin"), *words, "--data", mount.path], timeout=60).stdout
        status = here("status")
        self.assertIn(f"mounted at            {mount.path}", status)
        self.assertIn("note: Cannot get the status of cluster", status)
        self.assertEqual(here("top", "--count", "1", "--interval", "0.2").split()[9], "mount")
        told = here("status", "--key", self.key("admin"), "--allow", self.allow)
        self.assertEqual(told.count(" UN "), 3)
        self.cluster.kill(2)
        with open(f"{mount.path}/more", "w") as file:
            file.write("words")
        self.cluster.start(2)
        mount.stop()

        # Without keys, or with one that nobody knows, nobody answers.
        refused(self, [binary("kvfs-admin"), "--peer", self.cluster.addresses[1], "--cluster",
                       self.cluster.name, "status"], "no node of the cluster")
        stranger = self.keygen("stranger")
        refused(self, self.admin("status", key="stranger"), "that the nodes allow this key")
        counted = run(self.admin("metrics"), timeout=60).stdout
        self.assertRegex(counted, r'kvfs_messages_refused_total{reason="unknown_key"} [1-9]')
        self.assertIn(f"refused a connection from 127.0.0.1: key {stranger} is not allowed",
                      read(self.cluster.log(1)))
        # Whose key is at an address has to be known.
        refused(self, self.admin("status", peer=self.cluster.addresses[1]), "NODE=HOST:PORT")

    def keys(self, node):
        done = run(self.admin("keys", "list", "--json", peer=f"{node}={self.cluster.addresses[node]}"),
                   timeout=60)
        return sorted(key["name"] or key["role"] for key in json.loads(done.stdout)["keys"])

    def mount(self, key, *options):
        mount = harness.Mount(base=os.path.join(self.cluster.base, f"mnt-{key}"))
        peers = ",".join(f"{node}={address}" for node, address in self.cluster.addresses.items())
        return mount.start("--peers", peers, "--cluster", self.cluster.name, "--key",
                           self.key(key), "--allow", self.allow, *options)

    def test_keys_change_while_all_runs(self):
        self.cluster.start_all()
        refused(self, self.admin("status", key="client"), "client key cannot administer")
        refused(self, self.admin("keys", "list", key="client"), "client key cannot administer")
        laptop = self.keygen("laptop")
        refused(self, self.admin("status", key="laptop"), "that the nodes allow this key")
        run(self.admin("keys", "add", laptop, "--name", "laptop"), timeout=60)
        refused(self, self.admin("keys", "add", laptop), "already allowed")
        run(self.admin("scrub"), timeout=60)  # the list of keys is nothing strange in a store
        mount = self.mount("laptop")
        with open(f"{mount.path}/file", "w") as file:
            file.write("of the laptop")

        # It was stolen. One node is away and learns of it later.
        self.cluster.kill(3)
        done = run(self.admin("keys", "remove", "laptop"), timeout=60)
        self.assertIn("removed key: client", done.stdout)
        self.assertIn("node 3 is unreachable", done.stdout)
        everybody = ["admin", "client", "node", "node", "node"]
        for node in (1, 2):
            self.assertEqual(self.keys(node), everybody)
        with self.assertRaises(OSError):
            with open(f"{mount.path}/more", "w") as file:
                file.write("words")
        mount.kill()
        self.cluster.start(3)
        wait_for("the third node to learn of it", lambda: self.keys(3) == everybody)
        # One that may only read: the nodes refuse it, not only its own mount.
        run(self.admin("keys", "add", self.keygen("reader"), "--read-only", "--name", "reader"),
            timeout=60)
        mount = self.mount("reader", "-o", "ro")
        with open(f"{mount.path}/file") as file:
            self.assertEqual(file.read(), "of the laptop")
        mount.stop()
        mount = self.mount("reader")
        began = time.monotonic()
        with self.assertRaises(OSError) as refused_it:
            os.mkdir(f"{mount.path}/directory")
        self.assertEqual(refused_it.exception.errno, errno.EROFS)
        self.assertLess(time.monotonic() - began, 10, "it was tried again and again")
        mount.kill()
        # Whoever is left goes on, and sees what was there before.
        mount = self.mount("client")
        self.assertEqual(os.listdir(mount.path), ["file"])
        mount.stop()

    def test_a_key_for_a_subtree(self):
        self.cluster.start_all()
        everything = self.mount("client")
        top = f"{everything.path}/projects/a"
        os.makedirs(f"{top}/src")
        write(f"{everything.path}/secret", "not for them")
        write(f"{everything.path}/born outside", "moved in")
        write(f"{top}/src/main.c", "int main() {}")
        key = self.keygen("guest")
        add = ["keys", "add", key, "--name", "guest", "--subtree", "/projects/a"]
        refused(self, self.admin(*add[:-1], "/"), "omit --subtree")
        refused(self, self.admin(*add[:-1], "/projects/none"), "No such file")
        os.rename(f"{everything.path}/born outside", f"{top}/moved")
        refused(self, self.admin(*add), "/projects/a/moved was created outside")
        run(["cp", "-p", f"{top}/moved", f"{top}/copy"])
        os.rename(f"{top}/copy", f"{top}/moved")
        added = run(self.admin(*add), timeout=120).stdout
        self.assertIn("added key: client, for /projects/a", added)
        self.assertIn("client, for /projects/a", run(self.admin("keys", "list"), timeout=60).stdout)

        # A mount with it shows the subtree and nothing else, and all tools work there.
        guest = self.mount("guest")
        self.assertEqual(sorted(os.listdir(guest.path)), ["moved", "src"])
        run(["cp", "-r", f"{guest.path}/src", f"{guest.path}/src2"])
        run(["mv", f"{guest.path}/src2", f"{guest.path}/src/below"])
        run(["dd", "if=/dev/urandom", f"of={guest.path}/large", "bs=1M", "count=3"])
        run(["git", "init", "-q", f"{guest.path}/repo"])
        git = ["git", "-C", f"{guest.path}/repo", "-c", "user.name=a", "-c", "user.email=a@b"]
        write(f"{guest.path}/repo/file", "words")
        run([*git, "add", "file"])
        run([*git, "commit", "-q", "-m", "first"])
        self.assertEqual(run([*git, "status", "--porcelain"]).stdout, "")
        run(["df", guest.path])
        wait_for("the other mount to see it", lambda: os.path.exists(f"{top}/repo/file"))
        run(["cmp", f"{guest.path}/large", f"{top}/large"])
        run(["rm", "-r", f"{guest.path}/repo", f"{guest.path}/large"])

        # Others see a border, which mv crosses by copying.
        with self.assertRaises(OSError) as border:
            os.rename(f"{top}/moved", f"{everything.path}/out")
        self.assertEqual(border.exception.errno, errno.EXDEV)
        run(["mv", f"{top}/moved", f"{everything.path}/out"])
        run(["mv", f"{everything.path}/secret", f"{top}/told"])
        wait_for("what was moved in", lambda: os.path.exists(f"{guest.path}/told"))
        self.assertEqual(read(f"{guest.path}/told"), "not for them")
        os.mkdir(f"{top}/made by others")
        wait_for("the directory of others", lambda: os.path.exists(f"{guest.path}/made by others"))
        write(f"{guest.path}/made by others/file", "of the guest")
        guest.stop()

        # One that may only read.
        run(self.admin("keys", "add", self.keygen("reader"), "--name", "reader", "--subtree",
                       "/projects/a", "--read-only"), timeout=120)
        reader = self.mount("reader")
        self.assertEqual(read(f"{reader.path}/told"), "not for them")
        with self.assertRaises(OSError) as refused_it:
            os.mkdir(f"{reader.path}/directory")
        self.assertEqual(refused_it.exception.errno, errno.EROFS)
        reader.kill()
        everything.stop()

    def test_what_is_refused(self):
        refused(self, [binary("kvfs-admin"), "keygen", self.key("client")], "File exists")
        command = self.cluster.command(1)
        os.chmod(self.key(1), 0o644)
        refused(self, command, "is accessible to other users")
        os.chmod(self.key(1), 0o600)
        command[command.index("--key") + 1] = self.key(2)
        refused(self, command, f"does not list the key in {self.key(2)} for node 1")
        at = command.index("--allow")
        refused(self, command[:at] + command[at + 2:], "--key and --allow must be given together")
        with open(self.allow, "a") as file:
            file.write("5 nonsense\n")
        refused(self, self.cluster.command(1), "line 7")
        self.assertFalse(os.path.exists(self.cluster.data(1)))


class Joining(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3).start_all()
        self.addCleanup(self.cluster.close)

    def members(self, node):
        done = run([binary("kvfs-admin"), "--peer", self.cluster.addresses[node], "--cluster",
                    self.cluster.name, "members", "--json"], timeout=60)
        return {line["node_id"]: line for line in json.loads(done.stdout)["nodes"]}

    def test_one_more_node_is_announced_and_serves_clients(self):
        [port] = cluster_harness.free_ports(1)
        address = f"127.0.0.1:{port}"
        plain = self.cluster.command
        self.cluster.addresses[4] = address
        self.cluster.command = lambda node, *options: plain(node, *options) if node != 4 else [
            binary("kvfsd"), "--node-id", "4", "--join", self.cluster.addresses[2], "--staged",
            "--listen", address, "--zone", "d", "--cluster", self.cluster.name, "--data", self.cluster.data(4)]
        self.cluster.start(4)
        for node in (1, 2, 3, 4):
            wait_for(f"node {node} to know the new one",
                     lambda node=node: self.members(node).get(4, {}).get("code") == "UJ")
        line = self.members(1)[4]
        self.assertEqual((line["zone"], line["address"], line["partitions"]), ("d", address, 0))
        # It coordinates for whoever asks it.
        admin = [binary("kvfs-admin"), "--peer", address, "--cluster", self.cluster.name]
        run(admin + ["kv", "put", "pk", "ck", "value"], timeout=60)
        self.assertEqual(run(admin + ["kv", "get", "pk", "ck"], timeout=60).stdout, "value\n")
        # Its address alone is enough for a mount.
        mount = harness.Mount(base=os.path.join(self.cluster.base, "mnt"))
        mount.start("--peers", address, "--cluster", self.cluster.name)
        with open(f"{mount.path}/file", "w") as file:
            file.write("hello")
        mount.stop()
        # It comes and goes without anybody being told.
        self.cluster.kill(4)
        wait_for("node 4 to be missed", lambda: self.members(1)[4]["code"] in ("SJ", "DJ"), 60)
        self.cluster.start(4)
        wait_for("node 4 to be back", lambda: self.members(1)[4]["code"] == "UJ", 60)
        self.cluster.stop(4)

    def test_a_member_at_another_address(self):
        self.cluster.wait_until_all_count()
        [port] = cluster_harness.free_ports(1)
        moved = f"127.0.0.1:{port}"
        self.cluster.stop(3)
        others = dict(self.cluster.addresses)
        told = self.cluster.members
        self.cluster.members = told.replace(others[3], moved)
        self.cluster.addresses[3] = moved
        self.cluster.start(3)
        for node in (1, 2):
            wait_for(f"node {node} to know the new address",
                     lambda node=node: (self.members(node)[3]["code"],
                                        self.members(node)[3]["address"]) == ("UN", moved), 60)
        # The others reach it: with node 1 away it is needed for a majority.
        self.cluster.members = told
        self.cluster.kill(1)
        admin = [binary("kvfs-admin"), "--peer", others[2], "--cluster", self.cluster.name]
        run(admin + ["kv", "put", "moved", "ck", "value"], timeout=60)
        homes = json.loads(run(admin + ["explain", "moved", "--json"], timeout=60).stdout)["homes"]
        self.assertEqual(sorted(home["node_id"] for home in homes if home["seq"] > 0), [2, 3])
        self.cluster.start(1)
        wait_for("node 1 to learn it from the others",
                 lambda: self.members(1)[3]["address"] == moved, 60)

    def test_what_is_refused(self):
        [port] = cluster_harness.free_ports(1)
        join = [binary("kvfsd"), "--node-id", "4", "--data", self.cluster.data(4), "--cluster",
                self.cluster.name, "--join", self.cluster.addresses[1]]
        refused(self, join, "--listen HOST:PORT")
        refused(self, join + ["--listen", f"0.0.0.0:{port}"], "reachable from other machines")
        refused(self, join + ["--listen", f"127.0.0.1:{port}", "--advertise", f"0.0.0.0:{port}"], "wildcard")
        refused(self, join + ["--listen", f"127.0.0.1:{port}", "--staged", "--weight", "2"],
                "--weight")
        refused(self, join + ["--listen", f"127.0.0.1:{port}", "--members", "4=127.0.0.1:1"],
                "--members and --join cannot be combined")
        join[-1] = f"127.0.0.1:{port}"
        refused(self, join + ["--listen", f"127.0.0.1:{port}"], "no node of the cluster")


if __name__ == "__main__":
    harness.main()
