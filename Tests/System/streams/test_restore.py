"""Restores a store from a backup while two consumer groups and an idempotent producer keep running."""

import asyncio
import shutil
import subprocess

import aiokafka
import confluent_kafka as kafka
from brokers import Brokers, until
from harness import LOCKSTEP


def lockstep(line):
    subprocess.run([LOCKSTEP, *line.split()], check=True, capture_output=True)


def write(text, count):
    errors = []
    for number in range(count):
        producer.produce("topic", f"{text} {number}", on_delivery=lambda error, _: errors.append(error))
    producer.flush(90)
    assert errors == [None] * count, errors


def read(text, count):
    missing = {f"{text} {number}".encode() for number in range(count)}
    asyncio_missing = set(missing)
    until(lambda: missing.difference_update(record.value() for record in consumer.consume(100, 0.2)) or not missing, f"all {text} records are read")
    consumer.commit(asynchronous=False)
    while asyncio_missing:
        asyncio_missing.discard(runner.run(asyncio.wait_for(asyncio_consumer.getone(), 90)).value)
    runner.run(asyncio_consumer.commit())


async def start_asyncio_consumer():
    """This consumer runs only during `read`. It commits by itself, also after its group has refused it."""
    consumer = aiokafka.AIOKafkaConsumer("topic", bootstrap_servers=store.addresses, group_id="asyncio", auto_offset_reset="earliest")
    await consumer.start()
    return consumer


with Brokers() as store, asyncio.Runner() as runner:
    settings = {"bootstrap.servers": ",".join(store.addresses), "log_level": 0}
    producer = kafka.Producer(settings | {"enable.idempotence": True})
    consumer = kafka.Consumer(settings | {"group.id": "group", "auto.offset.reset": "earliest", "enable.auto.commit": False})
    write("old", 10)
    consumer.subscribe(["topic"])
    asyncio_consumer = runner.run(start_asyncio_consumer())
    read("old", 10)
    lockstep(f"log backup {store.folder}/0 --to {store.folder}/backup")
    write("lost", 50)
    read("lost", 50)
    # The consumer fetches again only when new records have taken the offsets that it has passed.
    consumer.pause(partitions := consumer.assignment())
    store.kill(0, 1, 2)
    for node in range(3):
        shutil.rmtree(f"{store.folder}/{node}")
    lockstep(f"log restore {store.folder}/backup --to {store.folder}/0 --cluster {store.cluster} --name node-0")
    for node in 1, 2:
        lockstep(f"log prepare {store.folder}/0 --name node-{node} --to {store.folder}/{node}")
    store.start_all()
    write("new", 100)
    consumer.resume(partitions)
    read("new", 100)
    consumer.close()
    runner.run(asyncio_consumer.stop())
print("The producer has gone on after the restore, and the groups have skipped no record.")
