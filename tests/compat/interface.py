"""Runs the programs and lists what they offer to scripts, one fact per line:

    command kvfs-admin trash list
    option kvfs mount --data VALUE
    json standalone status: .process.pid number
    exit standalone status: 0
    metric node: kvfs_members gauge
    label node: kvfs_members state
    config data
    mount-option trash=7
    xattr user.kvfs.chunks
    http node: /healthz 200 text/plain

The lines are compared with recorded ones. New probes may be added; existing ones keep their labels.
"""

from __future__ import annotations

import concurrent.futures
import glob
import json
import os
import re
import subprocess
import sys
from typing import Any, Iterator

import fixtures
import harness
from cluster_harness import Cluster, write
from harness import Mount, binary, run, wait_for

# Whether these appear depends on timing.
VOLATILE = re.compile(r"compared_millis_ago|calm_age_seconds|\.(slow|running|behind|stuck_jobs)\[\]"
                      r"|\[\] (number|string)$"
                      r"|^json (healthy|http|standalone) .*\.(warnings\[\]|error )"
                      r"|^json healthy (verify|repair|wait-converged): .*\.partitions\[\]")
NODE_HTTP, MOUNT_HTTP = "127.0.0.1:9101", "127.0.0.1:9102"  # inside a private namespace

# Each is parsed without regard to the others.
MOUNT_OPTIONS = """
    data=/none capacity=1G memory=1G encryption_key=/none encryption_key_command=true ro rw nonempty
    allow_other default_permissions writeback cache_readdir trash=7 threads=2 poll_micros=0
    lock_lease=15 gc=7 read_level=one read_level=local-quorum read_level=quorum
    write_level=each-quorum write_level=all datacentre=east entry_timeout=1 attr_timeout=1
    negative_timeout=1 cluster=name key=/none allow=/none listen=127.0.0.1:7101 join=127.0.0.1:7101
    staged insecure http=127.0.0.1:9101 log_format=text log_format=json slow_log_millis=1
    fsname=name suid nosuid dev nodev exec noexec sync async dirsync noatime context=c fscontext=c
    defcontext=c rootcontext=c defaults auto noauto nofail user nouser users owner group _netdev
    relatime atime diratime subtype=kvfs x-systemd.automount comment=c local_first fsync=disk
    fsync=majority locks=local locks=cluster cto nocto bwlimit=1M advertise=127.0.0.1:7101 node_id=1
    nodiratime strictatime lazytime nosymfollow idmap=none idmap=1:1/2:2""".split()


