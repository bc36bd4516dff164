"""Processes that keep a file or database open while a test tells them what to do with it."""

import select
import subprocess
import sys

INTERPRETER = """
import errno, fcntl, mmap, os, sqlite3, sys
path = sys.argv[1]

def insert_in_new_connections(statement, count):
    for _ in range(count):
        db = sqlite3.connect(path, isolation_level=None, timeout=60)
        db.execute(statement)
        db.close()

for line in sys.stdin:
    result = "ok"
    try:
        exec(line)
    except OSError as error:
        result = errno.errorcode[error.errno]
    except sqlite3.Error as error:
        result = error
    print(result, flush=True)
"""

LMDB_FUNCTIONS = """
import lmdb, time

def connect(**options):
    global env
    try:
        env = lmdb.open(path, map_size=1 << 24, subdir=os.path.isdir(path), **options)
    except lmdb.LockError:
        return "refused"
    return "ok"

def put(key):
    with env.begin(write=True) as txn:
        for number in range(50):
            txn.put(f"{key}-{number}".encode(), b"v" * 100)

def put_in_new_connection(key):
    while connect() != "ok":
        time.sleep(0.02)
    put(key)
    env.close()

def keys():
    with env.begin() as txn:
        return " ".join(sorted({key.decode().split("-")[0] for key, _ in txn.cursor()}))
"""


class Program:
    """A process that runs lines of Python on one file, and answers each with `result` or an error."""

    def __init__(self, path, python=sys.executable):
        self.process = subprocess.Popen([python, "-c", INTERPRETER, path], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def send(self, line):
        print(line, file=self.process.stdin, flush=True)

    def answer(self):
        assert select.select([self.process.stdout], [], [], 120)[0], "the program hangs"
        return self.process.stdout.readline().strip() or f"exit {self.process.wait()}"

    def ask(self, line):
        self.send(line)
        return self.answer()

    def do(self, line):
        answer = self.ask(line)
        assert answer == "ok", f"{line}: {answer}"

    def sql(self, statement):
        return self.ask(f"result = (db.execute({statement!r}).fetchall() or [['ok']])[0][0]")

    def kill(self):
        with self.process:
            self.process.kill()


class Lmdb(Program):
    """Has an LMDB database at `path`: in that directory, or else in that file."""

    def __init__(self, path):
        super().__init__(path, "/usr/bin/python3")  # the one that has Debian's modules
        self.do(f"exec({LMDB_FUNCTIONS!r})")

    def connect(self, options=""):
        """Returns "ok" or "refused"."""
        return self.ask(f"result = connect({options})")

    def put(self, key):
        self.do(f"put({key!r})")

    def keys(self):
        return self.ask("result = keys()").split()
