"""Thin machines as a user meets them: `kvfs join --cache`, `cache`, `pin`, `unpin` and `evict`."""

import contextlib
import json
import os
import shutil
import threading
import time
import unittest

import cluster_harness
import harness
from joined_machines import JoinedMachines, eventually

SERVER, LAPTOP = 1, 2
MIB = 1 << 20
# Without zeros, which are not stored at the end of a chunk.
NOISE = "noise() { head -c $1 /dev/urandom | tr '\\0' x; }\n"
FILES = """
mkdir site media; echo small > media/small
for name in site/a site/b media/a media/b media/c; do noise 3M > $name; done
"""
# The ways in which programs save $1.
SAVES = {
    "in_place": "noise 200K > $1",
    "rename": "noise 200K > t; mv t $1",
    "unlink": "rm $1; noise 200K > $1",
    "aside": "mv $1 old; noise 200K > $1; rm old",
    "backup": "mv $1 $1~; noise 200K > $1",
    "link": "ln $1 $1.old; noise 200K > t; mv t $1; rm $1.old",
    "mapping": "python3 -S -c 'import mmap, os, sys; m = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0); "
               "m[:] = os.urandom(len(m)); m.flush()' $1",
    "append": "noise 200K >> $1",
}


def save_all(directory, *kinds):
    """Returns a script that saves the file KIND.WAY of each kind in each way."""
    return "".join(f"set -- {directory}/{kind}.{way}; {script}\n"
                   for kind in kinds for way, script in SAVES.items())


