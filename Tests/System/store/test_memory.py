"""The peak memory of a store's nodes stays within their containers. These tests need a release build."""

import contextlib
import os
import re
import signal
import string
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import confluent_kafka as kafka
import pytest

from harness.store import NODES, KafkaStore, start_mount

MB = 10**6
CONTAINER = 400 * MB
VALUE = os.urandom(10_000)


class LimitedStore(KafkaStore):
    def settings(self, node):
        return super().settings(node) | {"LOCKSTEP_MEMORY_LIMIT_BYTES": str(CONTAINER * 4 // 5), "LOCKSTEP_LAG_LIMIT": "10s"}

    def peak(self):
        """Returns the most memory that any of the running nodes has had."""
        texts = [Path(f"/proc/{self.processes[node].pid}/status").read_text() for node in NODES]
        return max(int(re.search(r"VmHWM:\s*(\d+)", text)[1]) * 1024 for text in texts)


class OrderedStore(LimitedStore):
    """Its reads of several shards copy values, as do the reads of a node that lacks some replicas."""

    def settings(self, node):
        return super().settings(node) | {"LOCKSTEP_READS": "ordered"}


def pairs(megabyte):
    return [word for number in range(100) for word in (f"{megabyte}:{number}", VALUE)]


def fill(client, megabytes):
    assert {client("MSET", *pairs(megabyte)) for megabyte in range(megabytes)} == {"OK"}


@pytest.mark.parametrize("add, count, elements", [("RPUSH", "LLEN", 40_000), ("HSET", "HLEN", 20_000)])
def test_snapshots_and_a_restart_of_one_huge_value(add, count, elements):
    with LimitedStore() as store:
        client = store.connect(0)
        # With further keys, the last snapshot is a delta.
        client("MSET", *range(4000))
        for megabyte in range(200):
            client(add, "huge", *pairs(megabyte))
        for key in "ab":
            assert client("SET", key, 1) == client("SAVE") == "OK"
        assert store.peak() < CONTAINER
        store.kill(*NODES)
        store.start_all()
        assert store.connect(0)(count, "huge") == elements
        assert store.peak() < CONTAINER


def test_a_restart_with_many_lists_that_are_each_longer_than_a_chunk():
    with LimitedStore() as store:
        client = store.connect(0)
        for key in range(400):
            client("RPUSH", key, *[VALUE] * 50)
        client("SAVE")
        store.kill(0)
        store.start_all()
        assert store.peak() < CONTAINER


def test_a_value_whose_copies_do_not_fit_is_refused():
    with LimitedStore() as store:
        client = store.connect(0)
        fill(client, 190)
        assert client("SET", "large", VALUE * 3500).startswith("OOM")
        assert store.peak() < CONTAINER


@pytest.mark.parametrize("command", ["EVAL", "EVAL_RO"])
def test_a_script_whose_memory_does_not_fit_is_stopped(command):
    with LimitedStore() as store:
        client = store.connect(0)
        fill(client, 190)
        script = "local all = {} for n = 1, ARGV[1] do all[n] = redis.call('GET', '0:0') .. n end return #all"
        assert "MiB of memory" in client(command, script, 0, 22_000)
        assert client(command, script, 0, 500) == 500
        assert store.peak() < CONTAINER


def test_a_node_that_returns_after_an_exclusion():
    with LimitedStore() as store:
        client = store.connect(0)
        fill(client, 200)
        os.kill(store.processes[2].pid, signal.SIGSTOP)
        fill(client, 90)
        os.kill(store.processes[2].pid, signal.SIGCONT)
        store.start_all()
        assert store.peak() < CONTAINER


@pytest.mark.parametrize("shards", [1, 4])
@pytest.mark.parametrize("kind", [LimitedStore, OrderedStore])
def test_many_large_reads_take_turns_and_a_reply_that_cannot_fit_is_refused(kind, shards):
    with kind(f"--exact-shards={shards}") as store, ThreadPoolExecutor(30) as pool:
        client = store.connect(0)
        fill(client, 190)
        for _ in range(20):
            client("RPUSH", "list", *[VALUE] * 100)
        deaf = store.connect(0)
        deaf.send(*[["LRANGE", "list", 0, -1]] * 20)
        assert all(pool.map(lambda _: store.connect(0)("LRANGE", "list", 0, -1) == [VALUE] * 2000, range(30)))
        keys = [key for megabyte in range(190) for key in pairs(megabyte)[::2]]
        assert "in parts" in client("MGET", *keys)
        assert store.peak() < CONTAINER


def test_a_command_that_would_copy_too_much_between_shards_is_refused():
    with OrderedStore("--exact-shards=4") as store:
        client = store.connect(0)
        for number in range(100):
            client("SADD", "b", *[b"%d:%d" % (number, part) + VALUE for part in range(100)])
        for command in (["RENAME", "b", "a"], ["SINTER", "b", "a"], ["EVAL", "return 1", 2, "b", "a"]):
            assert "hash tag" in client(*command)
        assert client("SCARD", "b") == 10_000
        assert store.peak() < CONTAINER


def test_a_read_that_waits_for_its_turn_to_copy_writes_nothing():
    with OrderedStore("--exact-shards=4") as store:
        client = store.connect(0)
        for key in "ab":
            client("SADD", key, *range(10_000))

        def written():
            return int(re.search(r"^write_bytes: (\d+)", Path(f"/proc/{store.processes[0].pid}/io").read_text(), re.MULTILINE)[1])

        before = written()
        assert {client("SINTERCARD", 2, "a", "b") for _ in range(100)} == {10_000}
        # An update would write a block of 4 KiB.
        assert written() - before < 100 * 4096


def test_many_copies_between_shards_take_turns():
    with LimitedStore("--exact-shards=4") as store, ThreadPoolExecutor(60) as pool:
        client = store.connect(0)
        for number in range(60):
            client("RPUSH", f"from{number}", *[VALUE] * 300)
        assert set(pool.map(lambda number: store.connect(number % 3)("RENAME", f"from{number}", f"to{number}"), range(60))) == {"OK"}
        assert store.peak() < CONTAINER


def test_many_consumers_of_large_records():
    record = VALUE * 800
    with LimitedStore() as store, ThreadPoolExecutor(40) as pool:
        fill(store.connect(0), 190)
        settings = {"bootstrap.servers": store.brokers[0], "message.max.bytes": 2 * len(record)}
        producer = kafka.Producer(settings)
        producer.produce("large", record, partition=0)
        assert producer.flush(30) == 0

        def consume(_):
            with contextlib.closing(kafka.Consumer(settings | {"group.id": "g", "enable.auto.commit": False})) as consumer:
                consumer.assign([kafka.TopicPartition("large", 0, 0)])
                return consumer.poll(60).value() == record

        assert all(pool.map(consume, range(40)))
        assert store.peak() < CONTAINER


@pytest.mark.root
@pytest.mark.isolated
def test_many_readers_of_files(tmp_path):
    mounts = [tmp_path / str(number) for number in range(24)]
    content = VALUE * 500
    with LimitedStore() as store, ThreadPoolExecutor(240) as pool:
        for mount in mounts:
            mount.mkdir()
            store.processes[mount] = start_mount(store, mount)
        for name in string.digits:
            (mounts[0] / name).write_bytes(content)
        fill(store.connect(0), 130)
        assert all(pool.map(lambda file: file.read_bytes() == content, [mount / name for name in string.digits for mount in mounts]))
        assert store.peak() < CONTAINER


@pytest.mark.root
@pytest.mark.isolated
def test_the_past_of_the_files_needs_no_second_copy_in_memory(tmp_path):
    present, past = tmp_path / "present", tmp_path / "past"
    present.mkdir()
    past.mkdir()
    with LimitedStore() as store:
        store.processes["present"] = start_mount(store, present)
        for name in range(17):
            (present / str(name)).write_bytes(VALUE * 1000)
        store.processes["past"] = start_mount(store, past, "--at", f"@{int(time.time()) + 1}")
        assert (past / "16").read_bytes() == VALUE * 1000
        assert store.connect(0)("SET", "a", 1) == "OK"
        assert store.peak() < CONTAINER
