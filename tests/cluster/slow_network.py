"""A network in which one machine is far from the others."""

import subprocess
import time
from pathlib import Path

import network

QUIET = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}


class SlowNetwork(network.Network):
    """Delays the packets of the machine `distant` with VDE's wirefilter, since not every kernel has netem."""

    def __init__(self, round_trip_millis, work, count=3, distant=1):
        self.filters = []
        super().__init__(count)
        if round_trip_millis == 0:
            return
        switch = self.on(0)
        for command in ("link add remote type bridge", "link set remote up",
                        f"link set p{distant} master remote",
                        "tuntap add near mode tap", "link set near master br0 up",
                        "tuntap add far mode tap", "link set far master remote up"):
            subprocess.run([*switch, "ip", *command.split()], check=True)
        hub = Path(work, "hub")
        deadline = time.monotonic() + 60
        for command in (["vde_switch", "--hub", "--tap", "far", "--sock", hub],
                        ["wirefilter", "-v", f"{hub}:tap://near", "-d", str(round_trip_millis / 2)]):
            self.filters.append(subprocess.Popen([*switch, *command], stdin=subprocess.PIPE, **QUIET))
            while not (hub / "ctl").exists():
                assert time.monotonic() < deadline, "vde_switch has not started"
                time.sleep(0.05)
        ping = [*self.on(distant), "ping", "-c1", "-W1", self.address(distant % count + 1)]
        while subprocess.run(ping, **QUIET).returncode != 0:
            assert time.monotonic() < deadline, "the slow link carries no packets"

    def close(self):
        for process in self.filters:
            process.kill()
            process.communicate()
        self.filters = []
        super().close()
