"""Commands of a store on disk read no more rows than they need."""

import collections

import pytest

from harness.waiting import until
from storage.disk_store import DiskStore

KEYS = 60_000
SCANNED = "storage_scanned_rows_total"


@pytest.fixture
def store():
    with DiskStore() as store:
        yield store


def add_keys(call, prefix, *options, count=KEYS):
    for start in range(0, count, 1000):
        commands = [["SET", f"{prefix}{number}", 1, *options] for number in range(start, min(start + 1000, count))]
        call.send(*commands)
        assert {call.read() for _ in commands} == {"OK"}
    assert call("SAVE") == "OK"


def test_randomkey_does_not_walk_through_the_keys_of_a_hash_tag(store):
    call = store.connect(0)
    add_keys(call, "{tag}")
    assert len({call("RANDOMKEY") for _ in range(100)}) > 90
    assert 100 <= store.metric(SCANNED) < 10_000


def test_randomkey_is_fair_to_the_keys_of_a_hash_tag(store):
    call = store.connect(0)
    add_keys(call, "{tag}", count=100)
    draws = collections.Counter(call("RANDOMKEY") for _ in range(10_000))
    assert len(draws) == 100 and min(draws.values()) > 30 and max(draws.values()) < 200


def test_a_sweep_reads_each_deadline_of_a_hash_tag_a_few_times_at_most(store):
    call = store.connect(0)
    add_keys(call, "{tag}", "EX", 9000)
    add_keys(call, "{tag}brief", "PX", 100, count=200)
    before = store.metric(SCANNED)
    until(lambda: call("DBSIZE") == KEYS, "the expired keys are gone")
    assert store.metric(SCANNED) - before < 4 * KEYS


@pytest.fixture
def two_databases(store):
    """A connection that has selected the second of two databases, in which all keys have deadlines."""
    call = store.connect(0)
    for database in [0, 1]:
        call("SELECT", database)
        add_keys(call, "key", "EX", 9000)
    return call


def test_flushall_of_two_databases_reads_no_deadline(store, two_databases):
    before = store.metric(SCANNED)
    assert two_databases("FLUSHALL") == "OK"
    # The sweeps go on meanwhile.
    assert store.metric(SCANNED) - before < KEYS


def test_flushdb_removes_its_deadlines_in_many_updates_and_keeps_those_of_new_keys(store, two_databases):
    call = two_databases
    updates, entries = store.metric("updates_total"), store.metric("entries")
    assert call("FLUSHDB") == "OK" and call("DBSIZE") == 0
    add_keys(call, "key", "EX", 9000, count=10)
    until(
        lambda: store.last_metric("entries") == entries - 2 * (KEYS - 10),
        "the keys and their deadlines are gone",
        seconds=120,
        interval=0.5,
    )
    assert store.metric("updates_total") - updates > 40


def test_flushes_read_no_values_and_share_their_walks_over_the_deadlines(store):
    call = store.connect(0)
    add_keys(call, "key", "EX", 9000, count=5000)
    call("SELECT", 1)
    add_keys(call, "key", "EX", 9000, count=1000)
    updates, entries, misses = map(store.metric, ["updates_total", "entries", "storage_row_cache_misses_total"])
    commands = [["MULTI"], *[["SET", "key", 1], ["FLUSHDB"]] * 50, ["EXEC"]]
    call.send(*commands)
    assert [call.read() for _ in commands][-1] == ["OK"] * 100
    until(lambda: store.last_metric("entries") == entries - 2000, "the keys and their deadlines are gone")
    assert store.metric("updates_total") - updates < 50
    # Each removed deadline is looked up once.
    assert store.metric("storage_row_cache_misses_total") - misses < 1100


def test_a_hot_container_or_bitmap_is_read_from_disk_once(store):
    call = store.connect(0)
    call("HSET", "hot", *(word for field in range(300) for word in (field, "x" * 100)))
    call("SET", "bitmap", bytes(10**6))
    call("SAVE")
    for field in range(300):
        assert call("GETBIT", "bitmap", field) == 0
        assert call("HGET", "hot", field) == b"x" * 100
    assert 1 <= store.metric("storage_row_cache_misses_total") < 5


def test_a_container_that_stays_in_memory_counts_as_one_entry(store):
    call = store.connect(0)
    call("SADD", "large", 0)
    before = store.metric("entries")
    call("SADD", "large", *range(5000))
    assert store.metric("entries") == before
