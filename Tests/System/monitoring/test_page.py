#!/usr/bin/env python3
"""Checks the live page in headless Chromium, against the cluster of the demo.

It needs `scripts/setup chromium-headless-shell fonts-dejavu-core`, and the demo that `scripts/test` builds.
"""

import argparse
import base64
import contextlib
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
CHROMIUM = "chromium-headless-shell"
DEADLINE_SECONDS = 30
SCREENS = {"light": (1200, "light"), "dark": (1200, "dark"), "phone": (360, "light")}
MARKUP = "<img src=//example.invalid/x>" + "w" * 100

# The visible texts whose contrast is below the 4.5 of WCAG AA.
FAINT_TEXTS = r"""{
  const luminance = color => color.match(/[\d.]+/g).slice(0, 3).map(value => value / 255)
    .map(value => value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4)
    .reduce((sum, value, index) => sum + value * [0.2126, 0.7152, 0.0722][index], 0.05);
  const background = node => {
    const color = getComputedStyle(node).backgroundColor;
    return color === "rgba(0, 0, 0, 0)" ? background(node.parentElement) : color;
  };
  [...document.body.querySelectorAll("*")].filter(node => {
    const ratio = luminance(getComputedStyle(node).color) / luminance(background(node));
    return node.checkVisibility() && node.innerText && Math.max(ratio, 1 / ratio) < 4.5;
  }).map(node => node.innerText.slice(0, 40))
}"""


def expect(condition, message):
    if not condition:
        sys.exit(f"error: {message}")


def wait_for(probe, describe_failure):
    """Returns the first true result of the probe."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not (result := probe()):
        expect(time.monotonic() < deadline, f"After {DEADLINE_SECONDS} s, {describe_failure()}")
        time.sleep(0.1)
    return result


@contextlib.contextmanager
def running(command, **options):
    """Runs a program, and ends it with its children."""
    with subprocess.Popen(command, start_new_session=True, **options) as process:
        try:
            yield
        finally:
            os.killpg(process.pid, signal.SIGKILL)


class Page:
    """A tab of Chromium, driven by the DevTools protocol: JSON messages that each end with a zero byte."""

    def __init__(self, connection):
        self.connection, self.unread, self.events, self.session = connection, b"", [], {}
        connection.settimeout(DEADLINE_SECONDS)
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        self.call("Network.enable")
        self.call("Runtime.enable")

    def call(self, method, **parameters):
        request = {"id": 1, "method": method, "params": parameters, **self.session}
        self.connection.sendall(json.dumps(request).encode() + b"\0")
        while "id" not in (message := self.receive()):
            self.events.append(message)
        expect("result" in message, f"{method} failed: {message}")
        return message["result"]

    def receive(self):
        while b"\0" not in self.unread:
            chunk = self.connection.recv(1 << 20)
            expect(chunk, "Chromium has ended.")
            self.unread += chunk
        message, self.unread = self.unread.split(b"\0", 1)
        return json.loads(message)

    def seen(self, method):
        return [event["params"] for event in self.events if event["method"] == method]

    def evaluate(self, script):
        answer = self.call("Runtime.evaluate", expression=script, returnByValue=True)
        errors = answer.get("exceptionDetails") or self.seen("Runtime.exceptionThrown")
        expect(not errors, f"A script has thrown: {errors}")
        return answer["result"].get("value")

    def text(self, selector):
        return self.evaluate(f"document.querySelector({selector!r})?.innerText ?? ''")

    def wait_for_text(self, selector, text):
        wait_for(lambda: text in self.text(selector), lambda: f"{selector} lacks {text!r}: {self.text(selector)!r}")

    def wait_for_change(self, selector):
        before = self.text(selector)
        wait_for(lambda: self.text(selector) != before, lambda: f"{selector} is still {before!r}.")

    def press(self, key):
        code = {"Tab": 9, "Enter": 13}[key]
        for kind in "keyDown", "keyUp":
            self.call("Input.dispatchKeyEvent", type=kind, key=key, windowsVirtualKeyCode=code, text=chr(code))

    def tab_to(self, name):
        def step():
            self.press("Tab")
            return self.evaluate("document.activeElement.id") == name

        wait_for(step, lambda: f"the Tab key has not reached #{name}.")

    def screens(self):
        """Emulates each screen in turn, and yields its name and width."""
        for name, (width, scheme) in SCREENS.items():
            self.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=name == "phone")
            self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
            yield name, width


@contextlib.contextmanager
def browser():
    ours, theirs = socket.socketpair()
    with ours, tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as profile:
        # The sandbox refuses to run as root. The protocol uses descriptors 3 and 4.
        flags = ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server", "--hide-scrollbars",
                 "--disable-lcd-text", "--remote-debugging-pipe", f"--user-data-dir={profile}"]
        with running(["sh", "-c", 'exec "$@" 3<&0 4<&0', "sh", CHROMIUM, *flags], stdin=theirs):
            theirs.close()
            yield Page(ours)


def free_ports():
    """Returns the first of three free ports below the range of outgoing connections, or None."""
    first = random.randrange(20000, 30000)
    with contextlib.suppress(OSError):
        for port in range(first, first + 3):
            socket.create_server(("127.0.0.1", port)).close()
        return first


def working_status(address):
    """Returns the node's status once it runs updates, or None."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with contextlib.suppress(OSError), opener.open(address + "status.json", timeout=DEADLINE_SECONDS) as response:
        status = json.load(response)
        return status if any(group["updates"] for group in status["groups"]) else None


