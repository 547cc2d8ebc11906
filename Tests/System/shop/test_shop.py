"""Runs Samples/Shop through kills, resizes and an upgrade, and compares every cart, item and payment with the test's own books."""

import collections
import contextlib
import http.client
import json
import random
import shutil
import time
import traceback
import uuid
from decimal import Decimal

from harness.ports import LOOPBACK, free_ports, get_page
from harness.processes import end_together, print_log_ends, run
from harness.programs import built
from harness.waiting import repeating, until

NAMES = ["a", "b", "c"]
# The customers compete for the scarce item, and nearly all of them lose.
SCARCE = "scarce"
SUPPLY = {f"item{number}": 10**9 for number in range(20)} | {SCARCE: 3}
ITEMS = list(SUPPLY)
PRICES = {item: Decimal(199 + 110 * number) / 100 for number, item in enumerate(ITEMS)}
CHECKOUTS_AT_ONCE = 4
# The limit for one step over all carts, such as loading, moving or listing them.
STEP_SECONDS = 900


class Shop:
    """The three members."""

    def __init__(self, folder, processes):
        self.folder = folder
        self.processes = processes
        # Another cluster with this name must not be disturbed.
        self.settings = {"XDG_STATE_HOME": str(folder)}
        self.ports = dict(zip(NAMES, free_ports(len(NAMES)), strict=True))
        self.programs = dict.fromkeys(NAMES, built("Shop"))
        self.members = {}
        self.is_given_up = False

    def start(self, *names):
        for name in names:
            command = [self.programs[name], name, self.ports[name]]
            self.members[name] = self.processes.start(command, self.settings, self.folder / f"{name}.log", cwd=self.folder)
        until(lambda: all([self.is_ready(name) for name in NAMES]), "all members are ready", STEP_SECONDS, interval=0.3)

    def is_ready(self, name):
        assert self.members[name].poll() is None, f"{name} has ended by itself"
        return get_page(LOOPBACK, self.ports[name], "/ready")[0] == 200

    def kill(self, *names):
        assert all(member.poll() is None for member in self.members.values()), "a member has ended by itself"
        end_together([self.members[name] for name in names])

    def upgrade(self, name):
        self.members[name].terminate()
        assert self.members[name].wait(STEP_SECONDS) == 0
        self.programs[name] = built("Shop2")
        self.start(name)

    def tool(self, *words, lines=()):
        return run(built("ShopTool"), *words, input="".join(lines), settings=self.settings, timeout=STEP_SECONDS)

    @contextlib.contextmanager
    def response(self, name, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection(LOOPBACK, self.ports[name], timeout=60)) as connection:
            connection.request(method, path, body and json.dumps(body, default=float))
            yield connection.getresponse()

    def post_once(self, name, path, body=None):
        with self.response(name, "POST", path, body) as response:
            return response.status

    def ask(self, method, path, body=None):
        """Repeats a request at random members until one of them answers."""

        def attempt():
            assert not self.is_given_up, "the test has failed elsewhere"
            with contextlib.suppress(OSError, http.client.HTTPException), self.response(random.choice(NAMES), method, path, body) as answer:
                text = answer.read()
                assert answer.status in (200, 202, 503), f"{path}: {answer.status} {text}"
                return answer.status != 503 and (text or b"null")

        return json.loads(until(attempt, f"a member answers {path}", STEP_SECONDS), parse_float=Decimal)


class Customers:
    """The load, and the books of all that it has asked for."""

    def __init__(self, shop):
        self.shop = shop
        self.carts = collections.defaultdict(list)
        self.cards = {}
        # The open carts that no thread is using.
        self.idle = collections.deque()

    def take_idle(self, count):
        with contextlib.suppress(IndexError):
            for _ in range(count):
                yield self.idle.popleft()

    def fill(self, new, old=0):
        """Adds pieces to new and to old carts. No call is repeated, and none may fail."""
        carts = [*self.take_idle(old), *(str(uuid.uuid4()).upper() for _ in range(new))]
        pieces = [(cart, item) for cart in carts for item in random.choices(ITEMS, k=random.choice([1, 1, 1, 3]))]
        self.shop.tool("add", lines=(f"{cart} {item}\n" for cart, item in pieces))
        for cart, item in pieces:
            self.carts[cart].append(item)
        self.idle.extend(carts)

    def check_out(self):
        """Checks some carts out, and waits for their outcomes."""
        carts = list(self.take_idle(CHECKOUTS_AT_ONCE))
        for cart in carts:
            self.cards[cart] = random.choice(["visa", "visa", "declined"])
            self.shop.ask("POST", f"/carts/{cart}/checkout", {"card": self.cards[cart]})
        for cart in carts:
            until(lambda cart=cart: self.status(cart) not in ("reserving", "paying"), f"the checkout of {cart} ends", STEP_SECONDS)

    def status(self, cart):
        return self.shop.ask("GET", f"/carts/{cart}")["status"]

    def wait_for_checkouts(self):
        wanted = len(self.cards) + CHECKOUTS_AT_ONCE + 1
        until(lambda: len(self.cards) >= wanted, "the checkouts go on")

    def possible_statuses(self, cart):
        if cart not in self.cards:
            return ["open"]
        outcome = "declined" if self.cards[cart] == "declined" else "paid"
        return [outcome, "soldOut"] if SCARCE in self.carts[cart] else [outcome]


