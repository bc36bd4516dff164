"""kvfs through logouts, reboots and power cuts. tests/vm/check runs this."""

import sys
import tempfile
import time
import unittest
from pathlib import Path

from guest import PATIENCE_SECONDS, Guest, star_network

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "manual"))

import test_start_pages as pages  # noqa: E402
import racing_readers  # noqa: E402
from harness import log  # noqa: E402
from test_events import CHANGES  # noqa: E402


class Booted(unittest.TestCase):
    run_step = pages.StartPages.run_step

    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory(prefix="kvfs-vm."))

    def start(self, name, user="alice", uid=1000, network=(), address=None):
        guest = Guest(self.directory, name, user, network)
        self.addCleanup(guest.cut_power)
        guest.boot()
        guest.install(uid, address)
        log(f"{name} runs Linux {guest.root('uname -r')}")
        return guest

    def user(self, guest, script, code=0):
        actual, output = guest.run(script)
        log(f"{guest.name}$ {script}\n{output}".rstrip())
        self.assertEqual(actual, code, output)
        return output

    def eventually(self, guest, script):
        """Polls as root, so that no user logs in."""
        log(f"{guest.name}: waiting for {script}")
        deadline = time.monotonic() + PATIENCE_SECONDS / 2
        while guest.try_as_root(script)[0] != 0:
            if time.monotonic() > deadline:
                self.fail(f"{guest.name}: `{script}` still fails\n" + guest.root("journalctl -bn 30"))
            time.sleep(1)

    def follow(self, page, guests):
        tokens = {}
        for step in pages.steps_of(page):
            if step.machine:
                self.run_step(step, guests[step.machine], tokens)
            elif step.command.startswith("disconnect "):
                away = guests[step.command.split()[1]]
                away.root("ip link set eth0 down")
            else:
                away.root("ip link set eth0 up")

    def await_file(self, guest, name, text):
        self.eventually(guest, f"setpriv --reuid {guest.user} --regid {guest.user} --clear-groups "
                               f"grep -qx {text} /home/{guest.user}/kvfs/{name}")

    def test_several_machines_sync_after_logout_reboot_and_power_cut(self):
        users = (("alice", 1000), ("alice", 1000), ("bob", 1001))
        networks = star_network(self.directory, len(users))
        guests = {name: self.start(name, *users[i], networks[i], f"192.168.1.{11 + i}")
                  for i, name in enumerate(pages.MACHINES)}
        self.follow("doc/guides/machines.md", guests)
        first, second, third = guests.values()
        second.cut_power()
        for guest in (first, third):
            self.user(guest, "kvfs enable ~/kvfs")

        self.eventually(third, "loginctl show-user bob | grep -x State=lingering")
        self.user(first, "echo 1 > kvfs/after-logout")
        self.await_file(third, "after-logout", 1)

        third.shut_down()
        self.user(first, "echo 2 > kvfs/during-reboot")
        third.boot()
        self.await_file(third, "during-reboot", 2)

        third.root("ip link set eth0 down")
        self.user(third, "echo 3 > kvfs/only-here; sync kvfs/only-here")
        third.cut_power()
        third.boot()
        self.await_file(first, "only-here", 3)
        self.eventually(third, "findmnt /home/bob/kvfs")
        self.assertIn("node 2 was not checked", self.user(third, "kvfs-admin fsck"))

        second.boot()
        self.eventually(second, "findmnt /home/alice/kvfs")  # `kvfs join` has enabled it
        self.await_file(second, "only-here", 3)
        self.eventually(third, "runuser -l bob -c 'kvfs-admin fsck' | grep 'no problems'")

    def test_remote_changes_raise_events(self):
        guest = self.start("desktop")
        self.user(guest, "mkdir a; kvfs mount --data a.data a; mkdir a/d; echo 1 > a/d/old; "
                         "kvfs invite a --listen 127.0.0.1:7101 | "
                         "kvfs join - b --no-enable --data b.data --name b --listen 127.0.0.1:7102; "
                         "cat b/d/old; "
                         "setsid -f env -C b inotifywait -mr --format '%e %w%f' d >> events 2>&1 < /dev/null")
        self.eventually(guest, "grep established /home/alice/events")
        for script, events in CHANGES:
            self.user(guest, f": > ~/events; (cd ~/a; {script})")
            for event in events:
                self.eventually(guest, f"grep -xF '{event}' /home/alice/events")

    def test_readers_race_a_remote_writer(self):
        guest = self.start("desktop")
        guest.write("/race.py", Path(racing_readers.__file__).read_text())
        self.user(guest, "mkdir a; kvfs mount --data a.data a; kvfs invite a --listen 127.0.0.1:7101 | "
                         "kvfs join - b --no-enable --data b.data --name b --listen 127.0.0.1:7102; "
                         "python3 /race.py write a 30 & python3 /race.py read b 30; wait $!")
        self.user(guest, "sleep 3; find b; find b; kvfs-admin metrics --data b.data | grep -Fx "
                         "'kvfs_fuse_operation_seconds_count{operation=\"opendir\"} 1'")

    def test_one_machine_is_enabled_and_disabled(self):
        guest = self.start("desktop")
        self.follow("doc/guides/mounting.md", {"first": guest})
        self.assertIn("`cd /`", self.user(guest, "cd kvfs; kvfs enable .; exit", code=1))
        self.assertEqual(guest.root("find /var/lib/systemd/linger /home/alice/.config ! -type d"), "")
        guest.root("systemctl mask --runtime --now polkit")
        self.assertIn("sudo loginctl enable-linger", self.user(guest, "kvfs enable kvfs", code=1))
        guest.root("systemctl unmask --runtime polkit; loginctl enable-linger alice")
        self.user(guest,
                  'systemctl --user enable --now "$(systemd-escape -p --template=kvfs@.service ~/kvfs)"')
        self.user(guest, "kvfs disable kvfs; ls kvfs/plan.txt; loginctl disable-linger")

        # Kernels differ in whether munmap waits until the pages are written.
        guest.write("/srv/map.py", "import mmap\nwith open('kvfs/mapped', 'r+b') as file:\n"
                    "    pages = mmap.mmap(file.fileno(), 0)\npages.write(b'm' * len(pages))\npages.close()")
        self.assertEqual(self.user(guest, "truncate -s 32M kvfs/mapped; python3 /srv/map.py; "
                         "kvfs umount kvfs; kvfs mount kvfs; tr -d m < kvfs/mapped | wc -c"), "0")

        odd, unit = "'a-b $c 5%'", '"$(systemd-escape -p --template=kvfs@.service ~/a-b*)"'
        self.user(guest, f"""mkdir {odd}; kvfs-admin keygen --encryption key
            kvfs mount --data 'my store' --encryption-key key -o trash=1 {odd}; kvfs enable {odd}
            kvfs umount {odd}
            kvfs mount --data 'my store' --encryption-key key -o trash=2 {odd}; kvfs enable {odd}
            kvfs enable {odd}; systemctl --user is-active {unit}""")
        self.user(guest, "mkdir shared; kvfs mount --data elsewhere -o trash=7 shared; kvfs invite shared "
                         "--listen 127.0.0.1:7101")
        guest.cut_power()
        guest.boot()
        self.eventually(guest, f"findmnt /home/alice/{odd}")
        self.assertEqual(self.user(guest, "kvfs-admin config get trash"), "48 hours")  # the only mount
        self.assertEqual(self.user(guest, "kvfs mount shared; kvfs-admin config get trash --data shared"),
                         "168 hours")
        self.user(guest, f"systemctl --user stop {unit}; mv 'my store' away")
        self.user(guest, f"systemctl --user start {unit}", code=1)
        self.user(guest, f"test ! -e 'my store'; kvfs disable {odd}")
        self.assertEqual(guest.root("find /home/alice/.config ! -type d"), "")

    def test_quorum_mounts_wait_for_their_node_and_do_not_delay_a_reboot(self):
        guest = self.start("server")
        guest.root("""echo '127.0.0.1:7101 /mnt/our-team kvfs nofail,_netdev 0 0' >> /etc/fstab
                      mkdir /mnt/our-team /mnt/unit; systemctl enable --now kvfsd
                      kvfs mount --peers 127.0.0.1:7101 /mnt/unit; kvfs enable /mnt/unit
                      systemctl disable kvfsd""")
        guest.shut_down()
        guest.boot()
        for unit in ("/mnt/our-team", "kvfs@mnt-unit"):
            self.eventually(guest, f"journalctl -b -u {unit} | grep 'no node of the cluster'")
        guest.root("systemctl enable --now kvfsd")
        self.eventually(guest, "systemctl is-active /mnt/our-team; systemctl is-active kvfs@mnt-unit")
        self.assertIn("/etc/fstab has a line", guest.try_as_root("kvfs enable /mnt/our-team")[1])

        # This program outlives all services, and its write is only in the kernel's page cache.
        guest.write("/root/busy.py", "import mmap, time\nfile = open('/mnt/our-team/file', 'r+b')\n"
                    "pages = mmap.mmap(file.fileno(), 3)\npages[:] = b'new'\n"
                    "open('/run/written', 'w')\ntime.sleep(9999)")
        guest.write("/etc/systemd/system/kvfsd.service.d/slow.conf", "[Service]\nExecStartPre=sleep 10")
        guest.root("""echo old > /mnt/our-team/file
                      systemd-run -p DefaultDependencies=no python3 /root/busy.py""")
        self.eventually(guest, "test -e /run/written")
        began = time.monotonic()
        guest.shut_down()
        seconds = time.monotonic() - began
        log(f"the shutdown with a busy mount took {seconds:.0f} s")
        self.assertLess(seconds, 60, "a request has waited for the stopped node")
        guest.boot()
        self.eventually(guest, "findmnt /mnt/our-team")
        self.assertEqual(guest.root("cat /mnt/our-team/file"), "new")
        self.assertNotIn("no node", guest.root("journalctl -b -u /mnt/our-team"))


if __name__ == "__main__":
    unittest.main(verbosity=2)