def check_appearance(page):
    for screen, width in page.screens():
        actual = page.evaluate("document.documentElement.scrollWidth")
        expect(actual <= width, f"{screen}: the page is {actual} px wide on a screen of {width} px.")
        faint = page.evaluate(FAINT_TEXTS)
        expect(not faint, f"{screen}: these texts lack contrast: {faint}")
    text = page.text("body")
    expect(not any(word in text for word in ["undefined", "NaN", "[object"]), f"The page misreads status.json: {text}")


def check_accessibility(page):
    named = {"heading", "button", "searchbox", "link", "table", "columnheader", "rowheader"}
    for screen, _ in page.screens():
        nodes = [node for node in page.call("Accessibility.getFullAXTree")["nodes"] if not node["ignored"]]
        missing = (named | {"banner", "main", "status"}) - {node["role"]["value"] for node in nodes}
        expect(not missing, f"{screen}: the accessibility tree lacks {missing}.")
        nameless = [node for node in nodes if node["role"]["value"] in named and not node["name"]["value"]]
        expect(not nameless, f"{screen}: these elements have no name: {nameless}")


def check_live(page, status):
    for member in status["members"]:
        page.wait_for_text("#members", member["name"])
    page.wait_for_text("#tolerance", "The cluster tolerates 1 more failure.")
    page.wait_for_change("#groups")
    page.wait_for_text("#groups", "p50")
    page.wait_for_text("#groups", "on " + ", ".join(member["name"] for member in status["members"]))
    page.tab_to("pause")
    page.press("Enter")
    page.wait_for_text("#verdict", "Paused")
    page.press("Enter")
    page.wait_for_change("#groups")


def check_sections(page, status):
    """Shows a real answer that is extended by the things that the demo lacks: shards, a log, clients and a lock."""
    group = {
        **status["groups"][0], "state": "active", "log": {"version": 1234, "snapshotVersion": 1, "bytes": 3 << 20},
        "name": "accounts/0", "entries": 56789, "replicas": [status["node"]],
        "delayedBy": [{"name": "c", "positions": 7, "seconds": 2}],
    }
    spare = {**group, "name": "accounts/1", "state": "spare", "replicas": ["b", "c"], "entries": 4321, "delayedBy": []}
    answer = json.dumps({
        **status, "groups": [group, spare],
        "clients": 17,
        "disk": {"path": "/data", "writtenBytes": 5 << 20, "writes": {"counts": [], "sumSeconds": 0}},
        "resources": [{"resource": "disk_bytes", "used": 3 << 30, "limit": 4 << 30},
                      {"resource": "kept_changes", "used": 8, "limit": 8}],
        "locks": [{"name": "printer", "capacity": 1, "holders": ["holder"], "waiters": ["waiter"], "waiting": 3}],
    })
    page.evaluate(f"var realFetch = fetch; fetch = async () => Response.json({answer})")
    page.wait_for_text("#locks", "printer")
    for selector, texts in {
        "#groups": ["56,789", "accounts/1 on b, c spare", "by c for 2 s", "3 MiB", "version 1,234"],
        "#members": ["1 replica", "0 replicas"],
        "#totals": ["5 MiB to /data", "1 GiB free", "Clients 17"],
        "#locks": ["holder", "waiter and 2 more"],
        "#resources tbody tr": ["3 GiB of 4 GiB"],
    }.items():
        shown = " ".join(page.text(selector).split())
        expect(all(text in shown for text in texts), f"{selector} lacks one of {texts}: {shown!r}")
    check_appearance(page)
    page.evaluate("fetch = realFetch")


