"""All nodes of a store on disk lose their power while clients write keys, records and a file."""

import contextlib
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka as kafka
import pytest

from harness.power import POWER_CUT_AIMS, forget_unsynced
from harness.processes import run
from harness.store import NODES, start_mount
from storage.disk_store import DiskStore, noise

# With pieces of this size, the streams and the files take a snapshot every few rounds, and the log allocates its segments.
PIECE = 200_000


def count_until_the_end(store, node):
    """Returns the last count with which a node has answered. Each count adds a key in the same update."""
    answered = 0
    script = "local count = redis.call('INCR', 'count'); redis.call('SET', count, ARGV[1]); return count"
    with contextlib.suppress(OSError), contextlib.closing(store.connect(node)) as call:
        while isinstance(reply := call("EVAL", script, 0, noise(0, random.choice([96, 5000]))), int):
            answered = reply
            if random.random() < 0.1:
                call("SAVE")
    return answered


def append_until_the_end(path, count):
    """Returns the number of pieces in a file whose writes were answered."""
    with contextlib.suppress(OSError), open(path, "ab", buffering=0) as file:
        while file.write(noise(count, PIECE)) == PIECE:
            count += 1
    return count


def produce_until_the_end(producer, count, has_ended):
    """Returns the number of records that were answered."""
    outcomes = []
    while not has_ended.is_set() and not any(outcomes):
        if len(producer) == 0:
            producer.produce("events", noise(count + len(outcomes), PIECE), on_delivery=lambda error, _: outcomes.append(error))
        producer.poll(0.05)
    producer.purge()
    return count + sum(error is None for error in outcomes)


def count_keys(store, node):
    with contextlib.closing(store.connect(node)) as call:
        count = call("INCRBY", "count", 0)
        assert call("DBSIZE") == call("EXISTS", "count", *range(1, count + 1)) == count + 1
    return count


def count_pieces(path, compared_from):
    with open(path, "a+b") as file:
        file.seek(compared_from * PIECE)
        while piece := file.read(PIECE):
            assert piece == noise(file.tell() // PIECE - 1, PIECE)
        return path.stat().st_size // PIECE


def count_records(store, compared_from):
    settings = {
        "bootstrap.servers": random.choice(store.brokers),
        "group.id": "check",
        "fetch.wait.max.ms": 10,
        "fetch.queue.backoff.ms": 10,
    }
    partition = kafka.TopicPartition("events", 0, compared_from)
    with contextlib.closing(kafka.Consumer(settings)) as consumer:
        _, end = consumer.get_watermark_offsets(partition, timeout=60)
        consumer.assign([partition])
        for number in range(compared_from, end):
            assert consumer.poll(60).value() == noise(number, PIECE)
    return end


@pytest.mark.root
@pytest.mark.isolated
def test_power_cuts_lose_no_key_no_record_and_no_byte_of_a_file(processes, tmp_path, size):
    store = DiskStore()
    processes.callback(store.folder.rmdir)
    processes.callback(lambda: store.kill(*store.processes))
    run("mkfs.ext4 -q", tmp_path / "image", "20G")
    file = tmp_path / "mount/pieces"
    file.parent.mkdir()
    rounds = size("rounds", short=10, long=100)
    answered_keys = answered_pieces = answered_records = pieces = records = 0
    for turn in range(rounds + 1):
        run("mount -o loop", tmp_path / "image", store.folder)
        store.start_all()
        store.processes["mount"] = start_mount(store, file.parent)
        producer = kafka.Producer({"bootstrap.servers": store.brokers[0], "retries": 0, "log_level": 0})
        # A producer's request for metadata creates the topic.
        producer.list_topics("events", timeout=60)
        # Each round compares the new bytes, and the last round compares all bytes.
        pieces = count_pieces(file, compared_from=pieces if turn < rounds else 0)
        records = count_records(store, compared_from=records if turn < rounds else 0)
        assert pieces >= answered_pieces and records >= answered_records
        for node in NODES:
            assert count_keys(store, node) >= answered_keys
            assert "a log is damaged, and is repaired" not in store.path(f"{node}.log").read_text(errors="replace")

        has_ended = threading.Event()
        with ThreadPoolExecutor(len(NODES) + 2) as pool:
            counting = [pool.submit(count_until_the_end, store, node) for node in NODES]
            appending = pool.submit(append_until_the_end, file, pieces)
            producing = pool.submit(produce_until_the_end, producer, records, has_ended)
            try:
                time.sleep(random.uniform(0.05, 0.8))
                forget_unsynced(store.path(0), POWER_CUT_AIMS[turn % len(POWER_CUT_AIMS)])
            finally:
                store.kill(*store.processes)
                has_ended.set()
        answered_keys = max(answered_keys, *(load.result() for load in counting))
        answered_pieces = appending.result()
        answered_records = producing.result()
        run("umount", store.folder, file.parent)
    print(f"{rounds} power cuts: {answered_keys} keys, {answered_records} records and {answered_pieces} pieces of a file")
    assert min(answered_keys, answered_pieces, answered_records) > 0
