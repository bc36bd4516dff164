"""kvfsd and `kvfs mount --peers` as commands: what they refuse, say and leave."""

import os
import re
import shutil
import signal
import unittest

import cluster_harness
import harness
from cluster_harness import Cluster, binary, run


class Commands(unittest.TestCase):
    def refused(self, command, *words):
        done = run(command, check=False, timeout=60)
        self.assertEqual(done.returncode, 1, done.stdout)
        for word in words:
            self.assertIn(word, done.stdout)

    def test_help_and_version(self):
        self.assertIn("--members", run([binary("kvfsd"), "--help"]).stdout)
        self.assertIn("kvfsd", run([binary("kvfsd"), "--version"]).stdout)

    def test_help_teaches(self):
        """Of every command: in 80 columns, with an example."""
        def below(words):
            text = run([binary(words[0]), *words[1:], "--help"]).stdout
            self.assertLessEqual(max(map(len, text.splitlines())), 80, text)
            usage, _, commands = text.partition(" COMMAND ...\n")
            if not commands:
                self.assertRegex(text, "Examples?:", words)
                return 1
            names = re.findall(r"^  ([a-z-]+)(?:  |$)", commands.partition("\nOptions:")[0], re.M)
            self.assertTrue(names, text)
            return sum(below([*words, name]) for name in names)

        self.assertGreater(below(["kvfs-admin"]), 40)
        self.assertIn("--members", run([binary("kvfsd"), "--help"]).stdout)
        for command in (["kvfsd"], ["kvfs"], ["kvfs", "mount"], ["kvfs", "clone"], ["kvfs", "snapshot"]):
            text = run([binary(command[0]), *command[1:], "--help"]).stdout
            self.assertLessEqual(max(map(len, text.splitlines())), 81, text)
            self.assertRegex(text, "Examples?[,:]")

    def test_what_was_meant(self):
        self.refused([binary("kvfs-admin"), "stauts"], "unknown command 'stauts'; did you mean 'status'?")
        self.refused([binary("kvfs-admin"), "keys", "lst"], "kvfs-admin keys: ", "did you mean 'list'?")
        self.refused([binary("kvfs-admin"), "status", "--jsn"], "unknown option '--jsn'; did you mean '--json'?")
        self.refused([binary("kvfs-admin"), "keys"], "missing command")
        self.refused([binary("kvfsd"), "--memroy", "1G"], "did you mean '--memory'?")

    def test_a_configuration_says_where_it_is_wrong(self):
        file = os.path.join(cluster_harness.make_base(), "kvfsd.toml")
        good = 'data = "/nowhere"\nnode-id = 1\nmembers = ["1=127.0.0.1:7101"]\n'
        for line, words in (('memroy = "1G"', "'memroy' is not a known setting; did you mean 'memory'?"),
                            ('memory = "much"', "'memory': 'much' is not a size"),
                            ('memory = "1K"', "'memory' must be between"),
                            ('replicas = 99', "'replicas' must be between 1 and 16"),
                            ('log-format = "xml"', "'log-format': 'xml' is not a log format")):
            with open(file, "w") as output:
                output.write(good + line + "\n")
            self.refused([binary("kvfsd"), "--check-config", "--config", file], f"{file}:4: {words}")
        with open(file, "w") as output:
            output.write(good)
        self.assertIn("ok", run([binary("kvfsd"), "--check-config", "--config", file]).stdout)

    def test_the_default_configuration_explains_every_option(self):
        with open(os.path.join(harness.SOURCE, "packaging/etc/kvfsd.toml")) as file:
            explained = set(re.findall(r"^#?([a-z-]+) = ", file.read(), re.M)) | {"members"}
        options = set(re.findall(r"^  (?:-\w, )?--([a-z-]+)", run([binary("kvfsd"), "--help"]).stdout, re.M))
        self.assertEqual(options - {"help", "version", "config", "check-config"} - explained, set())

    def test_wrong_command_lines_change_nothing(self):
        base = cluster_harness.make_base()
        data = os.path.join(base, "data")
        good = [binary("kvfsd"), "--data", data, "--node-id", "1"]
        self.refused(good, "--members")
        self.refused(good + ["--members", "1=nowhere"], "'nowhere'")
        self.refused(good + ["--members", "1=127.0.0.1:7101/rack=a"], "'rack=a'")
        self.refused(good + ["--members", "2=127.0.0.1:7102"], "node 1")
        self.refused(good + ["--members", "1=127.0.0.1:7101", "--replicas", "0"], "replicas")
        self.refused(good + ["--members", "1=127.0.0.1:7101", "--memory", "1"], "memory")
        self.refused([binary("kvfs"), "mount", "--peers", "nowhere", base], "--peers")
        self.assertFalse(os.path.exists(data))

    def test_does_not_listen_for_others_without_keys(self):
        base = cluster_harness.make_base()
        command = [binary("kvfsd"), "--data", os.path.join(base, "data"), "--node-id", "1",
                   "--members", "1=0.0.0.0:7101"]
        self.refused(command, "is reachable from other machines")

    def test_refuses_the_data_of_another(self):
        cluster = Cluster(1).start_all()
        self.refused(cluster.command(1), "locked by kvfsd, node 1")
        cluster.stop(1)
        other = cluster.command(1)
        other[other.index("--cluster") + 1] = "another"
        self.refused(other, "another cluster")
        node = cluster.command(1)
        node[node.index("--node-id") + 1] = "2"
        node[node.index("--members") + 1] = f"2={cluster.addresses[1]}"
        self.refused(node, "node 1")
        alone = harness.Mount()
        self.refused([binary("kvfs"), "mount", "--peers", cluster.peers, "--data", cluster.data(1),
                      alone.path], "holds a store")
        cluster.start(1)
        cluster.stop(1)

    def test_nodes_that_were_told_different_members(self):
        cluster = Cluster(3)
        cluster.start(1).start(2)
        # Refused while the others are there, whatever it is that differs.
        other = cluster.command(3)
        [unused] = cluster_harness.free_ports(1)
        for members, words in (
                (cluster.members.replace(",2=", "/zone=a,2="), "the zone of node 1"),
                (cluster.members.replace(",2=", "/weight=3,2="), "the weight of node 1"),
                (cluster.members + f",4=127.0.0.1:{unused}", "node 4 is a member here but not there")):
            other[other.index("--members") + 1] = members
            self.refused(other, "was started with different members", words)
            shutil.rmtree(cluster.data(3))
        other[other.index("--members") + 1] = cluster.members
        self.refused(other + ["--replicas", "2"], "the number of replicas")
        shutil.rmtree(cluster.data(3))
        cluster.start(3)
        # And by its own store when they are not.
        for node in (1, 2, 3):
            cluster.stop(node)
        other[other.index("--members") + 1] = cluster.members.replace(",2=", "/zone=a,2=")
        self.refused(other, "differ from those that the store was created", "the zone of node 1")
        cluster.start(3)
        cluster.stop(3)

    def test_a_daemon_in_the_background(self):
        cluster = Cluster(1).start_all()
        mount = harness.Mount(base=os.path.join(cluster.base, "mnt"))
        command = [binary("kvfs"), "mount", "--peers", cluster.peers, "--cluster", cluster.name,
                   "--data", mount.data, mount.path]
        run(command, timeout=60)
        self.assertTrue(harness.is_mounted(mount.path))
        self.refused(command, "in use")
        with open(os.path.join(mount.path, "file"), "w") as file:
            file.write("hello")
        # The supervisor brings a killed daemon back.
        os.kill(mount.pid(), signal.SIGKILL)
        cluster_harness.wait_for("the mount to be back", lambda: self.reads(mount, "hello"))
        self.assertIn("no problems", run([binary("kvfs-admin"), "fsck", mount.path]).stdout)
        run([binary("kvfs"), "umount", mount.path])
        self.assertFalse(harness.is_mounted(mount.path))
        cluster.stop(1)

    def reads(self, mount, text):
        try:
            with open(os.path.join(mount.path, "file")) as file:
                return file.read() == text
        except OSError:
            return False

    def test_no_node_answers(self):
        mount = harness.Mount()
        [port] = cluster_harness.free_ports(1)
        self.refused([binary("kvfs"), "mount", "--peers", f"127.0.0.1:{port}", "--data", mount.data,
                      mount.path], "no node of the cluster kvfs answers")
        self.assertFalse(harness.is_mounted(mount.path))

    def test_one_node_is_a_cluster(self):
        cluster = Cluster(1).start_all()
        mount = cluster.mount()
        with open(os.path.join(mount.path, "file"), "w") as file:
            file.write("hello")
        mount.stop()
        cluster.stop(1)
        cluster.start(1)
        mount.start()
        with open(os.path.join(mount.path, "file")) as file:
            self.assertEqual(file.read(), "hello")
        mount.stop()
        cluster.stop(1)


if __name__ == "__main__":
    harness.main()
