"""Measures transactions beside an idempotent producer, and the reading of a backlog beside a bare RocksDB reader.

The store has three nodes on this host. librdkafka's mock broker stores nothing, and so shows what the protocol and the client cost.
The figures are medians.
"""

import functools
import os
import socket
import statistics
import struct
import time

import confluent_kafka as confluent

from harness.store import KafkaStore
from streams.topics import settings, write
from support.programs import build_c, workplace
from support.report import Report, option_parser

ROUNDS = 5
FETCH_BYTES = 4_000_000
FETCHES = 50
# The most that Kafka's format adds to the value of a batch.
BATCH_OVERHEAD = 72


def produce(common, is_transactional, count, seconds):
    """Returns the records a second of a producer that waits after each `count` records."""
    producer = confluent.Producer(common | ({"transactional.id": "a"} if is_transactional else {"enable.idempotence": True}))
    producer.list_topics("records", 30)
    if is_transactional:
        producer.init_transactions(30)

    def step():
        if is_transactional:
            producer.begin_transaction()
        for _ in range(count):
            producer.produce("records", bytes(100), partition=0)
        assert not (producer.commit_transaction if is_transactional else producer.flush)(30)

    step()
    start = time.monotonic()
    steps = 0
    while time.monotonic() < start + seconds:
        step()
        steps += 1
    return count * steps / (time.monotonic() - start)


def ask_store(connection, topic, offset, size):
    """Sends a `Fetch` of version 4 for committed records, and returns the size of the response."""
    request = struct.pack(
        f">hhih iiiib ih{len(topic)}s iiqi", 1, 4, 0, 0, -1, 0, 1, size, 1, 1, len(topic), topic.encode(), 1, 0, offset, size
    )
    connection.sendall(struct.pack(">i", len(request)) + request)
    return int.from_bytes(connection.recv(4, socket.MSG_WAITALL))


def read_backlog(connection, ask):
    """Returns the megabytes a second. `ask` sends the request with a number, and returns the size of its response."""
    room = bytearray(2 * FETCH_BYTES)
    start = time.monotonic()
    for number in range(FETCHES):
        assert connection.recv_into(room, ask(number), socket.MSG_WAITALL) >= 0.99 * FETCH_BYTES
    return FETCHES * FETCH_BYTES / 1e6 / (time.monotonic() - start)


def compare_backlogs(store, batch_bytes, compare):
    topic = f"backlog-{batch_bytes}"
    fetched = FETCH_BYTES // batch_bytes
    records = ((None, os.urandom(batch_bytes - BATCH_OVERHEAD)) for _ in range(FETCHES * fetched))
    assert not write(store, topic, records, message_max_bytes=FETCH_BYTES, batch_num_messages=1, queue_buffering_max_messages=0)
    with workplace() as (folder, processes), socket.create_server(("127.0.0.1", 0)) as listener:
        to_store = processes.enter_context(socket.create_connection(("127.0.0.1", store.kafka_ports[0])))
        to_floor = processes.enter_context(socket.create_connection(listener.getsockname()))
        served = processes.enter_context(listener.accept()[0])
        served.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        floor = build_c("rocksdb_floor.c", libraries=["rocksdb"])
        processes.start([floor, folder, served.fileno(), batch_bytes, FETCHES * fetched, fetched], pass_fds=[served.fileno()])
        compare(
            f"backlog in batches of {batch_bytes:,}, MB/s",
            0.5,
            RocksDB=lambda: read_backlog(to_floor, lambda _: to_floor.send(b"?") * FETCH_BYTES),
            store=lambda: read_backlog(to_store, lambda number: ask_store(to_store, topic, number * fetched, FETCH_BYTES)),
        )


def main():
    options = option_parser("kafka", __doc__, seconds=1.0).parse_args()
    report = Report()

    def compare(name, goal, **sides):
        rounds = [[measure() for measure in sides.values()] for _ in range(ROUNDS)]
        for side, figures in zip(sides, zip(*rounds, strict=False), strict=False):
            report.add(f"{name}, {side}", statistics.median(figures))
        reference, measured = sides
        if goal:
            report.at_least(goal, f"{name}, {measured} / {reference}", f"{name}, {measured}", f"{name}, {reference}")

    with KafkaStore() as store:
        mock = {"test.mock.num.brokers": 1, "log_level": 0}
        for name, common, count, goal in [
            ("store", settings(store), 100, 0.7),
            ("mock", mock, 100, None),
            ("store", settings(store), 10_000, None),
        ]:
            rate = functools.partial(produce, common, count=count, seconds=options.seconds)
            compare(
                f"{name}, records a second, {count} at a time",
                goal,
                idempotent=functools.partial(rate, False),
                transactions=functools.partial(rate, True),
            )
        for batch_bytes in [1_000_000, 16_000, 2000]:
            compare_backlogs(store, batch_bytes, compare)
    report.finish(options.json)


if __name__ == "__main__":
    main()
