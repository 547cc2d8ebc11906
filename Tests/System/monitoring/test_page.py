"""Checks the live page in headless Chromium, against the cluster of the demo."""

import base64
import json
import os
import signal

import pytest

from harness.ports import LOOPBACK, free_ports, get_page
from harness.programs import ROOT, built
from monitoring.browser import TIMEOUT_SECONDS, browser, wait_for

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


def working_status(port):
    """Returns the node's status once it runs updates, or None."""
    code, text = get_page(LOOPBACK, port, "/status.json", timeout=TIMEOUT_SECONDS)
    if code != 200:
        return None
    status = json.loads(text)
    return status if any(group["updates"] for group in status["groups"]) else None


@pytest.fixture
def port():
    """The monitoring port of the first member. The two other members take the next ports."""
    return free_ports(3)[0]


@pytest.fixture
def status(port, processes, tmp_path):
    """The first status of a running demo in which updates have run."""
    # One caller a member leaves the browser some time on two cores.
    demo = [built("lockstep-demo"), "--plain", "--seconds", "300", "--callers", "1", "--monitoring", port]
    processes.start(demo, log=tmp_path / "demo.log", start_new_session=True)
    return wait_for(lambda: working_status(port), "status.json shows updates")


@pytest.fixture
def page(port, status, tmp_path):
    """The page of the demo, which has shown its first status. It may request nothing but its own files."""
    address = f"http://{LOOPBACK}:{port}/"
    with browser(tmp_path / "chromium.log") as page:
        page.call("Page.navigate", url=address)
        for member in status["members"]:
            page.wait_for_text("#members", member["name"])
        yield page
        requests = {event["request"]["url"] for event in page.seen("Network.requestWillBeSent")} - {"data:,"}
        assert requests == {address + path for path in ["", "page.css", "page.js", "status.json"]}


def own_member(status):
    return next(member for member in status["members"] if member["name"] == status["node"])


def other_members(status):
    return [member for member in status["members"] if member["name"] != status["node"]]


def check_appearance(page):
    for screen, width in page.screens():
        actual = page.evaluate("document.documentElement.scrollWidth")
        assert actual <= width, f"{screen}: the page is {actual} px wide on a screen of {width} px."
        faint = page.evaluate(FAINT_TEXTS)
        assert not faint, f"{screen}: these texts lack contrast: {faint}"
    text = page.text("body")
    assert not any(word in text for word in ["undefined", "NaN", "[object"]), f"The page misreads status.json: {text}"


def test_a_screen_reader_finds_all_parts_and_their_names(page):
    named = {"heading", "button", "searchbox", "link", "table", "columnheader", "rowheader"}
    for screen, _ in page.screens():
        nodes = [node for node in page.call("Accessibility.getFullAXTree")["nodes"] if not node["ignored"]]
        missing = (named | {"banner", "main", "status"}) - {node["role"]["value"] for node in nodes}
        assert not missing, f"{screen}: the accessibility tree lacks {missing}."
        nameless = [node for node in nodes if node["role"]["value"] in named and not node["name"]["value"]]
        assert not nameless, f"{screen}: these elements have no name: {nameless}"


def test_the_page_follows_the_cluster_and_can_be_paused(page, status, option):
    page.wait_for_text("#tolerance", "The cluster tolerates 1 more failure.")
    page.wait_for_change("#groups")
    page.wait_for_text("#groups", "p50")
    page.wait_for_text("#groups", "on " + ", ".join(member["name"] for member in status["members"]))
    page.tab_to("pause")
    page.press("Enter")
    page.wait_for_text("#verdict", "Paused")
    page.press("Enter")
    page.wait_for_change("#groups")
    if option("screenshots", False):
        page.evaluate("document.activeElement.blur()")
        write_screenshots(page)
    check_appearance(page)


