"""A store with all its data on disk, and loads of which every byte can be compared."""

import contextlib
import glob
import os
import random
import re
import shutil
import signal
import time
from pathlib import Path

import confluent_kafka as kafka

from harness.ports import LOOPBACK, free_ports, get_page
from harness.processes import end_together
from harness.store import NODES, KafkaStore, start_mount
from harness.waiting import until

MB = 10**6
CONTAINER = 256 << 20
NOISE = random.Random(1).randbytes(9 * MB)
# The size of a record and of the value of a key, and their number in a megabyte.
SIZE = 10_000
EACH = MB // SIZE


def noise(number, size=SIZE):
    start = number * 104_729 % (8 * MB)
    return NOISE[start : start + size]


def numbers(megabyte):
    return range(megabyte * EACH, (megabyte + 1) * EACH)


def file_bytes(directory, *patterns):
    """Returns the size of the files that match any pattern. Hard links to one file count once."""
    sizes = {}
    for pattern in patterns:
        for path in glob.glob(f"{directory}/{pattern}"):
            with contextlib.suppress(FileNotFoundError):
                status = os.stat(path)
                sizes[status.st_ino] = status.st_size
    return sum(sizes.values())


class DiskStore(KafkaStore):
    def __init__(self, *options):
        super().__init__("--on-disk", *options)
        self.monitoring_ports = [port for port in free_ports(9) if port not in self.ports + self.kafka_ports][: len(NODES)]

    def command(self, node):
        return [*super().command(node), "--monitoring", f"{LOOPBACK}:{self.monitoring_ports[node]}"]

    def settings(self, node):
        return super().settings(node) | {"LOCKSTEP_MEMORY_LIMIT_BYTES": str(CONTAINER * 4 // 5)}

    def figure(self, file, field, nodes=NODES):
        return max(int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{self.processes[node].pid}/{file}").read_text())[1]) for node in nodes)

    def last_metric(self, name):
        text = get_page(LOOPBACK, self.monitoring_ports[0], "/metrics")[1]
        return float(re.search(rf'^lockstep_{name}{{.*group="store/0".*}} (.+)', text, re.MULTILINE)[1])

    def metric(self, name):
        """Returns a present metric of shard 0 on node 0. That takes an update, because a node may repeat its last report."""
        updates = self.last_metric("updates_total")
        with contextlib.closing(self.connect(0)) as call:
            call("DEL", "absent")
        until(lambda: self.last_metric("updates_total") > updates, "the node has made a new report")
        return self.last_metric(name)

    def peak(self):
        return self.figure("status", "VmHWM") << 10

    def restart(self):
        self.kill(*NODES)
        began = time.monotonic()
        self.start_all()
        self.wait_for_replicas()
        return time.monotonic() - began

    def replace_disk(self, node):
        self.kill(node)
        shutil.rmtree(self.path(node))
        self.start(node)

    def wait_for_replicas(self):
        until(
            lambda: all(get_page(LOOPBACK, port, "/health/ready")[0] == 200 for port in self.monitoring_ports),
            "all nodes are ready",
            seconds=600,
        )

    @contextlib.contextmanager
    def mounted(self):
        self.path("mount").mkdir(exist_ok=True)
        with start_mount(self, self.path("mount")) as mount:
            try:
                yield self.path("mount")
            finally:
                end_together([mount], by=signal.SIGTERM)

    def write_records(self, megabytes):
        errors = []
        producer = kafka.Producer({"bootstrap.servers": self.brokers[0], "enable.idempotence": True, "batch.size": 1 << 17})
        for megabyte in megabytes:
            for number in numbers(megabyte):
                producer.produce("events", noise(number), on_delivery=lambda error, _: error and errors.append(error))
            assert producer.flush(60) == 0 and not errors

    def write_files(self, megabytes):
        with self.mounted() as folder:
            for megabyte in megabytes:
                with open(folder / str(megabyte // 100), "ab") as file:
                    file.write(noise(megabyte, MB))

    def write_keys(self, megabytes):
        with contextlib.closing(self.connect(0)) as call:
            for megabyte in megabytes:
                assert call("MSET", *(word for number in numbers(megabyte) for word in (number, noise(number)))) == "OK"

    def check_keys(self, megabytes, node):
        with contextlib.closing(self.connect(node)) as call:
            for megabyte in range(megabytes):
                assert call("MGET", *numbers(megabyte)) == list(map(noise, numbers(megabyte)))

    def check(self, megabytes):
        self.check_keys(megabytes, node=2)
        with self.mounted() as folder:
            for megabyte in range(megabytes):
                with open(folder / str(megabyte // 100), "rb") as file:
                    assert os.pread(file.fileno(), MB, megabyte % 100 * MB) == noise(megabyte, MB)
        with contextlib.closing(
            kafka.Consumer({"bootstrap.servers": self.brokers[2], "group.id": "check", "fetch.queue.backoff.ms": 10})
        ) as consumer:
            consumer.assign([kafka.TopicPartition("events", 0, 0)])
            for number in range(megabytes * EACH):
                assert consumer.poll(60).value() == noise(number)
        assert self.peak() < CONTAINER
