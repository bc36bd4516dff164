"""`kvfs import`, a store with files that joins, everyday conflicts, and the bandwidth limit."""

import concurrent.futures
import json
import os
import random
import shutil
import signal
import stat
import subprocess
import time

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import test_joining
from cluster_harness import binary, read, run, wait_for, write


def snapshot(root, with_atime=False):
    """Returns what import promises to keep, by relative path."""
    found = {}
    for path in run(["find", root, "-print0"]).stdout.split("\0")[:-1]:
        attr = os.lstat(path)
        if stat.S_ISREG(attr.st_mode):
            with open(os.open(path, os.O_RDONLY | os.O_NOATIME), "rb") as file:
                content = file.read()
        else:
            content = os.readlink(path) if stat.S_ISLNK(attr.st_mode) else None
        xattrs = {name: os.getxattr(path, name, follow_symlinks=False)
                  for name in os.listxattr(path, follow_symlinks=False)}
        is_directory = stat.S_ISDIR(attr.st_mode)
        found[os.path.relpath(path, root)] = (
            content, attr.st_mode, attr.st_uid, attr.st_gid, attr.st_mtime_ns, xattrs,
            None if is_directory else attr.st_nlink,
            (attr.st_atime_ns, attr.st_ctime_ns) if with_atime and stat.S_ISREG(attr.st_mode) else None)
    return found


def contents(root):
    """Returns the sorted (path, content) of the files, with conflict copies under the original's path."""
    try:
        return sorted((os.path.relpath(os.path.join(directory, name), root).split(".conflict-")[0],
                       read(os.path.join(directory, name)) if name in files else "directory")
                      for directory, directories, files in os.walk(root) for name in directories + files)
    except FileNotFoundError:
        return None


def make_tree(root, directories=4, files=5):
    for number in range(directories):
        for directory in (f"{root}/d{number}", f"{root}/d{number}/below"):
            os.makedirs(directory)
            for file in range(files):
                write(f"{directory}/f{file}", f"{number} {file}\n" * (1 + 2000 * (file == 0)))


class Importing(test_joining.Household):
    def source(self, machine, *names):
        return os.path.join(self.home(machine), "source", *names)

    def run_import(self, machine, *words, **options):
        done = self.kvfs(machine, "import", self.source(machine), self.path(machine, "t"), "--json", *words,
                         **options)
        return json.loads(done.stdout)

    def conflicts(self, machine):
        return json.loads(self.admin(machine, "conflicts", "list", "--json").stdout)["conflicts"]

    def make_two_trees(self, **size):
        """Returns the contents of the merged tree."""
        for machine in (1, 2):
            make_tree(self.source(machine), **size)
            write(self.source(machine, "d1/below/f1"), f"edited on {machine}")
            write(self.source(machine, f"d2/only-on-{machine}"), "new")
        return sorted({*contents(self.source(1)), *contents(self.source(2))})

    def assert_merged(self, expected):
        """The tree can look complete while directories are still being merged, so all is polled at once."""
        wanted = [["t"], ["t"], ["/t/d1/below/f1"], expected, expected]
        found, conflicts = [], []

        def is_merged():
            conflicts[:] = self.conflicts(1)
            found[:] = [os.listdir(self.path(1)), os.listdir(self.path(2)),
                        [conflict["versions"][0]["path"] for conflict in conflicts],
                        contents(self.path(1, "t")), contents(self.path(2, "t"))]
            return found == wanted

        try:
            wait_for("one tree", is_merged, 120)
        finally:
            self.assertEqual(found, wanted)
        self.assertEqual({version["machine"] for version in conflicts[0]["versions"]}, {"desktop", "laptop"})


