"""Shell functions that use real databases, and a search for bytes on a disk."""

import subprocess

# Both make the database $1 if need be. The first leaves its row in the WAL, as a crash does. The second
# adds its further arguments as keys, and prints all keys.
PROGRAMS = """
crash() { /usr/bin/python3 -c 'import os, sqlite3, sys
sqlite3.connect(sys.argv[1]).executescript(
    "pragma journal_mode=wal; create table if not exists t(v); insert into t values(1)")
os._exit(0)' $1; }
level() { /usr/bin/python3 -c 'import plyvel, sys
db = plyvel.DB(sys.argv[1], create_if_missing=True, paranoid_checks=True)
for key in sys.argv[2:]: db.put(key.encode(), b"")
print(*(key.decode() for key, _ in db))' "$@"; }
"""
COUNT = "sqlite3 {} 'select count(*) from t'"


def holds(directory, text):
    return subprocess.run(["grep", "-rqsaF", "--devices=skip", text, directory]).returncode == 0
