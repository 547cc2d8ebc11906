"""Runs idempotent producers and a group of three consumers while nodes are killed and stopped, and checks the stream and the group.

There is one producer and one consumer of each of confluent-kafka, kafka-python and aiokafka. Each is given the address of one node only.
"""

import asyncio
import collections
import contextlib
import itertools
import logging
import random
import threading
import time
import traceback

import aiokafka
import confluent_kafka as confluent
import kafka
import pytest

from harness.store import NODES, KafkaStore, victims_of
from harness.waiting import until

TOPIC = "orders"
PARTITIONS = 6


class Records:
    """The records that the clients have seen. A place is a partition and an offset."""

    def __init__(self):
        self.is_producing = True
        self.is_consuming = True
        # The value at each place, as its producer was told.
        self.acknowledged = {}
        # The value at each place, as any member of the group has read it.
        self.consumed = {}
        self.counts = collections.Counter()
        self.errors = []

    def to_produce(self, name):
        """Yields the partition and the value of each record of one producer."""
        for number in itertools.count():
            if not self.is_producing:
                return
            yield number % PARTITIONS, b"%s %d" % (name, number)

    def wrote(self, client, partition, offset, value):
        self._note(self.acknowledged, f"{client} wrote", (partition, offset), value)

    def read(self, client, partition, offset, value):
        self._note(self.consumed, f"{client} read", (partition, offset), value)

    def _note(self, values, title, place, value):
        self.counts[title] += 1
        if values.setdefault(place, value) != value:
            self.errors.append(f"{title}: the place {place} has had two values")


def confluent_producer(address, records):
    def delivered(error, message):
        if error:
            records.errors.append(f"confluent-kafka: {error}")
        else:
            records.wrote("confluent-kafka", message.partition(), message.offset(), message.value())

    producer = confluent.Producer({"bootstrap.servers": address, "enable.idempotence": True, "log_level": 0})
    for partition, value in records.to_produce(b"confluent"):
        producer.produce(TOPIC, value, partition=partition, on_delivery=delivered)
        producer.poll(0)
        time.sleep(0.002)
    producer.flush()


def python_producer(address, records):
    producer = kafka.KafkaProducer(bootstrap_servers=address)
    for partition, value in records.to_produce(b"python"):
        sent = producer.send(TOPIC, value, partition=partition)
        sent.add_errback(lambda error: records.errors.append(f"kafka-python: {error!r}"))
        sent.add_callback(lambda value, place: records.wrote("kafka-python", place.partition, place.offset, value), value)
        time.sleep(0.004)
    producer.flush()
    producer.close()


async def async_producer(address, records):
    async with aiokafka.AIOKafkaProducer(bootstrap_servers=address, enable_idempotence=True) as producer:
        for partition, value in records.to_produce(b"async"):
            place = await producer.send_and_wait(TOPIC, value, partition=partition)
            records.wrote("aiokafka", place.partition, place.offset, value)
            await asyncio.sleep(0.004)


def confluent_consumer(address, records):
    consumer = confluent.Consumer({"bootstrap.servers": address, "group.id": "billing", "auto.offset.reset": "earliest", "log_level": 0})
    consumer.subscribe([TOPIC])
    while records.is_consuming:
        if (message := consumer.poll(0.2)) and not message.error():
            records.read("confluent-kafka", message.partition(), message.offset(), message.value())
    consumer.close()


def python_consumer(address, records):
    consumer = kafka.KafkaConsumer(TOPIC, bootstrap_servers=address, group_id="billing", auto_offset_reset="earliest")
    while records.is_consuming:
        # See findings/kafka-python-poll-raises-at-a-dead-broker.sh.
        with contextlib.suppress(kafka.errors.KafkaConnectionError):
            for message in itertools.chain(*consumer.poll(200).values()):
                records.read("kafka-python", message.partition, message.offset, message.value)
    consumer.close()


async def async_consumer(address, records):
    async with aiokafka.AIOKafkaConsumer(TOPIC, bootstrap_servers=address, group_id="billing", auto_offset_reset="earliest") as consumer:
        while records.is_consuming:
            for message in itertools.chain(*(await consumer.getmany(timeout_ms=200)).values()):
                records.read("aiokafka", message.partition, message.offset, message.value)


def start(client, address, records):
    def run():
        try:
            if coroutine := client(address, records):
                asyncio.run(coroutine)
        except Exception:
            records.errors.append(f"{client.__name__} has ended: {traceback.format_exc()}")

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def disturb(store, draw):
    """Causes one fault, ends it, and returns its name."""
    node = draw.choice(NODES)
    fault = draw.choice(["kill", "kill", "kill", "stop", "kill two", "kill all"])
    store.kill(*victims_of(fault, node))
    with store.processes[node].stopped() if fault == "stop" else contextlib.nullcontext():
        time.sleep(draw.uniform(0.05, 1.5))
    store.start_all()
    return fault


def stored(address):
    """Returns the value at each place of the stream."""
    reader = confluent.Consumer({"bootstrap.servers": address, "group.id": "check"})
    partitions = [confluent.TopicPartition(TOPIC, index, 0) for index in range(PARTITIONS)]
    total = sum(reader.get_watermark_offsets(partition, 30)[1] for partition in partitions)
    reader.assign(partitions)
    values = {}

    def has_read_all():
        for message in reader.consume(10_000, 0.2):
            values[message.partition(), message.offset()] = message.value()
        return len(values) == total

    until(has_read_all, "the whole stream is read")
    reader.close()
    return values


def check_order(stream):
    """Each partition must have the numbers of each producer in order, without a gap."""
    next_numbers = {}
    for (partition, _), value in sorted(stream.items()):
        producer, number = value.split()
        assert int(number) == next_numbers.get((partition, producer), partition), f"{value} is out of order in partition {partition}."
        next_numbers[partition, producer] = int(number) + PARTITIONS


@pytest.fixture
def records():
    # The clients would log each lost connection.
    logging.disable()
    records = Records()
    yield records
    records.is_producing = False
    records.is_consuming = False
    logging.disable(logging.NOTSET)


def test_each_record_is_stored_once_and_consumed_although_nodes_fail(records, option, size):
    def start_at_each_node(*clients):
        return [start(client, address, records) for client, address in zip(clients, store.brokers, strict=True)]

    draw = random.Random(option("seed", 1))
    with KafkaStore(f"--kafka-partitions={PARTITIONS}") as store:
        producers = start_at_each_node(confluent_producer, python_producer, async_producer)
        until(lambda: len(records.counts) == 3 or records.errors, "all producers write")
        consumers = start_at_each_node(python_consumer, async_consumer, confluent_consumer)
        until(lambda: len(records.counts) == 6 or records.errors, "all consumers read")

        caused = collections.Counter()
        deadline = time.monotonic() + size("seconds", short=15, long=60)
        while time.monotonic() < deadline:
            time.sleep(draw.uniform(0.5, 3))
            caused[disturb(store, draw)] += 1
        records.is_producing = False
        until(lambda: not any(thread.is_alive() for thread in producers), "the producers end")

        store.kill(*NODES)
        store.start_all()
        stream = stored(store.brokers[0])
        until(lambda: len(records.consumed) >= len(stream) or records.errors, "the group reads every record")
        records.is_consuming = False
        until(lambda: not any(thread.is_alive() for thread in consumers), "the consumers end")

        print(f"{len(stream)} records; {dict(records.counts)}; {dict(caused)}")
        assert not records.errors, "\n".join(records.errors[:20])
        assert records.acknowledged == stream
        assert records.consumed == stream
        check_order(stream)
