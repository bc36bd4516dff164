"""`kvfs-admin export` of a standalone store."""

import json
import os
import pty
import shutil
import signal
import stat
import subprocess
import unittest
from pathlib import Path

import harness
from harness import Mount, binary, describe_tree, run

MIB = 1 << 20
USER = 61001
EVERYTHING = """
mkdir -p a/b empty; echo small > a/small; : > a/nothing; head -c 3000000 /dev/urandom > a/b/large
sync a/b/large; printf overwritten | dd of=a/b/large bs=1 seek=200000 conv=notrunc
truncate -s 1T sparse; echo middle | dd of=sparse bs=1 seek=5G conv=notrunc; mv sparse ../sparse
ln a/small link; ln -s a/small symlink; mkfifo fifo; echo odd > "$(printf 'line\\nbreak\\377')"
for i in $(seq 100); do echo $i > a/$i; done
chown 61001:61002 a/b/large; chmod 4750 a/b/large; touch -d 2001-02-03 a/small a; chmod 500 a/b
"""


class Export(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.mount = Mount()
        self.addCleanup(self.mount.close)
        self.base, self.root = Path(self.mount.base), Path(self.mount.path)
        self.out = self.base / "out"

    def export(self, *words, code=0, out=None, **options):
        done = run([binary("kvfs-admin"), "export", self.mount.data, out or self.out, *words],
                   check=False, stderr=subprocess.PIPE, **options)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def stored(self):
        return {path: path.read_bytes() for path in Path(self.mount.data).iterdir()
                if path.is_file() and path.name != "LOCK"}

    def flip(self, pattern, position):
        path = max(Path(self.mount.data).glob(pattern), key=os.path.getsize)
        content = bytearray(path.read_bytes())
        content[position(content)] ^= 1
        path.write_bytes(content)

    def test_equals_the_mount_after_a_crash_and_leaves_the_store_alone(self):
        self.mount.start()
        top = self.root / "top"
        top.mkdir()
        run(["sh", "-ec", EVERYTHING], cwd=top)
        os.setxattr(top / "a/small", "user.colour", b"green")
        with open(top / "deleted", "wb") as still_open:
            still_open.write(b"gone")
            os.unlink(top / "deleted")
            tree = describe_tree(top)
            still_open.flush()
            os.fsync(still_open.fileno())
        self.mount.kill()
        before = self.stored()
        self.export()
        self.assertEqual(describe_tree(self.out / "top"), tree)
        self.assertEqual(sorted(os.listdir(self.out)), ["sparse", "top"])
        with open(self.out / "sparse", "rb") as sparse:
            facts = os.fstat(sparse.fileno())
            self.assertEqual(os.pread(sparse.fileno(), 8, (5 << 30) - 1), b"\0middle\n")
        self.assertEqual(facts.st_size, 1 << 40)
        self.assertLess(facts.st_blocks * 512, MIB)
        self.assertTrue(self.stored() == before)

    def test_refusals_create_nothing(self):
        self.mount.start()
        self.assertIn("is in use", self.export(code=1).stderr)
        self.mount.stop()
        self.assertIn("inside the data directory", self.export(code=1, out=f"{self.mount.data}/out").stderr)
        self.assertIn("is not empty", self.export(code=1, out=self.base).stderr)
        self.mount.data = self.mount.path
        self.assertIn("contains no kvfs store", self.export(code=1).stderr)
        self.assertEqual(os.listdir(self.mount.path), [])
        self.assertFalse(self.out.exists())

    def test_encrypted_store_needs_its_key(self):
        key = self.base / "key"
        run([binary("kvfs-admin"), "keygen", "--encryption", key])
        self.mount.start("--encryption-key", str(key))
        (self.root / "secret").write_text("text" * 9999)
        self.mount.stop()
        self.assertIn("encrypted", self.export(code=1).stderr)
        self.export("--encryption-key", key)
        self.assertEqual((self.out / "secret").read_text(), "text" * 9999)

    def test_damaged_file_is_named_and_left_out(self):
        self.mount.start()
        contents = {name: os.urandom(MIB) for name in "abc"}
        for name, content in contents.items():
            (self.root / name).write_bytes(content)
        self.mount.remount()  # so that the log no longer refers to the chunks
        self.mount.stop()
        self.flip("*.blob", lambda blob: blob.index(contents["b"][500_000:500_016]))
        done = self.export("--json", code=2)
        self.assertEqual([(one["path"], one["kind"]) for one in json.loads(done.stdout)["problems"]],
                         [(str(self.out / "b"), "damaged")])
        self.assertIn(f"{self.out}/b is damaged", done.stderr)
        self.assertTrue({path.name: path.read_bytes() for path in self.out.iterdir()} ==
                        {name: contents[name] for name in "ac"})

    def test_files_of_a_damaged_directory_are_rescued(self):
        self.mount.start()
        # The damage is aimed by the names, which the history would repeat.
        run([binary("kvfs"), "history", "--keep", "off", self.root])
        (self.root / "many").mkdir()
        names = [os.urandom(100).hex() for _ in range(300)]
        for name in names:
            (self.root / "many" / name).write_text(name[:4])
        (self.root / "other").write_text("other")
        self.mount.remount()  # moves the log into a table
        self.mount.stop()
        # A directory's entries come before its inodes, which repeat the names.
        self.flip("*.sst", lambda table: sorted(
            at for name in names if (at := table.find(name[20:40].encode())) >= 0)[100])
        self.assertIn(f"{self.out}/many is damaged", self.export(code=2).stderr)
        self.assertEqual((self.out / "other").read_text(), "other")
        found = [*(self.out / "many").iterdir(), *(self.out / "lost+found").iterdir()]
        self.assertEqual(sorted((path.name[-200:], path.read_text()) for path in found),
                         sorted((name, name[:4]) for name in names))

    def test_damaged_log_is_reported_and_earlier_files_are_kept(self):
        self.mount.start()
        (self.root / "early").write_text("early")
        late = os.urandom(64)
        (self.root / "late").write_bytes(late)
        self.mount.stop()
        self.flip("0*.log", lambda log: log.index(late))
        self.assertIn("the latest changes are missing", self.export(code=2).stderr)
        self.assertEqual((self.out / "early").read_text(), "early")

    def test_ctrl_c_or_a_full_target_ends_the_export_without_a_partial_file(self):
        self.mount.start()
        (self.root / "large").write_bytes(os.urandom(3 * MIB))
        self.mount.stop()

        def interrupt():  # stays pending until the program asks for it
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
            os.kill(os.getpid(), signal.SIGINT)
        self.assertIn("interrupted; the export is incomplete",
                      self.export(code=1, preexec_fn=interrupt).stderr)
        self.assertEqual(os.listdir(self.out), [])
        run(["mount", "-t", "tmpfs", "-o", "size=1M", "tmpfs", self.out])
        self.assertIn("No space left on device; the export is incomplete", self.export(code=1).stderr)
        self.assertEqual(os.listdir(self.out), [])

    def test_user_gets_all_but_devices_and_sees_progress(self):
        self.mount.start()
        (self.root / "file").write_text("text")
        os.setxattr(self.root / "file", "user.colour", b"green")
        os.chmod(self.root / "file", 0o444)
        os.mknod(self.root / "null", stat.S_IFCHR | 0o600, os.makedev(1, 3))
        self.mount.stop()
        self.out.mkdir()
        run(["chown", "-R", str(USER), self.mount.data, self.out])
        program = shutil.copy(binary("kvfs-admin"), self.base)  # the user may not reach the build
        screen, terminal = pty.openpty()
        self.addCleanup(os.close, screen)
        self.addCleanup(os.close, terminal)
        done = run([program, "export", self.mount.data, self.out, "--json"], user=USER, stderr=terminal,
                   env={**os.environ, "TERM": "xterm"}, check=False)
        self.assertEqual([(one["path"], one["kind"]) for one in json.loads(done.stdout)["problems"]],
                         [(str(self.out / "null"), "refused")])
        os.set_blocking(screen, False)
        self.assertIn(b"0 files, 0 B", os.read(screen, 4096))
        self.assertEqual(os.getxattr(self.out / "file", "user.colour"), b"green")
        self.assertEqual(os.stat(self.out / "file").st_mode, 0o100444)


if __name__ == "__main__":
    harness.main()
