"""Checks transactions under faults, in the style of Jepsen's Kafka workload. The checker knows only what its clients have seen.

Writers put each transaction into several partitions of `events`, and into two keys of the compacted topic `state`. A copier moves
`events` to `copies` with its positions. Meanwhile nodes fail, replicas move between four nodes, and partitions move between shards.
"""

import collections
import contextlib
import itertools
import random
import time

import confluent_kafka as confluent
import pytest

from harness.processes import run_lockstep
from harness.store import KafkaStore
from harness.waiting import repeating, until
from streams.topics import create, read, settings

PARTITIONS = 6
# The records of each transaction in `events`.
PARTS = 4
CODECS = ["none", "lz4", "zstd"]


def anomalies(outcomes, log, seen):
    """Returns the kinds of anomaly, with their cases.

    `outcomes` has "committed", "aborted" or "unknown" for each writer and number. `log` has the writer, the number and the part at each
    partition and offset in the end, and `seen` has the same pairs as a reader has got them meanwhile.
    """
    counts = collections.Counter(log.values())
    parts = collections.Counter(value[:2] for value in counts)
    by_writer = sorted((partition, value[0], offset, value) for (partition, offset), value in log.items())
    found = {
        "lost": [key for key, outcome in outcomes.items() if outcome == "committed" and key not in parts],
        "repeated": [value for value, count in counts.items() if count > 1],
        "aborted": [key for key in parts if outcomes.get(key, "aborted") == "aborted"],
        "torn": [key for key, count in parts.items() if count != PARTS],
        "reordered": [later for one, later in itertools.pairwise(by_writer) if one[:2] == later[:2] and one[3] > later[3]],
        "read otherwise": list(set(seen) ^ set(log.items())) or seen[len(log) :],
    }
    return {kind: cases[:10] for kind, cases in found.items() if cases}


def entry(record):
    return (record.partition(), record.offset()), tuple(map(int, record.value().split()))


def persist(call):
    """Repeats a call of a transactional producer for as long as its error allows that."""
    for _ in range(30):
        try:
            return call(10)
        except confluent.KafkaException as error:
            if not error.args[0].retriable():
                raise
    raise TimeoutError("The cluster has not come back.")


class Client:
    """Runs one transaction in each step, and begins a new epoch after any error."""

    def __init__(self, store, name, **further):
        # docs/streams/README.md recommends this strategy for transactional producers of librdkafka.
        self.settings = settings(store, transactional_id=name, transaction_timeout_ms=10_000, metadata_recovery_strategy="none", **further)
        self.producer = None
        self.errors = collections.Counter()

    def begin_epoch(self):
        self.producer = confluent.Producer(self.settings)
        persist(self.producer.init_transactions)

    def step(self):
        try:
            if self.producer is None:
                self.begin_epoch()
            self.transact()
        except confluent.KafkaException as error:
            self.errors[error.args[0].name()] += 1
            self.producer = None


class Writer(Client):
    def __init__(self, store, index, outcomes):
        super().__init__(store, f"writer-{index}", compression_type=CODECS[index])
        self.index = index
        self.outcomes = outcomes
        self.numbers = itertools.count()

    def transact(self):
        key = self.index, next(self.numbers)
        self.outcomes[key] = "aborted"
        self.producer.begin_transaction()
        for part in range(PARTS):
            self.producer.produce("events", b"%d %d %d" % (*key, part), partition=random.randrange(PARTITIONS))
        for partition in range(2):
            self.producer.produce("state", b"%d %d" % key, str(self.index), partition=partition)
        self.producer.flush(10)
        ending = random.random()
        if ending < 0.01:
            self.producer = None
        elif ending < 0.2:
            persist(self.producer.abort_transaction)
        else:
            self.outcomes[key] = "unknown"
            persist(self.producer.commit_transaction)
            self.outcomes[key] = "committed"


