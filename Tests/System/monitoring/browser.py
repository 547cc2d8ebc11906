"""Headless Chromium, driven by the DevTools protocol."""

import contextlib
import json
import socket
import tempfile

from harness.processes import Process
from harness.programs import require
from harness.waiting import until

CHROMIUM = "chromium-headless-shell"
TIMEOUT_SECONDS = 30
# The width and the color scheme of each screen.
SCREENS = {"light": (1200, "light"), "dark": (1200, "dark"), "phone": (360, "light")}


def wait_for(condition, text):
    return until(condition, text, TIMEOUT_SECONDS, interval=0.1)


class Page:
    """A tab of Chromium. Each message of the protocol is JSON, and ends with a zero byte."""

    def __init__(self, connection):
        self.connection = connection
        self.unread = b""
        self.events = []
        self.session = {}
        connection.settimeout(TIMEOUT_SECONDS)
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        self.call("Network.enable")
        self.call("Runtime.enable")

    def call(self, method, **parameters):
        request = {"id": 1, "method": method, "params": parameters, **self.session}
        self.connection.sendall(json.dumps(request).encode() + b"\0")
        while "id" not in (message := self.receive()):
            self.events.append(message)
        assert "result" in message, f"{method} failed: {message}"
        return message["result"]

    def receive(self):
        while b"\0" not in self.unread:
            chunk = self.connection.recv(1 << 20)
            assert chunk, "Chromium has ended."
            self.unread += chunk
        message, self.unread = self.unread.split(b"\0", 1)
        return json.loads(message)

    def seen(self, method):
        return [event["params"] for event in self.events if event["method"] == method]

    def evaluate(self, script):
        answer = self.call("Runtime.evaluate", expression=script, returnByValue=True)
        errors = answer.get("exceptionDetails") or self.seen("Runtime.exceptionThrown")
        assert not errors, f"A script has thrown: {errors}"
        return answer["result"].get("value")

    def text(self, selector):
        return self.evaluate(f"document.querySelector({selector!r})?.innerText ?? ''")

    def wait_for_text(self, selector, text):
        wait_for(lambda: text in self.text(selector), lambda: f"{selector} has {text!r}. It has {self.text(selector)!r}")

    def wait_for_change(self, selector):
        before = self.text(selector)
        wait_for(lambda: self.text(selector) != before, f"{selector} changes from {before!r}")

    def press(self, key):
        code = {"Tab": 9, "Enter": 13}[key]
        for kind in "keyDown", "keyUp":
            self.call("Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=code, text=chr(code))

    def tab_to(self, name):
        def step():
            self.press("Tab")
            return self.evaluate("document.activeElement.id") == name

        wait_for(step, f"the Tab key reaches #{name}")

    def screens(self):
        """Emulates each screen in turn, and yields its name and width."""
        for name, (width, scheme) in SCREENS.items():
            self.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=name == "phone")
            self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
            yield name, width


@contextlib.contextmanager
def browser(log):
    """Yields an empty page."""
    require(CHROMIUM)
    ours, theirs = socket.socketpair()
    with ours, tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        # The sandbox refuses to run as root. The protocol uses descriptors 3 and 4.
        flags = [
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--no-proxy-server",
            "--hide-scrollbars",
            "--disable-lcd-text",
            "--remote-debugging-pipe",
            f"--user-data-dir={profile}",
        ]
        with Process(["sh", "-c", 'exec "$@" 3<&0 4<&0', "sh", CHROMIUM, *flags], log=log, stdin=theirs, start_new_session=True):
            theirs.close()
            yield Page(ours)
