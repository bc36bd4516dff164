"""Signals free a program that waits for silent nodes, and leave the mount consistent."""

import contextlib
import errno
import fcntl
import mmap
import os
import select
import signal
import statistics
import time

import cluster_harness  # noqa: F401  (puts harness on the path)
import harness
from cluster_harness import TwoMountTest, binary, read, run, wait_for, write

# The promise is one second. It is checked on the median, so that a stall of a busy machine does not
# fail the test; a program that is not freed waits for 30 s.
PROMISED_SECONDS = 1
LONGEST_SECONDS = 8
MIB = 1 << 20
INTERRUPTED = 128 + signal.SIGINT  # exit code of a Program that ended by KeyboardInterrupt


class Program:
    """A forked process that runs a generator: its set-up until `yield`, the rest after go().
    It exits with 0 or with the errno of the call that failed."""

    def __init__(self, steps, *arguments):
        self.name = steps.__name__
        self.code = None
        ready_in, ready_out = os.pipe()
        go_in, self._go = os.pipe()
        self.pid = os.fork()
        if self.pid == 0:
            code = 255
            try:
                signal.signal(signal.SIGINT, signal.default_int_handler)
                signal.signal(signal.SIGTERM, signal.SIG_DFL)
                try:
                    running = steps(*arguments)
                    next(running)
                    os.write(ready_out, b"r")
                    os.read(go_in, 1)
                    next(running, None)
                    code = 0
                except OSError as error:
                    code = error.errno
            except KeyboardInterrupt:
                code = INTERRUPTED
            finally:
                os._exit(code)
        os.close(ready_out)
        os.close(go_in)
        is_ready = select.select([ready_in], [], [], 60)[0] and os.read(ready_in, 1)
        os.close(ready_in)
        assert is_ready, f"the set-up of {self.name} failed"

    def go(self):
        os.write(self._go, b"g")
        os.close(self._go)

    def has_ended(self):
        if self.code is None:
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            if pid:
                self.code = os.waitstatus_to_exitcode(status)
        return self.code is not None

    def wait(self, timeout=60):
        wait_for(f"{self.name} to end", self.has_ended, timeout)
        return self.code

    def send(self, number):
        os.kill(self.pid, number)


# Each of these blocks in one kind of call. `d` is a directory of its own with a file "f".

def lookup(d):
    yield
    while True:  # until the mount's cache of the directory has expired
        os.access(f"{d}/missing{time.monotonic_ns()}", os.F_OK)
        time.sleep(0.01)


def open_file(d):
    os.stat(f"{d}/f")
    yield
    os.open(f"{d}/f", os.O_RDONLY)


def read_pages(d):
    fd = os.open(f"{d}/large", os.O_RDONLY)
    yield
    os.pread(fd, MIB, 0)


def read_direct(d):
    fd = os.open(f"{d}/large", os.O_RDONLY | os.O_DIRECT)
    yield
    os.preadv(fd, [mmap.mmap(-1, MIB)], 0)