class Copier(Client):
    def __init__(self, store):
        super().__init__(store, "copier")
        self.consumer = confluent.Consumer(settings(store, group_id="copier", enable_auto_commit=False))

    def begin_epoch(self):
        super().begin_epoch()
        positions = self.consumer.committed([confluent.TopicPartition("events", index) for index in range(PARTITIONS)], 60)
        self.consumer.assign([confluent.TopicPartition("events", each.partition, max(0, each.offset)) for each in positions])

    def transact(self):
        if records := [record for record in self.consumer.consume(1000, 0.05) if not record.error()]:
            self.producer.begin_transaction()
            for record in records:
                self.producer.produce("copies", record.value())
            positions = {each.partition(): confluent.TopicPartition("events", each.partition(), each.offset() + 1) for each in records}
            persist(
                lambda seconds: self.producer.send_offsets_to_transaction(
                    list(positions.values()), self.consumer.consumer_group_metadata(), seconds
                )
            )
            persist(self.producer.commit_transaction)


@pytest.mark.quick
def test_the_checker_finds_each_kind_of_anomaly():
    log = {(0, 0): (0, 1, 1), (0, 1): (0, 1, 0), (1, 0): (0, 1, 0)}
    found = anomalies({(0, 0): "committed", (0, 1): "aborted"}, log, [])
    assert list(found) == ["lost", "repeated", "aborted", "torn", "reordered", "read otherwise"]


def test_no_read_is_lost_repeated_aborted_or_torn(option, size):
    draw = random.Random(option("seed", 1))
    outcomes = {}
    seen = []
    with KafkaStore("--kafka-shards=2", "--replicas=3", nodes=range(4)) as store, contextlib.ExitStack() as readers:
        create(store, "events", PARTITIONS)
        create(store, "copies")
        create(store, "state", 2, cleanup_policy="compact", max_compaction_lag_ms=100)
        writers = [Writer(store, index, outcomes) for index in range(len(CODECS))]
        copier = Copier(store)
        reader = confluent.Consumer(settings(store, group_id="live", enable_auto_commit=False))
        reader.assign([confluent.TopicPartition("events", index, 0) for index in range(PARTITIONS)])
        readers.enter_context(
            repeating(lambda: seen.extend(entry(each) for each in reader.consume(1000, 0.1) if not each.error()), pause=0)
        )
        readers.enter_context(repeating(copier.step, pause=0))
        with contextlib.ExitStack() as writing:
            for writer in writers:
                writing.enter_context(repeating(writer.step, pause=0.005))
            for fault in range(size("rounds", short=30, long=300)):
                begun = len(outcomes)
                until(lambda begun=begun: len(outcomes) > begun + 5, f"the writers go on before fault {fault}")
                if fault % 10 == 0:
                    run_lockstep(f"shards resize streams.partitions --to {3 - fault // 10 % 2} --cluster", store.cluster, timeout=120)
                time.sleep(draw.uniform(0, 0.6))
                victims = draw.sample(store.nodes, draw.choice([0, 0, 1, 1, 1, 1, 2, 4]))
                store.kill(*victims)
                with contextlib.nullcontext() if victims else store.processes[draw.choice(store.nodes)].stopped():
                    time.sleep(draw.uniform(0, 0.3 if victims else 2))
                store.start_all()
        for writer in writers:
            writer.begin_epoch()

        log = dict(map(entry, read(store, "events", PARTITIONS)))
        print(f"{len(log)} records; {collections.Counter(outcomes.values())}; {[dict(each.errors) for each in [*writers, copier]]}")
        until(lambda: len(seen) >= len(log) and len(read(store, "copies")) >= len(log), "the reader and the copier catch up")
        assert anomalies(outcomes, log, seen) == {}
        assert sorted(entry(record)[1] for record in read(store, "copies")) == sorted(log.values())
        last = dict(sorted(value[:2] for value in log.values()))
        until(
            lambda: sorted(entry(record)[1] for record in read(store, "state", 2)) == sorted(2 * list(last.items())),
            "only the last states are left",
        )
