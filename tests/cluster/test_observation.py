"""What nodes and mounts tell of themselves: metrics, probes and the web page over HTTP, and the commands
of kvfs-admin that look after a cluster."""

import contextlib
import http.client
import json
import os
import pty
import re
import shutil
import subprocess
import tarfile
import unittest
import xml.etree.ElementTree

import cluster_harness
import harness
from cluster_harness import Cluster, binary, run, wait_for

SCREENSHOT = os.environ.get("KVFS_SCREENSHOT")  # where to keep the picture of the web page


def ask(address, path, **headers):
    connection = http.client.HTTPConnection(address, timeout=30)
    connection.request("GET", path, headers=headers)
    answer = connection.getresponse()
    return answer.status, answer.read().decode()


def parse_metrics(text):
    """name{labels} -> value; refuses what a Prometheus server would."""
    found = {}
    kinds = {}
    for line in text.splitlines():
        if line.startswith("# TYPE "):
            _, _, name, kind = line.split(" ")
            assert name not in kinds, f"{name} comes twice"
            kinds[name] = kind
        elif not line.startswith("# HELP "):
            match = re.fullmatch(r'([a-z_:]+(?:\{[a-z_]+="[^"]*"(?:,[a-z_]+="[^"]*")*\})?) ([0-9.e+-]+)', line)
            assert match, f"not a sample: {line}"
            base = match[1].split("{")[0]
            known = base in kinds or re.sub("_(bucket|sum|count)$", "", base) in kinds
            assert known, f"{base} has no type"
            found[match[1]] = float(match[2])
    return found


