"""Creates, writes and reads topics with confluent-kafka."""

import contextlib

import confluent_kafka as confluent
from confluent_kafka import admin

from harness.waiting import until


def settings(store, **further):
    """Returns settings of librdkafka. An underscore in a name stands for a dot."""
    common = {"bootstrap.servers": ",".join(store.brokers), "log_level": 0, "reconnect.backoff.max.ms": 200, "retry.backoff.max.ms": 200}
    return common | dotted(further)


def dotted(values):
    return {name.replace("_", "."): value for name, value in values.items()}


def create(store, name, partitions=1, **config):
    tools = admin.AdminClient(settings(store))
    tools.create_topics([admin.NewTopic(name, partitions, config={key: str(value) for key, value in dotted(config).items()})])[name].result(
        60
    )


def write(store, topic, pairs, **further):
    """Writes keys and values, and returns the names of the errors."""
    errors = set()
    producer = confluent.Producer(settings(store, enable_idempotence=True, **further))
    producer.list_topics(topic, 60)
    for key, value in pairs:
        try:
            producer.produce(topic, value, key, on_delivery=lambda error, _: error and errors.add(error.name()))
        except confluent.KafkaException as error:
            errors.add(error.args[0].name())
    assert producer.flush(90) == 0
    return errors


def read(store, topic, partitions=1, **further):
    """Returns the committed records, up to the end of each partition."""
    records = []
    ended = set()

    def has_read_all():
        for record in consumer.consume(10_000, 0.05):
            if not record.error():
                records.append(record)
            elif record.error().name() == "_PARTITION_EOF":
                ended.add(record.partition())
            else:
                raise confluent.KafkaException(record.error())
        return len(ended) == partitions

    own = {"group_id": "reader", "enable_auto_commit": False, "enable_partition_eof": True, "fetch_wait_max_ms": 50, "check_crcs": True}
    with contextlib.closing(confluent.Consumer(settings(store, **own | further))) as consumer:
        consumer.assign([confluent.TopicPartition(topic, index, confluent.OFFSET_BEGINNING) for index in range(partitions)])
        until(has_read_all, f"{topic} is read", interval=0)
    return records
