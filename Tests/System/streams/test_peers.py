"""Runs other people's programs and tests: Quix Streams, Java's client, Go's sarama, and the suite of aiokafka."""

import itertools
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import confluent_kafka as confluent
import pytest
from confluent_kafka import admin

from harness.processes import run
from harness.store import NODES, KafkaStore
from harness.waiting import repeating, until
from streams.topics import create, read, settings, write

PEERS = Path(__file__).parent / "peers"
TOOLS = Path(__file__).parents[3] / ".build-tools/stream-peers"
PYTHON = TOOLS / "python/bin/python"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{TOOLS}/jars/*"]
# The command of each job, and the arguments that follow the brokers and a folder.
JOBS = {
    "quix": ([PYTHON, PEERS / "count.py"], []),
    "java": ([*JAVA, PEERS / "Copy.java"], ["classic"]),
    "java_with_the_consumer_protocol": ([*JAVA, PEERS / "Copy.java"], ["consumer"]),
    "librdkafka_with_the_consumer_protocol": ([sys.executable, PEERS / "copy_words.py"], []),
}
KEYS = "abcde"
AIOKAFKA_UNITS = ["admin", "consumer", "coordinator", "producer", "transactional_consumer", "transactional_producer"]
AIOKAFKA_FAILURES = {
    "test_exclude_internal_topics": "There is no topic __consumer_offsets.",
    "test_producer_ssl": "The fixtures have no certificates.",
    "test_ssl_consume": "The fixtures have no certificates.",
}


@pytest.mark.parametrize("job", JOBS)
def test_a_job_counts_exactly_once_across_kills_of_itself_of_a_node_and_of_all_nodes(job, processes):
    numbers = itertools.count(1)
    starts = itertools.count()

    def write_words():
        number = next(numbers)
        for key in KEYS:
            producer.produce("words", str(number), key)

    def count_results():
        if "job" not in store.processes or store.processes["job"].poll() is not None:
            program, further = JOBS[job]
            command = [*program, ",".join(store.brokers), store.path(f"state-{next(starts)}"), *further]
            store.processes["job"] = processes.start(command, log=store.path("job.log"))
        return len(read(store, "counts", 2))

    with KafkaStore("--kafka-shards=2") as store:
        create(store, "words", 2)
        create(store, "counts", 2)
        producer = confluent.Producer(settings(store, enable_idempotence=True))
        with repeating(write_words, pause=0.02):
            for victims in [["job"], [0], [1], [2], NODES, ["job", *NODES]]:
                before = count_results()
                until(lambda before=before: count_results() > before + 100, f"the job goes on before the kill of {victims}", interval=0.5)
                store.kill(*victims)
                store.start_all()
        assert producer.flush(60) == 0
        expected = list(range(1, next(numbers)))
        until(lambda: count_results() >= len(KEYS) * len(expected), "the job catches up", interval=0.5)
        results = read(store, "counts", 2)
        for key in KEYS:
            assert [int(each.value()) for each in results if each.key() == key.encode()] == expected


@pytest.mark.parametrize("ending", ["commit", "abort"])
def test_quix_streams_restores_its_state_from_a_compacted_changelog(ending, processes):
    def start_job(folder):
        command = [PYTHON, PEERS / "count.py", ",".join(store.brokers), store.path(folder)]
        store.processes["job"] = processes.start(command, log=store.path("job.log"))

    def count(keys, total):
        assert not write(store, "words", [(key, "1") for key in keys])
        until(lambda: len(read(store, "counts")) >= total, "the job has counted the words", interval=0.3)

    rounds = 6
    with KafkaStore() as store:
        create(store, "words")
        create(store, "counts")
        start_job("first")
        for number in range(1, rounds + 1):
            count(KEYS, number * len(KEYS))
        # So the other keys are only in the compacted part.
        count(KEYS[0], rounds * len(KEYS) + 1)
        store.kill("job")
        tools = admin.AdminClient(settings(store))
        [changelog] = [name for name in tools.list_topics(timeout=30).topics if name.startswith("changelog__")]
        before = read(store, changelog)
        assert len(before) > rounds * len(KEYS)
        if ending == "abort":
            producer = confluent.Producer(settings(store, transactional_id="crashed"))
            producer.init_transactions(30)
            producer.begin_transaction()
            producer.produce(changelog, b"999", before[-1].key(), headers=before[-1].headers())
            producer.flush(30)
            producer.abort_transaction(30)
        lag = admin.ConfigEntry("max.compaction.lag.ms", "100", incremental_operation=admin.AlterConfigOpType.SET)
        resource = admin.ConfigResource("topic", changelog, incremental_configs=[lag])
        tools.incremental_alter_configs([resource])[resource].result(30)
        until(lambda: len(read(store, changelog)) == len(KEYS), "the changelog has one record for each key", interval=0.3)
        start_job("second")
        count(KEYS, (rounds + 1) * len(KEYS) + 1)
        results = read(store, "counts")
        for key in KEYS:
            last = rounds + 1 + (key == KEYS[0])
            assert [int(each.value()) for each in results if each.key() == key.encode()] == list(range(1, last + 1))


def test_java_reads_the_response_to_each_offered_version_of_each_request():
    with KafkaStore(nodes=[0]) as store:
        create(store, "a")
        assert int(run(*JAVA, PEERS / "Versions.java", store.brokers[0], timeout=120).split()[-1]) > 170


def test_javas_tools_abort_a_transaction_in_all_its_partitions_and_name_a_topic_by_its_id():
    with KafkaStore() as store:
        run(*JAVA, PEERS / "Tools.java", ",".join(store.brokers), timeout=120)


def test_sarama_writes_with_each_codec_and_reads_in_a_group():
    with KafkaStore() as store:
        output = run(
            "go run", PEERS / "sarama.go", store.brokers[0], settings={"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}, timeout=300
        )
        assert output.split() == list("01234")


def test_the_suite_of_aiokafka_fails_only_where_it_is_known_to(tmp_path):
    shutil.copytree(TOOLS / "aiokafka/tests", tmp_path / "tests")
    shutil.copy(PEERS / "aiokafka_fixtures.py", tmp_path / "tests/conftest.py")
    command = [PYTHON, "-m", "pytest", "-q", "--tb=short", "--timeout=120", *(f"tests/test_{unit}.py" for unit in AIOKAFKA_UNITS)]
    with KafkaStore("--kafka-partitions=2", "--kafka-shards=2", nodes=[0]) as store:
        output = subprocess.run(command, cwd=tmp_path, env=os.environ | {"BROKER": store.brokers[0]}, capture_output=True, text=True).stdout
    print(output.splitlines()[-1])
    assert set(re.findall(r"^(?:FAILED|ERROR) \S*?([\w.]+)(?: |$)", output, re.MULTILINE)) == set(AIOKAFKA_FAILURES), output