class ObservationTest(unittest.TestCase):
    """Each derived class gets a cluster of its own. Tests that stop nodes have a class each."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(3, attributes={1: "/zone=a", 2: "/zone=b", 3: "/zone=c"},
                              options=("--log-format", "json"))
        cls.http = [f"127.0.0.1:{port}" for port in cluster_harness.free_ports(2)]
        ordinary = cls.cluster.command
        cls.cluster.command = lambda node, *options: ordinary(
            node, *options, *(("--http", cls.http[0]) if node == 1 else ()))
        cls.cluster.start_all()
        # Until new nodes have met, they do not know that there is nothing for them to rebuild.
        wait_for("nothing to be left to rebuild",
                 lambda: cls.admin("status", check=False).returncode == 0, 60)
        cls.mount = cls.cluster.mount("mnt", options=("-o", f"http={cls.http[1]},log_format=json"))
        for i in range(20):
            with open(f"{cls.mount.path}/file{i}", "wb") as file:
                file.write(os.urandom(200_000 if i % 4 == 0 else 5_000))
                os.fsync(file.fileno())

    @classmethod
    def tearDownClass(cls):
        cls.mount.stop()
        for node in list(cls.cluster.children):
            cls.cluster.stop(node)
        harness.tear_down(cls.cluster.base)

    @classmethod
    def admin(cls, *words, check=True, peer=True, timeout=120, **kwargs):
        which = ["--peer", cls.cluster.addresses[2], "--cluster", cls.cluster.name] if peer else []
        return run([binary("kvfs-admin"), *words, *which], check=check, timeout=timeout, **kwargs)

    def asks(self, *words, **kwargs):
        # What is said to people beside the answer goes to standard error.
        return json.loads(self.admin(*words, "--json", check=False, stderr=subprocess.PIPE, **kwargs).stdout)

    @contextlib.contextmanager
    def work(self, command):
        """Has a shell do it again and again meanwhile."""
        stop = os.path.join(self.cluster.base, "stop")
        worker = subprocess.Popen(["sh", "-c", f"while ! [ -e {stop} ]; do {command}; done"],
                                  stdout=subprocess.DEVNULL)
        try:
            yield
        finally:
            open(stop, "w").close()
            worker.wait(60)
            os.unlink(stop)


class Answers(ObservationTest):
    def test_answers_fit_and_are_documented(self):
        """Text in 80 columns; of --json every field stands in doc/reference/json.md."""
        with open(os.path.join(harness.SOURCE, "doc/reference/json.md")) as file:
            parts = re.split(r"^## (.*)\n", file.read(), flags=re.M)[1:]
        sections = {title.lower(): text for title, text in zip(parts[::2], parts[1::2])}

        def documented(title, seen=()):
            text = sections[title]
            fields = set(re.findall(r"`([a-z0-9_]+)`", text))
            for link in re.findall(r"\(#([a-z-]+)\)", text):
                other = link.replace("-", " ")
                if other not in seen:
                    fields |= documented(other, (*seen, title))
            return fields

        def fields_of(value):
            if isinstance(value, dict):
                return set(value).union(*map(fields_of, value.values()))
            return set().union(*map(fields_of, value)) if isinstance(value, list) else set()

        file = f"{self.mount.path}/file0"
        self.cluster.kill(3)  # which makes lines longer
        try:
            wait_for("node 3 to be missed", lambda: self.asks("members")["nodes"][2]["state"] != "up", 60)
            for title, *command in (
                    ("status",), ("status", "status", "--data", self.mount.path), ("members",), ("ring",),
                    ("plan", "plan", "--add", "4/zone=d"), ("transfers",), ("hints",), ("verify",), ("scrub",),
                    ("repair",), ("top", "top", "--count", "1", "--interval", "0.2"), ("metrics",), ("gc",),
                    ("engine stats",), ("explain", "explain", file), ("explain", "explain", "dir:1"),
                    ("trace", "trace", file), ("kv get", "kv", "scan", "dir:1", "--limit", "2"),
                    ("fsck", "fsck", self.mount.path), ("conflicts list", "conflicts", "list", self.mount.path),
                    ("profile", "profile", self.mount.path, "--seconds", "0.2")):
                command = command or title.split()
                peer = "--data" not in command and title not in ("fsck", "profile", "conflicts list")
                with self.subTest(command=command):
                    text = self.admin(*command, check=False, peer=peer).stdout
                    if title != "metrics":
                        self.assertLessEqual(max(map(len, text.splitlines())), 80, text)
                    found = fields_of(self.asks(*command, peer=peer))
                    found = {name for name in found if re.fullmatch("[a-z0-9_]+", name)}
                    self.assertEqual(found - documented(title) - {"error"}
                                     - ({"method", "level", "state", "operation", "program", "version"}
                                        if title == "metrics" else set()), set())
        finally:
            self.cluster.start(3)
        wait_for("node 3 to be back",
                 lambda: all(node["state"] == "up" for node in self.asks("members")["nodes"]), 60)


class Verify(ObservationTest):
    def test_hints_and_verify(self):
        self.admin("wait-converged", "--timeout", "60")
        found = self.asks("verify")
        self.assertTrue(found["converged"])
        self.assertEqual((found["compared"], found["silent"]), (256, []))
        self.assertIn("all replicas of 256 partitions hold the same keys", self.admin("verify").stdout)
        hints = self.asks("hints")["nodes"]
        self.assertEqual([line["node_id"] for line in hints], [1, 2, 3])
        self.assertEqual({line["chunks"] + line["unmerged_keys"] for line in hints}, {0})
        # With a node away nothing is proved of what it keeps.
        self.cluster.kill(3)
        done = self.admin("verify", check=False)
        self.assertEqual(done.returncode, 2, done.stdout)
        self.assertIn("node 3 is unreachable", done.stdout)
        with open(f"{self.mount.path}/while-away", "wb") as file:
            file.write(b"x" * 300_000)
        done = self.admin("wait-converged", "--timeout", "1", check=False)
        self.assertEqual(done.returncode, 2, done.stdout)
        self.assertRegex(done.stdout.splitlines()[-1], "^not converged before the timeout")
        self.cluster.start(3)
        done = self.admin("wait-converged", "--timeout", "100", timeout=200)
        self.assertEqual(done.stdout.splitlines()[0], "converged: all replicas of 256 partitions are in sync")
        self.assertTrue(self.asks("verify")["converged"])
        run([binary("kvfs-admin"), "wait-converged", f"{self.mount.path}/while-away", "--timeout", "0"])


class Repair(ObservationTest):
    def test_repair(self):
        self.cluster.kill(3)
        for i in range(5):
            with open(f"{self.mount.path}/missed{i}", "wb") as file:
                file.write(os.urandom(300_000))
        done = self.admin("wait-converged", f"{self.mount.path}/missed0", "--timeout", "1", check=False)
        self.assertEqual(done.returncode, 2, done.stdout)
        self.assertIn("node 3", done.stdout)
        self.cluster.start(3)
        wait_for("node 3 to be up",
                 lambda: all(line["state"] == "up" for line in self.asks("members")["nodes"]), 30)
        found = self.asks("repair")
        self.assertEqual([line["node_id"] for line in found["nodes"]], [1, 2, 3])
        # What was written while one node was repaired after the other is there within seconds.
        wait_for("all to hold the same", lambda: self.asks("verify")["differ_in_keys"] == 0, 30)
        self.assertIn("converged: all replicas have the current version",
                      self.admin("wait-converged", f"{self.mount.path}/missed0").stdout)
        self.assertIn("UNREACHABLE REPLICAS", self.admin("repair").stdout)
        # It is known from then on how long ago that was.
        wait_for("all to have found no difference",
                 lambda: "replicas last confirmed in sync" in self.admin("status", check=False).stdout, 60)


class NoMajority(ObservationTest):
    def test_a_node_without_a_majority_is_not_ready(self):
        self.cluster.stop(2)
        self.cluster.stop(3)
        try:
            wait_for("node 1 not to be ready", lambda: ask(self.http[0], "/readyz")[0] == 503, 30)
            self.assertEqual(ask(self.http[0], "/healthz")[0], 200)
            self.assertIn("only 1 of 3 members", ask(self.http[0], "/readyz")[1])
        finally:
            self.cluster.start(2).start(3)
        wait_for("node 1 to be ready", lambda: ask(self.http[0], "/readyz")[0] == 200, 60)


class Observation(ObservationTest):
    def test_metrics_of_a_node(self):
        status, text = ask(self.http[0], "/metrics")
        self.assertEqual(status, 200)
        metrics = parse_metrics(text)
        self.assertGreater(metrics['kvfs_request_seconds_count{method="apply"}'], 0)
        self.assertGreater(metrics["kvfs_engine_user_written_bytes_total"], 0)
        self.assertEqual(metrics['kvfs_members{state="up"}'], 3)
        self.assertEqual(metrics["kvfs_hinted_chunks"], 0)
        buckets = [value for name, value in metrics.items()
                   if name.startswith('kvfs_request_seconds_bucket{method="apply"')]
        self.assertEqual(buckets, sorted(buckets))
        # A background job's series appear with its first run, which can fall between two requests.
        def has_same_series():
            printed = self.admin("metrics", "--peer", self.cluster.addresses[1],
                                 "--cluster", self.cluster.name, peer=False).stdout
            return parse_metrics(printed).keys() == parse_metrics(ask(self.http[0], "/metrics")[1]).keys()
        wait_for("kvfs-admin and HTTP to show the same series", has_same_series)

    def test_metrics_of_a_mount(self):
        before = parse_metrics(ask(self.http[1], "/metrics")[1])
        for i in range(5):
            os.mkdir(f"{self.mount.path}/metrics{i}")
        with self.assertRaises(OSError):
            os.mkdir(f"{self.mount.path}/metrics0/a/b")
        def seen():
            after = parse_metrics(ask(self.http[1], "/metrics")[1])
            name = 'kvfs_fuse_operation_seconds_count{operation="mkdir"}'
            return after[name] - before[name] == 5
        wait_for("five mkdir to be counted", seen)

    def test_every_metric_is_documented(self):
        with open(os.path.join(harness.SOURCE, "doc/reference/metrics.md")) as file:
            documented = set(re.findall(r"`((?:kvfs|process)_[a-z_0-9]+)`", file.read()))
        told = set()
        for address in self.http:
            told |= set(re.findall(r"^# TYPE ([a-z_]+)", ask(address, "/metrics")[1], re.M))
        self.assertEqual(told - documented, set())
        documented = {name for name in documented if "_journal_" not in name}  # see test_local_first.py
        # Some are told by a lone mount, or only after a minute.
        self.assertEqual(documented - told - {"kvfs_commits_total", "kvfs_commit_conflicts_total",
                                              "kvfs_antientropy_calm_age_seconds"}, set())

    def test_the_cluster_is_found_through_the_mount(self):
        def here(*words, **kwargs):
            return self.admin(*words, "--data", self.mount.path, peer=False, **kwargs).stdout

        status = here("status", check=False)
        self.assertIn(f"mounted at            {self.mount.path}", status)
        self.assertRegex(status, rf"\n +3  [US]N  {self.cluster.addresses[3]}  c ")
        self.assertIn(self.cluster.addresses[3], here("members"))
        self.assertIn("ring positions by node", here("ring"))
        self.assertIn("partition key dir:1,", here("explain", "dir:1"))
        self.assertIn("a client", self.admin("trace", f"{self.mount.path}/file0", peer=False).stdout)
        self.assertIn("up to date", self.admin("explain", f"{self.mount.path}/file0", peer=False).stdout)
        rows = here("top", "--count", "1", "--interval", "0.2")
        self.assertEqual([line.split()[0] for line in rows.splitlines() if line], ["NODE", "mount", "1", "2", "3"])
        # A store that is alone has no such thing, and says so.
        alone = harness.Mount().start()
        try:
            done = self.admin("members", "--data", alone.path, peer=False, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn("is a standalone store", done.stdout)
        finally:
            alone.stop()

    def test_colours_only_on_a_terminal(self):
        def on_a_terminal(**environment):
            ours, theirs = pty.openpty()
            child = subprocess.Popen([binary("kvfs-admin"), "members", "--peer", self.cluster.addresses[1],
                                      "--cluster", self.cluster.name], stdout=theirs,
                                     env=dict(os.environ, **environment))
            os.close(theirs)
            text = b""
            with contextlib.suppress(OSError):  # the end
                while piece := os.read(ours, 4096):
                    text += piece
            os.close(ours)
            self.assertEqual(child.wait(30), 0)
            return text.decode()

        self.assertIn("\033[32mUN\033[0m", on_a_terminal(NO_COLOR=""))
        self.assertNotIn("\033", on_a_terminal(NO_COLOR="1"))
        self.assertNotIn("\033", self.admin("members").stdout)

    def test_probes(self):
        for address in self.http:
            for path in ("/healthz", "/readyz"):
                self.assertEqual(ask(address, path), (200, "ok\n"))

    def test_hostile_requests(self):
        self.assertEqual(ask(self.http[0], "/../../etc/passwd")[0], 404)
        self.assertEqual(ask(self.http[0], "/metrics", Host="evil.example")[0], 403)
        connection = http.client.HTTPConnection(self.http[0], timeout=30)
        connection.request("POST", "/status.json", body=b"x" * 100)
        self.assertEqual(connection.getresponse().status, 405)
        self.assertEqual(ask(self.http[0], "/" + "a" * 9000)[0], 431)
        self.assertEqual(ask(self.http[0], "/healthz")[0], 200)
        command = self.cluster.command(3)
        done = run([*command, "--http", "0.0.0.0:9"], check=False, timeout=30)
        self.assertEqual(done.returncode, 1)
        self.assertIn("nothing is authenticated", done.stdout)

    def test_ring(self):
        self.assertIn("zone", self.admin("ring").stdout.lower())
        drawing = xml.etree.ElementTree.fromstring(self.admin("ring", "--svg").stdout)
        words = " ".join(element.text or "" for element in drawing.iter())
        for node, zone in ((1, "a"), (2, "b"), (3, "c")):
            self.assertRegex(words, rf"node {node} \([^)]*{zone}\): 256 partitions")

    def test_fsck_repairs_through_a_client_mount(self):
        self.assertIn("no problems", self.admin("fsck", "--repair", self.mount.path, peer=False).stdout)

    def test_prometheus_accepts_the_metrics_and_the_alert_rules(self):
        promtool = os.path.join(harness.SOURCE, "build/tools/promtool")  # see packaging/check
        texts = [ask(address, "/metrics")[1] for address in self.http]
        for text in texts:
            run([promtool, "check", "metrics"], input=text)
        rules = os.path.join(harness.SOURCE, "packaging/prometheus/kvfs-alerts.yml")
        run([promtool, "check", "rules", rules])
        run([promtool, "test", "rules", os.path.join(harness.SOURCE, "tests/cluster/alerts_test.yml")])
        documented = cluster_harness.read(os.path.join(harness.SOURCE, "doc/reference/metrics.md"))
        for name in re.findall(r"kvfs_\w+", cluster_harness.read(rules)):
            self.assertIn(f"`{name}`", documented)

    def test_conflicts_list_needs_no_mount_point(self):
        self.assertEqual(self.asks("conflicts", "list", "--data", self.mount.data, peer=False),
                         self.asks("conflicts", "list", self.mount.path, peer=False))
        self.assertIn("only a mount can list conflicts", self.admin("conflicts", "list", check=False).stdout)

    def test_bench(self):
        before = os.listdir(self.mount.path)
        done = run([binary("kvfs-admin"), "bench", self.mount.path, "--size", "2M", "--files", "20", "--json"],
                   timeout=120)
        rows = {row["name"]: row for row in json.loads(done.stdout)["rows"]}
        self.assertEqual(rows["write a large file"]["bytes"], 2 << 20)
        self.assertEqual(rows["create files of 4 KiB"]["operations"], 20)
        self.assertEqual(os.listdir(self.mount.path), before)
        done = run([binary("kvfs-admin"), "bench", f"{self.mount.path}/nowhere"], check=False, timeout=60)
        self.assertEqual(done.returncode, 1)
        self.assertIn("No such file", done.stdout)

    def test_top(self):
        done = self.admin("top", "--interval", "0.5", "--count", "1")
        self.assertEqual(done.stdout.splitlines()[0].split()[:2], ["NODE", "OPS/S"])
        self.assertLessEqual(max(len(line) for line in done.stdout.splitlines()), 80)
        lines = self.asks("top", "--interval", "0.5", "--count", "1")["nodes"]
        self.assertEqual([line["node_id"] for line in lines], [1, 2, 3])
        mounted = json.loads(run([binary("kvfs-admin"), "top", "--data", self.mount.path, "--json",
                                  "--interval", "0.5", "--count", "1"], timeout=60).stdout)["nodes"]
        self.assertEqual([line["node_id"] for line in mounted], [0, 1, 2, 3])
        self.assertGreater(mounted[0]["resident_bytes"], 1 << 20)

    def test_profile(self):
        with self.work(f"mkdir {self.mount.path}/p; rmdir {self.mount.path}/p"):
            found = json.loads(run([binary("kvfs-admin"), "profile", self.mount.path, "--seconds", "1",
                                    "--json"], timeout=60).stdout)
            text = run([binary("kvfs-admin"), "profile", self.mount.path, "--seconds", "0.5"],
                       timeout=60).stdout
        counts = {line["operation"]: line["count"] for line in found["operations"]}
        self.assertGreater(counts["mkdir"], 0)
        self.assertGreater(counts["rmdir"], 0)
        self.assertIn("mkdir", text)
        self.assertLessEqual(max(len(line) for line in text.splitlines()), 80)

    def test_scrub(self):
        nodes = self.asks("scrub")["nodes"]
        self.assertEqual([line["problems"][:3] for line in nodes], [[], [], []])
        self.assertGreater(nodes[0]["chunks"], 0)
        self.assertIn("read and checked", self.admin("scrub").stdout)
        # As after an interruption.
        rest = self.asks("scrub", "--from", "2/32768", "--skip-files")["nodes"]
        self.assertEqual([line["node_id"] for line in rest], [2, 3])
        self.assertLess(rest[0]["items"], rest[1]["items"])
        self.assertEqual(self.admin("scrub", "--from", "2", check=False).returncode, 1)

    def test_config_and_log_level(self):
        self.assertEqual(self.admin("config", "get", "node-id").stdout, "2\n")
        options = self.asks("config", "list")
        self.assertEqual(options["cluster"], self.cluster.name)
        self.assertEqual(self.admin("config", "get", "nothing", check=False).returncode, 1)
        self.assertEqual(self.admin("log-level").stdout, "info\n")
        self.assertEqual(self.admin("log-level", "debug").stdout, "debug\n")
        self.assertEqual(self.admin("log-level", "info").stdout, "info\n")
        done = self.admin("log-level", "loud", check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn("use error, warning, info or debug", done.stdout)

    def test_a_slow_operation_has_one_number_in_all_logs(self):
        """With the bound at its least, a large write is slow everywhere."""
        def slow_lines(log):
            with open(log, errors="replace") as file:
                lines = [json.loads(line) for line in file if line.startswith("{")]
            return [line for line in lines if line["message"].startswith("slow: ") and "request" in line]

        asked = [["--peer", address, "--cluster", self.cluster.name]
                 for address in self.cluster.addresses.values()]
        asked.append(["--data", self.mount.data])
        for which in asked:
            run([binary("kvfs-admin"), "config", "set", "slow_log_millis", "1", *which], timeout=60)
        try:
            def found():
                with open(f"{self.mount.path}/slow", "wb") as file:
                    file.write(os.urandom(4 << 20))
                    os.fsync(file.fileno())
                of_mount = {line["request"]: line for line in slow_lines(self.mount.log)}
                return [(of_mount[line["request"]], line) for node in self.cluster.addresses
                        for line in slow_lines(self.cluster.log(node)) if line["request"] in of_mount]
            wait_for("one number in the logs of the mount and a node", found, 60)
            here, there = found()[0]
        finally:
            for which in asked:
                run([binary("kvfs-admin"), "config", "set", "slow_log_millis", "1000", *which], timeout=60)
        self.assertRegex(here["request"], "^[0-9a-f]{16}$")
        self.assertEqual((here["level"], there["level"]), ("warning", "warning"))
        self.assertIn("inode", here)
        self.assertGreaterEqual(here["micros"], 1000)
        self.assertIn(there["node"], self.cluster.addresses)
        self.assertGreaterEqual(there["micros"], 1000)
        self.assertIn(f"{there['operation']} ", there["message"])

    def test_support_bundle(self):
        file = os.path.join(self.cluster.base, "bundle.tar.gz")
        self.admin("support-bundle", file)
        self.assertEqual(os.stat(file).st_mode & 0o777, 0o600)
        with tarfile.open(file) as bundle:
            names = {os.path.basename(name) for name in bundle.getnames()}
            self.assertIn("3", bundle.extractfile("./metrics-node1.txt").read().decode())
        for name in ("about.txt", "status.json", "status.txt", "ring.json", "config-node3.json"):
            self.assertIn(name, names)
        self.assertEqual(self.admin("support-bundle", file, check=False).returncode, 1)


class WebPage(ObservationTest):
    def test_web_page(self):
        status, page = ask(self.http[0], "/")
        self.assertEqual(status, 200)
        self.assertNotRegex(page, r'(src|href)="|url\(|https?://(?!www\.w3\.org/2000/svg)')
        browser = shutil.which("chromium")
        if browser is None:
            self.skipTest("no chromium")
        profile = os.path.join(self.cluster.base, "browser")
        options = [browser, "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
                   "--no-first-run", f"--user-data-dir={profile}", "--window-size=1200,900",
                   "--disable-background-networking", "--no-proxy-server",
                   "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
                   "--virtual-time-budget=12000", "--timeout=12000"]
        for address, expected in ((self.http[0], ("as seen by node 1", ">Healthy<", "256 partitions",
                                                  "operations per second")),
                                  (self.http[1], (f"kvfs at {self.mount.path}", ">Healthy<"))):
            done = run([*options, "--dump-dom", f"http://{address}/"], timeout=90, stderr=subprocess.DEVNULL)
            for words in expected:
                self.assertIn(words, done.stdout)
        # Three members in the table, three homes of each partition in the ring.
        dom = run([*options, "--dump-dom", f"http://{self.http[0]}/"], timeout=90,
                  stderr=subprocess.DEVNULL).stdout
        self.assertEqual(len(re.findall(r'class="good">UN<', dom)), 3)
        self.assertEqual(dom.count("<polygon"), 3 * 256)
        picture = SCREENSHOT or os.path.join(self.cluster.base, "page.png")
        with self.work(f"head -c 300000 /dev/urandom > {self.mount.path}/work; cat {self.mount.path}/file*"):
            run([*options, f"--screenshot={picture}", f"http://{self.http[0]}/"], timeout=90)
        self.assertGreater(os.path.getsize(picture), 10_000)


if __name__ == "__main__":
    harness.main()
