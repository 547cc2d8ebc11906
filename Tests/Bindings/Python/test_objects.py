"""Replicated classes, on a store and on Python members."""

import asyncio
import collections
import contextlib
import contextvars
import dataclasses
import datetime
import decimal
import functools
import gc
import itertools
import json
import re
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, ClassVar

import lockstep
import pytest
from lockstep import objects as implementation

from harness import processes as harness
from harness.store import Store
from harness.waiting import until

ARTICLE = (Path(__file__).parents[3] / "docs/python/objects.md").read_text()


def recipe(heading):
    return re.search(rf"## {heading}\n.*?```python\n(.*?)```", ARTICLE, re.S)[1]


@lockstep.replicated
class Cart:
    lines: dict[str, int] = {}  # noqa: RUF012
    anything: Any = None
    times: list[datetime.datetime] = []  # noqa: RUF012
    bids: dict[float, int] = {}  # noqa: RUF012
    limit: ClassVar[int] = 1_000_000

    def add(self, item: str, count: int = 1) -> int:
        self.lines[item] = self.lines.get(item, 0) + count
        if self.lines[item] > self.limit:
            raise OverflowError(item)
        return self.lines[item]

    def size(self) -> int:
        return sum(self.lines.values())

    def keep(self, value: Any) -> None:
        self.anything = value


@pytest.fixture(scope="module")
def store():
    with Store(nodes=[0]) as store:
        yield store


@pytest.fixture
def open_objects(store):
    """Returns a function that opens a class in a new client, which has a cache of its own."""
    clients = []

    def open_objects(kind=Cart):
        clients.append(lockstep.connect(store.cluster))
        return clients[-1].objects(kind)

    yield open_objects
    for client in clients:
        client.close()


@pytest.fixture
def requests(monkeypatch):
    """The names of the requests in each operation that this process has begun."""
    sent = []
    exchange = implementation._exchange

    def recording(process, attempts):
        sent.append([each.request.name for each in attempts])
        return exchange(process, attempts)

    monkeypatch.setattr(implementation, "_exchange", recording)
    return sent


def test_each_client_sees_the_changes_of_the_other_although_it_has_a_cached_state(open_objects, name):
    one, other = open_objects(), open_objects()
    assert [each[name].add("tea") for each in (one, other, one, other)] == [1, 2, 3, 4]
    assert one[name].size() == 4
    assert other.delete(name) and not one.delete(name)
    assert one.read(name) == Cart() and Cart().lines is not Cart().lines
    assert one.call(name, Cart.add, "tea", count=2) == 2


def test_a_known_object_takes_one_request_and_a_read_commits_nothing(open_objects, requests, name):
    cart = open_objects()[name]
    cart.add("tea"), cart.add("tea"), cart.size()
    assert requests == [["READ"], ["COMMIT"], ["COMMIT"], ["READ"]]


def test_an_exception_rolls_back_and_counts_only_if_the_state_was_the_present_one(open_objects, name):
    one, other = open_objects(), open_objects()
    one[name].add("tea", Cart.limit)
    with pytest.raises(OverflowError, match="tea"):
        one[name].add("tea")
    assert other[name].add("tea", -5) == Cart.limit - 5
    assert one[name].add("tea") == Cart.limit - 4


def end_by_name(number, frame):
    raise TimeoutError


def end_by_tuple(*_):
    raise TimeoutError


@pytest.mark.parametrize("handler", [end_by_name, functools.partial(end_by_tuple, "soft limit")])
@pytest.mark.parametrize("is_async", [False, True])
def test_the_exception_of_a_signal_ends_a_call_that_has_run_on_an_outdated_state(store, open_objects, name, handler, is_async):
    def add_with_signal(cart):
        if not cart.lines:
            signal.raise_signal(signal.SIGUSR1)
        cart.add("milk")

    async def call_in_loop():
        async with await lockstep.connect_async(store.cluster) as client:
            carts = client.objects(Cart)
            await carts.read(name), other[name].add("tea")
            await carts.call(name, add_with_signal)

    def call_in_thread():
        carts = open_objects()
        carts.read(name), other[name].add("tea")
        carts.call(name, add_with_signal)

    other = open_objects()
    former = signal.signal(signal.SIGUSR1, handler)
    try:
        with pytest.raises(TimeoutError):
            asyncio.run(call_in_loop()) if is_async else call_in_thread()
    finally:
        signal.signal(signal.SIGUSR1, former)
    assert other.read(name).lines == {"tea": 1}


