"""Checks that local reads, transactions of several shards and pipelines are linearizable, on three hosts with TLS.

All writes are INCR, so each key only grows, even if a write of unknown outcome runs late. The checker needs no search then.
"""

import collections
import contextlib
import os
import random
import threading
import time

import pytest

from harness import faults
from harness.cluster import StoreCluster
from harness.resp import Error

# One transaction counts all keys of a set, so they are equal at each moment.
SETS = [[f"set{number}.{place}" for place in range(size)] for number, size in enumerate([1, 1, 3, 4])]
CHAIN_LENGTH = 96


class SteppedCluster(StoreCluster):
    """A store with four shards, whose nodes take the offsets of their wall clocks from files."""

    def prepare(self):
        super().prepare()
        for node in self.nodes:
            self.step_clock(node, 0)

    def command(self, node):
        clock = faults.false_clock(FAKETIME_TIMESTAMP_FILE=self.folder / f"{node}.clock", FAKETIME_CACHE_DURATION=1)
        return ["env", *(f"{name}={value}" for name, value in clock.items()), *super().command(node), "--exact-shards=4"]

    def settings(self, node):
        return super().settings(node) | {"LOCKSTEP_QUARANTINE_TIME": "0s"}

    def step_clock(self, node, seconds):
        (self.folder / "clock").write_text(f"{seconds:+}")
        os.replace(self.folder / "clock", self.folder / f"{node}.clock")


class Checker:
    """Compares each reply with the replies that had arrived when its command was sent."""

    def __init__(self):
        self.violations = []
        self.counts = collections.Counter()
        self._lock = threading.Lock()
        # For each set, the highest value that a reply has shown, the number of writes that were sent, and their results.
        self._known = collections.Counter()
        self._sent = collections.Counter()
        self._results = set()
        # One pipeline counts the keys of a chain in their order. After a failure that order is void, and a new chain begins.
        self._chain = 0
        self._whole_rounds = collections.Counter()
        self._disorders = []

    def write(self, connection, keys):
        with self._lock:
            self._sent[keys[0]] += 1
            least = self._known[keys[0]] + 1
        values = call(connection, ["MULTI"], *(["INCR", key] for key in keys), ["EXEC"])[-1]
        self._note("writes", keys, values, least)
        with self._lock:
            if (keys[0], values[0]) in self._results:
                self.violations.append(f"Two writes of {keys} have returned {values}.")
            self._results.add((keys[0], values[0]))

    def read(self, connection, keys):
        least = self._known[keys[0]]
        transaction = [["MULTI"], *(["GET", key] for key in keys), ["EXEC"]]
        commands = random.choice([[["MGET", *keys]], [["MGET", random.choice(keys)]], [["GET", random.choice(keys)]], transaction])
        reply = call(connection, *commands)[-1]
        self._note("reads", keys, reply if isinstance(reply, list) else [reply], least)

    def _note(self, kind, keys, replies, least):
        values = [int(reply or 0) for reply in replies]
        with self._lock:
            self.counts[kind] += 1
            if len(set(values)) > 1 or not least <= values[0] <= self._sent[keys[0]]:
                self.violations.append(f"One of the {kind} of {keys} has returned {values}, and had to return at least {least}.")
            self._known[keys[0]] = max(self._known[keys[0]], *values)

    def write_chain(self, connection):
        try:
            values = call(connection, *(["INCR", key] for key in chain_keys(self._chain)))
        except OSError:
            self._chain += 1
            raise
        self._whole_rounds[self._chain] += 1
        self.counts["pipelines"] += 1
        if set(values) != {self._whole_rounds[self._chain]}:
            self.violations.append(f"Pipeline {self._whole_rounds[self._chain]} has returned {values}.")

    def read_chain(self, connection):
        chain = self._chain
        values = [int(reply or 0) for reply in call(connection, ["MGET", *chain_keys(chain)[::12]])[0]]
        if values != sorted(values, reverse=True):
            self._disorders.append((chain, values))

    def check(self):
        disorders = [
            f"A read sees a pipeline as {values}." for chain, values in self._disorders if max(values) <= self._whole_rounds[chain]
        ]
        assert not self.violations + disorders
        assert min(self.counts[kind] for kind in ["reads", "writes", "pipelines"]) >= 20, f"Too little progress: {self.counts}"


def chain_keys(chain):
    return [f"chain{chain}.{place}" for place in range(CHAIN_LENGTH)]


def call(connection, *commands):
    connection.send(*commands)
    replies = [connection.read() for _ in commands]
    for reply in replies:
        if isinstance(reply, Error):
            assert reply.startswith(("UNKNOWN", "UNAVAILABLE")), reply
            raise ConnectionError(reply)
    return replies


@contextlib.contextmanager
def clients(cluster, checker):
    has_ended = threading.Event()

    def repeat(nodes, step):
        while not has_ended.wait(0.05):
            try:
                with contextlib.ExitStack() as stack:
                    connections = [stack.enter_context(contextlib.closing(cluster.connect(node, timeout=3))) for node in nodes]
                    while not has_ended.wait(random.uniform(0, 0.02)):
                        step(*connections)
            except OSError:
                pass
            except Exception as error:
                checker.violations.append(repr(error))

    def write_and_read_elsewhere(own, *others):
        keys = random.choice(SETS)
        checker.write(own, keys)
        checker.read(random.choice(others), keys)

    programs = [([cluster.nodes[0]], checker.write_chain)]
    for node in cluster.nodes:
        programs += [([node, other], write_and_read_elsewhere) for other in node.others]
        programs += [([node], lambda connection: checker.read(connection, random.choice(SETS))), ([node], checker.read_chain)]
    threads = [threading.Thread(target=repeat, args=program, daemon=True) for program in programs]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        has_ended.set()
        for thread in threads:
            thread.join()


@contextlib.contextmanager
def stepped_clock(cluster, node, seconds):
    cluster.step_clock(node, seconds)
    yield
    cluster.step_clock(node, 0)


@contextlib.contextmanager
def resized(cluster, node, shards):
    cluster.operate(node, f"shards resize store --to {shards}")
    yield


@pytest.mark.isolated
def test_reads_and_transactions_are_linearizable(option, size):
    draw = random.Random(option("seed", 1))
    checker = Checker()
    with SteppedCluster() as cluster:
        troubles = [
            # The node learns late that an update has run elsewhere.
            lambda node: faults.lossy_link(node, percent=3),
            lambda node: node.process.stopped(),
            lambda node: resized(cluster, node, draw.choice([2, 3, 5, 6])),
            faults.cut_link,
            faults.slow_disk,
            lambda node: stepped_clock(cluster, node, draw.choice([-3600, 3600])),
            lambda node: faults.cut_between(node, node.others[0]),
        ]
        deadline = time.monotonic() + size("seconds", short=15, long=60)
        with clients(cluster, checker):
            while time.monotonic() < deadline:
                for trouble in troubles:
                    with trouble(draw.choice(cluster.nodes)):
                        time.sleep(draw.uniform(2, 3))
                    cluster.wait_until_serving(cluster.nodes)
        print(dict(checker.counts))
        checker.check()
