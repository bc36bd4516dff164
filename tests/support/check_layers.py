#!/usr/bin/env python3
"""Checks who includes whom.

The folders and their order are read from the CMakeLists.txt files: add_subdirectory,
and FOLDERS of kvfs_module. A file may include its own folder and those listed before
it, and nothing else of the project. A folder's own files come after its sub-folders.
A unit test may include all of its module. Further rules are the tables below. Prints
one line per violation and exits with 1 if there is any.

    check_layers.py [ROOT]          check the tree
    check_layers.py --self-test     check that each rule catches what it forbids
"""

import pathlib
import posixpath
import re
import sys
import tempfile

# Folders that must not see each other in either direction, however they are ordered.
STRANGERS = [
    {"kvcore/engine", "kvcore/versioning", "kvcore/ring", "kvcore/membership"},
]
# (who, what it must not include, what of that it may): the engine is reached through LocalStore.
FORBIDDEN = [
    ("kvcore/model", ("kvcore/engine/", "kvcore/membership/"), ()),
    ("kvcore/replication", ("kvcore/engine/", "kvcore/membership/"), ()),
    ("kvcore/chunks", ("kvcore/engine/", "kvcore/membership/"), ()),
    ("fs", ("kvcore/",), ("kvcore/base/", "kvcore/env/", "kvcore/api/", "kvcore/chunks/client/",
                          "kvcore/client/", "kvcore/node/")),
]
# (who, what it may include all the same): moments run inside the node, in the batches of its store.
# The others read a store below its client.
PLUGGED_IN = [("fs/history/moments/", "kvcore/model/"), ("fs/stack/", "kvcore/model/"),
              ("fs/offline/", "kvcore/"), ("fs/rescue/", "kvcore/")]
# (who, what it must not include, the files that may): local-first machines and quorum replication
# meet only at journal::Trunk, and in the readers of stores that are not converted yet.
QUORUM_CODE = ("kvcore/client/cluster_client.h", "kvcore/replication/coordinator/",
               "kvcore/replication/store/", "kvcore/replication/branches/",
               "kvcore/replication/merge/", "kvcore/replication/primary/", "kvcore/replication/replica/")
GATES = [
    ("kvcore/journal", QUORUM_CODE, ("kvcore/journal/sync/trunk.", "kvcore/journal/convert/old_")),
]
# What only without_quorum=continue needs. A reader can skip these folders, because only the
# files below, named without their extension, include them.
BRANCH_CODE = ("kvcore/replication/branches", "kvcore/replication/merge", "fs/resolver")
USES_BRANCH_CODE = {
    "fs/files/conflict_content",
    "fs/files/file_manager",
    "fs/fsck/fsck_numbers",
    "fs/mount/vfs_impl",
    "fs/subtrees/inode_cloner",
    "fs/subtrees/trash",
    "fs/subtrees/tree_cloner",
    "kvcore/node/cluster_node",
    "kvcore/replication/coordinator/coordinator",
    "kvcore/replication/replica/home",
    "kvcore/replication/replica/replica",
    "kvcore/replication/replica/state_transfer",
    "kvcore/replication/service/service",
    "fs/offline/offline_store",
    "tools/mount_daemon/admin/filesystem_admin",
}
# The composition roots: the only ones that choose between the real world and the simulated one.
USES_POSIX_ENV = ("kvcore/env/posix", "transport", "fs/fuse", "tools", "tests")
USES_SIM_ENV = ("kvcore/env/sim", "tests")
# Real time, threads, sockets and files.
USES_SYSTEM = ("kvcore/env/posix", "transport", "fs/fuse", "tools", "tests")
SYSTEM_HEADER = re.compile(
    r"^(thread|stop_token|chrono|ctime|future|condition_variable|semaphore|latch|barrier|random|"
    r"filesystem|fstream|csignal|syncstream|"
    r"unistd\.h|fcntl\.h|time\.h|dirent\.h|poll\.h|pthread\.h|sched\.h|signal\.h|netdb\.h|dlfcn\.h|"
    r"mntent\.h|pwd\.h|grp\.h|spawn\.h|syslog\.h|termios\.h|(sys|linux|net|netinet|arpa|asm)/.*)$")