def page_fault(d):
    pages = mmap.mmap(os.open(f"{d}/large", os.O_RDONLY), 0, prot=mmap.PROT_READ)
    yield
    pages[MIB // 2]


def write_synced(d):
    fd = os.open(f"{d}/f", os.O_WRONLY | os.O_SYNC)
    yield
    os.write(fd, b"new content")


def close(d):
    fd = os.open(f"{d}/f", os.O_WRONLY)
    yield
    os.write(fd, b"new content")
    os.close(fd)


def fsync(d):
    fd = os.open(f"{d}/f", os.O_WRONLY)
    yield
    os.write(fd, b"new content")
    os.fsync(fd)


def close_at_exit(d):
    fds = [os.open(f"{d}/out{number}", os.O_WRONLY | os.O_CREAT) for number in range(10)]
    yield
    for fd in fds:
        os.write(fd, b"new content")
    time.sleep(600)


def create(d):
    yield
    os.open(f"{d}/new", os.O_CREAT | os.O_WRONLY)


def mkdir(d):
    yield
    os.mkdir(f"{d}/new")


def rename(d):
    os.mkdir(f"{d}/sub")
    os.stat(f"{d}/f")
    yield
    os.rename(f"{d}/f", f"{d}/sub/f")


def unlink(d):
    os.stat(f"{d}/f")
    yield
    os.unlink(f"{d}/f")


def chmod(d):
    os.stat(f"{d}/f")
    yield
    os.chmod(f"{d}/f", 0o600)


def truncate(d):
    fd = os.open(f"{d}/f", os.O_RDWR)
    os.read(fd, 100)
    yield
    os.ftruncate(fd, 0)
    os.fsync(fd)


def readdir(d):
    fd = os.open(d, os.O_RDONLY)
    yield
    os.listdir(fd)


def lock(d):
    fd = os.open(f"{d}/f", os.O_RDWR)
    yield
    fcntl.lockf(fd, fcntl.LOCK_EX)


CALLS = (lookup, open_file, read_pages, read_direct, write_synced, close, fsync, create, mkdir,
         rename, unlink, chmod, truncate, readdir, lock, close_at_exit)


def tree(top):
    """Names, modes and contents below a directory."""
    found = {}
    for directory, directories, files in os.walk(top):
        for name in directories + files:
            path = os.path.join(directory, name)
            content = read(path) if name in files and name != "large" else None
            found[os.path.relpath(path, top)] = (os.stat(path).st_mode, content)
    return found


def can_flock(path):
    return run(["flock", "-n", path, "true"], check=False).returncode == 0


class Signals(TwoMountTest):
    # With long time-outs each call blocks in its own request rather than in the path walk, and
    # only an invalidation corrects the kernel's caches.
    options_of_one = ("-o", "entry_timeout=600,attr_timeout=600")

    def setUp(self):
        self.here = os.path.join(self.one.path, self._testMethodName)
        self.there = os.path.join(self.two.path, self._testMethodName)
        os.mkdir(self.there)

    def tearDown(self):
        run([binary("kvfs-admin"), "fsck", self.one.data])

    def directory(self, name):
        """Filled by the other mount, so that this one has no content cached."""
        os.mkdir(f"{self.there}/{name}")
        write(f"{self.there}/{name}/f", "old content")
        with open(f"{self.there}/{name}/large", "wb") as file:
            file.write(os.urandom(MIB))
        wait_for("the directory", lambda: os.path.exists(f"{self.here}/{name}/large"))
        return f"{self.here}/{name}"

    def start(self, steps, *arguments):
        program = Program(steps, *arguments)
        self.addCleanup(lambda: program.has_ended() or program.send(signal.SIGKILL))
        return program

    @contextlib.contextmanager
    def silence(self, *programs):
        """Stops all nodes, and lets the programs run into them."""
        for node in self.cluster.children.values():
            harness.stop_process(node.pid)
            os.waitid(os.P_PID, node.pid, os.WSTOPPED)
        try:
            for program in programs:
                program.go()
            time.sleep(1.2)
            self.assertEqual([(each.name, each.code) for each in programs if each.has_ended()], [])
            yield
        finally:
            for node in self.cluster.children.values():
                node.send_signal(signal.SIGCONT)

    def assert_freed(self, programs, number):
        began = time.monotonic()
        for program in programs:
            program.send(number)
        took = {}
        while len(took) < len(programs) and time.monotonic() - began < LONGEST_SECONDS:
            for program in programs:
                if program.has_ended():
                    took.setdefault(program, time.monotonic() - began)
            time.sleep(0.01)
        self.assertEqual([each.name for each in programs if each not in took], [])
        harness.log(f"freed by {number.name} after at most {max(took.values()):.2f} s")
        self.assertLess(statistics.median(took.values()), PROMISED_SECONDS)

    def free_every_call(self, calls, number):
        programs = [self.start(call, self.directory(call.__name__)) for call in calls]
        with self.silence(*programs):
            self.assert_freed(programs, number)
        wait_for("both mounts to agree", lambda: tree(self.here) == tree(self.there), 90)
        after = tree(self.there)
        self.assertNotEqual("rename/f" in after, "rename/sub/f" in after)
        for name in ("write_synced", "close", "fsync"):
            self.assertIn(after[f"{name}/f"][1], ("old content", "new content"))
        next_holder = self.start(lock, f"{self.there}/lock")
        next_holder.go()
        self.assertEqual(next_holder.wait(), 0)

    def test_kill_frees_every_call(self):
        self.free_every_call((*CALLS, page_fault), signal.SIGKILL)

    def test_ctrl_c_frees_a_program_that_handles_it(self):
        self.free_every_call(CALLS, signal.SIGINT)

    def test_kill_frees_a_writer_that_waits_for_buffer_space(self):
        def write_on(directory):
            fd = os.open(f"{directory}/f", os.O_WRONLY)
            yield
            while True:
                os.write(fd, b"x" * MIB)

        def written():
            return read(f"/proc/{program.pid}/io")

        def is_blocked():
            before = written()
            time.sleep(0.3)
            return written() == before

        directory = self.directory("d")
        program = self.start(write_on, directory)
        with self.silence(program):
            wait_for("the buffers to fill", is_blocked)
            self.assert_freed([program], signal.SIGKILL)
        os.close(os.open(f"{directory}/f", os.O_WRONLY))
        wait_for("both mounts to agree", lambda: tree(self.here) == tree(self.there), 90)

    def test_programs_queued_behind_each_other_are_freed(self):
        directory = self.directory("d")
        programs = [self.start(mkdir, directory) for _ in range(12)]
        with self.silence(*programs):
            self.assert_freed(programs, signal.SIGTERM)

    def test_harmless_signals_change_nothing_and_do_not_hide_a_kill(self):
        def with_handler(steps, directory):
            for number in (signal.SIGALRM, signal.SIGCHLD, signal.SIGURG, signal.SIGHUP):
                signal.signal(number, lambda *_: None)
            yield from steps(directory)

        survivors = [self.start(with_handler, call, self.directory(call.__name__))
                     for call in (mkdir, rename, unlink, chmod, close, readdir)]
        victim = self.start(with_handler, chmod, self.directory("victim"))
        with self.silence(*survivors, victim):
            for number in (signal.SIGALRM, signal.SIGCHLD, signal.SIGURG, signal.SIGHUP):
                for program in (*survivors, victim):
                    program.send(number)
            time.sleep(1)
            self.assertFalse(any(program.has_ended() for program in (*survivors, victim)))
            victim.send(signal.SIGTERM)
            self.assertEqual(victim.wait(LONGEST_SECONDS), -signal.SIGTERM)
        self.assertEqual([program.wait() for program in survivors], [0] * len(survivors))

    def test_a_change_that_goes_on_is_not_reported_as_eintr(self):
        def survive(directory):
            signal.signal(signal.SIGTERM, lambda *_: None)
            yield from unlink(directory)

        for attempt in range(5):
            directory = self.directory(f"d{attempt}")
            program = self.start(survive, directory)
            with self.silence(program):
                program.send(signal.SIGTERM)
                program.wait(LONGEST_SECONDS)
            if program.code != errno.EINTR:
                break
            # A late change notice can make the call block in its path walk. Then it has no effect.
            os.mkdir(f"{directory}/later")  # waits for any abandoned change in this directory
            self.assertEqual(read(f"{self.there}/d{attempt}/f"), "old content")
        self.assertEqual(program.code, errno.ETIMEDOUT)
        wait_for("the kernel to forget the name", lambda: not os.path.exists(f"{directory}/f"), 60)

    def test_a_later_write_is_not_overtaken_by_an_abandoned_truncation(self):
        def overwrite(path, text):
            os.stat(path)
            yield
            write(path, text)

        def patch(path):
            fd = os.open(path, os.O_WRONLY)
            yield
            os.pwrite(fd, b"acknowledged", 0)
            os.close(fd)

        path = f"{self.directory('d')}/f"
        first, second = self.start(overwrite, path, "killed"), self.start(patch, path)
        with self.silence(first):
            first.send(signal.SIGKILL)
            first.wait(LONGEST_SECONDS)
            second.go()
            time.sleep(0.5)
        self.assertEqual(second.wait(), 0)
        self.assertEqual(read(path), "acknowledged")
        self.assertEqual(read(f"{self.there}/d/f"), "acknowledged")

    def test_a_lock_granted_too_late_is_taken_back(self):
        """The descriptor outlives the killed program, as with `flock 9` in a shell."""
        def flock(fd):
            yield
            fcntl.flock(fd, fcntl.LOCK_EX)

        path = f"{self.directory('d')}/f"
        with open(path) as file:
            program = self.start(flock, file.fileno())
            with self.silence(program):
                program.send(signal.SIGKILL)
                program.wait(LONGEST_SECONDS)
            self.assertEqual(run(["flock", "-w", "60", path, "true"], check=False).returncode, 0)
            wait_for("the lock to be free", lambda: can_flock(f"{self.there}/d/f"))


if __name__ == "__main__":
    harness.main()