@contextlib.contextmanager
def step(title):
    start = time.monotonic()
    yield
    print(f"{title}: {time.monotonic() - start:.1f} s", flush=True)


@contextlib.contextmanager
def load(shop, action, pause):
    """Repeats an action in a thread. Its error is printed at once, because a later failure of the test would hide that error."""

    def act():
        try:
            action()
        except Exception:
            traceback.print_exc()
            raise

    with repeating(act, pause):
        try:
            yield
        except BaseException:
            shop.is_given_up = True
            raise


def watch_a_cart(shop, customers):
    [cart] = customers.take_idle(1)
    with shop.response("a", "GET", f"/carts/{cart}/changes") as events:
        assert shop.post_once("b", f"/carts/{cart}/items/item0") == 204
        customers.carts[cart].append("item0")
        assert events.readline() == b'data: {"added":{"item":"item0"}}\n'
    assert shop.post_once("c", f"/carts/{uuid.uuid4()}/checkout", {"card": "visa"}) == 409


def run_faults(shop, customers):
    [gift_cart] = customers.take_idle(1)
    # The load grows with the shop, so that a debug build can run a small shop.
    batch = max(4, len(customers.carts) // 2000)
    with load(shop, customers.check_out, pause=0.1):
        with load(shop, lambda: customers.fill(new=batch, old=batch), pause=1):
            for name in NAMES:
                with step(f"kill {name}"):
                    customers.wait_for_checkouts()
                    shop.kill(name)
                    customers.wait_for_checkouts()
                    shop.start(name)
            with step("resize to 7 shards"):
                shop.tool("resize", 7)
            with step("replace c by a member with an empty disk"):
                shop.kill("c")
                shutil.rmtree(shop.folder / "data/c")
                shop.start("c")
            with step("upgrade a"):
                shop.upgrade("a")
                assert shop.post_once("a", f"/carts/{gift_cart}/gifts/item1") == 503
            with step("resize to 5 shards, with both releases running"):
                shop.tool("resize", 5)
            for name in NAMES[1:]:
                with step(f"upgrade {name}"):
                    shop.upgrade(name)
                    customers.wait_for_checkouts()
            assert shop.post_once("a", f"/carts/{gift_cart}/gifts/item2") == 204
            customers.carts[gift_cart].append("item2")
        with step("kill all members"):
            shop.kill(*NAMES)
            shop.start(*NAMES)
    assert shop.ask("GET", f"/carts/{gift_cart}/gifts") == ["item2"]


def audit_carts(shop, customers):
    """Compares each cart with the books, and returns the carts by their status."""
    unlisted = dict(customers.carts)
    by_status = collections.defaultdict(list)
    for line in shop.tool("list").splitlines():
        cart, status, *items = line.split()
        assert items == unlisted.pop(cart, None), cart
        assert status in customers.possible_statuses(cart), cart
        by_status[status].append(cart)
    lost = len(unlisted)
    assert lost == 0
    return by_status


def audit_stock(shop, paid):
    sold = collections.Counter(item for items in paid.values() for item in items)
    assert sold[SCARCE] <= SUPPLY[SCARCE]
    expected = {item: {"price": PRICES[item], "available": SUPPLY[item] - sold[item], "sold": sold[item]} for item in ITEMS}
    assert {item: shop.ask("GET", f"/items/{item}") for item in ITEMS} == expected


def audit_payments(shop, paid):
    bills = {cart: sum(PRICES[item] for item in items) for cart, items in paid.items()}
    charges = [json.loads(file.read_text(), parse_float=Decimal) for file in shop.folder.glob("data/charges/*.json")]
    assert sorted((charge["cart"], charge["amount"]) for charge in charges) == sorted(bills.items())
    assert not list(shop.folder.glob("data/refunds/*"))
    assert shop.ask("GET", "/revenue") == {"revenue": sum(bills.values())}


def test_the_totals_stay_exact_through_kills_resizes_and_an_upgrade(tmp_path, processes, size):
    shop = Shop(tmp_path, processes)
    customers = Customers(shop)
    count = size("carts", short=100_000, long=1_000_000)
    processes.push(lambda failure, *_: failure and print_log_ends(tmp_path))
    shop.start(*NAMES)
    for item in ITEMS:
        assert shop.post_once("a", f"/items/{item}", {"quantity": SUPPLY[item], "price": PRICES[item]}) == 204
    with step(f"fill {count:,} carts"):
        customers.fill(new=count)
    watch_a_cart(shop, customers)
    run_faults(shop, customers)
    with step("audit"):
        by_status = audit_carts(shop, customers)
        paid = {cart: customers.carts[cart] for cart in by_status["paid"]}
        audit_stock(shop, paid)
        audit_payments(shop, paid)
    assert paid and by_status["declined"]
    print("The totals are exact:", ", ".join(f"{len(carts):,} {status}" for status, carts in sorted(by_status.items())))