@pytest.mark.parametrize("end", [OverflowError, KeyboardInterrupt, None])
def test_a_caller_that_raises_or_changes_nothing_in_its_turn_leaves_the_queue(open_objects, monkeypatch, name, end):
    def add_first(cart):
        if not cart.lines:
            cart.add("tea")
        elif end:
            raise end

    # This turn would outlast the time limit of the next call.
    monkeypatch.setattr(implementation, "_TURN_SECONDS_MIN", 60)
    one, other = open_objects(), open_objects()
    one.read(name), other[name].add("tea")
    with pytest.raises(end) if end else contextlib.nullcontext():
        one.call(name, add_first)
    assert other[name].add("tea") == 2


def test_threads_wait_for_each_other_without_conflicts_and_a_read_waits_for_no_thread(open_objects, requests, name):
    def add_when_read(cart):
        has_begun.set()
        assert was_read.wait(60)
        return cart.add("tea")

    carts, has_begun, was_read = open_objects(), threading.Event(), threading.Event()
    with ThreadPoolExecutor(50) as threads:
        counts = threads.map(lambda _: carts.call(name, add_when_read), range(50))
        assert has_begun.wait(60) and carts.read(name) == Cart()
        time.sleep(1.5)
        was_read.set()
        assert sorted(counts) == list(range(1, 51))
    assert requests.count(["COMMIT"]) == 50 and not carts._lines


@pytest.mark.parametrize("setup", ["import gevent.monkey; gevent.monkey.patch_all()", ""], ids=["patched", "plain"])
def test_more_greenlets_than_the_queue_has_places_call_one_object(processes, store, name, setup):
    source = f"""
        {setup}
        import sys, gevent, lockstep
        @lockstep.replicated
        class Count:
            value: int = 0
        counts = lockstep.connect(sys.argv[1]).objects(Count)
        calls = [gevent.spawn(counts.call, sys.argv[2], lambda count: setattr(count, "value", count.value + 1)) for _ in range(1100)]
        gevent.joinall(calls, raise_error=True)
        print(counts.read(sys.argv[2]).value)
        """
    assert processes.python(source, store.cluster, name).stdout.read() == "1100\n"


def test_a_read_that_loses_its_node_asks_another_node(name):
    with Store() as store, lockstep.connect(store.cluster) as client, ThreadPoolExecutor(1) as thread:
        cart = client.objects(Cart)[name]
        cart.add("tea")
        for node in store.nodes:
            store.processes[node].send_signal(signal.SIGSTOP)
            size = thread.submit(cart.size)
            time.sleep(0.05)
            store.kill(node)
            assert size.result() == 1
            store.start_all()


def test_a_second_run_gets_the_arguments_as_the_caller_has_passed_them(open_objects, name):
    one, other = open_objects(), open_objects()
    one[name].add("tea"), other[name].add("tea")
    items = ["milk", "salt"]
    assert one.call(name, lambda cart, items: cart.add(items.pop()), items) == 1
    assert (items, one.read(name).lines) == (["milk", "salt"], {"tea": 2, "salt": 1})
    with pytest.raises(TypeError, match="Pass plain data"):
        one[name].keep(each for each in items)


class Zone(datetime.tzinfo):
    """Stands for a `ZoneInfo`, whose data a machine may lack."""

    def utcoffset(self, _):
        return datetime.timedelta(hours=1)


