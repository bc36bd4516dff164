"""Machines find each other: by beacons, by the addresses that they tell, and through `kvfs tunnel`."""

import json
import os
import subprocess
import sys
import time
import unittest
from pathlib import Path

import cluster_harness
import harness
import network
from joined_machines import ENVIRONMENT, JoinedMachines, eventually
from ssh_server import SshServer

LISTEN = """
import socket
listener = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
listener.bind(("", 7101))
print("ready", flush=True)
while True:
    beacon, (host, _) = listener.recvfrom(999)
    print(host, beacon.hex(), flush=True)
"""
REPLAY = """
import socket, sys
sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
sender.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
for beacon in sys.argv[2:] * 50:
    sender.sendto(bytes.fromhex(beacon), (sys.argv[1], 7101))
"""


class TwoOfThree(unittest.TestCase):
    """Machines 1 and 2 have mounts, and machine 3 is a stranger or a server."""

    def start(self, *options):
        self.machines = JoinedMachines(2, lambda _: self.make_network(), options=options)
        self.addCleanup(self.machines.close)

    def make_network(self):
        self.network = network.Network(3)
        self.network.machines = range(1, 3)
        return self.network

    def ip(self, machine, command):
        self.machines.run(machine, "ip", *command.split())

    def path(self, machine):
        status = self.machines.run(machine, "kvfs", "status", "--json", self.machines.path(machine),
                                   code=None)
        (other,) = (one for one in json.loads(status.stdout)["machines"] if not one["is_self"])
        return f"{other['path']} {other['path_address']}".strip()

    def await_path(self, machine, path):
        eventually(lambda: self.assertEqual(self.path(machine), path))

    def exchange(self):
        """Waits until a change of each machine has reached the other."""
        began = time.monotonic()
        for machine in (1, 2):
            self.machines.path(machine, f"{machine}-{began}").touch()
        for machine in (1, 2):
            eventually(self.machines.path(3 - machine, f"{machine}-{began}").stat, 90)
        harness.log(f"the machines have met after {time.monotonic() - began:.1f} s")

    def add_cable(self, subnet, mask=""):
        """Connects the two by a second link. With the mask 32 it has no broadcasts, like a VPN."""
        peer = self.network.on(2)[1].removeprefix("--net=")
        self.ip(1, f"link add second type veth peer name second netns {peer}")
        for machine in (1, 2):
            self.ip(machine, f"address add {subnet}.{machine}/{mask or 24} dev second")
            self.ip(machine, "link set second up")
            if mask:
                self.ip(machine, f"route add {subnet}.{3 - machine} dev second")


class OneNetwork(TwoOfThree):
    def listen(self):
        listener = subprocess.Popen([*self.network.on(3), sys.executable, "-c", LISTEN],
                                    stdout=subprocess.PIPE, text=True)
        self.addCleanup(lambda: (listener.kill(), listener.communicate()))
        listener.stdout.readline()
        return listener

    def test_machines_meet_although_both_addresses_have_changed(self):
        self.start()
        for hosts in ((11, 12), (21, 22)):
            for machine, host in enumerate(hosts, 1):
                self.network.readdress(machine, host)
            self.exchange()
            self.await_path(1, f"lan {self.network.address(hosts[1])}:7101")

    def test_machines_that_were_both_off_meet_on_another_network(self):
        self.start()
        for machine in (1, 2):
            self.machines.run(machine, "kvfs", "umount", self.machines.path(machine))
            self.network.readdress(machine, None)
        self.add_cable("172.20.0")
        for machine in (1, 2):
            self.machines.mount(machine)
        self.exchange()
        self.await_path(2, "lan 172.20.0.1:7101")

    def test_vpn_needs_no_option_and_gives_way_to_the_lan(self):
        self.start("-o", "beacon=off")
        self.add_cable("100.64.0", mask=32)
        for machine in (1, 2):
            told = self.machines.data(machine) / "addresses"
            eventually(lambda: self.assertIn(f"100.64.0.{3 - machine}:7101", told.read_text()))
        self.assertEqual(self.path(1), f"lan {self.network.address(2)}:7101")
        self.network.partition([1], [2])
        self.machines.remount(1)
        self.exchange()
        self.await_path(1, "direct 100.64.0.2:7101")
        self.network.heal()
        eventually(lambda: self.assertEqual(self.path(1), f"lan {self.network.address(2)}:7101"), 90)

    def test_beacons_differ_and_a_replay_changes_nothing(self):
        self.start()
        listener = self.listen()
        self.machines.run(2, "kvfs", "umount", self.machines.path(2))
        beacons = []
        while len(beacons) < 3:
            host, beacon = listener.stdout.readline().split()
            beacons += [beacon] * (host == self.network.address(1))
        pieces = [{beacon[at:at + 8] for at in range(0, len(beacon) - 6, 2)} for beacon in beacons]
        self.assertEqual(set.intersection(*pieces), set())
        self.machines.mount(2)
        self.machines.converge()
        self.await_path(2, f"lan {self.network.address(1)}:7101")
        self.machines.run(3, "nft", "add rule ip cut in tcp dport 7101 counter")
        self.machines.run(3, sys.executable, "-c", REPLAY, self.network.address(255), *beacons,
                          "00", "ff" * 99)
        self.exchange()
        self.assertEqual(self.path(2), f"lan {self.network.address(1)}:7101")
        self.assertIn("packets 0 ", self.machines.run(3, "nft", "list ruleset").stdout)

    def test_machine_that_is_paused_or_told_so_sends_no_beacon(self):
        self.start("-o", "beacon=off")
        self.machines.run(2, "kvfs", "pause", self.machines.path(2))
        listener = self.listen()
        self.machines.remount(2, "-o", "beacon=on")
        self.machines.remount(1)
        self.machines.separate()
        self.machines.run(1, sys.executable, "-c", REPLAY, self.network.address(3), "00")
        self.assertEqual(listener.stdout.readline().split()[1], "00")


