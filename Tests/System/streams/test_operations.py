"""The recipes of docs/streams/README.md, and what they cost."""

import contextlib
import os
import re
import shlex
import time
from pathlib import Path

import confluent_kafka as confluent
import pytest
from confluent_kafka import admin

from harness.ports import LOOPBACK, get_page
from harness.processes import run, run_lockstep
from harness.store import NODES, KafkaStore
from harness.waiting import repeating, until
from storage.disk_store import DiskStore, file_bytes
from streams.topics import create, read, settings, write

GUIDE = (Path(__file__).parents[3] / "docs/streams/README.md").read_text()
MB = 10**6


def values(store, metric):
    page = get_page(LOOPBACK, store.monitoring_ports[0], "/metrics")[1]
    return [float(each) for each in re.findall(rf"^lockstep_{metric}{{.*}} (.+)", page, re.MULTILINE)]


def partitions_of(store, topic):
    tools = admin.AdminClient(settings(store))
    return list(tools.list_topics(topic, 60).topics[topic].partitions.values())


@pytest.mark.quick
def test_the_recipes_for_compaction_and_transactions_run():
    with KafkaStore("--kafka-shards=2") as store:
        names = {}
        for recipe in re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL):
            exec(recipe.replace("127.0.0.1:9092", store.brokers[0]), names)
        names.clear()
        assert sorted(each.value() for each in read(store, "balances", 6)) == [b"110", b"90"]