class OneMachine(Importing):
    count = 1

    def test_everything_is_kept_and_the_source_is_untouched(self):
        make_tree(self.source(1))
        os.symlink("nowhere", self.source(1, "link"))
        os.link(self.source(1, "d0/f0"), self.source(1, "d1/hard"))
        os.mkfifo(self.source(1, "fifo"))
        write(self.source(1, "x" * 255), "long name")
        write(self.source(1, "new\nline"), "")
        with open(self.source(1, "sparse"), "wb") as file:
            file.write(b"start")
            file.truncate(64 << 20)
        for name in ("d0", "d0/f1"):
            os.chown(self.source(1, name), 1234, 5678)
            os.chmod(self.source(1, name), 0o6555)
            os.setxattr(self.source(1, name), "user.tag", b"\0value")
            os.utime(self.source(1, name), ns=(10**18, 10**18 + 7))
        before = snapshot(self.source(1), with_atime=True)

        planned = self.run_import(1, "--dry-run")
        self.assertEqual(os.listdir(self.path(1)), [])
        done = self.run_import(1)
        self.assertEqual({**planned, "dry_run": False}, done)
        self.assertEqual((done["copied"], done["unchanged"], done["conflicts"]), (46, 0, []))
        self.assertEqual(snapshot(self.source(1), with_atime=True), before)
        self.assertEqual(snapshot(self.path(1, "t")), snapshot(self.source(1)))
        self.assertLess(os.stat(self.path(1, "t/sparse")).st_blocks, 4096)
        again = self.run_import(1)
        self.assertEqual((again["copied"], again["unchanged"]), (0, 46))

    def test_versions_that_differ_are_kept_once(self):
        make_tree(self.source(1), directories=1)
        self.run_import(1)
        write(self.source(1, "d0/f1"), "edited")
        os.unlink(self.source(1, "d0/f2"))
        os.mkdir(self.source(1, "d0/f2"))
        write(self.source(1, "d0/f2/inner"), "inner")
        expected = [self.path(1, "t/d0/f1"), self.path(1, "t/d0/f2")]
        self.assertEqual(self.run_import(1, "--dry-run")["conflicts"], expected)
        self.assertEqual(self.run_import(1)["conflicts"], expected)
        self.assertEqual(self.run_import(1)["copied"], 0)
        self.assertEqual(read(self.path(1, "t/d0/f1")), "0 1\n")
        copies = sorted(self.path(1) + conflict["versions"][1]["path"] for conflict in self.conflicts(1))
        self.assertEqual([read(copies[0]), read(copies[1] + "/inner")], ["edited", "inner"])
        self.call(1, "kvfs-admin", "conflicts", "resolve", "--keep", copies[0])
        self.assertEqual(read(self.path(1, "t/d0/f1")), "edited")

    def test_an_interrupted_import_goes_on(self):
        os.mkdir(self.source(1))
        with open(self.source(1, "large"), "wb") as file:
            file.write(random.randbytes(1 << 20) * 300)
        for number, code in ((signal.SIGINT, 1), (signal.SIGKILL, -signal.SIGKILL)):
            with subprocess.Popen([binary("kvfs"), "import", self.source(1), self.path(1, "t")],
                                  stderr=subprocess.DEVNULL) as process:
                deadline = time.monotonic() + 20
                while not (os.path.isdir(self.path(1, "t")) and os.listdir(self.path(1, "t"))):
                    self.assertLess(time.monotonic(), deadline)
                process.send_signal(number)
                self.assertEqual(process.wait(), code)
            self.assertEqual([name[:13] for name in os.listdir(self.path(1, "t"))],
                             [] if number == signal.SIGINT else [".kvfs-import-"])
        run([binary("kvfs"), "import", self.source(1), self.path(1, "t")])
        self.assertEqual(os.listdir(self.path(1, "t")), ["large"])
        run(["cmp", self.source(1, "large"), self.path(1, "t/large")])

    def test_bad_arguments_change_nothing(self):
        os.mkdir(self.path(1, "a"))
        write(self.source(1), "a file")
        for source, destination, reason in (
                (self.source(1), self.path(1, "t"), "not a directory"),
                (self.home(1) + "/missing", self.path(1, "t"), "No such file"),
                (self.path(1, "a"), self.home(1) + "/outside", "kvfs mount"),
                (self.path(1, "a"), self.path(1, "a/b"), "overlap"),
                (self.path(1, "a"), self.path(1), "overlap")):
            self.assertIn(reason, self.kvfs(1, "import", source, destination, code=1).stderr)
        self.assertEqual(contents(self.path(1)), [("a", "directory")])

    def test_a_source_that_holds_the_mount_leaves_it_out(self):
        write(self.source(1), "a file")
        self.kvfs(1, "import", self.home(1), self.path(1, "home"))
        self.assertEqual(os.listdir(self.path(1, "home")), ["source"])

    def test_an_ordinary_user_is_told_what_was_left_out(self):
        os.mkdir(self.source(1))
        for name, mode in (("public", 0o4755), ("secret", 0o600)):
            write(self.source(1, name), name)
            os.chmod(self.source(1, name), mode)
        os.chmod(self.path(1), 0o777)
        for directory in (self.base, self.data(1)):
            os.chmod(directory, 0o755)
        program = shutil.copy(binary("kvfs"), self.base)
        done = subprocess.run([program, "import", self.source(1), self.path(1, "t")],
                              user=test_joining.NOBODY, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertIn("secret: Permission denied", done.stderr)
        self.assertIn("no permission to keep the owner", done.stderr)
        self.assertEqual(os.listdir(self.path(1, "t")), ["public"])
        self.assertEqual(stat.S_IMODE(os.stat(self.path(1, "t/public")).st_mode), 0o755)


class TwoMachines(Importing):
    def setUp(self):
        super().setUp()
        self.join(2, self.invite())

    def test_one_after_the_other(self):
        expected = self.make_two_trees()
        self.run_import(1)
        self.kvfs(1, "sync", self.path(1))
        self.assertEqual(self.run_import(2)["copied"], 2)
        self.assert_merged(expected)

    def test_at_the_same_time(self):
        expected = self.make_two_trees(directories=20)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(self.run_import, (1, 2)))
        self.assert_merged(expected)

    def test_apart_and_equal_content_is_not_sent(self):
        self.make_two_trees()
        size = 40 << 20
        for number in range(80):
            text = random.randbytes(size // 160).hex()
            for machine in (1, 2):
                write(self.source(machine, f"d3/large{number}"), text)
        expected = sorted({*contents(self.source(1)), *contents(self.source(2))})
        self.network.partition([1], [2])
        for machine in (1, 2):
            self.run_import(machine)
        before = self.network.received(1) + self.network.received(2)
        self.network.heal()
        for machine in (1, 2):
            wait_for("the exchange", lambda machine=machine: self.kvfs(
                machine, "sync", self.path(machine), code=None).returncode == 0, 60)
        self.assertLess(self.network.received(1) + self.network.received(2) - before, size // 4)
        self.assert_merged(expected)

    def test_saves_by_rename_are_merged_by_line_and_logged(self):
        write(self.path(1, "notes"), "a\nb\nc\nd\n" + "filler\n" * 1000)
        self.kvfs(1, "sync", self.path(1))
        self.network.partition([1], [2])
        for machine, edits in ((1, ("s/^a/x/", "s/^x/A/")), (2, ("s/^d/D/",))):
            for edit in edits:
                run(["sed", "-i", edit, self.path(machine, "notes")])
        self.network.heal()
        for machine in (1, 2):
            wait_for("the log line", lambda machine=machine: "new conflict: /notes from " in read(
                self.data(machine) + "/kvfs.log"), 60)
        self.assertRegex(self.admin(1, "conflicts", "list").stdout, r"written on laptop")
        self.call(1, "kvfs-admin", "conflicts", "resolve", "--merge", self.path(1, "notes"))
        self.assertEqual(contents(self.path(1)), [("notes", "A\nb\nc\nD\n" + "filler\n" * 1000)])


class StoreWithFiles(Importing):
    def check_joins(self, is_node):
        os.mkdir(self.path(2))
        self.kvfs(2, "mount", "--data", self.data(2), self.path(2))
        if is_node:
            self.kvfs(2, "invite", self.path(2))
        expected = self.make_two_trees()
        token = self.invite()
        for machine in (1, 2):
            self.run_import(machine)
        self.assertIn("kvfs umount", self.join(2, token, code=1).stderr)
        self.lose(2)
        self.assertIn(self.data(2) + ".before-join", self.join(2, token).stdout)
        self.assert_merged(expected)

    def test_a_standalone_store_joins(self):
        self.check_joins(is_node=False)

    def test_a_cluster_of_one_joins(self):
        self.check_joins(is_node=True)


class BandwidthLimit(Importing):
    def test_both_directions_stay_within_the_limit(self):
        rate, size = 512 << 10, 3 << 20
        self.join(2, self.invite(), "-o", "bwlimit=512K")
        self.lose(2)
        self.kvfs(2, "mount", self.path(2))  # the limit is remembered
        for source, target in ((1, 2), (2, 1)):
            text = random.randbytes(size // 2).hex()
            began = time.monotonic()
            write(self.path(source, f"from-{source}"), text)
            path = self.path(target, f"from-{source}")
            wait_for("the file", lambda path=path, text=text: test_joining.content(path) == text, 90)
            self.assertGreater(time.monotonic() - began, 0.8 * size / rate)


if __name__ == "__main__":
    harness.main()
