"""Runs librdkafka's consumers with `group.protocol=consumer` (KIP-848)."""

import contextlib

import confluent_kafka as confluent
import kafka
import pytest
from confluent_kafka import admin

from harness.store import KafkaStore
from harness.waiting import until
from streams.topics import create, settings, write


@pytest.fixture(scope="module")
def store():
    with KafkaStore() as store:
        yield store


def member(store, group, topic, **further):
    consumer = confluent.Consumer(settings(store, group_id=group, auto_offset_reset="earliest", **{"group_protocol": "consumer"} | further))
    consumer.subscribe([topic])
    return contextlib.closing(consumer)


def first_error(poll):
    """Returns the text of the first error that a consumer raises or delivers."""

    def attempt():
        try:
            return next((str(record.error()) for record in poll() if record.error()), None)
        except confluent.KafkaException as error:
            return str(error)

    return until(attempt, "the consumer reports an error")


def test_members_share_the_partitions_and_read_each_record_once_through_a_growth_and_a_departure(store):
    tools = admin.AdminClient(settings(store))
    values = []

    def settle(consumers, sizes):
        def has_settled():
            values.extend(int(record.value()) for consumer in consumers for record in consumer.consume(1000, 0.05))
            return sorted(len(consumer.assignment()) for consumer in consumers) == sizes and len(values) >= written

        until(has_settled, f"the members have {sizes} partitions", interval=0)

    def write_more():
        assert not write(store, "shared", [(str(number), str(number)) for number in range(written, written + 100)])
        return written + 100

    create(store, "shared", 4)
    written = 0
    written = write_more()
    with member(store, "sharing", "shared") as first:
        settle([first], [4])
        with member(store, "sharing", "shared") as second:
            written = write_more()
            settle([first, second], [2, 2])
            tools.create_partitions([admin.NewPartitions("shared", 6)])["shared"].result(30)
            written = write_more()
            settle([first, second], [3, 3])
            group = tools.describe_consumer_groups(["sharing"])["sharing"].result(30)
            assert (group.type, group.state) == (confluent.ConsumerGroupType.CONSUMER, confluent.ConsumerGroupState.STABLE)
            assert [len(each.assignment.topic_partitions) for each in group.members] == [3, 3]
        written = write_more()
        settle([first], [6])
    assert sorted(values) == list(range(written))


def test_a_member_keeps_its_partitions_while_each_node_is_killed_in_turn():
    with KafkaStore() as store:
        create(store, "steady", 2)
        changes = []
        with member(store, "steady", "steady") as consumer:
            consumer.subscribe(["steady"], on_assign=lambda *_: changes.append("assigned"), on_revoke=lambda *_: changes.append("revoked"))
            for node in range(3):
                assert not write(store, "steady", [("key", str(node))])
                until(lambda node=node: (record := consumer.poll(0.1)) and record.value() == str(node).encode(), "the record is read")
                store.kill(node)
                store.start_all()
            assert changes == ["assigned"]


def test_a_tool_of_the_classic_protocol_sees_the_members(store):
    create(store, "seen")
    with member(store, "seen", "seen") as consumer, contextlib.closing(kafka.KafkaAdminClient(bootstrap_servers=store.brokers[0])) as tools:
        until(lambda: consumer.poll(0.1) or consumer.assignment(), "the member has its partition")
        assert len(tools.describe_groups(["seen"])["seen"]["members"]) == 1


def test_a_consumer_that_cannot_be_served_gets_an_error(store):
    create(store, "refused")
    with member(store, "patterns", "^ref.*") as consumer:
        assert "Invalid request" in first_error(lambda: consumer.consume(1, 0.1))
    with member(store, "mixed", "refused", group_protocol="classic") as classic:
        until(lambda: classic.poll(0.1) or classic.assignment(), "the classic member has its partition")
        with member(store, "mixed", "refused") as consumer:
            assert "Invalid request" in first_error(lambda: consumer.consume(1, 0.1))
    with contextlib.closing(confluent.ShareConsumer(settings(store, group_id="queue"))) as consumer:
        consumer.subscribe(["refused"])
        assert "not supported" in first_error(lambda: consumer.poll(0.1))
