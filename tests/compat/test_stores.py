"""Stores and backups that earlier releases wrote open whole, and can be worked with."""

import errno
import glob
import json
import os
import shutil
import unittest

import fixtures
import harness
import sharded
from cluster_harness import read, write
from fixtures import admin_json, describe
from harness import Mount, binary, run, wait_for


def for_each_release_with(fixture):
    def decorate(test):
        def run_all(self):
            releases = [one for one in fixtures.releases() if os.path.exists(f"{one}/{fixture}.json")]
            self.assertTrue(releases)
            for release in releases:
                with self.subTest(release=os.path.basename(release)):
                    test(self, release)
        return run_all
    return decorate


for_each_release = for_each_release_with("standalone")


class StoreChecks(unittest.TestCase):
    # No mount here has the option trash=DAYS, so the recorded trash never expires.
    maxDiff = None

    def assert_tree(self, root, expected, without=()):
        found = {path: facts for path, facts in describe(root).items()
                 if not path.startswith(without)}
        self.assertEqual(found, expected)

    def assert_features_work(self, mount, state):
        """Checks what a description of the tree does not show. Changes only new/ and limited/."""
        def at(*names):
            return os.path.join(mount.path, *names)

        self.assertEqual(os.getxattr(at("strong"), "user.kvfs.consistency"), b"strong")
        self.assertLess(os.stat(at("files/sparse")).st_blocks * 512, 1 << 20)
        listed = json.loads(run([binary("kvfs"), "snapshot", "--list", at(), "--json"]).stdout)
        self.assertEqual([(one["name"], one["of"], one["is_whole"]) for one in listed["snapshots"]],
                         [("before", "/names", True)])
        with self.assertRaises(OSError) as caught:
            write(at(".snapshots/before/plain"), "changed")
        self.assertEqual(caught.exception.errno, errno.EROFS)
        self.assertEqual([file["path"] for file in admin_json("trash", "list", at())["files"]],
                         [at("files/deleted")])

        quota = admin_json("quota", at("limited"))
        self.assertEqual({key: quota[key] for key in state["quota"]}, state["quota"])
        write(at("limited/third"), "fits")
        with self.assertRaises(OSError) as caught:
            write(at("limited/fourth"), "does not fit")
        self.assertEqual(caught.exception.errno, errno.EDQUOT)

        # New files must not get the inode numbers of old ones.
        os.mkdir(at("new"))
        for number in range(50):
            write(at("new", str(number)), str(number))
        old = {os.lstat(at(path)).st_ino for path in state["tree"]}
        self.assertEqual(old & {os.stat(path).st_ino for path in glob.glob(at("new/*"))}, set())

    def assert_sound(self, mount):
        done = run([*mount.on, binary("kvfs-admin"), "fsck", mount.data, "--json"], stderr=None)
        self.assertEqual(json.loads(done.stdout)["problems"], [])

    def check_merged(self, cluster, mounts, state, without=("apart",)):
        """Checks that the work of both sides of the recorded partition arrives on each mount."""
        cluster.admin(1, "wait-converged", "--timeout", "120")
        for mount in mounts:
            apart = os.path.join(mount.path, "apart")
            (copy,) = wait_for("the conflict copy", lambda: glob.glob(apart + "/both.conflict-*"), 60)
            self.assertEqual(sorted(os.listdir(apart)),
                             ["both", os.path.basename(copy), "left", "right"])
            self.assertEqual((read(apart + "/both"), read(copy)), ("right\n", "left\n"))
            self.assertEqual(run([binary("kvfs-admin"), "conflicts", "ancestor", copy]).stdout,
                             "old\n")
            for side in ("left", "right"):
                self.assert_tree(os.path.join(apart, side), state[side])
            self.assert_tree(mount.path, state["tree"], without=without)
        self.assert_features_work(mounts[-1], state)
        self.assert_sound(mounts[0])
        for mount in mounts:
            mount.stop()


