"""Runs `kvfs ui`, and uses its page by keyboard in Chromium or sends it single requests."""

import http.client
import json
import os
import signal
import subprocess
import urllib.parse

from joined_machines import ENVIRONMENT, eventually


def query(**parameters):
    return "&".join(f"{name}={urllib.parse.quote(os.fsencode(value))}" for name, value in parameters.items())


class Server:
    def __init__(self, *words, **environment):
        self.process = subprocess.Popen(["kvfs", "ui", *words], stdout=subprocess.PIPE, text=True, cwd="/",
                                        env={**os.environ, **ENVIRONMENT, **environment},
                                        start_new_session=True)
        self.url = self.process.stdout.readline().strip()
        parts = urllib.parse.urlsplit(self.url)
        self.authority, self.root = parts.netloc, parts.path

    def close(self):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.communicate()

    def send(self, method, target, **headers):
        """Returns the response, with its `body`."""
        connection = http.client.HTTPConnection(self.authority, timeout=60)
        try:
            connection.request(method, target, headers=headers)
            response = connection.getresponse()
            response.body = response.read()
            return response
        finally:
            connection.close()

    def get(self, route, **parameters):
        return self.send("GET", f"{self.root}{route}?{query(**parameters)}")

    def post(self, route, **parameters):
        return self.send("POST", f"{self.root}{route}?{query(**parameters)}",
                         Origin=f"http://{self.authority}")


class Page:
    def __init__(self, browser, server):
        self.browser, self.server = browser, server

    def open(self, view, folder, **place):
        """Loads the page anew, so that nothing of an earlier view is left."""
        self.browser.call("Page.navigate", url="about:blank")
        fragment = query(view=view, folder=folder, **place)
        self.browser.call("Page.navigate", url=f"{self.server.url}#{fragment}")

    def each(self, selector, expression="e.textContent"):
        elements = f"[...document.querySelectorAll({json.dumps(selector)})]"
        return self.browser.evaluate(f"{elements}.map(e => {expression})") or []

    def wait(self, selector, *texts):
        def check():
            shown = self.each(selector)
            assert any(all(text in one for text in texts) for one in shown), (
                f"no {selector} has {texts}:\n{self.each('body', 'e.innerText')}")
        eventually(check)

    def press(self, label, within="main", having=""):
        """Presses Enter on the first control with the label, inside an element that has the text."""
        def focus():
            assert self.browser.evaluate(f"""{{
                const control = [...document.querySelectorAll({json.dumps(within)})]
                    .filter(e => e.textContent.includes({json.dumps(having)}))
                    .flatMap(e => [...e.querySelectorAll("a, button:enabled, summary")])
                    .find(e => e.textContent.startsWith({json.dumps(label)}));
                control?.focus();
                control === document.activeElement }}"""), (
                f"no {label} in {within}:\n{self.each('body', 'e.innerText')}")
        eventually(focus)
        self.browser.press("Enter")

    def confirm(self, label, *explanation, outcome):
        self.wait("dialog", *explanation)
        self.each("#notice", "e.replaceChildren()")
        self.press(label, "dialog footer")
        self.wait("#notice, dialog", outcome)

    def type(self, selector, value):
        self.wait(selector)
        self.each(selector, f"(e.value = {json.dumps(value)}, e.dispatchEvent(new Event('input')))")
