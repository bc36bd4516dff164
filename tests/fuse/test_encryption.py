"""An encrypted data directory: nothing of names or content can be read in it, and only its key opens it."""

import os
import unittest

import harness
from harness import binary, run

NAME = "the-plan-nobody-shall-see"
TEXT = b"meet me at the old lighthouse at nine; "


@unittest.skipIf(harness.LOCAL, "nothing to test without kvfs")
class Encryption(unittest.TestCase):
    def setUp(self):
        self.base = harness.make_base()
        self.addCleanup(harness.tear_down, self.base)
        self.data = os.path.join(self.base, "data")
        self.mnt = os.path.join(self.base, "mnt")
        os.mkdir(self.mnt)

    def key(self, name):
        path = os.path.join(self.base, name)
        run([binary("kvfs-admin"), "keygen", "--encryption", path])
        self.assertEqual(os.stat(path).st_mode & 0o777, 0o600)
        return path

    def mount(self, *options, check=True):
        return run([binary("kvfs"), "mount", "--data", self.data, self.mnt, *options], check=check)

    def umount(self):
        run([binary("kvfs"), "umount", self.mnt])
        harness.wait_for("the daemon to end", lambda: not harness.kvfs_pids(self.base))

    def found_in_data(self, words):
        found = []
        for directory, _, names in os.walk(self.data):
            for name in names:
                path = os.path.join(directory, name)
                if not os.path.isfile(path):
                    continue  # the admin socket
                with open(path, "rb") as file:
                    content = file.read()
                found += [(name, word) for word in words if word in content]
        return found

    def fill(self):
        os.mkdir(os.path.join(self.mnt, NAME))
        path = os.path.join(self.mnt, NAME, NAME + ".txt")
        with open(path, "wb") as file:
            file.write(TEXT * 10_000)
            os.fsync(file.fileno())
        with open(path + ".small", "wb") as file:
            file.write(TEXT)
            os.fsync(file.fileno())
        os.setxattr(path, "user.note", TEXT)
        os.symlink(TEXT.decode().strip(), os.path.join(self.mnt, NAME, "link"))
        return path

    def read(self, path):
        with open(path, "rb") as file:
            return file.read()

    def test_backup_is_plain_text_only_on_request(self):
        self.mount("--encryption-key", self.key("key"))
        backup = [binary("kvfs-admin"), "backup", self.mnt, os.path.join(self.base, "backups")]
        refused = run(backup, check=False)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("the store is encrypted, but the backup would not be", refused.stdout)
        self.assertFalse(os.path.exists(backup[-1]))
        run([*backup, "--unencrypted"])
        self.umount()

    def test_nothing_is_readable_and_only_the_key_opens(self):
        key = self.key("key")
        self.mount("--encryption-key", key)
        path = self.fill()
        words = [NAME.encode(), NAME.encode()[-12:], TEXT[:16], b"lighthouse"]
        self.assertEqual(self.found_in_data(words), [])
        self.umount()
        self.assertEqual(self.found_in_data(words), [])

        refused = self.mount(check=False)
        self.assertEqual(refused.returncode, 1, refused.stdout)
        self.assertIn("is encrypted, and no encryption key was given", refused.stdout)
        other = self.key("other")
        refused = self.mount("-o", f"encryption_key={other}", check=False)
        self.assertEqual(refused.returncode, 1, refused.stdout)
        self.assertIn("wrong encryption key for", refused.stdout)
        os.chmod(key, 0o644)
        refused = self.mount("--encryption-key", key, check=False)
        self.assertIn("is accessible to other users", refused.stdout)
        os.chmod(key, 0o600)

        run([binary("kvfs-admin"), "fsck", "--data", self.data, "--encryption-key", key])
        run([binary("kvfs-admin"), "rotate-key", "--data", self.data, "--encryption-key", key,
             "--new-key", other])
        self.assertEqual(self.mount("--encryption-key", key, check=False).returncode, 1)
        self.mount("--encryption-key-command", f"cat {other}")
        self.assertEqual(self.read(path), TEXT * 10_000)
        self.umount()
        # The search finds what it looks for where nothing is encrypted.
        self.data = os.path.join(self.base, "plain")
        self.mount()
        self.fill()
        self.assertNotEqual(self.found_in_data(words), [])
        self.umount()

    def test_a_daemon_that_dies_comes_back_without_asking(self):
        key = self.key("key")
        self.mount("--encryption-key", key)
        path = self.fill()
        os.unlink(key)
        daemon = max(harness.kvfs_pids(self.base))
        with open(f"/proc/{daemon}/cmdline", "rb") as file:
            self.assertIn(b"--encryption-key", file.read())  # the file's name, not the key
        os.kill(daemon, 9)

        def comes_back():
            try:
                return self.read(path) == TEXT * 10_000
            except OSError:
                return False
        harness.wait_for("the mount to work again", comes_back)
        self.umount()


if __name__ == "__main__":
    harness.main()