THIRD_PARTY = [
    (re.compile(r"^fuse"), ("fs/fuse",)),
    (re.compile(r"^(zmq|czmq|zmq\.hpp|zmq_addon)"), ("transport",)),
]
# (file, header, why it is right there).
EXCEPTIONS = {
    # The names of modes and flags; no calls.
    ("fs/model/posix.h", "fcntl.h"),
    ("fs/model/posix.h", "unistd.h"),
    ("fs/model/posix.h", "linux/falloc.h"),
    ("fs/model/posix.h", "sys/stat.h"),
    ("fs/model/posix.h", "sys/xattr.h"),
    # A generator that is seeded by whoever makes the core: the same seed does the same.
    ("kvcore/membership/membership.h", "random"),
    # Closing a store waits for its running tasks; in the simulator none runs beside it.
    ("kvcore/engine/util/task_group.h", "condition_variable"),
    # What ends a moment's wait; the waiting is the scheduler's, and none in the simulator.
    ("kvcore/env/scheduler.h", "condition_variable"),
    ("kvcore/engine/db/sync_group.h", "condition_variable"),
    # Measures ZeroMQ alone, without the transport.
    ("tests/bench/quorum_floor.cc", "zmq.hpp"),
    # Only asks whether the processor has CRC instructions; the checksum is the same either way.
    ("kvcore/base/crc32c.cc", "sys/auxv.h"),
}

TREES = ("kvcore", "fs", "transport", "tools", "tests")
INCLUDE = re.compile(r'^\s*#\s*include\s*([<"])([^>"]+)[>"]')
SUBDIRECTORY = re.compile(r"^\s*add_subdirectory\(\s*([^\s)]+)", re.MULTILINE)
MODULE = re.compile(r"\bkvfs_module\((\w+)[^)]*?\bFOLDERS((?:\s+[a-z_/]+)+)")


def within(path, folders):
    return any(path == f or path.startswith(f + "/") for f in folders)


def read_order(root, folder=""):
    """Maps each folder, in dependency order, to the module that it is part of."""
    build_file = root / folder / "CMakeLists.txt"
    text = build_file.read_text() if build_file.is_file() else ""
    order = {}
    for child in SUBDIRECTORY.findall(text):
        order.update(read_order(root, posixpath.join(folder, child)))
    modules = MODULE.findall(text)
    # A folder with several modules has no sources of its own: each module would compile them.
    is_shared = len(modules) > 1
    for target, names in modules:
        order.update({f"{folder}/{name}": target if is_shared else folder for name in names.split()})
    if folder and not is_shared:
        order[folder] = folder
    return order


def folder_of(path, order):
    """The registered folder that holds the path, or None. All of tests/ is one folder."""
    folder = "tests" if within(path, ("tests",)) else posixpath.dirname(path)
    return folder if folder in order else None


def is_test_file(path):
    """Tests, and the headers that the tests of one folder share."""
    return path.endswith(("_test.cc", "_test_support.h")) or path.startswith("tests/")


def check_file(root, path, order, report):
    is_test = is_test_file(path)
    own = folder_of(path, order)
    if own is None:
        report(path, 0, "is in a folder that no CMakeLists.txt lists")
        return
    text = (root / path).read_text(errors="replace")
    for number, line in enumerate(text.splitlines(), 1):
        match = INCLUDE.match(line)
        if not match or (path, match.group(2)) in EXCEPTIONS:
            continue
        quoted, name = match.group(1) == '"', match.group(2)

        def say(message, number=number, name=name):
            report(path, number, f"includes {name}: {message}")

        for pattern, users in THIRD_PARTY:
            if pattern.match(name) and not within(own, users):
                say(f"only {', '.join(users)} may")
        if not quoted:
            if SYSTEM_HEADER.match(name) and not is_test and not within(own, USES_SYSTEM):
                say("real time, threads, sockets and files only through env")
            continue
        if not name.startswith(tuple(t + "/" for t in TREES)):
            say("project headers are named from the root of the repository")
            continue
        source = name[: -len(".pb.h")] + ".proto" if name.endswith(".pb.h") else name
        if not (root / source).is_file():
            say("there is no such file")
            continue
        if is_test_file(name) and not is_test:
            say("it is for tests")
        target = folder_of(name, order)
        if is_test and (within(name, ("tests/support",)) or target in
                        ("kvcore/env/posix", "kvcore/env/sim")):
            continue
        if target is None:
            say("it is in no listed folder")
            continue
        if target != own and not (is_test and order[target] == order[own]):
            if list(order).index(target) > list(order).index(own):
                say(f"{own} is below {target}")
            if any({order[own], order[target]} <= group for group in STRANGERS
                   if order[own] != order[target]):
                say(f"{own} and {target} must not know each other")
        if target == "kvcore/env/posix" and not within(own, USES_POSIX_ENV):
            say("only a composition root chooses the real env")
        if target == "kvcore/env/sim" and not within(own, USES_SIM_ENV):
            say("the simulator is for tests")
        for who, what, but in FORBIDDEN:
            but += tuple(more for folder, more in PLUGGED_IN if path.startswith(folder))
            # A unit test may build what the interface hides.
            if within(own, (who,)) and not within(name, (who,)) and not is_test:
                if name.startswith(what) and not name.startswith(but or ("\0",)):
                    say(f"{who} does not see it")
        if within(name, BRANCH_CODE) and not within(own, BRANCH_CODE) and not is_test:
            if posixpath.splitext(path)[0] not in USES_BRANCH_CODE:
                say("only without_quorum=continue needs it")
        for who, what, gates in GATES:
            if within(own, (who,)) and name.startswith(what) and not is_test and not path.startswith(gates):
                say(f"{who} reaches it only through {gates[0]}h")