@pytest.mark.quick
def test_a_user_reaches_only_its_topics_groups_and_transactions():
    login = {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN", "sasl_username": "billing", "sasl_password": "secret"}
    with KafkaStore(nodes=[0]) as store:
        call = store.connect(0)
        assert call(*shlex.split(re.search(r"ACL SETUSER billing.*", GUIDE)[0])) == "OK"
        for topic in ["orders", "private"]:
            assert not write(store, topic, [("a", "1")])
        assert not write(store, "invoices", [("a", "1")], **login)
        assert write(store, "orders", [("a", "2")], **login) == {"TOPIC_AUTHORIZATION_FAILED"}
        assert len(read(store, "orders", group_id="billing", **login)) == 1
        tools = admin.AdminClient(settings(store, **login))
        assert set(tools.list_topics(timeout=60).topics) == {"orders", "invoices"}
        confluent.Producer(settings(store, transactional_id="billing-1", **login)).init_transactions(60)
        for refused in [
            lambda: read(store, "invoices", group_id="billing", **login),
            lambda: tools.delete_topics(["invoices"])["invoices"].result(60),
            lambda: tools.delete_consumer_groups(["other"])["other"].result(60),
            lambda: confluent.Producer(settings(store, transactional_id="other", **login)).init_transactions(60),
        ]:
            with pytest.raises(confluent.KafkaException, match="AUTHORIZATION_FAILED"):
                refused()
        call("ACL", "DELUSER", "billing")
        assert not tools.list_topics(timeout=60).topics


def test_the_settings_of_a_topic_and_of_the_nodes_take_effect():
    with KafkaStore("--kafka-explicit-topics", nodes=[0]) as store:
        assert not partitions_of(store, "absent")
        create(store, "a", max_message_bytes=1000, message_timestamp_type="LogAppendTime")
        assert write(store, "a", [("a", bytes(1000))]) == {"MSG_SIZE_TOO_LARGE"}
        assert not write(store, "a", [("a", "1")])
        assert read(store, "a")[0].timestamp()[0] == confluent.TIMESTAMP_LOG_APPEND_TIME


def test_a_dead_node_shows_as_a_missing_replica_and_only_its_leaders_move():
    with KafkaStore() as store:
        create(store, "a", 30)
        until(lambda: len({each.leader for each in partitions_of(store, "a")}) == 3)
        before = partitions_of(store, "a")
        assert [each.leader for each in before].count(before[0].leader) == 10
        store.kill(2)
        until(lambda: {(len(each.replicas), len(each.isrs)) for each in partitions_of(store, "a")} == {(3, 2)})
        assert all(
            old.leader == new.leader or old.leader not in new.isrs for old, new in zip(before, partitions_of(store, "a"), strict=False)
        )


def test_a_hundred_idle_consumers_write_nothing():
    def written():
        return [re.search(r"\nwrite_bytes: (\d+)", Path(f"/proc/{store.processes[node].pid}/io").read_text())[1] for node in NODES]

    def stays_quiet():
        before = written()
        time.sleep(10)
        return written() == before

    with KafkaStore() as store, contextlib.ExitStack() as stack:
        create(store, "a", 5)
        consumers = [
            confluent.Consumer(settings(store, group_id=number % 20, session_timeout_ms=6000, heartbeat_interval_ms=1000))
            for number in range(100)
        ]
        for consumer in consumers:
            stack.callback(consumer.close)
            consumer.subscribe(["a"])
        with repeating(lambda: [consumer.poll(0) for consumer in consumers], pause=0.1):
            until(lambda: all(len(consumer.assignment()) == 1 for consumer in consumers), "each consumer has a partition")
            until(stays_quiet, "no node writes for ten seconds")


def test_the_metrics_have_a_group_behind_many_topics_and_follow_a_resize():
    def moving():
        assert sum(values(store, "stream_appended_records_total")) == 1000
        return values(store, "stream_moving_partitions")[0]

    with DiskStore() as store:
        tools = admin.AdminClient(settings(store))
        for created in tools.create_topics([admin.NewTopic(f"b{number}", 1) for number in range(1000)]).values():
            created.result(90)
        for topic in "ac":
            create(store, topic, 100)
            assert not write(store, topic, ((str(number), "") for number in range(1000)))
        tools.alter_consumer_group_offsets([confluent.ConsumerGroupTopicPartitions("g", [confluent.TopicPartition("c", 0, 0)])])[
            "g"
        ].result(60)
        until(lambda: values(store, "consumer_lag_records") == [1000])
        run_lockstep("shards resize streams.partitions --to 2 --cluster", store.cluster)
        until(moving)
        until(lambda: not moving())


class GrowingStore(KafkaStore):
    """Six nodes, of which three start at first."""

    def __init__(self):
        super().__init__("--kafka-shards=6", "--replicas=3", nodes=range(6))
        self.nodes = NODES

    def settings(self, node):
        return super().settings(node) | {"LOCKSTEP_EXPECTING": "3"}


def test_three_new_nodes_take_half_of_the_records_under_load():
    megabytes = 600
    sent = []

    def send():
        sent.append(b"%d" % len(sent))
        producer.produce("live", sent[-1], sent[-1])

    def shares():
        return [round(file_bytes(store.path(node), "database-*", "scratch-*/*") / MB / megabytes, 2) for node in store.nodes]

    with GrowingStore() as store:
        create(store, "bulk", 12)
        create(store, "live", 6)
        assert not write(store, "bulk", ((str(number), os.urandom(MB // 100)) for number in range(100 * megabytes)))
        producer = confluent.Producer(settings(store, enable_idempotence=True))
        with repeating(send, pause=0.005):
            store.nodes = range(6)
            store.start_all()
            until(lambda: all(0.2 < share <= 0.6 for share in shares()), lambda: f"the shares {shares()} are even", seconds=300, interval=1)
        print("The shares of the nodes:", shares())
        assert producer.flush(60) == 0
        assert sorted(each.value() for each in read(store, "live", 6)) == sorted(sent)
        # The first nodes get back some shards whose files they have freed.
        for node in [5, 4, 3]:
            run_lockstep(f"drain node-{node} --cluster", store.cluster, timeout=300)
        store.kill(*store.nodes)
        store.nodes = NODES
        store.start_all()
        assert len(read(store, "bulk", 12)) == 100 * megabytes


@pytest.mark.root
@pytest.mark.isolated
def test_an_abandoned_transaction_ends_on_a_full_disk():
    store = KafkaStore(nodes=[0])
    run("mount --mkdir -t tmpfs -o size=250m tmpfs", store.path(0))
    with store, contextlib.ExitStack() as stack:
        stack.callback(run, "umount --lazy", store.path(0))
        producer = confluent.Producer(settings(store, transactional_id="a", transaction_timeout_ms=15_000))
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce("a", "abandoned")
        assert producer.flush(10) == 0 and not write(store, "a", [("a", "later")])
        space = os.statvfs(store.path(0))
        store.path("0/other").write_bytes(bytes(space.f_bavail * space.f_frsize - 25 * MB))
        store.processes[0].wait_for_output("nearly full", 10)
        assert not read(store, "a")
        assert [each.value() for each in until(lambda: read(store, "a"), interval=1)] == [b"later"]


@pytest.mark.root
@pytest.mark.isolated
def test_a_move_that_fills_the_disk_is_given_up_and_the_writers_go_on():
    store = KafkaStore(nodes=[0])
    run("mount --mkdir -t tmpfs -o size=900m tmpfs", store.path(0))
    with store, contextlib.ExitStack() as stack:
        stack.callback(run, "umount --lazy", store.path(0))
        create(store, "stays")
        assert not write(store, "moves", ((None, os.urandom(MB // 10)) for _ in range(2500)))
        run_lockstep("shards resize streams.partitions --to 2 --cluster", store.cluster)
        store.processes[0].wait_for_output("lacks the room", 90)
        assert not write(store, "moves", [("a", "1")])
        assert len(read(store, "moves")) == 2501


def test_a_move_ends_although_its_writers_are_faster():
    noise = os.urandom(MB // 10)
    with DiskStore() as store, contextlib.ExitStack() as writers:
        create(store, "stays")
        create(store, "moves", retention_bytes=100 * MB)
        assert not write(store, "moves", [(None, noise)] * 1000)
        for _ in range(3):
            writers.enter_context(repeating(lambda: write(store, "moves", [(None, noise)] * 1000), pause=0))
        run_lockstep("shards resize streams.partitions --to 2 --cluster", store.cluster)
        until(lambda: any("a partition has moved" in store.path(f"{node}.log").read_text() for node in NODES))
        until(lambda: values(store, "stream_moving_partitions") == [0])
