"""Uses the Kafka port with confluent-kafka, kafka-python, aiokafka and kcat, with their default settings."""

import asyncio
import itertools

import aiokafka
import confluent_kafka as confluent
import kafka
import pytest
from confluent_kafka import admin

from harness.processes import run
from harness.store import KafkaStore

VALUES = [b"value %d " % number * 20 for number in range(100)]


@pytest.fixture(scope="module", params=[None, "secret"], ids=["without_a_password", "with_a_password"])
def store(request):
    with KafkaStore(password=request.param) as store:
        yield store


def settings_of(store):
    """Returns the settings of librdkafka, which confluent-kafka and kcat use."""
    settings = {"bootstrap.servers": store.brokers[0]}
    if store.password:
        settings |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
        settings |= {"sasl.username": "default", "sasl.password": store.password}
    return settings


def keywords_of(store):
    """Returns the arguments of kafka-python and aiokafka."""
    keywords = {"bootstrap_servers": store.brokers[0]}
    if store.password:
        keywords |= {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN"}
        keywords |= {"sasl_plain_username": "default", "sasl_plain_password": store.password}
    return keywords


def kcat(store, line, records=()):
    """Gives the records to kcat, and returns the records that it prints."""
    options = [f"-X{name}={value}" for name, value in settings_of(store).items()]
    output = run("kcat -q", *options, *line.split(), input=b"\n".join(records).decode())
    return output.encode().splitlines()


def error_of(call):
    try:
        call()
    except confluent.KafkaException as error:
        return error.args[0].name()


def result(futures):
    return next(iter(futures.values())).result(30)


def test_confluent_kafka_produces_consumes_and_administers(store):
    settings = settings_of(store)
    tools = admin.AdminClient(settings)
    producer = confluent.Producer(settings)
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


@pytest.mark.parametrize("codec", ["gzip", "snappy", "lz4", "zstd"])
def test_compressed_records_come_back(store, codec):
    producer = confluent.Producer(settings_of(store) | {"compression.type": codec, "linger.ms": 1000})
    for value in VALUES:
        producer.produce(codec, value)
    assert producer.flush(30) == 0
    kcat(store, f"-P -t {codec} -z {codec}", VALUES)
    assert kcat(store, f"-C -t {codec} -e") == 2 * VALUES


def test_kafka_python_produces_consumes_and_administers(store):
    settings = keywords_of(store)
    tools = kafka.KafkaAdminClient(**settings)
    producer = kafka.KafkaProducer(**settings)
    tools.create_topics([kafka.admin.NewTopic("plain", 2, 3)])
    assert [future.get(30).offset for future in [producer.send("plain", value, key=b"a") for value in VALUES]] == list(range(100))
    consumer = kafka.KafkaConsumer("plain", group_id="plain", auto_offset_reset="earliest", consumer_timeout_ms=30_000, **settings)
    assert [message.value for message in itertools.islice(consumer, 100)] == VALUES
    consumer.close()
    assert "plain" in tools.list_topics()
    tools.delete_topics(["plain"])
    producer.close()
    tools.close()


def test_aiokafka_produces_records_that_it_and_a_group_of_kcat_consume(store):
    async def produce_and_consume(settings):
        async with aiokafka.AIOKafkaProducer(**settings) as producer:
            await asyncio.gather(*[await producer.send("async", value) for value in VALUES])
        async with aiokafka.AIOKafkaConsumer("async", group_id="async", auto_offset_reset="earliest", **settings) as consumer:
            return [(await asyncio.wait_for(consumer.getone(), 30)).value for _ in VALUES]

    assert asyncio.run(produce_and_consume(keywords_of(store))) == VALUES
    assert kcat(store, "-G cat -Xauto.offset.reset=earliest -c 100 async") == VALUES