def test_an_integer_as_a_key_of_floats_is_no_field_of_another_release(open_objects, name):
    carts = open_objects()
    for price in (10, 10.5):
        carts.call(name, lambda cart, price: cart.bids.update({price: 1}), price)
    assert carts.read(name).bids == {10: 1, 10.5: 1}


def test_a_reference_as_an_argument_is_refused_and_leaves_the_client_open(open_objects, name):
    carts = open_objects()
    with pytest.raises(TypeError, match="cannot be copied"):
        carts[name].keep(carts["other"])
    gc.collect()
    assert carts[name].add("tea") == 1


async def _awaiting(cart):
    cart.add("tea")


@pytest.mark.parametrize(
    ("change", "error", "words"),
    [
        (lambda cart: cart.keep(socket), TypeError, "cannot be encoded"),
        (lambda cart: cart.keep(cart.__dict__), TypeError, "cannot be encoded"),
        (lambda cart: cart.keep((1, 2)), TypeError, "another value"),
        (lambda cart: cart.keep({1: 2}), TypeError, "another value"),
        (lambda cart: cart.keep([float("nan")]), TypeError, "another value"),
        (lambda cart: cart.keep(float("nan")), TypeError, "another value"),
        (lambda cart: setattr(cart, "lines", collections.Counter(cart.lines)), TypeError, "another value"),
        (lambda cart: cart.times.append(datetime.datetime(2027, 1, 1, tzinfo=Zone())), TypeError, "another value"),
        (lambda cart: cart.add("tea", 0.5), TypeError, "does not fit its annotations"),
        (lambda cart: cart.keep("x" * (1 << 20)), ValueError, "limit is 1 MiB"),
        (lambda cart: setattr(cart, "total", 1), AttributeError, "total"),
        (_awaiting, TypeError, "plain `def`"),
    ],
)
def test_a_state_that_cannot_be_stored_raises_and_is_never_sent(open_objects, requests, name, change, error, words):
    carts = open_objects()
    carts[name].add("tea")
    requests.clear()
    with pytest.raises(error, match=words):
        carts.call(name, change)
    assert requests == [["READ"]] and open_objects().read(name) == Cart({"tea": 1})


def test_wrong_classes_keys_and_uses_are_named(open_objects, name):
    carts = open_objects()
    with pytest.raises(TypeError, match="no default"):
        lockstep.replicated(type("Bare", (), {"__annotations__": {"count": int}}))
    with pytest.raises(TypeError, match="one that changes"):
        lockstep.replicated(type("Named", (), {"__annotations__": {"id": uuid.UUID}, "id": dataclasses.field(default_factory=uuid.uuid4)}))
    for bases, attributes in [((), {"lines": []}), ((type("Base", (), {"__annotations__": {"lines": list}, "lines": []}),), {})]:
        with pytest.raises(TypeError, match="would not be stored"):
            lockstep.replicated(type("Shared", bases, attributes))
    with pytest.raises(TypeError, match="has an `__init__`"):
        lockstep.replicated(type("Built", (), {"__init__": lambda self: None}))
    with pytest.raises(TypeError, match="not a replicated class"):
        open_objects(type("Child", (Cart,), {}))
    with pytest.raises(TypeError, match="a str, an int or a UUID"):
        carts.read(1.5)
    with pytest.raises(TypeError, match="not iterable"):
        list(carts)
    with pytest.raises(ValueError, match="limit is 1024"):
        carts.read("x" * 1024)
    with pytest.raises(AttributeError, match=r"read\(key\)\.lines"):
        carts[name].lines  # noqa: B018
    with pytest.raises(AttributeError):
        carts[name].lines = {}
    with pytest.raises(RuntimeError, match="cannot call a replicated object"):
        carts.call(name, lambda _: carts["other"].add("tea"))


@dataclasses.dataclass
class Line:
    price: decimal.Decimal


