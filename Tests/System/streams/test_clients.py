#!/usr/bin/env python3
"""Uses the Kafka port with confluent-kafka, kafka-python, aiokafka and kcat, with their default settings."""

import asyncio
import itertools
import subprocess

import aiokafka
import confluent_kafka as confluent
import kafka
from brokers import Brokers
from confluent_kafka import admin

VALUES = [b"value %d " % number * 20 for number in range(100)]


def error_of(call):
    try:
        call()
    except confluent.KafkaException as error:
        return error.args[0].name()


def result(futures):
    return next(iter(futures.values())).result(30)


def with_confluent(settings):
    tools, producer = admin.AdminClient(settings), confluent.Producer(settings)
    result(tools.create_topics([admin.NewTopic("orders", 3, config={"retention.ms": "60000000"})]))
    assert error_of(lambda: result(tools.create_topics([admin.NewTopic("orders", 3)]))) == "TOPIC_ALREADY_EXISTS"
    for number, value in enumerate(VALUES):
        producer.produce("orders", value, headers={"a": "b"}, partition=1, timestamp=1000 + number)
    assert producer.flush(30) == 0
    consumer = confluent.Consumer(settings | {"group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    messages = consumer.consume(100, 30)
    assert [(each.offset(), each.value(), each.headers()) for each in messages] == [(*pair, [("a", b"b")]) for pair in enumerate(VALUES)]
    assert consumer.offsets_for_times([confluent.TopicPartition("orders", 1, 1042)], 30)[0].offset == 42
    assert [group.group_id for group in tools.list_consumer_groups().result(30).valid] == ["billing"]
    assert len(result(tools.describe_consumer_groups(["billing"])).members[0].assignment.topic_partitions) == 3
    consumer.close()
    [position] = result(tools.list_consumer_group_offsets([confluent.ConsumerGroupTopicPartitions("billing")])).topic_partitions
    assert position.offset == 100
    assert result(tools.delete_records([confluent.TopicPartition("orders", 1, 10)])).low_watermark == 10
    change = admin.ConfigEntry("retention.bytes", "5000", incremental_operation=admin.AlterConfigOpType.SET)
    result(tools.incremental_alter_configs([admin.ConfigResource("topic", "orders", incremental_configs=[change])]))
    described = result(tools.describe_configs([admin.ConfigResource("topic", "orders")]))
    assert [described[name].value for name in ("retention.ms", "retention.bytes")] == ["60000000", "5000"]
    result(tools.delete_consumer_groups(["billing"]))
    result(tools.delete_topics(["orders"]))
    assert "orders" not in tools.list_topics(timeout=30).topics
    transactional = confluent.Producer(settings | {"transactional.id": "a", "log_level": 0})
    assert error_of(lambda: transactional.init_transactions(30)) == "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"


def with_codecs(address):
    for codec in "gzip", "snappy", "lz4", "zstd":
        producer = confluent.Producer({"bootstrap.servers": address, "compression.type": codec, "linger.ms": 1000})
        for value in VALUES:
            producer.produce(codec, value)
        assert producer.flush(30) == 0
        kcat(address, "-P", "-t", codec, "-z", codec, input=b"\n".join(VALUES))
        assert kcat(address, "-C", "-t", codec, "-e").splitlines() == 2 * VALUES


def kcat(address, *arguments, input=b""):
    return subprocess.run(["kcat", "-q", "-b", address, *arguments], input=input, stdout=subprocess.PIPE, check=True, timeout=60).stdout


def with_kafka_python(settings):
    tools, producer = kafka.KafkaAdminClient(**settings), kafka.KafkaProducer(**settings)
    tools.create_topics([kafka.admin.NewTopic("plain", 2, 3)])
    assert [future.get(30).offset for future in [producer.send("plain", value, key=b"a") for value in VALUES]] == list(range(100))
    consumer = kafka.KafkaConsumer("plain", group_id="plain", auto_offset_reset="earliest", consumer_timeout_ms=30_000, **settings)
    assert [message.value for message in itertools.islice(consumer, 100)] == VALUES
    consumer.close()
    assert "plain" in tools.list_topics()
    tools.delete_topics(["plain"])
    producer.close()
    tools.close()


async def with_aiokafka(settings):
    async with aiokafka.AIOKafkaProducer(**settings) as producer:
        await asyncio.gather(*[await producer.send("async", value) for value in VALUES])
    async with aiokafka.AIOKafkaConsumer("async", group_id="async", auto_offset_reset="earliest", **settings) as consumer:
        assert [(await asyncio.wait_for(consumer.getone(), 30)).value for _ in VALUES] == VALUES


for password in None, "secret":
    with Brokers(password=password) as store:
        address = store.addresses[0]
        login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "default", "sasl.password": password}
        settings = {"bootstrap.servers": address} | (login if password else {})
        with_confluent(settings)
        keywords = {name.replace("sasl.user", "sasl.plain.user").replace("sasl.pass", "sasl.plain.pass").replace(".", "_"): value
                    for name, value in settings.items()}
        with_kafka_python(keywords)
        asyncio.run(with_aiokafka(keywords))
        options = [f"-X{name}={value}" for name, value in login.items() if password]
        assert kcat(address, *options, "-G", "cat", "-Xauto.offset.reset=earliest", "-c", "100", "async").splitlines() == VALUES
        if not password:
            with_codecs(address)
    print(f"All four clients work {'with' if password else 'without'} a password.")