class Stores(StoreChecks):
    def check_standalone(self, release, name, is_encrypted):
        with fixtures.scratch() as base:
            state = fixtures.unpack(release, name, base)
            key = ["--encryption-key", fixtures.write_key(base)] if is_encrypted else []
            mount = Mount(base=base).start(*key)
            self.assert_tree(mount.path, state["tree"])
            self.assert_features_work(mount, state)
            # The files are rewritten in today's format, and read again.
            admin_json("gc", "--data", mount.data)
            tree = describe(mount.path)
            mount.stop()
            self.assertEqual(admin_json("fsck", mount.data, *key)["problems"], [])
            mount.start()
            self.assert_tree(mount.path, tree)
            mount.stop()

    @for_each_release
    def test_standalone(self, release):
        self.check_standalone(release, "standalone", is_encrypted=False)

    @for_each_release
    def test_encrypted(self, release):
        self.check_standalone(release, "encrypted", is_encrypted=True)

    @for_each_release
    def test_standalone_becomes_a_cluster(self, release):
        with fixtures.machines(1) as cluster:
            state = fixtures.unpack(release, "standalone", cluster.base)
            os.rename(os.path.join(cluster.base, "data"), cluster.data(1))
            mount = fixtures.listening_mount(cluster, 1)
            self.assert_tree(mount.path, state["tree"])
            self.assert_features_work(mount, state)
            self.assert_sound(mount)
            mount.stop()

    @for_each_release
    def test_export(self, release):
        for name in "standalone", "encrypted", "machines", "joined":
            if not os.path.exists(os.path.join(release, name + ".json")):
                continue
            with self.subTest(store=name), fixtures.scratch() as base:
                state = fixtures.unpack(release, name, base)
                data = os.path.dirname(min(glob.glob(base + "/**/FORMAT", recursive=True)))
                key = ["--encryption-key", fixtures.write_key(base)] if name == "encrypted" else []
                out = os.path.join(base, "out")
                admin_json("export", data, out, *key)
                self.assert_tree(out, state["tree"], without=("apart",))
                if "left" in state:
                    self.assert_tree(os.path.join(out, "apart/left"), state["left"])

    @for_each_release
    def test_backup(self, release):
        with fixtures.scratch() as base:
            tree = fixtures.unpack(release, "backup", base)["tree"]
            repository = os.path.join(base, "repository")
            self.assertEqual(admin_json("backups", repository, "--verify")["backups"], 2)
            mount = Mount(base=base).start()
            first, second, third = (os.path.join(mount.path, name) for name in "123")
            admin_json("restore", repository, first, "--name", "first")
            self.assert_tree(first, {path: tree[path] for path in tree if path != "added"})
            admin_json("restore", repository, second, "--name", "second")
            self.assert_tree(second, tree)
            # Today's backups share the old chunks, and keep them when the old backups go.
            added = admin_json("backup", second, repository, "--name", "third")
            self.assertEqual(added["new_chunks"], 0)
            for name in ("first", "second"):
                admin_json("backups", repository, "--remove", name)
            admin_json("restore", repository, third)
            self.assert_tree(third, tree)
            mount.stop()

    @for_each_release
    def test_cluster_with_unmerged_work(self, release):
        with fixtures.machines(3) as cluster:
            state = fixtures.unpack(release, "cluster", cluster.base)
            cluster.start_all().wait_until_all_count()
            self.check_merged(cluster, [cluster.mount()], state)

    @for_each_release
    def test_two_machines_with_unmerged_work(self, release):
        with fixtures.machines(2) as cluster:
            state = fixtures.unpack(release, "machines", cluster.base)
            # The second keeps the --join of its first start, as a line in fstab does.
            mounts = [fixtures.listening_mount(cluster, 1),
                      fixtures.listening_mount(cluster, 2, "--join", cluster.addresses[1])]
            cluster.wait_until_all_count()
            self.check_merged(cluster, mounts, state)

    def test_cluster_with_a_branch_log(self):
        with fixtures.machines(3) as cluster:
            state = fixtures.unpack(fixtures.FORMAT_3, "branch_log", cluster.base)
            cluster.start_all().wait_until_all_count()
            mount = cluster.mount()
            cluster.admin(1, "wait-converged", "--timeout", "120")
            large = os.path.join(mount.path, "large")
            for number in range(fixtures.LARGE_BRANCH_FILES):
                self.assertEqual(int(read(os.path.join(large, str(number)))), number)
            self.check_merged(cluster, [mount], state, without=("apart", "large"))

    def test_cluster_with_witnessed_positions(self):
        with fixtures.machines(3) as cluster:
            state = fixtures.unpack(fixtures.FORMAT_3, "positions", cluster.base)
            cluster.start_all().wait_until_all_count()
            self.check_merged(cluster, [cluster.mount()], state)
            for node in cluster.addresses:
                self.assertNotIn("rolled back", cluster.tail(node))

    def test_local_first_machines_with_unmerged_journals(self):
        with fixtures.machines(2) as cluster:
            state = fixtures.unpack(fixtures.FORMAT_4, "journals", cluster.base)
            mounts = [fixtures.listening_mount(cluster, machine, "-o", "local_first") for machine in (1, 2)]
            cluster.wait_until_all_count()
            self.check_merged(cluster, mounts, state)

    @for_each_release_with("sharded")
    def test_six_nodes_with_unmerged_branches_and_open_intents(self, release):
        with fixtures.machines(sharded.NODES) as cluster:
            state = fixtures.unpack(release, "sharded", cluster.base)
            cluster.start_all().wait_until_all_count()
            mount = cluster.mount()
            cluster.admin(1, "wait-converged", "--timeout", "120")
            self.assert_tree(mount.path, state["tree"], without=("shards",))
            for name in map(str, range(sharded.DIRECTORIES)):
                directory = f"{mount.path}/shards/{name}"
                if name not in state["in_conflict"]:
                    self.assertEqual(read(directory + "/file"), "old\n")
                    continue
                (copy,) = wait_for("the conflict copy", lambda: glob.glob(directory + "/file.conflict-*"), 60)
                self.assertEqual({read(directory + "/file"), read(copy)}, {"left\n", "right\n"})
                for side in ("left", "right"):
                    self.assertEqual(read(f"{directory}/{side}"), side * 9999)
            for pair in state["moves"]:
                (moved,) = [path for name in pair
                            for path in glob.glob(f"{mount.path}/shards/{name}/moving*")]
                self.assertEqual(read(moved), pair[0])
                for name in pair:  # an intent that stays would block this
                    write(f"{mount.path}/shards/{name}/later", "")
            self.assert_features_work(mount, state)
            self.assert_sound(mount)
            mount.stop()

    def test_machine_converts_while_the_other_is_off(self):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            state = fixtures.unpack(os.path.join(fixtures.RELEASES, "0.2"), "joined", cluster.base)
            first = cluster.machine(1).start()
            self.assert_tree(os.path.join(first.path, "apart/left"), state["left"])
            second = cluster.machine(2).start()
            cluster.wait_until_all_count()
            version = cluster.kvfs(1, "--version").split()[1]
            self.assertRegex(cluster.admin(1, "members"), f"machine2 .* {version} ")
            self.check_merged(cluster, [first, second], state)

    def test_joined_machines_with_a_derived_tree(self):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            state = fixtures.unpack(fixtures.FORMAT_5, "derived", cluster.base)
            mounts = [cluster.machine(number).start("-o", "trash=0") for number in (1, 2)]
            cluster.wait_until_all_count()
            self.check_merged(cluster, mounts, state)

    def test_store_of_format_6(self):
        self.check_standalone(fixtures.FORMAT_6, "standalone", is_encrypted=False)


