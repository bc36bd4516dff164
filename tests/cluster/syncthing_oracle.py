"""Asks Syncthing itself which files of a folder it would sync."""

import http.client
import json
import socket
import subprocess
import urllib.parse

import harness

CONFIG = """<configuration version="36">{folders}
<gui enabled="true"><address>{socket}</address><apikey>key</apikey></gui>
<options><startBrowser>false</startBrowser><urAccepted>-1</urAccepted></options></configuration>"""
FOLDER = '<folder id="{}" path="{}" fsWatcherEnabled="false" autoNormalize="true"/>'


def ask(path, route):
    connection = http.client.HTTPConnection("localhost")
    with socket.socket(socket.AF_UNIX) as connection.sock:
        connection.sock.connect(str(path))
        connection.request("GET", "/rest/" + route, headers={"X-API-Key": "key"})
        response = connection.getresponse()
        return json.load(response) if response.status == 200 else {}


def is_synced(api, number, path):
    return "local" in ask(api, "db/file?" + urllib.parse.urlencode({"folder": number, "file": path}))


def files_in(folder):
    return [str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file()]


def synced_files(home, folders):
    """Returns for each folder the set of its synced files, or None if Syncthing refuses its list."""
    home.mkdir()
    api = home / "api"
    listed = "".join(FOLDER.format(number, folder) for number, folder in enumerate(folders))
    (home / "config.xml").write_text(CONFIG.format(folders=listed, socket=api))
    for folder in folders:
        (folder / ".stfolder").mkdir()

    def state_after_scan(number):
        try:
            status = ask(api, f"db/status?folder={number}")
            scan = ask(api, "stats/folder")[str(number)]["lastScan"]
        except (OSError, ValueError, KeyError):
            return None
        has_scanned = status["state"] == "idle" and scan > "2000"
        return status["state"] if has_scanned or status["state"] == "error" else None

    # In a namespace without any network, it can announce itself to nobody.
    command = ["unshare", "--net", "--pid", "--kill-child", "env", f"HOME={home}",
               "syncthing", "serve", "--no-restart", "--home", home]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        try:
            answers = []
            for number, folder in enumerate(folders):
                harness.wait_for("Syncthing's scan", lambda: state_after_scan(number), 200)
                is_refused = state_after_scan(number) == "error"
                synced = {path for path in files_in(folder) if is_synced(api, number, path)}
                answers.append(None if is_refused else synced)
            return answers
        finally:
            process.kill()