class OnDemand(unittest.TestCase):
    def setUp(self):
        self.machines = JoinedMachines(2, thin=[LAPTOP])
        self.addCleanup(self.machines.close)
        self.server(FILES)
        self.machines.converge()

    def server(self, script, code=0):
        return self.machines.shell(SERVER, "", NOISE + script, code)

    def laptop(self, script, code=0):
        return self.machines.shell(LAPTOP, "", NOISE + script, code)

    def cached(self, path):
        return os.getxattr(self.machines.path(LAPTOP, path), "user.kvfs.cached").decode()

    def cache(self, machine=LAPTOP):
        return json.loads(self.machines.shell(machine, "", "kvfs cache . --json"))

    def lost_content(self):
        reports = (self.machines.run(machine, "kvfs", "status", self.machines.path(machine), code=None).stdout
                   for machine in self.machines.all)
        return [report for report in reports if "has the content of" in " ".join(report.split())]

    @contextlib.contextmanager
    def no_download(self, except_bytes=0):
        before = self.machines.network.received(LAPTOP)
        yield
        self.assertLess(self.machines.network.received(LAPTOP) - before, 2 * MIB)
        self.assertLessEqual(self.cache()["cached_bytes"], except_bytes)

    def test_names_work_offline_and_absent_content_fails(self):
        with self.no_download():
            self.laptop("ls -lR; du; find . -size +1M; mv media/a media/moved; rm media/b; : < media/c")
        self.assertRegex(self.laptop("kvfs status ."), r"Content: 1 full copy.*\nCache: 0 B of 32")
        self.assertIn("(thin)", self.server("kvfs status ."))
        digest = self.laptop("cksum site/a")
        self.machines.separate()
        self.machines.remount(LAPTOP)
        self.assertEqual(self.laptop("cksum site/a; cat media/small"), digest + "small\n")
        self.assertEqual([self.cached(name) for name in ("site/a", "site/b")], ["all", "none"])
        for script in ("cat site/b", "echo x | dd of=site/b conv=notrunc", "echo x | dd of=site/b seek=9"):
            self.assertRegex(self.laptop(script, code=1), r"^[^\0]*timed out[^\0]*$")
        self.assertEqual(self.lost_content(), [])
        self.laptop("ls -lR; du; mv site/b b; rm media/moved; noise 1M > media/c")
        self.assertEqual(self.cached("media/c"), "all,unsent")
        self.assertEqual(self.cache()["unsent_bytes"], MIB)
        self.assertIn("not yet on a full machine", self.laptop("kvfs-admin explain media/c"))
        self.assertRegex(self.laptop("kvfs-admin explain b"), "on this machine +0 B of 3")
        self.assertIn("confirm its copy", self.laptop("kvfs evict .", code=1))
        self.machines.converge()
        self.laptop("kvfs evict .")
        self.assertEqual(self.cached("media/c"), "none")
        self.machines.check_one_tree()

    def test_pins_cover_later_files_moves_and_restarts(self):
        self.assertIn("fetching 9", self.laptop("kvfs pin site media/c; kvfs sync ."))
        self.assertEqual(self.cached("site/a"), "all,pinned")
        self.server("mkdir site/new; cd site/new; repository; noise 2M > big; cd ../..\n"
                    "mv media/a site/moved; ln media/b site/linked; seq 99999 > t; mv t media/c; mv site w")
        self.machines.converge()
        self.assertIn("is pinned", self.laptop("kvfs evict w/a", code=1))
        self.assertIn("no pin of its own", self.laptop("kvfs unpin w/a", code=1))
        self.assertIn("evicted 0 B", self.laptop("kvfs evict media"))
        self.machines.separate()
        self.machines.remount(LAPTOP)
        self.machines.check_one_tree()
        self.assertEqual(self.cache()["pins"], ["/w", "/media/c"])
        self.machines.converge()
        self.laptop("kvfs unpin w; kvfs evict w")
        self.machines.separate()
        self.assertIn("Pinned files lack 3", self.laptop("kvfs pin w/a; kvfs sync .", code=2))
        self.machines.network.heal()
        eventually(lambda: self.assertEqual(self.cached("w/a"), "all,pinned"))

    def test_pins_and_cached_files_follow_every_save(self):
        def check_offline(directory):
            self.machines.converge()
            self.laptop("kvfs pause .")
            script = f"cd {directory}; cksum $(ls pinned.* cached.* small.* | grep -v '~$')"
            self.assertEqual(self.laptop(script), self.server(script))
            self.assertEqual([way for way in SAVES if self.cached(f"{directory}/absent.{way}") != "none"], [])
            self.assertEqual(sorted(self.cache()["pins"]),
                             sorted(f"/{directory}/pinned.{way}" for way in SAVES))
            for way in SAVES:
                self.assertEqual(self.cached(f"{directory}/pinned.{way}"), "all,pinned")

        def rename_all(directory, old, new):
            return "".join(f"mv {directory}/{old}.{way} {directory}/{new}.{way}\n" for way in SAVES)

        kinds = ("pinned", "cached", "small", "absent")
        self.server(f"mkdir a; cd a; for way in {' '.join(SAVES)}; do echo 1 > small.$way\n"
                    "for kind in draft cached absent; do noise 200K > $kind.$way; done; done")
        self.machines.converge()
        self.laptop("kvfs pin a/draft.*; cksum a/cached.* a/small.*\n" + rename_all("a", "draft", "pinned"))
        self.machines.converge()
        self.server(save_all("a", *kinds))
        check_offline("a")

        # While the laptop is paused, and then while it is off.
        self.server("mv a b\n" + save_all("b", *kinds) * 2)
        self.laptop("kvfs resume .")
        check_offline("b")
        self.laptop("kvfs resume .")
        self.machines.run(LAPTOP, "kvfs", "umount", self.machines.path(LAPTOP))
        self.server("mv b c\n" + rename_all("c", "pinned", "between") + save_all("c", "between")
                    + rename_all("c", "between", "pinned") + save_all("c", *kinds))
        self.machines.mount(LAPTOP)
        check_offline("c")

        self.laptop("kvfs resume .; kvfs unpin c/pinned.*[a-z]")
        eventually(lambda: self.laptop("kvfs evict c"))
        self.server(save_all("c", "pinned", "cached"))
        self.machines.converge()
        self.assertEqual(self.cache()["pins"], [])
        for kind in ("pinned", "cached"):
            for way in ("in_place", "rename", "unlink", "aside", "backup"):
                self.assertEqual(self.cached(f"c/{kind}.{way}"), "none", (kind, way))

    def test_sync_after_a_return_fetches_the_latest_versions(self):
        self.laptop("kvfs pin site/a; cksum site/b; kvfs sync .")
        for restarts in (False, True, False):
            self.laptop("kvfs pause .")
            self.assertIn("may be outdated", self.laptop("kvfs sync .", code=None))
            expected = self.server("noise 200K > site/a; noise 200K > site/b; cksum site/?")
            if restarts:
                self.machines.remount(LAPTOP)
            report = self.laptop("kvfs resume .; kvfs sync . --json; kvfs pause .")
            self.assertEqual(self.laptop("cksum site/?"), expected)
            self.assertIn('"cache_may_be_outdated": false', report)

    def test_pin_covers_a_directory_that_is_made_anew_but_not_the_trash(self):
        self.machines.remount(SERVER, "-o", "trash=1")
        self.laptop("kvfs pin site/a; kvfs sync .")
        self.server("rm -r site; mkdir site; noise 1M > site/a; noise 1M > site/b")
        self.machines.converge()
        self.assertEqual([self.cached(name) for name in ("site/a", "site/b")], ["all,pinned", "none"])
        self.assertEqual(self.cache()["pins"], ["/site/a"])

    def test_cached_files_follow_a_directory_that_is_made_anew(self):
        ways = {
            "removed": "rm -r $1; fill $1",
            "moved": "mv $1 $1.old; fill $1",
            "moved_and_removed": "mv $1 $1.old; fill $1; rm -r $1.old",
            "swapped_in": "fill $1.new; mv $1 $1.old; mv $1.new $1; rm -r $1.old",
            "removed_and_swapped_in": "fill $1.new; rm -r $1; mv $1.new $1",
        }
        fill = "fill() { mkdir -p $1/sub; for f in used unused sub/used; do noise 20K > $1/$f; done; }\n"
        self.server(fill + "".join(f"fill {way}\n" for way in ways))
        self.machines.converge()
        read = "cksum " + " ".join(f"{way}/used {way}/sub/used" for way in ways)
        self.laptop(read)
        self.server(fill + "".join(f"set -- {way}; {script}\n" for way, script in ways.items()))
        self.machines.converge()
        self.machines.separate()
        self.assertEqual(self.laptop(read), self.server(read))
        self.assertEqual({self.cached(f"{way}/unused") for way in ways}, {"none"})

    def test_small_file_stays_kept_after_a_restart(self):
        self.laptop("cat media/small; echo 1 > mine")
        self.server("echo 1 > unused")
        self.machines.converge()
        self.machines.remount(LAPTOP)
        self.server("for name in media/small mine unused; do noise 1M >> $name; done")
        self.machines.converge()
        self.assertEqual([self.cached(name) for name in ("media/small", "mine", "unused")],
                         ["all", "all", "none"])

    def test_listed_programs_fetch_nothing(self):
        programs = self.machines.base
        for name in ("gdk-pixbuf-thumbnailer", "tracker-extract-3", "viewer"):
            shutil.copy(shutil.which("cksum"), programs / name)
        script = programs / "a-script-with-a-long-name"
        script.write_text('#!/bin/sh\nread -r line < "$1"\n')
        script.chmod(0o755)
        with self.no_download():
            for name in ("gdk-pixbuf-thumbnailer", "tracker-extract-3"):
                self.assertIn("Permission denied", self.laptop(f"{programs / name} media/a", code=1))
        self.laptop(f"{programs}/viewer media/a; {programs}/tracker-extract-3 media/a media/small")
        self.server(f"{programs}/tracker-extract-3 media/b")
        self.machines.remount(LAPTOP, "-o", f"nofetch=view*:{script.name}")
        for program in (programs / "viewer", script):
            self.assertIn("Permission denied", self.laptop(f"! {program} media/b"))
        self.laptop(f"{programs}/tracker-extract-3 media/b")

    def test_scan_leaves_the_files_in_use(self):
        self.server("mkdir archive; for i in $(seq 24); do noise 3M > archive/$i; done")
        self.machines.converge()
        self.laptop("cksum site/a site/b media/a; cksum site/a site/b")
        self.server("noise 3M > t; mv t site/b")
        self.machines.converge()
        self.machines.remount(LAPTOP)
        self.laptop("cksum archive/*")
        eventually(lambda: self.assertLessEqual(self.cache()["cached_bytes"], 32 * MIB))
        self.assertEqual([self.cached(name) for name in ("site/a", "site/b", "media/a")],
                         ["all", "all", "none"])

    def test_small_changes_to_pinned_and_cached_files_cost_little(self):
        self.laptop("kvfs pin site; kvfs sync .; cksum media/a")
        before = self.machines.network.received(LAPTOP)
        self.server("""
            for block in $(seq 0 32 767); do for name in site/a media/a; do
                noise 100 | dd of=$name bs=4K seek=$block conv=notrunc,fsync
            done; done
            { echo inserted; cat site/b; } > site/.b.tmp; mv site/.b.tmp site/b""")
        self.machines.converge()
        self.assertLess(self.machines.network.received(LAPTOP) - before, MIB)  # of 9 MiB in new chunks
        self.machines.separate()
        script = "cksum site/a site/b media/a"
        self.assertEqual(self.laptop(script), self.server(script))

    def test_ten_times_the_cache_passes_through_a_small_disk(self):
        self.machines.remount(LAPTOP, "--capacity=256M")
        self.laptop("head -c 320M /dev/urandom > large; kvfs sync .")
        self.machines.remount(LAPTOP, "--capacity=256M")
        self.assertEqual(self.laptop("cksum large"), self.server("cksum large"))
        eventually(lambda: self.assertLessEqual(self.cache()["cached_bytes"], 32 * MIB))
        self.assertEqual(self.cached("large"), "part")
        for command in ("pin large", "cache . --size all"):
            self.assertRegex(self.laptop(f"kvfs {command}", code=1), "fetch .* MiB, but has only .* free")
        self.assertEqual(self.cache()["pins"], [])

    def test_machines_change_roles_but_one_stays_full(self):
        for command in ("kvfs cache . --size 1G", "kvfs-admin leave 1 --data ."):
            self.assertIn("last machine with all content", self.server(command, code=1))
        for size, reason in (("20", "with a unit"), ("much", "much"), ("''", "size")):
            self.assertIn(reason, self.laptop(f"kvfs cache . --size {size}", code=1))
        self.laptop("kvfs cache . --size 1.5g")
        self.machines.remount(LAPTOP)
        self.assertEqual(self.cache()["limit_bytes"], 1536 * MIB)
        eventually(lambda: self.laptop("kvfs cache . --size ALL"))
        eventually(lambda: self.assertEqual(self.cache(SERVER)["full_copies"], 2))
        self.machines.remount(LAPTOP)
        eventually(lambda: self.server("kvfs pin site; kvfs cache . --size 32M"))
        eventually(lambda: self.server("kvfs evict media/small"))  # it needs the laptop, which has restarted
        eventually(lambda: self.assertEqual(self.cache(SERVER)["cached_bytes"], 9 * MIB))
        self.assertIn("evicted 9", self.server("kvfs evict ."))
        self.assertFalse(self.cache()["is_thin"])
        self.assertEqual(self.lost_content(), [])
        self.machines.check_one_tree()

    def test_maintenance_downloads_nothing(self):
        time.sleep(1.1)  # history keeps what has lasted a second
        then = f"@{time.time():.6f}"
        with self.no_download(except_bytes=MIB // 8):  # a conflict's first chunk tells the file's format
            self.laptop("kvfs snapshot . s; kvfs clone media clone")
            self.laptop(f"rm -r site; kvfs rewind site --at {then}")
            with self.machines.apart():
                self.laptop("echo laptop > media/a; mv media/b kept; kvfs clone media/c offline")
                self.server("noise 3M > media/a; rm media/b media/c")
            eventually(lambda: self.assertEqual(self.laptop("ls media/a* | wc -l"), "2\n"))
            eventually(lambda: self.laptop("kvfs-admin fsck .; kvfs-admin scrub --data .; kvfs-admin gc ."))
        self.machines.converge()
        self.machines.check_one_tree()
        backup = f"kvfs-admin backup site {self.machines.base}/backup --name"
        self.laptop(f"{backup} first; kvfs evict .")
        self.assertEqual(json.loads(self.laptop(f"{backup} second --json"))["read_bytes"], 0)

    def test_cache_returns_to_a_server_with_a_new_disk(self):
        def problems(machine):
            return " ".join(self.machines.shell(machine, "", "kvfs status .", code=2).split())

        digest = self.laptop("cksum site/a")
        name = json.loads(self.server("kvfs status . --json"))["machines"][0]["name"]
        self.machines.run(SERVER, "kvfs", "umount", self.machines.path(SERVER))
        shutil.rmtree(self.machines.data(SERVER))
        self.assertIn("1 full copy", self.machines.join(SERVER, "--name", name, inviter=LAPTOP))
        eventually(lambda: self.assertEqual(
            os.getxattr(self.machines.path(SERVER, "site/a"), "user.kvfs.cached"), b"all"))
        self.assertEqual(self.server("cksum site/a"), digest)
        for machine in (SERVER, LAPTOP):
            eventually(lambda: self.assertRegex(problems(machine), r"no machine has .* and 3 other files"))
        self.assertIn("Input/output error", self.laptop("cat site/b", code=1))
        self.machines.remount(SERVER)
        self.server("rm media/a media/b; echo restored > media/c")
        eventually(lambda: self.assertIn("content of /site/b;", problems(SERVER)))
        self.assertIn("site/b", self.server("kvfs-admin fsck .", code=2))
        self.server("rm site/b")
        eventually(lambda: self.assertEqual(self.lost_content(), []))


class BecomingThin(unittest.TestCase):
    def test_evict_covers_the_content_of_the_former_full_copy(self):
        machines = JoinedMachines(2)
        self.addCleanup(machines.close)
        machines.shell(SERVER, "", NOISE + FILES)
        machines.converge()
        printed = machines.shell(LAPTOP, "", "kvfs cache --size 1G . && kvfs evict media")
        self.assertIn("Cache: 15", printed)
        for path, cached in (("media/a", b"none"), ("site/a", b"all")):
            self.assertEqual(os.getxattr(machines.path(LAPTOP, path), "user.kvfs.cached"), cached)


class Servers(unittest.TestCase):
    def join_two_servers(self):
        cluster = cluster_harness.Cluster(2)
        self.addCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        mount = harness.Mount(base=os.path.join(cluster.base, "third")).start(
            "--listen", f"127.0.0.1:{cluster_harness.free_ports(1)[0]}", "--join", cluster.addresses[1],
            "--cluster", cluster.name, "-o", "local_first")
        return cluster, mount

    def test_overwrite_goes_on_when_its_node_stops_being_a_member(self):
        cluster, mount = self.join_two_servers()
        path = os.path.join(mount.path, "f")
        cluster_harness.write(path, "the former content")
        eventually(lambda: cluster.admin(1, "apply", "--set", "3/weight=2", "--wait"))
        done = threading.Event()

        with open(path, "wb", buffering=0) as file:
            def write():
                while not done.wait(0.05):
                    os.pwrite(file.fileno(), b"new", 0)

            def leave():
                try:
                    cluster.admin(1, "apply", "--set", "3/weight=0", "--wait")
                    cluster.admin(1, "wait-converged")
                finally:
                    done.set()

            cluster_harness.together(leave, write)
            os.pwrite(file.fileno(), b"new!", 0)
        for reader in (mount, cluster.mount()):
            self.assertEqual(cluster_harness.read(os.path.join(reader.path, "f")), "new!")

    def test_mount_keeps_working_while_its_node_becomes_a_member(self):
        cluster, mount = self.join_two_servers()
        joined = threading.Event()

        def write(name):
            while not joined.is_set():
                cluster_harness.write(os.path.join(mount.path, name), name)

        def join():
            try:
                eventually(lambda: cluster.admin(1, "apply", "--set", "3/weight=0", "--wait"))
                eventually(lambda: cluster.admin(1, "apply", "--set", "3/weight=1", "--wait"))
            finally:
                joined.set()

        cluster_harness.together(join, *(lambda name=name: write(name) for name in "abcd"))
        self.assertEqual(harness.run("cat a b c d", cwd=mount.path).stdout, "abcd")

    def test_thin_machine_joins_servers_that_have_a_quorum_mount(self):
        cluster = cluster_harness.Cluster(3)
        self.addCleanup(cluster.close)
        cluster.start_all().wait_until_all_count()
        quorum = cluster.mount()
        harness.run("seq 300000 > theirs", cwd=quorum.path)
        thin = harness.Mount(base=os.path.join(cluster.base, "thin")).start(
            "--listen", f"127.0.0.1:{cluster_harness.free_ports(1)[0]}", "--join", cluster.addresses[1],
            "--cluster", cluster.name, "-o", "local_first,cache=32M")
        kvfs = harness.binary("kvfs")
        eventually(lambda: self.assertRegex(harness.run([kvfs, "cache", thin.path]).stdout,
                                            "3 full copies.*\nCache: 0 B"))
        cluster.admin(1, "wait-converged")
        harness.run(f"tac theirs > mine && {kvfs} sync . && {kvfs} evict .", cwd=thin.path)
        self.assertEqual(os.getxattr(os.path.join(thin.path, "mine"), "user.kvfs.cached"), b"none")
        cluster.admin(1, "wait-converged")
        cluster.kill(1)
        for mount in (quorum, thin):
            harness.run("seq 300000 -1 1 | cmp - mine", cwd=mount.path)


if __name__ == "__main__":
    harness.main()
