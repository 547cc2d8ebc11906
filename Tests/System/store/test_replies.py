"""Sends the same random commands to three nodes and to Valkey, and fails at replies that differ."""

import collections

import pytest

from harness.resp import Error
from harness.store import Store
from store.random_commands import ALL_KEYS, Generator

# The commands whose replies have no order, with the number of elements that belong together.
UNORDERED = {"KEYS": 1, "SMEMBERS": 1, "SINTER": 1, "SUNION": 1, "SDIFF": 1, "HKEYS": 1, "HVALS": 1, "HGETALL": 2}


def canonical(command, reply):
    """Returns a reply without the parts in which two right answers may differ."""
    if isinstance(reply, Error):
        # A damaged command may have several mistakes, and each server may report another one.
        return "an error" if command.is_damaged or command.name == "EVAL" else reply
    if command.name == "HELLO":
        return "a greeting"
    if command.name in UNORDERED and not isinstance(reply, str):
        kind, elements = reply if isinstance(reply, tuple) else ("*", reply)
        size = UNORDERED[command.name]
        return kind, sorted(elements[start : start + size] for start in range(0, len(elements), size))
    return reply


class Comparison:
    """Runs commands on both servers, and follows the transaction that they may have open."""

    def __init__(self, ours, theirs, has_shards):
        self.servers = [ours, theirs]
        self.has_shards = has_shards
        self.differences = []
        # The commands of the open transaction, or None outside a transaction.
        self.queued = None
        self.recent = collections.deque(maxlen=2000)

    def run(self, command):
        if not self._is_comparable(command):
            return
        ours, theirs = (server(*command.words) for server in self.servers)
        if not self._agree(command, ours, theirs):
            self._report(command, ours, theirs)
            self._reset()
        elif command.name in ("EXEC", "DISCARD"):
            self.queued = None
        elif theirs == "QUEUED":
            self.queued.append(command)
        elif command.name == "MULTI" and self.queued is None:
            self.queued = []
        self.recent.append(command.words)

    def _is_comparable(self, command):
        is_in_transaction = self.queued is not None
        if is_in_transaction and command.name == "HELLO":
            return False
        # With shards, a transaction or a script sees only the keys that it declares. One script reads "hash0" without that.
        is_nested = is_in_transaction or command.name == "EVAL"
        reads_undeclared_keys = command.name in ("KEYS", "DBSIZE") or "hash0" in str(command.words[1:2])
        return not (self.has_shards and is_nested and reads_undeclared_keys)

    def _agree(self, command, ours, theirs):
        if command.name == "EXEC" and isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs):
            parts = zip(self.queued, ours, theirs, strict=True)
            return all(canonical(inner, our) == canonical(inner, their) for inner, our, their in parts)
        return canonical(command, ours) == canonical(command, theirs)

    def _report(self, command, ours, theirs):
        keys = ALL_KEYS.intersection(command.words[1:3])
        earlier = [words for words in self.recent if keys.intersection(words)][-4:]
        transaction = [inner.words for inner in self.queued or []] if command.name == "EXEC" else ""
        self.differences.append(f"{command.words}{transaction}\n  Lockstep: {ours!r:.400}\n  Valkey:   {theirs!r:.400}\n  after {earlier}")

    def _reset(self):
        """Empties both servers, so that one difference does not cause others."""
        self.queued = None
        for server in self.servers:
            for name in ["DISCARD", "UNWATCH", "FLUSHALL"]:
                server(name)


@pytest.mark.parametrize(("shards", "count", "seed"), [(1, 50_000, 1), (4, 20_000, 2)], ids=["one_shard", "four_shards"])
@pytest.mark.parametrize("storage", [[], ["--on-disk"]], ids=["memory", "disk"])
def test_the_store_and_valkey_give_the_same_replies(shards, storage, count, seed, valkey, option, size):
    shards = option("shards", shards)
    generator = Generator(option("seed", seed))
    with Store(f"--exact-shards={shards}", *storage) as store:
        comparison = Comparison(store.connect(1), valkey, has_shards=shards > 1)
        for _ in range(size("commands", short=count // 10, long=count)):
            comparison.run(generator.command())
    assert not comparison.differences, "\n".join(comparison.differences)