def test_the_page_shows_shards_a_log_clients_and_locks(page, status):
    """Shows a real answer that is extended by the things that the demo lacks: shards, a log, clients and a lock."""
    group = {
        **status["groups"][0],
        "state": "active",
        "log": {"version": 1234, "snapshotVersion": 1, "bytes": 3 << 20},
        "name": "accounts/0",
        "entries": 56789,
        "replicas": [status["node"]],
        "delayedBy": [{"name": "c", "positions": 7, "seconds": 2}],
    }
    spare = {**group, "name": "accounts/1", "state": "spare", "replicas": ["b", "c"], "entries": 4321, "delayedBy": []}
    answer = json.dumps(
        {
            **status,
            "groups": [group, spare],
            "clients": 17,
            "disk": {"path": "/data", "writtenBytes": 5 << 20, "writes": {"counts": [], "sumSeconds": 0}},
            "resources": [
                {"resource": "disk_bytes", "used": 3 << 30, "limit": 4 << 30},
                {"resource": "kept_changes", "used": 8, "limit": 8},
            ],
            "locks": [{"name": "printer", "capacity": 1, "holders": ["holder"], "waiters": ["waiter"], "waiting": 3}],
        }
    )
    page.evaluate(f"fetch = async () => Response.json({answer})")
    page.wait_for_text("#locks", "printer")
    for selector, texts in {
        "#groups": ["56,789", "accounts/1 on b, c spare", "by c for 2 s", "3 MiB", "version 1,234"],
        "#members": ["1 replica", "0 replicas"],
        "#totals": ["5 MiB to /data", "1 GiB free", "Clients 17"],
        "#locks": ["holder", "waiter and 2 more"],
        "#resources tbody tr": ["3 GiB of 4 GiB"],
    }.items():
        shown = " ".join(page.text(selector).split())
        assert all(text in shown for text in texts), f"{selector} lacks one of {texts}: {shown!r}"
    check_appearance(page)


def test_the_page_shows_a_large_cluster_and_takes_no_name_for_markup(page, status):
    """Shows a real answer that is extended by 1,000 groups, a slow member, and markup in names."""
    slow = other_members(status)[-1]["name"]
    group = {**status["groups"][0], "state": "active", "delayedBy": []}
    groups = [{**group, "name": f"orders-{number}"} for number in range(999)]
    groups.append({**group, "name": "z" + MARKUP, "delayedBy": [{"name": slow, "positions": 7, "seconds": 2}]})
    problems = [{"severity": "warning", "text": MARKUP, "advice": MARKUP}] * 5
    locks = [{"name": MARKUP, "capacity": 1, "holders": [MARKUP], "waiters": [MARKUP], "waiting": 30}]
    answer = json.dumps({**status, "groups": groups, "problems": problems, "locks": locks})
    page.evaluate(f"fetch = async () => Response.json({answer})")
    page.wait_for_text("#groups tbody th", MARKUP)
    page.wait_for_text("#verdict", f"{slow} is slow")
    assert page.evaluate("document.images.length") == 0, "A name was read as markup."
    check_appearance(page)
    page.tab_to("next")
    page.press("Enter")
    page.wait_for_text("#range", "26 to 50 of 1,000")
    check_quiet_refresh(page)
    page.tab_to("filter")
    page.call("Input.insertText", text="orders-998")
    page.wait_for_text("#groups tbody th", "orders-998")


def check_quiet_refresh(page):
    page.evaluate("""var focused = document.activeElement, changes = 0;
        new MutationObserver(() => changes++)
          .observe(document.querySelector("main"), { subtree: true, childList: true, characterData: true })""")
    page.wait_for_change("#source")
    assert page.evaluate("document.activeElement === focused"), "A refresh has moved the focus."
    assert page.evaluate("changes") == 0, "A refresh without news has rewritten text, which a screen reader repeats."


def test_the_page_gives_safe_advice_while_a_majority_is_stopped(page, status):
    """Stops a majority, so that the view cannot change, and lets it go on."""
    others = other_members(status)
    for member in others:
        os.kill(member["processID"], signal.SIGSTOP)
    page.wait_for_text("#verdict", "No majority")
    wait_for(
        lambda: page.evaluate("document.querySelectorAll('#members .good > div, #groups .good').length") == 1,
        lambda: f"only this node is drawn green in {page.text('#data')!r}",
    )
    advice = page.text("#problems")
    assert 0 <= advice.find("Start the missing nodes") < advice.find("forget"), f"The safe advice is not first: {advice!r}"
    check_appearance(page)
    for member in others:
        os.kill(member["processID"], signal.SIGCONT)
    page.wait_for_text("#tolerance", "The cluster tolerates 1 more failure.")


def test_the_page_shows_the_death_of_a_member_and_of_its_own_node(page, status):
    own = own_member(status)
    other = other_members(status)[-1]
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