def check_tree(root):
    problems = []
    order = read_order(root)
    files = sorted(p for tree in TREES for suffix in ("*.h", "*.cc")
                   for p in (root / tree).rglob(suffix))
    for file in files:
        check_file(root, file.relative_to(root).as_posix(), order,
                   lambda path, line, text: problems.append(f"{path}:{line}: {text}"))
    return problems, len(files)


SELF_TEST_ORDER = ["kvcore/base", "kvcore/env", "kvcore/env/posix", "kvcore/env/sim",
                   "kvcore/engine", "kvcore/versioning", "kvcore/membership",
                   "kvcore/replication", "kvcore/chunks", "kvcore/client", "kvcore/journal",
                   "transport", "fs", "fs/fuse", "tools", "tests"]
SELF_TEST_BUILD_FILES = {
    "kvcore/replication": "kvfs_module(kvfs_replication FOLDERS store branches replica merge)\n",
    "kvcore/journal": "kvfs_module(kvfs_journal FOLDERS sync)\n",
    "kvcore/engine": "kvfs_module(kvfs_engine\n  FOLDERS util db\n  DEPS kvfs_env)\n",
    "fs": "kvfs_module(kvfs_fs_meta FOLDERS model names resolver tree)\n"
          "kvfs_module(kvfs_fs_vfs HOT_TESTS FOLDERS files mount)\n",
    "tools": "add_subdirectory(common)\nadd_subdirectory(admin)\n",
    "tools/common": "kvfs_module(kvfs_tools_common FOLDERS os cli)\n",
}
# (file, the include, allowed)
SELF_TEST = [
    ("kvcore/engine/x.cc", '"kvcore/env/a.h"', True),
    ("kvcore/env/x.cc", '"kvcore/engine/a.h"', False),
    ("kvcore/engine/x.cc", '"a.h"', False),
    ("kvcore/engine/x.cc", '"kvcore/env/missing.h"', False),
    ("kvcore/versioning/x.cc", '"kvcore/engine/a.h"', False),
    ("kvcore/membership/x.cc", '"kvcore/versioning/a.h"', False),
    ("kvcore/replication/x.cc", '"kvcore/engine/a.h"', False),
    ("kvcore/replication/x_test.cc", '"kvcore/engine/a.h"', True),
    ("kvcore/replication/x.cc", '"kvcore/versioning/a.h"', True),
    ("kvcore/chunks/x.cc", '"kvcore/membership/a.h"', False),
    ("kvcore/chunks/x.cc", '"kvcore/replication/a.h"', True),
    ("kvcore/journal/sync/x.cc", '"kvcore/replication/replica/a.h"', False),
    ("kvcore/journal/sync/trunk.cc", '"kvcore/replication/replica/a.h"', True),
    ("fs/names/x.cc", '"kvcore/engine/a.h"', False),
    ("fs/names/x.cc", '"kvcore/client/a.h"', True),
    ("kvcore/engine/x.cc", '"kvcore/env/posix/a.h"', False),
    ("kvcore/engine/x_test.cc", '"kvcore/env/posix/a.h"', True),
    ("kvcore/engine/x_test.cc", '"kvcore/env/sim/a.h"', True),
    ("tools/x.cc", '"kvcore/env/posix/a.h"', True),
    ("tools/x.cc", '"kvcore/env/sim/a.h"', False),
    ("kvcore/engine/x_test_support.h", '"kvcore/env/sim/a.h"', True),
    ("kvcore/engine/x_test.cc", '"kvcore/env/y_test_support.h"', True),
    ("kvcore/engine/x.cc", '"kvcore/env/y_test_support.h"', False),
    ("kvcore/engine/x.cc", "<thread>", False),
    ("kvcore/engine/x.cc", "<mutex>", True),
    ("kvcore/engine/x.cc", "<sys/stat.h>", False),
    ("kvcore/engine/x_test.cc", "<thread>", True),
    ("kvcore/env/posix/x.cc", "<thread>", True),
    ("fs/names/x.cc", "<unistd.h>", False),
    ("fs/model/posix.h", "<unistd.h>", True),
    ("fs/names/x_test.cc", "<fuse_lowlevel.h>", False),
    ("fs/fuse/x.cc", "<fuse3/fuse_lowlevel.h>", True),
    ("kvcore/client/x.cc", "<zmq.h>", False),
    ("transport/x.cc", "<zmq.h>", True),
    ("kvcore/ring/x.cc", "<vector>", False),  # not a listed folder
    ("kvcore/engine/stray/x.cc", "<vector>", False),
    ("kvcore/engine/db/x.cc", '"kvcore/engine/util/a.h"', True),
    ("kvcore/engine/util/x.cc", '"kvcore/engine/db/a.h"', False),
    ("kvcore/engine/util/x_test.cc", '"kvcore/engine/db/a.h"', True),
    ("kvcore/engine/x.cc", '"kvcore/engine/db/a.h"', True),
    ("kvcore/engine/db/x.cc", '"kvcore/engine/a.h"', False),
    ("kvcore/versioning/x.cc", '"kvcore/engine/util/a.h"', False),
    ("tools/admin/x.cc", '"tools/common/cli/a.h"', True),
    ("tools/common/os/x.cc", '"tools/common/cli/a.h"', False),
    ("tools/common/cli/x.cc", '"tools/admin/a.h"', False),
    ("tools/common/cli/x_test.cc", '"tools/admin/a.h"', False),
    ("tools/x.cc", '"tools/admin/a.h"', True),
    ("fs/x.cc", "<vector>", False),
    ("fs/names/x_test.cc", '"fs/tree/a.h"', True),
    ("fs/names/x_test.cc", '"fs/files/a.h"', False),
    ("fs/names/x.cc", '"kvcore/chunks/a.h"', False),
    ("kvcore/journal/sync/x.cc", '"kvcore/replication/store/a.h"', False),
    ("fs/tree/x.cc", '"fs/resolver/a.h"', False),
    ("fs/tree/x_test.cc", '"fs/resolver/a.h"', True),
    ("kvcore/replication/replica/x.cc", '"kvcore/replication/branches/a.h"', False),
    ("kvcore/replication/replica/home.cc", '"kvcore/replication/branches/a.h"', True),
    ("kvcore/replication/merge/x.cc", '"kvcore/replication/branches/a.h"', True),
    ("kvcore/client/x.cc", '"kvcore/replication/merge/a.h"', False),
]


