"""Copies `words` to `counts` exactly once with librdkafka, as a static member of Kafka's `consumer` protocol. It takes the brokers."""

import sys

from confluent_kafka import Consumer, Producer

brokers = {"bootstrap.servers": sys.argv[1]}
# docs/streams/README.md recommends this strategy for transactional producers of librdkafka.
producer = Producer(brokers | {"transactional.id": "copy", "metadata.recovery.strategy": "none"})
member = {"group.id": "copy", "group.instance.id": "only", "group.protocol": "consumer"}
consumer = Consumer(brokers | member | {"enable.auto.commit": False, "auto.offset.reset": "earliest"})
producer.init_transactions()
consumer.subscribe(["words"])
while True:
    if records := [record for record in consumer.consume(100, 0.1) if not record.error()]:
        producer.begin_transaction()
        for record in records:
            producer.produce("counts", record.value(), record.key())
        producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
        producer.commit_transaction()
