"""Measures transactions beside an idempotent producer, and the reading of a backlog beside a bare RocksDB reader.

The store has three nodes on this host. The floor of transactions is librdkafka's own mock broker, which stores nothing. The figures are medians.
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
# The batches of rocksdb_floor.c, and those of one response.
BATCHES = 300
BATCH_BYTES = 10**6
FETCHED_BATCHES = 4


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
        (producer.commit_transaction if is_transactional else producer.flush)(30)

    step()
    start = time.monotonic()
    steps = 0
    while time.monotonic() < start + seconds:
        step()
        steps += 1
    return count * steps / (time.monotonic() - start)


def ask_store(connection, offset):
    """Sends a `Fetch` of version 4 for committed records, and returns the size of the response."""
    request = struct.pack(">hhih iiiib ih7s iiqi", 1, 4, 0, 0, -1, 0, 1, 4 << 20, 1, 1, 7, b"backlog", 1, 0, offset, 4 << 20)
    connection.sendall(struct.pack(">i", len(request)) + request)
    return int.from_bytes(connection.recv(4, socket.MSG_WAITALL))


def ask_floor(connection, _):
    connection.sendall(b"?")
    return FETCHED_BATCHES * BATCH_BYTES


def read_backlog(connection, ask):
    """Returns the megabytes a second."""
    room = bytearray(8 << 20)
    start = time.monotonic()
    for offset in range(0, BATCHES, FETCHED_BATCHES):
        assert connection.recv_into(room, ask(connection, offset), socket.MSG_WAITALL) >= FETCHED_BATCHES * BATCH_BYTES
    return BATCHES / (time.monotonic() - start)


def main():
    options = option_parser("kafka", __doc__, seconds=1.0).parse_args()
    report = Report()

    def compare(name, goal, **sides):
        rounds = [[measure() for measure in sides.values()] for _ in range(ROUNDS)]
        for side, figures in zip(sides, zip(*rounds)):
            report.add(f"{name}, {side}", statistics.median(figures))
        report.at_least(goal, f"{name}, {' / '.join(sides)}", *(f"{name}, {side}" for side in sides))

    with KafkaStore() as store, workplace() as (folder, processes), socket.create_server(("127.0.0.1", 0)) as listener:
        mock = {"test.mock.num.brokers": 1, "log_level": 0}
        for name, common, count in [("store", settings(store), 100), ("mock", mock, 100), ("store", settings(store), 10_000)]:
            rate = functools.partial(produce, common, count=count, seconds=options.seconds)
            compare(f"{name}, records a second, {count} at a time", 0.7, transactions=lambda: rate(True), idempotent=lambda: rate(False))

        assert not write(store, "backlog", ((None, os.urandom(BATCH_BYTES)) for _ in range(BATCHES)), message_max_bytes=2 * BATCH_BYTES, batch_num_messages=1)
        to_store = socket.create_connection(("127.0.0.1", store.kafka_ports[0]))
        to_floor = socket.create_connection(listener.getsockname())
        served = listener.accept()[0]
        served.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        processes.start([build_c("rocksdb_floor.c", libraries=["rocksdb"]), folder, served.fileno()], pass_fds=[served.fileno()])
        read_backlog(to_floor, ask_floor)
        compare("backlog, MB/s", 0.5, store=lambda: read_backlog(to_store, ask_store), RocksDB=lambda: read_backlog(to_floor, ask_floor))
    report.finish(options.json)


if __name__ == "__main__":
    main()