class Tunnel(TwoOfThree):
    def setUp(self):
        self.machines = JoinedMachines(1, self.make_networks_behind_nat)
        self.addCleanup(self.machines.close)
        self.machines.all = [1, 2]
        self.machines.environment = {**ENVIRONMENT, "PATH": f"{self.server.bin}:{ENVIRONMENT['PATH']}"}
        self.machines.remount(1)
        self.machines.path(2).mkdir(parents=True)
        self.destination = f"root@{self.network.address(3)}"
        self.assertIn("kvfs invite", self.tunnel(1, self.destination, code=1))
        self.machines.run(1, "kvfs", "invite", self.machines.path(1))
        self.tunnel(1, self.destination)
        self.machines.join(2, "--tunnel", self.destination)

    def make_networks_behind_nat(self, _):
        self.make_network().machines = [1]
        for machine in (1, 2):
            self.network.put_behind_nat(machine)
        directory = cluster_harness.make_base()
        self.addCleanup(harness.tear_down, directory)
        self.server = SshServer(self, Path(directory), self.network.on(3),
                                self.network.address(3))
        self.key = Path(directory, "user.pub")
        self.key.write_text(f'restrict,port-forwarding,command="false" {self.key.read_text()}')
        return self.network

    def limit_key(self, options):
        self.key.write_text(f"{options} {self.key.read_text().split(' ', 1)[1]}")

    def server_log(self):
        return (self.key.parent / "sshd.log").read_text()

    def tunnel(self, machine, destination, code=0):
        done = self.machines.run(machine, "kvfs", "tunnel", "--", destination, self.machines.path(machine),
                                 code=code)
        return done.stdout + done.stderr

    def change_address(self, machine):
        """As after a suspend: the server hears nothing, and keeps the old connections with their ports."""
        for command in ("address flush dev eth0", f"address add 192.168.1.{10 + machine}/24 dev eth0",
                        "route add default via 192.168.1.1"):
            self.ip(machine, command)

    def count_ssh(self):
        return len(harness.run(["pgrep", "-f", f"{self.server.bin.parent}/ssh_config"],
                               check=False).stdout.split())

    def test_survives_restarts_and_a_lost_connection(self):
        self.exchange()
        eventually(lambda: self.assertIn(f"tunnel {self.destination}", (self.path(1), self.path(2))))
        for machine in (1, 2):
            harness.Mount(base=str(self.machines.path(machine).parent)).kill()
        eventually(lambda: self.assertEqual(self.count_ssh(), 0))
        for machine in (1, 2):
            self.machines.mount(machine)
        self.exchange()
        for machine in (1, 2):
            self.change_address(machine)
        self.exchange()

    def test_machine_that_has_stayed_follows_the_other_to_its_next_port(self):
        self.exchange()
        for machine in (2, 1):
            self.change_address(machine)
            self.machines.path(machine, f"moved-{machine}").touch()
            eventually(self.machines.path(3 - machine, f"moved-{machine}").stat, 90)
            self.exchange()

    def test_machine_leaves_although_the_tunnel_is_slow_to_return(self):
        wrapper = self.server.bin / "ssh"
        wrapper.write_text(wrapper.read_text().replace("exec ", "sleep 7; exec "))
        self.exchange()
        self.assertIn("has left", self.machines.run(2, "kvfs", "leave", self.machines.path(2)).stdout)

    def test_forwardings_of_the_users_configuration_are_left_out(self):
        with open(self.server.bin.parent / "ssh_config", "a") as configuration:
            configuration.write("RemoteForward 127.0.0.1:9999 localhost:9\nExitOnForwardFailure yes\n")
        for machine in (1, 2):
            self.tunnel(machine, f"ssh://{self.destination}:22")
        self.exchange()
        self.assertNotIn(":9999", harness.run([*self.network.on(3), "ss", "-Hltn"]).stdout)

    def test_status_names_a_refused_direction(self):
        def status():
            return self.machines.run(1, "kvfs", "status", self.machines.path(1)).stdout
        self.assertNotIn("refuses", status())
        self.limit_key('restrict,port-forwarding,permitopen="127.0.0.1:9"')
        self.tunnel(1, self.destination)
        self.assertIn("refuses local forwardings", status())

    def test_advised_key_options_allow_the_tunnel_and_nothing_else(self):
        # Both machines share one key and one table of mounts here, as two folders of one user do.
        options = self.machines.run(1, "kvfs", "tunnel", "--key-options").stdout.strip()
        self.assertEqual((options.count("permitlisten"), options.count("permitopen")), (8, 8))
        self.limit_key(options)
        for machine in (1, 2):
            self.tunnel(machine, self.destination)
        self.exchange()
        for machine in (1, 2):
            self.change_address(machine)
        self.exchange()
        self.assertNotIn("denied", self.server_log())

        def ssh(*words):
            return self.machines.run(1, "ssh", "-oExitOnForwardFailure=yes", *words, code=None)
        self.assertIn("administratively prohibited", ssh("-W127.0.0.1:22", self.destination).stderr)
        self.assertIn("forwarding failed", ssh("-NR127.0.0.1:9999:127.0.0.1:9", self.destination).stderr)
        self.assertEqual(ssh(self.destination, "echo shell").stdout, "")

        self.machines.run(2, "kvfs", "umount", self.machines.path(2))
        options = self.machines.run(1, "kvfs", "tunnel", "--key-options").stdout
        self.assertEqual((options.count("permitlisten"), options.count("permitopen")), (4, 8))

    @unittest.skipUnless(harness.LONG, "it waits for minutes")
    def test_idle_tunnel_leaves_the_servers_log_alone_and_meets_a_machine_that_returns(self):
        def await_silence():
            def check():
                before = self.server_log()
                time.sleep(70)  # longer than the pause between two rounds
                self.assertEqual(self.server_log(), before)
            eventually(check, 240)
        self.exchange()
        await_silence()
        self.machines.run(2, "kvfs", "umount", self.machines.path(2))
        await_silence()
        self.machines.mount(2)
        self.exchange()

    def test_gives_way_to_the_lan(self):
        self.exchange()
        self.add_cable("172.20.0")
        for machine in (1, 2):
            self.await_path(machine, f"lan 172.20.0.{3 - machine}:7101")
        before = self.network.received(3)
        self.machines.path(1, "large").write_bytes(os.urandom(8 << 20))
        self.machines.run(1, "kvfs", "sync", self.machines.path(1))
        self.assertLess(self.network.received(3) - before, 1 << 20)
        self.ip(1, "link delete second")
        self.exchange()

    def test_pause_and_off_end_it_and_a_wrong_server_changes_nothing(self):
        settings = (self.machines.data(1) / "mount.conf").read_text()
        self.assertIn("Permission denied", self.tunnel(1, f"stranger@{self.network.address(3)}", code=1))
        for wrong in ("-oProxyCommand=x", "a b", ""):
            self.assertIn("is no SSH server", self.tunnel(1, wrong, code=1))
        self.assertEqual((self.machines.data(1) / "mount.conf").read_text(), settings)
        self.exchange()
        self.machines.run(2, "kvfs", "pause", self.machines.path(2))
        self.tunnel(1, "off")
        self.assertEqual(self.count_ssh(), 0)
        self.assertNotIn("tunnel", (self.machines.data(1) / "mount.conf").read_text())
        self.machines.run(2, "kvfs", "resume", self.machines.path(2))
        self.tunnel(1, self.destination)
        self.exchange()


if __name__ == "__main__":
    harness.main()
