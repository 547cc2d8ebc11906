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


@pytest.mark.parametrize("commits_late", [False, True], ids=["automatic commits", "a late commit"])
def test_a_member_skips_no_record_of_a_topic_that_was_created_again(store, commits_late):
    def has_read(wanted):
        values.update(record.value().decode() for record in consumer.consume(100, 0.1) if not record.error())
        return values >= set(wanted)

    name = f"again-{commits_late}"
    tools = admin.AdminClient(settings(store))
    old, new = ([f"{age} {number}" for number in range(count)] for age, count in [("old", 3), ("new", 5)])
    values = set()
    create(store, name)
    assert not write(store, name, [("key", value) for value in old])
    with member(store, name, name, enable_auto_commit=not commits_late) as consumer:
        until(lambda: has_read(old), "the old records are read")
        tools.delete_topics([name])[name].result(60)
        create(store, name)
        assert not write(store, name, [("key", value) for value in new])
        if commits_late:
            # The commit is refused, or comes after the member has lost the partition.
            with contextlib.suppress(confluent.KafkaException):
                consumer.commit(offsets=[confluent.TopicPartition(name, 0, len(old))], asynchronous=False)
        until(lambda: has_read(new), "all new records are read")


def test_a_group_keeps_its_type_until_a_member_of_the_other_protocol_joins(store):
    tools = admin.AdminClient(settings(store))
    create(store, "left")
    for protocol in ["consumer", "classic", "consumer"]:
        assert not write(store, "left", [("key", "value")])
        with member(store, "left", "left", group_protocol=protocol) as consumer:
            until(lambda consumer=consumer: consumer.poll(0.1), "the record is read")
            consumer.commit(asynchronous=False)
        group = tools.describe_consumer_groups(["left"])["left"].result(60)
        assert (group.type.name.lower(), group.state.name) == (protocol, "EMPTY")