def flatten(value: Any, path: str = "") -> Iterator[str]:
    """Yields the path and type of every value in a JSON document."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from flatten(inner, f"{path}.{key}")
    elif isinstance(value, list):
        yield f"{path} array"
        for inner in value:
            yield from flatten(inner, path + "[]")
    elif value is not None:
        kind = {bool: "bool", str: "string"}.get(type(value), "number")
        yield f"{path} {kind}"


class Probe:
    """Collects the facts. All programs run on machine 1 of a private network."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.facts: set[str] = set()

    def path(self, name: str) -> str:
        return os.path.join(self.cluster.base, name)

    def run(self, program: str, *words: str) -> subprocess.CompletedProcess[str]:
        return run([*self.cluster.on(1), binary(program), *words], check=False,
                   stderr=subprocess.PIPE)

    def ask(self, label: str, *words: str, program: str = "kvfs-admin",
            exit_code: bool = True) -> Any:
        """Runs a command with --json; notes its keys and exit code, and returns its answer."""
        done = self.run(program, *words, "--json")
        if exit_code:
            self.facts.add(f"exit {label}: {done.returncode}")
        if not done.stdout:
            harness.log(f"{label}: {done.stderr.strip()}")
            return None
        answer = json.loads(done.stdout)
        self.facts.update(f"json {label}: {fact}" for fact in flatten(answer))
        return answer

    def commands(self, *words: str) -> None:
        """Notes the options of a command from its help, and those of its subcommands."""
        name = " ".join(words)
        done = run([binary(words[0]), *words[1:], *(["help", "all"] if name == "kvfs" else ["--help"])])
        self.facts.add(f"command {name}")
        text = done.stdout.split("\nExamples:")[0]
        for flags, value in re.findall(r"^  (-[\w-]+(?:, -[\w-]+)?)( \[?[A-Z])?", text, re.M):
            self.facts.update(f"option {name} {flag}{' VALUE' if value else ''}"
                              for flag in flags.split(", "))
        if re.search(r"^Usage: .* COMMAND \.\.\.$", text, re.M):
            for command in re.findall(r"^  ([a-z][a-z-]*)(?:  |$)", text, re.M):
                self.commands(*words, command)

    def mount_options(self) -> None:
        """Notes the words of -o that get past the parser, which stops at the first bad one."""
        for option in MOUNT_OPTIONS:
            done = self.run("kvfs", "mount", "-o", option + ",no_such_option", self.path("none"))
            if done.returncode == 1 and "no_such_option" in done.stderr:
                self.facts.add(f"mount-option {option}")

    def configuration(self, public_key: str) -> None:
        """Notes the keys of kvfsd's configuration files, if it accepts them."""
        write(self.path("allow"), f"1 {public_key}\n")
        place = 'zone = "a"\ndatacentre = "east"\n'
        key = fixtures.write_key(self.cluster.base)
        for text in (f'''data = "{self.path("unused")}"
node-id = 1
cluster = "name"
replicas = 3
weight = 2
memory = "256M"
capacity = "100G"
max-hints = 1000
move-rate = "64M"
scrub-interval = 604800
scrub-rate = "8M"
client-requests = 256
client-bytes = "64M"
client-rate = "100M"
key = "{self.path("node.key")}"
allow = "{self.path("allow")}"
encryption-key = "{key}"
http = "{NODE_HTTP}"
log-format = "json"
slow-log-millis = 1000
[[members]]
node = 1
address = "127.0.0.1:7101"
weight = 2
{place}''', f'''data = "{self.path("unused")}"
listen = "127.0.0.1:7102"
join = "127.0.0.1:7101"
staged = true
insecure = true
encryption-key-command = "cat {key}"
{place}'''):
            write(self.path("kvfsd.toml"), text)
            done = self.run("kvfsd", "--check-config", "--config", self.path("kvfsd.toml"))
            assert done.returncode == 0, done.stderr
            for prefix, part in zip(("", "members."), text.split("[[members]]")):
                self.facts.update(f"config {prefix}{name}"
                                  for name in re.findall(r"^(\S+) =", part, re.M))

    def http(self, label: str, address: str, *routes: str) -> None:
        fetch = ("import http.client, json, sys\n"
                 "for route in sys.argv[2:]:\n"
                 "    server = http.client.HTTPConnection(sys.argv[1], timeout=60)\n"
                 "    server.request('GET', route)\n"
                 "    page = server.getresponse()\n"
                 "    print(json.dumps([page.status, page.headers.get_content_type(),\n"
                 "                      page.read().decode()]))\n")
        routes = ("/", "/healthz", "/readyz", "/metrics", "/status.json", *routes)
        pages = run([*self.cluster.on(1), sys.executable, "-c", fetch, address, *routes]).stdout
        for route, page in zip(routes, pages.splitlines()):
            status, kind, body = json.loads(page)
            self.facts.add(f"http {label}: {route} {status} {kind}")
            if kind == "application/json":
                self.facts.update(f"json http {label} {route}: {fact}"
                                  for fact in flatten(json.loads(body)))
            elif route == "/metrics":
                self.facts.update(f"metric {label}: {name}"
                                  for name in re.findall(r"^# TYPE (.*)$", body, re.M))
                for name, labels in re.findall(r"^(\w+)\{(.*)\}", body, re.M):
                    self.facts.update(f"label {label}: {name} {key}"
                                      for key in re.findall(r'(\w+)="', labels))

    def xattrs(self, path: str, *names: str) -> None:
        for name in names:
            os.getxattr(path, name)
            self.facts.add(f"xattr {name}")

    def standalone(self, release: str) -> None:
        fixtures.unpack(release, "encrypted", self.cluster.base)
        key = fixtures.write_key(self.cluster.base)
        mount = Mount(base=self.path("standalone"), data=self.path("data"), on=self.cluster.on(1))
        mount.start("--encryption-key", key, "-o", f"http={MOUNT_HTTP}")
        files, repository = os.path.join(mount.path, "files"), self.path("repository")
        self.xattrs(files + "/chunks", "user.kvfs.replicas", "user.kvfs.chunks", "user.kvfs.data")
        self.xattrs(files, "user.kvfs.consistency")
        for command in ("status", "engine stats", "config list", "config get memory", "log-level",
                        "config set slow_log_millis 500", "metrics", "fsck", "scrub", "gc",
                        "top --count 1 --interval 0.1", "config get no_such_option"):
            self.ask(f"standalone {command}", *command.split(), "--data", mount.data)
        for label, *words in (
                ("explain", files + "/tree"),
                ("bench", files, "--size", "1M", "--files", "2"),
                ("quota", os.path.join(mount.path, "limited")),
                ("checkpoint", self.path("checkpoint"), "--data", mount.data),
                ("support-bundle", self.path("bundle.tar.gz"), "--data", mount.data),
                ("trash list", mount.path), ("trash restore", files), ("trash empty", mount.path),
                ("backup", files, repository, "--name", "one", "--unencrypted"),
                ("restore", repository, os.path.join(mount.path, "restored")),
                ("backups", repository)):
            self.ask(label, *label.split(), *words)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            profile = pool.submit(self.ask, "profile", "profile", mount.path, "--seconds", "1")
            wait_for("the profile", lambda: os.statvfs(mount.path) and profile.done(), 120)
            profile.result()
        (manifest, *_) = glob.glob(self.path("checkpoint/MANIFEST-*"))
        self.ask("engine dump", "engine", "dump", manifest, "--encryption-key", key)
        self.ask("backups --verify", "backups", repository, "--verify")
        write(glob.glob(repository + "/chunks/*/*")[0], "damaged")
        self.ask("backups --verify, damaged", "backups", repository, "--verify")
        self.ask("restore, damaged", "restore", repository, os.path.join(mount.path, "damaged"))
        self.ask("backups --remove", "backups", repository, "--remove", "one")
        self.ask("clone", "clone", files, files + "-clone", program="kvfs")
        self.ask("snapshot", "snapshot", files, "one", program="kvfs")
        self.ask("snapshot --list", "snapshot", "--list", files, program="kvfs")
        self.ask("snapshot --remove", "snapshot", "--remove", files, "one", program="kvfs")
        self.ask("keygen --encryption", "keygen", "--encryption", self.path("new.key"))
        self.ask("rotate-key", "rotate-key", "--data", mount.data, "--encryption-key", key,
                 "--new-key", self.path("new.key"))
        self.http("standalone", MOUNT_HTTP, "/conflicts.json")
        mount.stop()

    def damaged_store(self, release: str) -> None:
        base = self.path("damaged")
        os.mkdir(base)
        fixtures.unpack(release, "standalone", base)
        with open(min(glob.glob(base + "/data/*.blob")), "r+b") as file:
            file.seek(1000)
            file.write(b"damage")
        self.ask("fsck, damaged", "fsck", base + "/data")

    def keys(self, node_key: str) -> None:
        write(self.path("allow"), f"1 {node_key}\n")
        keys = ("--key", self.path("node.key"), "--allow", self.path("allow"))
        secure = Cluster(1, base=self.path("secure"), network=self.cluster.network)
        os.mkdir(secure.base)
        secure.start(1, options=keys)
        peer = ("--peer", "1=" + secure.addresses[1], "--cluster", secure.name, *keys)
        guest = self.ask("keygen", "keygen", self.path("guest.key"))["public_key"]
        self.ask("keys add", "keys", "add", guest, "--name", "guest", *peer)
        self.ask("keys list", "keys", "list", *peer)
        self.ask("keys remove", "keys", "remove", "guest", *peer)
        secure.stop(1)

    def three_nodes(self, release: str) -> None:
        cluster = self.cluster
        fixtures.unpack(release, "cluster", cluster.base)
        cluster.start(1, options=("--http", NODE_HTTP)).start(2).start(3).wait_until_all_count()
        mount = cluster.mount(options=("-o", f"http={MOUNT_HTTP}"))
        peer = ("--peer", cluster.addresses[1], "--cluster", cluster.name)
        self.ask("healthy wait-converged", "wait-converged", "--timeout", "120", *peer)
        both, tree = (os.path.join(mount.path, name) for name in ("apart/both", "files/tree"))
        (copy,) = wait_for("the conflict copy", lambda: glob.glob(both + ".conflict-*"), 60)
        self.xattrs(copy, "user.kvfs.conflict")
        os.path.exists(both + ".missing")  # so that an error has been counted
        self.http("node", NODE_HTTP, "/ring.json")
        self.http("mount", MOUNT_HTTP, "/conflicts.json")
        # Their exit codes tell the health of the moment.
        self.ask("healthy status", "status", *peer, exit_code=False)
        self.ask("healthy status of a mount", "status", "--data", mount.path, exit_code=False)
        for command in ("verify", "repair", "scrub", "gc"):
            self.ask(f"healthy {command}", command, *peer, exit_code=False)
        for command in ("members", "ring", "hints", "transfers", "plan --add 4 --remove 3",
                        "config list", "metrics", "engine stats", "top --count 1 --interval 0.1",
                        "explain dir:1", "kv put pk ck value", "kv get pk ck", "kv scan pk",
                        "kv delete pk ck", "kv get pk missing"):
            self.ask(f"healthy {command}", *command.split(), *peer)
        self.ask("healthy explain FILE", "explain", tree)
        self.ask("healthy trace", "trace", tree)
        self.ask("healthy wait-converged FILE", "wait-converged", tree)
        self.ask("conflicts list", "conflicts", "list", mount.path)
        self.ask("conflicts show", "conflicts", "show", both)
        self.ask("conflicts resolve --merge false", "conflicts", "resolve", both, "--merge", "false")
        self.ask("conflicts resolve --merge true", "conflicts", "resolve", both, "--merge", "true")
        mount.stop()
        self.ask("apply", "apply", "--set", "1/zone=a", "--wait", *peer)

        cluster.stop(3)
        wait_for("node 3 to be missed",
                 lambda: self.run("kvfs-admin", "status", *peer).returncode == 2, 60)
        for command in ("status", "verify", "hints"):
            self.ask(f"degraded {command}", command, *peer)

    def joined_machines(self) -> None:
        first, second = self.cluster.set_up("-o", f"http={MOUNT_HTTP}")
        os.mkdir(self.path("source"))
        write(self.path("source/file"), "imported")
        self.ask("import", "import", self.path("source"), first.path, program="kvfs")
        self.cluster.admin(1, "wait-converged", "--timeout", "120")
        self.ask("sync", "sync", first.path, program="kvfs")
        self.xattrs(first.path + "/file", "user.kvfs.holders")
        self.ask("healthy local-first status", "status", first.path, exit_code=False)
        self.ask("local-first config list", "config", "list", first.path)
        os.path.exists(first.path + "/missing")  # so that an error has been counted
        self.http("local-first", MOUNT_HTTP)
        second.stop()
        write(first.path + "/alone", "unsent")
        self.ask("sync, one away", "sync", first.path, "--timeout", "0.1", program="kvfs")
        self.ask("recover --dry-run", "recover", "--dry-run", first.path)
        self.ask("remove", "remove", "machine2", "--data", first.path)
        self.ask("salvage", "salvage", second.data, "--yes")


def collect(release: str) -> set[str]:
    """Returns the facts about the programs in harness.BIN, run on the stores of `release`."""
    with fixtures.machines(3) as cluster:
        probe = Probe(cluster)
        for program in ("kvfs", "kvfsd", "kvfs-admin"):
            probe.commands(program)
        probe.mount_options()
        node_key = probe.ask("keygen", "keygen", probe.path("node.key"))["public_key"]
        probe.configuration(node_key)
        probe.standalone(release)
        probe.damaged_store(release)
        probe.keys(node_key)
        probe.three_nodes(release)
    with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
        joined = Probe(cluster)
        joined.joined_machines()
    return {fact for fact in probe.facts | joined.facts if not VOLATILE.search(fact)}