@lockstep.replicated
class Order:
    lines: list[Line] = dataclasses.field(default_factory=list)
    by_user: dict[uuid.UUID, datetime.date] = dataclasses.field(default_factory=dict)
    tags: set[str] = dataclasses.field(default_factory=set)
    picture: bytes = b""
    large: int = 0


def test_values_come_back_with_their_types_and_dictionaries_keep_their_order(open_objects, name):
    users = {uuid.uuid4(): datetime.date(2027, 1, day) for day in range(1, 20)}
    order = Order([Line(decimal.Decimal("0.10"))], users, set("abcdefgh"), b"\xff", 1 << 70)
    open_objects(Order).call(name, lambda stored: vars(stored).update(vars(order)))
    stored = open_objects(Order).read(name)
    assert stored == order and list(stored.by_user) == list(users)


def test_keys_that_look_alike_are_different_objects(open_objects, name):
    carts = open_objects()
    assert [carts[name + key].add("tea") for key in ("\u00e9", "e\u0301", "{a}\u00e9", "{a}e\u0301", "\0")] == [1] * 5


@dataclasses.dataclass
class DiscountedLine(Line):
    discount: int = 0


@lockstep.replicated(name="Order")
class NextOrder(Order):
    lines: list[DiscountedLine] = dataclasses.field(default_factory=list)
    note: str = ""


def test_old_code_keeps_a_new_field_and_refuses_to_drop_one_inside_a_value(open_objects, name):
    old, new = open_objects(Order), open_objects(NextOrder)
    old.call(name, setattr, "large", 1)
    new.call(name, setattr, "note", "fragile")
    old.call(name, setattr, "large", 2)
    assert new.read(name) == NextOrder(large=2, note="fragile")
    new.call(name, setattr, "lines", [DiscountedLine(decimal.Decimal(1), 5)])
    with pytest.raises(lockstep.SchemaMismatch, match=r"lines\.discount"):
        old.call(name, setattr, "large", 3)
    assert old.read(name).lines == [Line(decimal.Decimal(1))] and new.read(name).lines[0].discount == 5


def test_a_slow_caller_gets_its_turns_among_fast_callers_and_each_call_counts_once(open_objects, name):
    runs = []

    def slowly(cart):
        runs.append(None)
        time.sleep(0.02)
        return cart.add("tea")

    def hurry(carts):
        return [carts[name].add("tea") for _ in itertools.takewhile(lambda _: not slow.done(), itertools.count())]

    with ThreadPoolExecutor(5) as threads:
        own, shared = open_objects(), open_objects()
        slow = threads.submit(lambda: [own.call(name, slowly) for _ in range(20)])
        counts = [*itertools.chain(*threads.map(hurry, [open_objects(), open_objects(), shared, shared])), *slow.result()]
    assert sorted(counts) == list(range(1, len(counts) + 1))
    # A turn can be missed on a busy machine. Without turns, the slow caller would never commit.
    assert len(runs) <= 3 * 20


def test_a_caller_that_dies_in_its_turn_holds_nobody_up_for_long(processes, store, open_objects, name):
    source = """
        import os, sys, lockstep
        @lockstep.replicated
        class Cart:
            lines: dict[str, int] = {}
        carts = lockstep.connect(sys.argv[1]).objects(Cart)
        carts.read(sys.argv[2]), print("has read"), input()
        carts.call(sys.argv[2], lambda cart: os._exit(7) if cart.lines else cart.lines.update(lost=1))
        """
    caller = processes.python(source, store.cluster, name)
    assert caller.stdout.readline() == "has read\n"
    carts = open_objects()
    carts[name].add("tea")
    print(file=caller.stdin, flush=True)
    assert caller.wait() == 7 and carts[name].add("tea") == 2 and carts.read(name).lines == {"tea": 2}