class JoinedStores(StoreChecks):
    def check_joined(self, directory):
        with fixtures.machines(3, fixtures.JoinedMachines) as cluster:
            state = fixtures.unpack(directory, "joined", cluster.base)
            mounts = [cluster.machine(number).start("-o", "trash=0") for number in (1, 2)]
            cluster.wait_until_all_count()
            self.assertIn("has expired", cluster.kvfs(3, "join", state["token"], cluster.machine(3).path,
                                                      "--data", cluster.data(3), check=False))
            self.assertEqual(cluster.admin(2, "config", "get", "bwlimit").strip(), "100 MiB")
            self.check_merged(cluster, mounts, state)

    def test_machine_without_a_vote_and_a_removed_one(self):
        with fixtures.machines(3, fixtures.JoinedMachines) as cluster:
            fixtures.unpack(fixtures.FORMAT_5, "roster", cluster.base)
            third = cluster.machine(3).start()
            self.assertEqual(read(third.path + "/old"), "old\n" * 9999)
            cluster.machine(1).start()
            second = cluster.machine(2).start()
            wait_for("the unsent file", lambda: os.path.exists(second.path + "/unsent"), 60)
            self.assertEqual(read(second.path + "/unsent"), "unsent\n" * 9999)
            self.assertNotIn("machine4", cluster.kvfs(2, "machines", second.path))
            self.assertIn("is let in again", cluster.kvfs(2, "remove", "--undo", "machine4", second.path))

    def test_joined_machines_of_0_2(self):
        self.check_joined(os.path.join(fixtures.RELEASES, "0.2"))

    def test_joined_machines_of_0_3(self):
        self.check_joined(os.path.join(fixtures.RELEASES, "0.3"))

    def test_joined_machines_of_0_4(self):
        self.check_joined(os.path.join(fixtures.RELEASES, "0.4"))

    def test_joined_machines_of_0_5(self):
        self.check_joined(os.path.join(fixtures.RELEASES, "0.5"))

    def test_joined_machines_of_0_6(self):
        self.check_joined(os.path.join(fixtures.RELEASES, "0.6"))

    def test_joined_machines_of_format_5(self):
        self.check_joined(fixtures.FORMAT_5)

    def test_database_index_log_and_cycle_of_0_3(self):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            fixtures.unpack(fixtures.FORMAT_5, "contents", cluster.base)
            mounts = [cluster.machine(number).start() for number in (1, 2)]
            cluster.wait_until_all_count()
            for number, mount in enumerate(mounts, 1):
                cluster.kvfs(number, "sync", mount.path)
            cluster.admin(1, "wait-converged")
            script = ("cat log; git ls-files; ls -d y/x .git/index*; sqlite3 n.db 'select a from t'; "
                      "sqlite3 n.conflict-*.db 'select a from t'")
            self.assertEqual(harness.run(["sh", "-ec", script], cwd=mounts[0].path).stdout.split(),
                             ["0", "1", "2", "base", "work", ".git/index", "y/x", "2", "1"])

    def test_history_of_0_3(self):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            state = fixtures.unpack(fixtures.FORMAT_5, "history", cluster.base)
            tree = os.path.join(cluster.machine(2).start().path, "d")
            cluster.kvfs(2, "rewind", tree, "--at", state["at"])
            self.assertEqual(fixtures.describe(tree), state["tree"])

    def test_moments_and_a_draft_whose_writer_was_killed(self):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            state = fixtures.unpack(fixtures.FORMAT_5, "moments", cluster.base)
            top = cluster.machine(2).start().path
            cluster.kvfs(2, "rewind", top + "/d", "--at", state["at"])
            self.assertEqual(fixtures.describe(top + "/d"), state["tree"])
            self.assertEqual(read(top + "/draft"), "old\n")
            cluster.machine(1).start()
            wait_for("the end of the draft", lambda: read(top + "/draft") == "", 60)

    def test_steps_in_history_and_in_an_unsent_record(self):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            steps = fixtures.unpack(fixtures.FORMAT_6, "steps", cluster.base)["steps"]
            top = cluster.machine(2).start().path
            cluster.kvfs(2, "undo", top, "--id", steps["rm"])
            self.assertEqual(read(top + "/removed"), "old\n")
            cluster.machine(1).start()
            wait_for("the unsent step", lambda: os.path.exists(top + "/unsent"), 60)
            self.assertRegex(cluster.kvfs(2, "history", top), steps["mkdir"] + " .* mkdir ")

    def test_thin_machine_with_local_files(self):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            fixtures.unpack(fixtures.FORMAT_5, "thin", cluster.base)
            thin = cluster.machine(2).start().path
            states = {"absent": b"none", "cached": b"all", "pinned": b"all,pinned",
                      "unsent": b"all,unsent"}
            for name, state in states.items():
                self.assertEqual(os.getxattr(os.path.join(thin, name), "user.kvfs.cached"), state)
            full = cluster.machine(1).start().path
            cluster.admin(1, "wait-converged")
            self.assertNotIn("local", os.listdir(full))
            for top, names in ((thin, [*states, "local"]), (full, states)):
                for name in names:
                    self.assertEqual(harness.run(["cat", name], cwd=top).stdout, f"{name}\n" * 9999)

    def test_files_that_were_removed_to_be_saved_keep_their_pin_cache_and_side(self):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            fixtures.unpack(fixtures.FORMAT_5, "half_saved", cluster.base)
            full, thin = cluster.machine(1).start().path, cluster.machine(2).start().path
            cluster.admin(1, "wait-converged")
            harness.run("for f in absent cached pinned; do yes new $f | head -9999 > $f; done", cwd=full)
            harness.run("echo shared > shared.env; echo local > other.env", cwd=thin)
            cluster.kvfs(1, "sync", full)
            cluster.kvfs(2, "sync", thin)
            for name, state in {"absent": b"none", "cached": b"all", "pinned": b"all,pinned"}.items():
                self.assertEqual(os.getxattr(os.path.join(thin, name), "user.kvfs.cached"), state, name)
            self.assertEqual([name for name in os.listdir(full) if name.endswith(".env")], ["shared.env"])


