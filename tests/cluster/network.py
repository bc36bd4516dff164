"""Machines in network namespaces, joined by a switch, whose links can be cut. Everything is taken
away at the end, also what a test run that was killed left behind."""

import atexit
import itertools
import json
import os
import subprocess
import unittest

PREFIX = "kvfst"
SUBNET = "10.97.55"
_serial = itertools.count()


def _run(*command, check=True, **kwargs):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          **kwargs)
    if check and done.returncode != 0:
        raise AssertionError(f"{' '.join(command)}: {done.stdout}")
    return done.stdout


def _missing():
    """Why there can be no namespaces here, or nothing."""
    for program in ("ip", "nft", "nsenter"):
        if subprocess.run(["which", program], stdout=subprocess.DEVNULL).returncode != 0:
            return f"{program} is not installed"
    name = f"{PREFIX}{os.getpid()}-probe"
    done = subprocess.run(["ip", "netns", "add", name], stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True)
    if done.returncode != 0:
        return f"no network namespaces here: {done.stdout.strip()}"
    _run("ip", "netns", "del", name)
    return None


def sweep():
    for line in _run("ip", "netns", "list").splitlines():
        name = line.split()[0]
        owner = name[len(PREFIX):].split("-")[0]
        if name.startswith(PREFIX) and owner.isdigit() and not os.path.exists(f"/proc/{owner}"):
            _run("ip", "netns", "del", name, check=False)


class Network:
    """Machines 1..n, each with an address that the others reach.

    Where there are no namespaces it skips the calling test, or fails it with CI=true."""

    def __init__(self, machines):
        if reason := _missing():
            if os.environ.get("CI") == "true":
                raise AssertionError(f"{reason}, and CI=true allows no skipping")
            raise unittest.SkipTest(reason)
        sweep()
        self.machines = range(1, machines + 1)
        self._names = []
        atexit.register(self.close)
        self._switch = self._add("switch")
        self._in(self._switch, "ip", "link", "add", "br0", "type", "bridge")
        self._in(self._switch, "ip", "link", "set", "br0", "up")
        for machine in self.machines:
            name = self._add(f"m{machine}")
            port = f"p{machine}"
            self._in(self._switch, "ip", "link", "add", port, "type", "veth", "peer", "name",
                     "eth0", "netns", name)
            self._in(self._switch, "ip", "link", "set", port, "master", "br0", "up")
            self._in(name, "ip", "address", "add", f"{self.address(machine)}/24", "dev", "eth0")
            self._in(name, "ip", "link", "set", "lo", "up")
            self._in(name, "ip", "link", "set", "eth0", "up")
            self._in(name, "nft", "add", "table", "ip", "cut")
            self._in(name, "nft", "add", "chain", "ip", "cut", "in",
                     "{ type filter hook input priority 0; }")

    def _add(self, what):
        name = f"{PREFIX}{os.getpid()}-{next(_serial)}-{what}"
        _run("ip", "netns", "add", name)
        self._names.append(name)
        return name

    def _name(self, machine):
        return self._names[machine]  # the switch is 0

    def _in(self, name, *command):
        # `ip netns exec` would copy the mount table, and so pin the mounts of other tests.
        _run("nsenter", f"--net=/run/netns/{name}", *command)

    def address(self, machine):
        return f"{SUBNET}.{machine}"

    def on(self, machine):
        """What a command line begins with to run on the machine."""
        return ["nsenter", f"--net=/run/netns/{self._name(machine)}"]

    def received(self, machine):
        """Bytes that have come to the machine from the others."""
        link = _run(*self.on(machine), "ip", "-s", "-j", "link", "show", "eth0")
        return json.loads(link)[0]["stats64"]["rx"]["bytes"]

    def readdress(self, machine, host):
        """Replaces the machine's address by another of the subnet, which it returns, or by none."""
        self._in(self._name(machine), "ip", "address", "flush", "dev", "eth0")
        if host is not None:
            self._in(self._name(machine), "ip", "address", "add", f"{self.address(host)}/24", "dev", "eth0")
        return host and self.address(host)

    def put_behind_nat(self, machine, forward=None):
        """Gives the machine's address to a router. Every machine behind one has the same private one.

        The router passes its port `forward` on to the machine's port 7101."""
        inside, router = self._name(machine), self._add(f"router{machine}")
        self._in(inside, "ip", "link", "set", "eth0", "netns", router)
        for name, command in (
                (router, f"ip address add {self.address(machine)}/24 dev eth0"),
                (router, "ip link set eth0 up"),
                (router, f"ip link add lan type veth peer name eth0 netns {inside}"),
                (router, "ip address add 192.168.1.1/24 dev lan"),
                (router, "ip link set lan up"),
                (router, "nft add table ip nat"),
                (router, "nft add chain ip nat out { type nat hook postrouting priority 100 ; }"),
                (router, "nft add rule ip nat out oifname eth0 masquerade"),
                (inside, "ip address add 192.168.1.2/24 dev eth0"),
                (inside, "ip link set eth0 up"),
                (inside, "ip route add default via 192.168.1.1")):
            self._in(name, *command.split())
        if forward:
            self._in(router, "nft", "add chain ip nat in { type nat hook prerouting priority -100 ; }")
            self._in(router, "nft",
                     f"add rule ip nat in iifname eth0 tcp dport {forward} dnat to 192.168.1.2:7101")
        self._in(router, "sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")

    # ---- links ---------------------------------------------------------------

    def limit_rate(self, machine, rate):
        """Limits what the machine sends to `rate`, in tc's notation."""
        _run(*self.on(machine), "tc", "qdisc", "replace", "dev", "eth0", "root", "tbf", "rate", rate,
             "burst", "4k", "latency", "200ms")

    def limit_link(self, sender, receiver, rate):
        """Limits what `sender` sends to `receiver` alone. Without a burst, every packet is delayed."""
        for command in (
                "qdisc add dev eth0 root handle 1: htb",
                f"class add dev eth0 parent 1: classid 1:1 htb rate {rate} burst 1 cburst 1",
                f"filter add dev eth0 parent 1: protocol ip u32 match ip dst {self.address(receiver)} "
                "flowid 1:1"):
            _run(*self.on(sender), "tc", *command.split())

    def cut(self, here, there, percent=100):
        """What the machines `there` send does not arrive at those `here`; or so much of it, at
        random."""
        some = [] if percent == 100 else ["numgen", "random", "mod", "100", "<", str(percent)]
        for machine in here:
            for other in there:
                self._in(self._name(machine), "nft", "insert", "rule", "ip", "cut", "in", "ip",
                         "saddr", self.address(other), *some, "drop")

    def partition(self, *sides, percent=100):
        """Cuts each side off from every other."""
        for here in sides:
            for there in sides:
                if here is not there:
                    self.cut(here, there, percent)

    def reconnect(self, machines):
        """Restores the links among these machines. Their other links stay as they are."""
        sources = ", ".join(self.address(machine) for machine in machines)
        for machine in machines:
            self._in(self._name(machine), "nft", f"insert rule ip cut in ip saddr {{ {sources} }} accept")

    def heal(self):
        for machine in self.machines:
            self._in(self._name(machine), "nft", "flush", "chain", "ip", "cut", "in")

    def close(self):
        for name in self._names:
            _run("ip", "netns", "del", name, check=False)
        self._names = []
