"""Measures streams and files beside an earlier build that has them in memory, and keys with and without `--on-disk`.

Each store has three nodes on this host. The figures are medians.
"""

import collections
import contextlib
import os
import signal
import statistics
import time

import confluent_kafka as kafka

from harness.processes import end_together, run
from harness.programs import LOCKSTEP
from harness.store import KafkaStore, start_mount
from support.programs import build_c, client_figures, workplace
from support.report import Report, option_parser, positive

MB = 10**6
NOISE = os.urandom(MB)
RECORD_BYTES = 10_000
SMALL_FILES = 2000
# So few keys stay in the cache.
KEYS = 50_000


def rate(count, step, finish=lambda: None):
    start = time.monotonic()
    for number in range(count):
        step(number)
    finish()
    return count / (time.monotonic() - start)


def measure_streams(store, megabytes):
    servers = {"bootstrap.servers": store.brokers[0]}
    producer = kafka.Producer(servers | {"enable.idempotence": True})

    def write(_):
        for start in range(0, MB, RECORD_BYTES):
            producer.produce("events", NOISE[start : start + RECORD_BYTES])
        while len(producer) * RECORD_BYTES > 8 * MB:
            producer.poll(0.1)

    def read(_):
        assert len(consumer.consume(MB // RECORD_BYTES, 60)) == MB // RECORD_BYTES

    yield "records written, MB/s", rate(megabytes, write, producer.flush)
    with contextlib.closing(kafka.Consumer(servers | {"group.id": "g", "fetch.queue.backoff.ms": 1})) as consumer:
        consumer.assign([kafka.TopicPartition("events", 0, 0)])
        yield "records read, MB/s", rate(megabytes, read)


def measure_files(store, megabytes):
    folder = store.path("mount")
    folder.mkdir()
    with start_mount(store, folder) as mount:
        try:
            with open(folder / "large", "w+b", buffering=0) as file:
                yield "a file written, MB/s", rate(megabytes, lambda _: file.write(NOISE))
                yield "a file read, MB/s", rate(megabytes, lambda number: os.pread(file.fileno(), MB, number * MB))
            yield "small files a second", rate(SMALL_FILES, lambda number: (folder / str(number)).write_bytes(NOISE[:1000]))
        finally:
            end_together([mount], by=signal.SIGTERM)


def measure_keys(store, _):
    def requests(command, depth, count):
        output = run(f"valkey-benchmark -p {store.ports[0]} -t {command} -P {depth} -n {count} -r {KEYS} -d 100 --csv", timeout=300)
        return float(output.splitlines()[-1].split(",")[1].strip('"'))

    requests("set", 16, 5 * KEYS)
    for command in ["SET", "GET"]:
        yield f"{command} a second", requests(command, 1, 100_000)
        yield f"{command} a second, pipelines of 16", requests(command, 16, 500_000)


def main():
    parser = option_parser("disk", __doc__, seconds=None)
    parser.add_argument("earlier", help="the command `lockstep` of the earlier build")
    parser.add_argument("--megabytes", type=positive(int), default=4000, help="the size of the records, and of the file (4000)")
    parser.add_argument("--pairs", type=positive(int), default=3, help="the number of measurements of each side (3)")
    options = parser.parse_args()
    report = Report()
    with workplace() as (folder, _):
        floor = client_figures(build_c("rocksdb_floor.c", libraries=["rocksdb"]), folder, seconds=10)
    report.add("RocksDB alone, processor ns for a small write", floor["write"])
    report.add("RocksDB alone, processor ns for reading a megabyte", floor["read"])
    for measure, reference, goal in [
        (measure_streams, options.earlier, 0.8),
        (measure_files, options.earlier, 0.8),
        (measure_keys, LOCKSTEP, 0.4),
    ]:
        figures = collections.defaultdict(lambda: collections.defaultdict(list))
        for side, program, words in options.pairs * [("memory", reference, []), ("disk", LOCKSTEP, ["--on-disk"])]:
            with KafkaStore("--files-size=64GiB", *words, program=program) as store:
                for name, figure in measure(store, options.megabytes):
                    figures[name][side].append(figure)
        for name, sides in figures.items():
            for side, values in sides.items():
                report.add(f"{name}, {side}", statistics.median(values))
            report.at_least(goal, f"{name}, disk / memory", f"{name}, disk", f"{name}, memory")
    report.finish(options.json)


if __name__ == "__main__":
    main()
