"""One person with different user ids on machines that joined by token."""

import json
import os
import stat
import struct

import cluster_harness  # noqa: F401 (it puts harness on the path)
import harness
import test_joining
from cluster_harness import read, run, wait_for, write

# fusermount3 needs users with names, and every Debian has 1 to 3.
ALICE, BOB, CAROL = (1, 11), (2, 12), (3, 13)
UNUSED = 4294967294
CAP_SETUID = struct.pack("<5I", 0x02000001, 1 << 7, 0, 0, 0)


class Person(test_joining.Household):
    def shell(self, machine, script, check=True):
        return run([*self.as_user(machine), "sh", "-ec", f"cd {self.path(machine)}; {script}"],
                   check=check).stdout.strip()

    def assert_shows(self, machine, script, expected):
        wait_for(f"`{script}` to print {expected!r} on machine {machine}",
                 lambda: self.shell(machine, script, check=False) == expected, 60)

    def remount(self, machine, *words):
        self.lose(machine)
        self.kvfs(machine, "mount", self.path(machine), *words)


class TwoUsers(Person):
    users = {1: ALICE, 2: BOB}

    def test_each_owns_the_files_of_both_also_offline(self):
        self.shell(1, "mkdir -m 700 private; echo one > private/note")
        self.join(2, self.invite())
        self.shell(2, "echo two >> private/note; ln -s note private/link; mkdir private/sub; git init -q git")
        self.assert_shows(1, "cat private/link; git -C git status -s", "one\ntwo")
        self.assert_shows(1, "find -printf '%U:%G\\n' | sort -u", "1:11")
        self.assert_shows(2, "find -printf '%U:%G\\n' | sort -u", "2:12")
        explained = json.loads(self.call(2, "kvfs-admin", "explain", self.path(2, "git"), "--json").stdout)
        self.assertEqual((explained["uid"], explained["gid"]), BOB)
        self.lose(1)
        self.remount(2)
        self.shell(2, "chown 2:12 private/note; rm -r private")

    def test_acls_are_translated_both_ways(self):
        self.join(2, self.invite())
        self.shell(2, "mkdir d; setfacl -m u:2:rx,g:12:r,u:77:r,d:u:2:r d; touch d/f")
        named = "getfacl -cnE d d/f | grep -E ':[0-9]+:' | xargs"
        self.assert_shows(1, named, "user:1:r-x user:77:r-- group:11:r-- default:user:1:r-- user:1:r--")
        self.assert_shows(2, named, "user:2:r-x user:77:r-- group:12:r-- default:user:2:r-- user:2:r--")

    def test_deleted_files_come_back_from_the_trash(self):
        self.join(2, self.invite(), "-o", "trash=7")
        self.shell(2, "mkdir -m 700 d; echo thesis > d/f; rm -r d")
        self.call(2, "kvfs-admin", "trash", "restore", self.path(2, "d"))
        self.assert_shows(1, "stat -c %u d d/f; cat d/f", "1\n1\nthesis")

    def test_the_option_disables_or_sets_the_mapping(self):
        token = self.invite()
        self.assertIn("UID:GID/UID:GID", self.join(2, token, "-o", "idmap=bob", code=1).stderr)
        self.assertIn("you cannot write", self.join(2, token, "-o", "idmap=none").stderr)
        self.remount(2)
        self.assertIn("Permission denied", self.shell(2, "touch file", check=False))
        self.remount(2, "-o", "idmap=2:12/1:11")
        self.shell(2, "touch file")


class ThreeUsers(Person):
    count = 3
    users = {1: ALICE, 2: BOB, 3: CAROL}

    def test_a_mapped_machine_passes_on_the_stored_ids(self):
        self.join(2, self.invite())
        self.join(3, self.kvfs(2, "invite", self.path(2)).stdout)
        self.shell(3, "touch file")
        for machine, (uid, gid) in self.users.items():
            self.assert_shows(machine, "stat -c %u:%g file", f"{uid}:{gid}")


class RootInvited(Person):
    users = {2: BOB}

    def test_the_user_cannot_make_anything_run_as_root(self):
        for name in ("mapped", "opened", "acl", "kept"):
            write(self.path(1, name), "program")
            os.chmod(self.path(1, name), 0o6750)
        write(self.path(1, "capable"), "program")
        os.setxattr(self.path(1, "capable"), "security.capability", CAP_SETUID)
        self.join(2, self.invite())
        self.shell(2, """touch chmod; chmod 6755 chmod; chmod o+x opened; setfacl -m u:9:rx acl
            mkdir shared; chmod 2775 shared; cat kept
            /usr/bin/python3 -c 'if True:
                import mmap, os
                os.open("created", os.O_CREAT, 0o6755)
                os.mknod("node", 0o106755)
                for name in ("mapped", "capable"):
                    mmap.mmap(os.open(name, os.O_RDWR), 0)[:7] = b"changed"'""")
        self.assert_shows(1, "cat mapped capable; stat -c %u chmod", "changedchanged0")
        self.assert_shows(1, "find -perm /6000 | sort | xargs", "./kept ./shared")
        self.assertEqual(os.listxattr(self.path(1, "capable")), [])

    def test_the_user_gets_neither_roots_devices_nor_its_attributes(self):
        os.mknod(self.path(1, "null"), stat.S_IFCHR | 0o600, os.makedev(1, 3))
        os.setxattr(self.path(1), "trusted.secret", b"x")
        self.join(2, self.invite())
        for change in ("chmod 666", "setfacl -m u:9:rw", "chgrp 12"):
            self.assertIn("not permitted", self.shell(2, f"{change} null", check=False))
        self.assertIn("Permission denied", self.shell(2, "cat null", check=False))
        self.assertEqual(self.shell(2, "getfattr -m - ."), "")


class RootJoined(Person):
    users = {1: ALICE}

    def test_neither_the_inviter_nor_a_local_namesake_becomes_root(self):
        self.shell(1, "cp /usr/bin/id id; chmod 4755 id; echo secret > private; chmod 600 private")
        self.join(2, self.invite(), "-o", "suid,dev")
        self.assertEqual((os.stat(self.path(2, "id")).st_uid, read(self.path(2, "private"))), (0, "secret\n"))
        namesake = self.as_user(1)
        self.assertEqual(run([*namesake, self.path(2, "id"), "-u"]).stdout, "1\n")
        self.assertIn("denied", run([*namesake, "cat", self.path(2, "private")], check=False).stdout)
        self.assertRaises(PermissionError, os.mknod, self.path(2, "null"), stat.S_IFCHR, os.makedev(1, 3))
        self.assertRaises(PermissionError, os.setxattr, self.path(2, "id"), "security.capability", CAP_SETUID)
        self.shell(2, "mkdir -m 1777 tmp")
        run([*namesake, "touch", self.path(2, "tmp", "file")])
        self.assertEqual(os.stat(self.path(2, "tmp", "file")).st_uid, 1)
        self.assert_shows(1, "stat -c %u tmp tmp/file", f"1\n{UNUSED}")


if __name__ == "__main__":
    harness.main()