def check_large_cluster(page, status, slow):
    """Shows a real answer that is extended by 1,000 groups, a slow member, and markup in names."""
    group = {**status["groups"][0], "state": "active", "delayedBy": []}
    groups = [{**group, "name": f"orders-{number}"} for number in range(999)]
    groups.append({**group, "name": "z" + MARKUP, "delayedBy": [{"name": slow, "positions": 7, "seconds": 2}]})
    problems = [{"severity": "warning", "text": MARKUP, "advice": MARKUP}] * 5
    locks = [{"name": MARKUP, "capacity": 1, "holders": [MARKUP], "waiters": [MARKUP], "waiting": 30}]
    answer = json.dumps({**status, "groups": groups, "problems": problems, "locks": locks})
    page.evaluate(f"var realFetch = fetch; fetch = async () => Response.json({answer})")
    page.wait_for_text("#groups tbody th", MARKUP)
    page.wait_for_text("#verdict", f"{slow} is slow")
    expect(page.evaluate("document.images.length") == 0, "A name was read as markup.")
    check_appearance(page)
    page.tab_to("next")
    page.press("Enter")
    page.wait_for_text("#range", "26 to 50 of 1,000")
    check_quiet_refresh(page)
    page.tab_to("filter")
    page.call("Input.insertText", text="orders-998")
    page.wait_for_text("#groups tbody th", "orders-998")
    page.evaluate("fetch = realFetch; document.getElementById('filter').value = ''")


def check_quiet_refresh(page):
    page.evaluate("""var focused = document.activeElement, changes = 0;
        new MutationObserver(() => changes++)
          .observe(document.querySelector("main"), { subtree: true, childList: true, characterData: true })""")
    page.wait_for_change("#source")
    expect(page.evaluate("document.activeElement === focused"), "A refresh has moved the focus.")
    expect(page.evaluate("changes") == 0, "A refresh without news has rewritten text, which a screen reader repeats.")


def check_outage(page, others):
    """Stops a majority, so that the view cannot change, and lets it go on."""
    for member in others:
        os.kill(member["processID"], signal.SIGSTOP)
    page.wait_for_text("#verdict", "No majority")
    wait_for(lambda: page.evaluate("document.querySelectorAll('#members .good > div, #groups .good').length") == 1,
             lambda: f"more than this node is drawn green: {page.text('#data')!r}")
    advice = page.text("#problems")
    expect(0 <= advice.find("Start the missing nodes") < advice.find("forget"), f"The safe advice is not first: {advice!r}")
    check_appearance(page)
    for member in others:
        os.kill(member["processID"], signal.SIGCONT)
    page.wait_for_text("#tolerance", "The cluster tolerates 1 more failure.")


def check_deaths(page, own, other):
    os.kill(other["processID"], signal.SIGKILL)
    page.wait_for_text("#views", f"without {other['name']}")
    page.wait_for_text("#members .failure", other["name"])
    page.wait_for_text("#tolerance", "The cluster tolerates no more failures.")
    os.kill(own["processID"], signal.SIGKILL)
    page.wait_for_text("#verdict", f"No answer from {own['name']}")
    check_appearance(page)


def write_screenshots(page):
    for screen, width in page.screens():
        height = 800 if screen == "phone" else page.evaluate("document.body.offsetHeight")
        clip = {"x": 0, "y": 0, "width": width, "height": height, "scale": 1}
        picture = page.call("Page.captureScreenshot", clip=clip, captureBeyondViewport=True)
        (ROOT / f"docs/operating/page-{screen}.png").write_bytes(base64.b64decode(picture["data"]))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--screenshots", action="store_true", help="also write docs/operating/page-*.png")
    parser.add_argument("--demo", default=ROOT / ".build-strict/debug/lockstep-demo", help="another build of the demo")
    options = parser.parse_args()
    expect(shutil.which(CHROMIUM), f"Chromium is missing. Run `scripts/setup {CHROMIUM} fonts-dejavu-core`.")
    expect(shutil.which(options.demo), f"{options.demo} is missing. Run `scripts/test`, or give --demo.")
    port = wait_for(free_ports, lambda: "no three ports in a row are free.")
    address = f"http://127.0.0.1:{port}/"
    # One caller a member leaves the browser some time on two cores.
    demo = [options.demo, "--plain", "--seconds", "300", "--callers", "1", "--monitoring", str(port)]
    with browser() as page, running(demo):
        status = wait_for(lambda: working_status(address), lambda: f"{address}status.json shows no updates.")
        own, *_, other = sorted(status["members"], key=lambda member: member["name"] != status["node"])
        page.call("Page.navigate", url=address)
        check_live(page, status)
        if options.screenshots:
            page.evaluate("document.activeElement.blur()")
            write_screenshots(page)
        check_appearance(page)
        check_accessibility(page)
        check_large_cluster(page, status, other["name"])
        check_sections(page, status)
        check_outage(page, [member for member in status["members"] if member != own])
        check_deaths(page, own, other)
        requests = {event["request"]["url"] for event in page.seen("Network.requestWillBeSent")} - {"data:,"}
        expect(requests == {address + path for path in ["", "page.css", "page.js", "status.json"]}, f"The page has requested {requests}.")
    print("The page passes.")


if __name__ == "__main__":
    main()
