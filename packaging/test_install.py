"""What a user gets from the sources without packages: the default build, and `cmake --install`.

    test_install.py BUILD_DIRECTORY
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

SOURCE = pathlib.Path(__file__).resolve().parent.parent
PROGRAMS = ("kvfs", "kvfsd", "kvfs-admin")


def run(*command, **environment):
    done = subprocess.run(command, env={**os.environ, **environment}, text=True, timeout=300,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if done.returncode != 0:
        raise AssertionError(f"{command} exited with {done.returncode}:\n{done.stdout}")
    return done.stdout


class Install(unittest.TestCase):
    build = ""

    def setUp(self):
        self.root = pathlib.Path(tempfile.mkdtemp(prefix="kvfs-install."))
        self.addCleanup(shutil.rmtree, self.root)

    def install(self, prefix, *options):
        run("cmake", "--install", self.build, "--prefix", prefix, *options, DESTDIR=str(self.root))

    def test_default_build_needs_no_test_package_and_no_git_and_allows_warnings(self):
        source = self.root / "source"
        shutil.copytree(SOURCE, source, ignore=shutil.ignore_patterns(".git", "build", "tests"))
        absent = [f"-DCMAKE_DISABLE_FIND_PACKAGE_{name}=ON"
                  for name in ("GTest", "Python3", "SQLite3", "Git")]
        run("cmake", "-S", source, "-B", self.root / "build", "-G", "Ninja", *absent, CXXFLAGS="")
        commands = json.loads((self.root / "build/compile_commands.json").read_text())
        self.assertGreater(len(commands), len(PROGRAMS))
        for entry in commands:
            self.assertIn("-O2", entry["command"].split())
            self.assertNotIn("-Werror", entry["command"].split())

    def test_private_prefix_gets_stripped_programs_and_the_manual(self):
        self.install("/opt/kvfs", "--strip")
        self.assertEqual([path.name for path in self.root.iterdir()], ["opt"])
        prefix = self.root / "opt/kvfs"
        for name in PROGRAMS:
            self.assertIn(name, run(prefix / "bin" / name, "--version"))
            self.assertIn(f"{prefix}/bin/../lib/{name}/libstdc++.so.6", run("ldd", prefix / "bin" / name))
            self.assertNotRegex(run("readelf", "--sections", prefix / "bin" / name), r"\.symtab|\.debug_")
        pages = re.findall(r"doc/[a-z/]+\.md", run(prefix / "bin/kvfs-admin", "--help"))
        self.assertTrue(pages)
        for page in pages:
            self.assertTrue((prefix / "share/doc/kvfs-admin" / page).is_file(), page)
        self.assertIn("ExecStart=/opt/kvfs/bin/kvfsd --config /opt/kvfs/etc/kvfs/kvfsd.toml\n",
                      (prefix / "lib/systemd/system/kvfsd.service").read_text())

    def test_system_prefix_keeps_an_edited_configuration(self):
        self.install("/usr/local")
        self.assertTrue(os.access(self.root / "usr/sbin/mount.kvfs", os.X_OK))
        self.assertIn("ExecStart=/usr/local/bin/kvfs mount",
                      (self.root / "usr/local/lib/systemd/system/kvfs@.service").read_text())
        configuration = self.root / "etc/kvfs/kvfsd.toml"
        self.assertEqual(configuration.read_text(), (SOURCE / "packaging/etc/kvfsd.toml").read_text())
        configuration.write_text("# edited\n")
        self.install("/usr/local")
        self.assertEqual(configuration.read_text(), "# edited\n")


if __name__ == "__main__":
    Install.build = sys.argv.pop(1)
    unittest.main(verbosity=2)