def test_the_calls_of_many_tasks_share_operations_and_keep_their_own_outcomes(store, requests, name):
    user = contextvars.ContextVar("user")

    async def add(carts, number):
        user.set(number)
        return await carts.call(f"{name} {number % 10}", lambda cart: cart.add(str(user.get()), Cart.limit + (number % 3 == 0)))

    async def main():
        async with await lockstep.connect_async(store.cluster) as client:
            carts = client.objects(Cart)
            outcomes = await asyncio.gather(*(add(carts, number) for number in range(200)), return_exceptions=True)
            assert requests == [["READ"] * 10, ["COMMIT"] * 10]
            assert [str(each) for each in outcomes] == [str(Cart.limit if number % 3 else number) for number in range(200)]
            assert list((await carts.read(f"{name} 1")).lines) == [str(number) for number in range(1, 200, 10) if number % 3]
            cancelled = asyncio.ensure_future(carts[name].add("tea"))
            await asyncio.sleep(0)
            cancelled.cancel()
            assert await carts[name].add("tea") == 1 and await carts.delete(name)

    asyncio.run(main())


def test_the_cache_is_bounded(open_objects, monkeypatch, name):
    monkeypatch.setattr(implementation, "_CACHE_BYTES", 10_000)
    carts = open_objects()
    assert [carts[f"{name} {number % 30}"].add("tea") for number in range(60)] == [1] * 30 + [2] * 30
    assert len(carts._cache) < 30


def test_python_members_keep_their_objects_through_a_restart(name, tmp_path):
    for expected in (1, 2):
        with lockstep.join(name, "a", 1, data_directory=str(tmp_path / "data")) as member, lockstep.connect(name) as client:
            assert member.objects(Cart)["ann"].add("tea") == client.objects(Cart)["ann"].size() == expected


@pytest.mark.parametrize("heading", ["Declare a class", "Use asyncio"])
def test_the_recipes_of_the_article(store, heading):
    source = recipe("Declare a class").partition("with lockstep")[0] * (heading != "Declare a class") + recipe(heading)
    subprocess.run([sys.executable, "-c", source.replace("store-6379", store.cluster)], check=True)


@pytest.mark.timeout(240)
def test_the_shop_of_the_article_stays_exact_under_four_forked_workers_while_nodes_are_killed(processes, tmp_path):
    def post(path):
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}{path}", b"", 100) as answer:
            return json.load(answer)

    def shop(number):
        while is_running:
            user = f"user{number % 2}"
            post(f"/carts/{user}/tea")
            added[number] += 1
            if added[number] % 5 == 0:
                invoices.append(post(f"/carts/{user}/checkout"))

    with Store() as store, socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor(6) as threads:
        port = listener.getsockname()[1]
        # The parent connects too, as it would for a migration.
        migration = f'\nlockstep.connect("{store.cluster}").close()\n'
        (tmp_path / "shop.py").write_text(recipe("Use FastAPI").replace("store-6379", store.cluster) + migration)
        options = f"shop:app --preload --workers 4 --worker-class uvicorn.workers.UvicornWorker --bind fd://{listener.fileno()}"
        command = [sys.executable, "-m", "gunicorn", *options.split()]
        with harness.Process(command, log=tmp_path / "log", cwd=tmp_path, pass_fds=[listener.fileno()], start_new_session=True) as server:
            until(lambda: server.output.count("startup complete") == 4, "the workers have connected")
            is_running, added, invoices = True, collections.Counter(), []
            shoppers = threads.map(shop, range(6))
            try:
                for node in range(3):
                    for change in (store.kill, store.start):
                        change(node)
                        goal = len(invoices) + 4
                        until(lambda goal=goal: len(invoices) >= goal, "the shop continues")
            finally:
                is_running = False
            list(shoppers)
            invoices += [post(f"/carts/user{number}/checkout") for number in range(2)]
            server.send_signal(signal.SIGTERM)
        assert sum(each["lines"].get("tea", 0) for each in invoices) == added.total()
        assert sorted(int(line) for line in (tmp_path / "invoices.txt").read_text().split()) == list(range(1, len(invoices) + 1))
