"""Restores a store from a backup while two consumer groups and an idempotent producer keep running."""

import asyncio

import aiokafka
import confluent_kafka as confluent

from harness.store import KafkaStore
from harness.waiting import until


def write(producer, word, count):
    errors = []
    for number in range(count):
        producer.produce("topic", f"{word} {number}", on_delivery=lambda error, _: errors.append(error))
    producer.flush(90)
    assert errors == [None] * count


class Groups:
    """A consumer of confluent-kafka and a consumer of aiokafka, each in a group of its own.

    The consumer of aiokafka runs only during `read`. It commits by itself, also after its group has refused it.
    """

    def __init__(self, settings, runner):
        self.runner = runner
        self.confluent = confluent.Consumer(settings | {"group.id": "group", "auto.offset.reset": "earliest", "enable.auto.commit": False})
        self.confluent.subscribe(["topic"])
        self.aiokafka = runner.run(self._start_aiokafka(settings["bootstrap.servers"].split(",")))

    def read(self, word, count):
        """Waits until both groups have read the records that `write` has written with these arguments."""
        values = {f"{word} {number}".encode() for number in range(count)}
        self._read_with_confluent(set(values))
        self.runner.run(self._read_with_aiokafka(set(values)))

    def close(self):
        self.confluent.close()
        self.runner.run(self.aiokafka.stop())

    def _read_with_confluent(self, missing):
        def has_read_all():
            missing.difference_update(record.value() for record in self.confluent.consume(100, 0.2))
            return not missing

        until(has_read_all, lambda: f"the group reads {sorted(missing)}")
        self.confluent.commit(asynchronous=False)

    async def _start_aiokafka(self, brokers):
        consumer = aiokafka.AIOKafkaConsumer("topic", bootstrap_servers=brokers, group_id="asyncio", auto_offset_reset="earliest")
        await consumer.start()
        return consumer

    async def _read_with_aiokafka(self, missing):
        while missing:
            record = await asyncio.wait_for(self.aiokafka.getone(), 90)
            missing.discard(record.value)
        await self.aiokafka.commit()


def test_after_a_restore_the_producer_goes_on_and_the_groups_skip_no_record():
    with KafkaStore() as store, asyncio.Runner() as runner:
        settings = {"bootstrap.servers": ",".join(store.brokers), "log_level": 0}
        producer = confluent.Producer(settings | {"enable.idempotence": True})
        write(producer, "old", 10)
        groups = Groups(settings, runner)
        groups.read("old", 10)
        store.back_up("backup")
        write(producer, "lost", 50)
        groups.read("lost", 50)

        # The consumer fetches again only when new records have taken the offsets that it has passed.
        partitions = groups.confluent.assignment()
        groups.confluent.pause(partitions)
        store.restore("backup")
        store.start_all()
        write(producer, "new", 100)
        groups.confluent.resume(partitions)
        groups.read("new", 100)
        groups.close()
