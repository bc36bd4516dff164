"""Runs a test file of tests/fuse with its mounts on a cluster of three nodes."""

import argparse
import itertools
import os
import subprocess
import sys

import cluster_harness
import harness

AWAY_SECONDS = 4  # long enough for the others to find out
BACK_SECONDS = 2


def ends_within(tests, seconds):
    try:
        tests.wait(seconds)
        return True
    except subprocess.TimeoutExpired:
        return False


def kill_until_the_end(cluster, tests):
    """Each node is killed, started again and killed again; then the next. Returns how often."""
    for kills in itertools.count():
        if ends_within(tests, BACK_SECONDS):
            return kills
        node = kills // 2 % len(cluster.addresses) + 1
        cluster.kill(node)
        ends_within(tests, AWAY_SECONDS)
        cluster.start(node)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kill", action="store_true", help="kill -9 one node after the other meanwhile")
    parser.add_argument("--long", action="store_true", help="skip it without KVFS_LONG=1")
    parser.add_argument("--local-first", action="store_true", help="each mount is a node, with -o local_first")
    parser.add_argument("name", help="of the file: test_NAME.py")
    parser.add_argument("tests", nargs="*", help="only these of its tests")
    arguments = parser.parse_args()
    harness.prepare()
    if arguments.long and not harness.LONG:
        harness.log("SKIPPED: it takes minutes; set KVFS_LONG=1")
        sys.exit(harness.SKIP)
    file = os.path.join(harness.SOURCE, "tests/fuse", f"test_{arguments.name}.py")
    if arguments.local_first:
        sys.exit(subprocess.call([sys.executable, file, *arguments.tests],
                                 env={**os.environ, "KVFS_TEST_LOCAL_FIRST": "1"}))
    cluster = cluster_harness.Cluster().start_all()
    cluster.wait_until_all_count()
    environment = dict(os.environ)
    environment["KVFS_TEST_MOUNT_OPTIONS"] = f"--peers {cluster.peers} --cluster {cluster.name}"
    if not arguments.kill:
        # Tests wait for the locks of a killed mount. While nodes are away, so short a lease could run
        # out under a living one.
        environment["KVFS_TEST_MOUNT_OPTIONS"] += " -o lock_lease=6"
    with subprocess.Popen([sys.executable, file, *arguments.tests], env=environment) as tests:
        if arguments.kill:
            kills = kill_until_the_end(cluster, tests)
            harness.log(f"nodes were killed {kills} times")
            if kills == 0 and tests.returncode == 0:
                sys.exit("the tests were over before the first kill")
    cluster.admin(1, "wait-converged", "--timeout", "240")
    for node in cluster.addresses:
        cluster.stop(node)
    sys.exit(tests.returncode)


if __name__ == "__main__":
    main()