def self_test():
    failures = 0
    for path, include, allowed in SELF_TEST:
        with tempfile.TemporaryDirectory() as directory:
            root = pathlib.Path(directory)
            lines = "".join(f"add_subdirectory({f})\n" for f in SELF_TEST_ORDER)
            (root / "CMakeLists.txt").write_text(lines)
            for folder, text in SELF_TEST_BUILD_FILES.items():
                (root / folder).mkdir(parents=True, exist_ok=True)
                (root / folder / "CMakeLists.txt").write_text(text)
            for folder in read_order(root):
                (root / folder).mkdir(parents=True, exist_ok=True)
                (root / folder / "a.h").write_text("")
            (root / "kvcore/replication/local_store.h").write_text("")
            (root / "kvcore/env/y_test_support.h").write_text("")
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            (root / path).write_text(f"#include {include}\n")
            problems, _ = check_tree(root)
            if bool(problems) == allowed:
                failures += 1
                print(f"self-test: {path} including {include}: "
                      f"{'refused' if allowed else 'not caught'}: {problems}")
    print(f"{len(SELF_TEST)} cases, {failures} failed")
    return failures


def main():
    if sys.argv[1:] == ["--self-test"]:
        sys.exit(1 if self_test() else 0)
    root = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else ".")
    problems, files = check_tree(root)
    print("\n".join(problems + [f"{files} files, {len(problems)} violations"]))
    sys.exit(1 if problems or files == 0 else 0)


if __name__ == "__main__":
    main()