class InterruptedStores(StoreChecks):
    def assert_files(self, root, digests):
        found = describe(root)
        self.assertEqual({name: found.get(name, {}).get("sha256") for name in digests}, digests)

    @for_each_release_with("interrupted")
    def test_burst_and_held_files_reach_the_other_machine(self, release):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            state = fixtures.unpack(release, "interrupted", cluster.base)
            second = cluster.machine(2).start()
            self.assert_files(second.path, state["sha256"])
            first = cluster.machine(1).start()
            cluster.wait_until_all_count()
            cluster.kvfs(2, "sync", second.path)
            cluster.admin(1, "wait-converged")
            self.assertEqual(describe(first.path), describe(second.path))
            self.assert_files(first.path, state["sha256"])
            self.assertEqual(glob.glob(first.path + "/*conflict*"), [])
            self.assert_sound(second)

    @for_each_release_with("interrupted")
    def test_burst_and_held_files_are_exported(self, release):
        with fixtures.scratch() as base:
            state = fixtures.unpack(release, "interrupted", base)
            self.assertEqual(admin_json("export", base + "/node2", base + "/out")["problems"], [])
            self.assert_files(base + "/out", state["sha256"])


class Vaults(StoreChecks):
    def assert_recovered(self, place, phrase, tree):
        with fixtures.scratch() as base:
            run([binary("kvfs"), "recover", place, base + "/out"], input=phrase)
            self.assert_tree(base + "/out", tree)

    @for_each_release_with("vault")
    def test_recovery(self, release):
        with fixtures.scratch() as base:
            state = fixtures.unpack(release, "vault", base)
            self.assert_recovered(base + "/vault", state["phrase"], state["tree"])

    @for_each_release_with("vault")
    def test_machines_that_are_apart_keep_syncing_through_it(self, release):
        with fixtures.machines(2, fixtures.JoinedMachines) as cluster:
            state = fixtures.unpack(release, "vault", cluster.base)
            shutil.move(cluster.base + "/vault", fixtures.VAULT)
            try:
                cluster.network.partition([1], [2])
                first, second = cluster.machine(1).start(), cluster.machine(2).start()
                for number, mount in ((1, first), (2, second)):
                    cluster.kvfs(number, "sync", mount.path)
                self.assert_tree(second.path, {**state["tree"], "not uploaded": state["not_uploaded"]})
                write(second.path + "/today", "today\n" * 9999)
                for number, mount in ((2, second), (1, first)):
                    cluster.kvfs(number, "sync", mount.path)
                self.assertEqual(read(first.path + "/today"), "today\n" * 9999)
                cluster.kvfs(1, "vault", "check", first.path)
                self.assert_recovered(fixtures.VAULT, state["phrase"], describe(second.path))
            finally:
                shutil.rmtree(fixtures.VAULT)


if __name__ == "__main__":
    harness.main()
