#!/usr/bin/env python3
"""Runs idempotent producers and a group of three consumers while nodes are killed and stopped, and checks the stream and the group.

usage: faults.py [--seconds N] [--seed N]

There is one producer and one consumer of each of confluent-kafka, kafka-python and aiokafka. Each is given the address of one node only.
"""

import argparse
import asyncio
import collections
import contextlib
import itertools
import logging
import random
import signal
import sys
import threading
import time
import traceback

import aiokafka
import confluent_kafka as confluent
import kafka
from brokers import Brokers, until

TOPIC, PARTITIONS = "orders", 6
producing, consuming = threading.Event(), threading.Event()
# The value of each place, as its producer was told, and as any member of the group has read it.
acknowledged, consumed, faults = {}, {}, []
counts = collections.Counter()


def values(name):
    for number in itertools.takewhile(lambda _: producing.is_set(), itertools.count()):
        yield number % PARTITIONS, b"%s %d" % (name, number)


def note(table, name, partition, offset, value):
    counts[name] += 1
    if table.setdefault((partition, offset), value) != value:
        faults.append(f"{name}: offset {offset} of partition {partition} has had two values")


def confluent_producer(address):
    def delivered(error, message):
        if error:
            faults.append(f"confluent-kafka: {error}")
        else:
            note(acknowledged, "confluent-kafka wrote", message.partition(), message.offset(), message.value())

    producer = confluent.Producer({"bootstrap.servers": address, "enable.idempotence": True, "log_level": 0})
    for partition, value in values(b"confluent"):
        producer.produce(TOPIC, value, partition=partition, on_delivery=delivered)
        producer.poll(0)
        time.sleep(0.002)
    producer.flush()


def python_producer(address):
    producer = kafka.KafkaProducer(bootstrap_servers=address)
    for partition, value in values(b"python"):
        sent = producer.send(TOPIC, value, partition=partition).add_errback(lambda error: faults.append(f"kafka-python: {error!r}"))
        sent.add_callback(lambda value, place: note(acknowledged, "kafka-python wrote", place.partition, place.offset, value), value)
        time.sleep(0.004)
    producer.flush()


async def async_producer(address):
    async with aiokafka.AIOKafkaProducer(bootstrap_servers=address, enable_idempotence=True) as producer:
        for partition, value in values(b"async"):
            place = await producer.send_and_wait(TOPIC, value, partition=partition)
            note(acknowledged, "aiokafka wrote", place.partition, place.offset, value)
            await asyncio.sleep(0.004)


def confluent_consumer(address):
    consumer = confluent.Consumer({"bootstrap.servers": address, "group.id": "billing", "auto.offset.reset": "earliest", "log_level": 0})
    consumer.subscribe([TOPIC])
    while consuming.is_set():
        if (message := consumer.poll(0.2)) and not message.error():
            note(consumed, "confluent-kafka read", message.partition(), message.offset(), message.value())
    consumer.close()


def python_consumer(address):
    consumer = kafka.KafkaConsumer(TOPIC, bootstrap_servers=address, group_id="billing", auto_offset_reset="earliest")
    while consuming.is_set():
        # See findings/kafka-python-poll-raises-at-a-dead-broker.sh.
        with contextlib.suppress(kafka.errors.KafkaConnectionError):
            for message in itertools.chain(*consumer.poll(200).values()):
                note(consumed, "kafka-python read", message.partition, message.offset, message.value)


async def async_consumer(address):
    async with aiokafka.AIOKafkaConsumer(TOPIC, bootstrap_servers=address, group_id="billing", auto_offset_reset="earliest") as consumer:
        while consuming.is_set():
            for message in itertools.chain(*(await consumer.getmany(timeout_ms=200)).values()):
                note(consumed, "aiokafka read", message.partition, message.offset, message.value)


def start(client, address):
    def run():
        try:
            if coroutine := client(address):
                asyncio.run(coroutine)
        except Exception:
            faults.append(f"{client.__name__} has ended: {traceback.format_exc()}")

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def disturb(store, draw):
    """Causes one fault, ends it, and returns its name."""
    node, fault = draw.randrange(3), draw.choice(["kill", "kill", "kill", "stop", "kill two", "kill all"])
    store.kill(*{"kill": [node], "kill two": [node, (node + 1) % 3], "kill all": [0, 1, 2]}.get(fault, []))
    for number in signal.SIGSTOP, signal.SIGCONT:
        if fault == "stop":
            store.processes[node].send_signal(number)
        time.sleep(draw.uniform(0.05, 1.5) if number == signal.SIGSTOP else 0)
    store.start_all()
    return fault


def stored(address):
    """Returns the value of each place in the stream."""
    reader, table = confluent.Consumer({"bootstrap.servers": address, "group.id": "check"}), {}
    partitions = [confluent.TopicPartition(TOPIC, index, 0) for index in range(PARTITIONS)]
    total = sum(reader.get_watermark_offsets(partition, 30)[1] for partition in partitions)
    reader.assign(partitions)
    until(lambda: table.update({(m.partition(), m.offset()): m.value() for m in reader.consume(10_000, 0.2)}) or len(table) == total, "all is read")
    reader.close()
    return table


def main(options):
    logging.disable()
    draw, caused = random.Random(options.seed), collections.Counter()
    with Brokers("--kafka-partitions", str(PARTITIONS)) as store:
        producing.set()
        consuming.set()
        producers = list(map(start, [confluent_producer, python_producer, async_producer], store.addresses))
        until(lambda: len(counts) == 3 or faults, "all producers write")
        consumers = list(map(start, [python_consumer, async_consumer, confluent_consumer], store.addresses))
        until(lambda: len(counts) == 6 or faults, "all consumers read")
        end = time.monotonic() + options.seconds
        while time.monotonic() < end:
            time.sleep(draw.uniform(0.5, 3))
            caused[disturb(store, draw)] += 1
        producing.clear()
        until(lambda: not any(thread.is_alive() for thread in producers), "the producers end")
        store.kill(0, 1, 2)
        store.start_all()
        stream = stored(store.addresses[0])
        until(lambda: len(consumed) >= len(stream) or faults, "the group reads every record")
        consuming.clear()
        until(lambda: not any(thread.is_alive() for thread in consumers), "the consumers end")
        faults.extend(f"the {name} records differ from the stream" for name, table in [("acknowledged", acknowledged), ("consumed", consumed)] if table != stream)
        expected = {}
        for (partition, _), value in sorted(stream.items()):
            name, number = value.split()
            if int(number) != expected.get((partition, name), partition):
                faults.append(f"{value} is out of order in partition {partition}")
            expected[partition, name] = int(number) + PARTITIONS
        print(f"{len(stream)} records; {dict(counts)}; {dict(caused)}")
        if faults:
            sys.exit("\n".join(faults[:20]))


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    for name, default in ("seconds", 60), ("seed", 1):
        parser.add_argument(f"--{name}", type=int, default=default)
    main(parser.parse_args())
