"""A load for each way into the store. Each is a generator that checks its answers at once, and yields after each success."""

import concurrent.futures
import contextlib
import errno
import itertools
import json
import os
import random
import re
import ssl
import time
import urllib.request
from pathlib import Path

import confluent_kafka as kafka
import confluent_kafka.admin
import lockstep

from harness.resp import Connection, Error
from harness.waiting import until
from soak.region import MEMORY_LIMIT_MIB, MOUNTS, NODES, PASSWORD, RECOVERY_SECONDS

ARCHIVE_FILES = MEMORY_LIMIT_MIB * 4 // 3


@contextlib.contextmanager
def outage(*kinds):
    """Passes over the errors that a fault may cause."""
    try:
        yield
    except kinds:
        time.sleep(0.5)


@contextlib.contextmanager
def redis(region):
    """Yields a function that sends a command to some node. It raises `OSError` if the outcome is unknown."""

    def call(*command):
        if isinstance(reply := connection(*command), Error):
            assert reply.startswith(("UNKNOWN", "UNAVAILABLE")) or "Use the promoted cluster" in reply, reply
            raise OSError(reply)
        return reply

    tls = ssl.create_default_context(cafile="port.pem")
    with contextlib.closing(Connection(6379, random.choice(region.addresses), PASSWORD, tls)) as connection:
        yield call


def counters(region):
    """One script raises keys of several shards, and another node reads them."""
    keys = ["a", "b", "c"]
    script = "local n; for _, key in ipairs(KEYS) do n = redis.call('incr', key) end; return n"
    known = 0
    sent = 0
    while True:
        with outage(OSError), redis(region) as writer, redis(region) as reader:
            for _ in range(100):
                sent += 1
                written = writer("EVAL", script, len(keys), *keys)
                assert known < written <= sent, (known, written, sent)
                known = written
                values = set(map(int, reader("MGET", *keys)))
                assert len(values) == 1 and known <= min(values) <= sent, (known, values, sent)
                yield


def values(region):
    """Values, some of a megabyte, are read long after their writing. A write names the version that it replaces, so it cannot come late."""
    script = "if redis.call('getrange', KEYS[1], 0, 7) == ARGV[1] then return redis.call('set', KEYS[1], ARGV[2]) end"
    possible = [{b""} for _ in range(100)]
    while True:
        with outage(OSError), redis(region) as call:
            for key in random.sample(range(100), 100):
                repeats = 500 if key else 125_000
                version = os.urandom(8)
                value = call("GET", key) or b""
                assert value[:8] in possible[key] and value == value[:8] * repeats, (key, value[:16], len(value))
                possible[key].add(version)
                if call("EVAL", script, 1, key, value[:8], version * repeats) == "OK":
                    possible[key] = {version}
                yield


def stream(region):
    """An idempotent producer writes each record's expected offset, and a consumer group reads every record."""
    settings = {
        "bootstrap.servers": ",".join(region.addresses),
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": "port.pem",
        "log_level": 0,
        "sasl.mechanism": "PLAIN",
        "sasl.username": "default",
        "sasl.password": PASSWORD,
    }
    admin = kafka.admin.AdminClient(settings)
    admin.create_topics([kafka.admin.NewTopic("soak", 1, config={"retention.records": "2000"})])["soak"].result()
    producer = kafka.Producer(settings | {"enable.idempotence": True, "message.timeout.ms": 0})
    consumer = kafka.Consumer(settings | {"group.id": "soak", "auto.offset.reset": "earliest"})
    consumer.subscribe(["soak"])
    read = 0
    for first in itertools.count(0, 5):
        for offset in range(first, first + 5):
            producer.produce("soak", b"%1000d" % offset)
        while read < first + 5:
            producer.poll(0)
            if (record := consumer.poll(1)) and not record.error():
                assert int(record.value()) == record.offset() <= read, (int(record.value()), record.offset(), read)
                read = max(read, record.offset() + 1)
        yield


def files(region):
    """One mount replaces a file, and the other mount reads it. In the pauses, the reader looks often enough to take read leases."""
    known = 0
    for version in itertools.count(1):
        writer, reader = map(Path, random.sample(MOUNTS, 2))
        try:
            if known:
                content = (reader / "file").read_bytes()
                assert content == content[:8] * 5000 and known <= int(content[:8]) < version, (known, content[:8], len(content))
            (draft := writer / f"draft-{version % 64}").write_bytes(b"%8d" % version * 5000)
            number = draft.stat().st_ino
            if version % 10 == 0 and known:
                time.sleep(1.2)
                for _ in range(100):
                    (reader / "file").stat()
            draft.rename(writer / "file")
            known = version
            assert (reader / "file").stat().st_ino == number
            yield
        except OSError as error:
            assert error.errno in (errno.EIO, errno.ESTALE), error


def write_archive():
    """Writes files that are larger than a node's memory together."""
    written = 0

    def write():
        nonlocal written
        for number in range(ARCHIVE_FILES):
            Path(MOUNTS[0], f"archive-{number}").write_bytes(random.Random(number).randbytes(1 << 20))
            written += 1

    # A write has no deadline of its own. If a write is stuck, its thread ends with the mount.
    writer = concurrent.futures.ThreadPoolExecutor(1).submit(write)
    until(writer.done, lambda: f"the archive is complete; it has {written} of {ARCHIVE_FILES} files", RECOVERY_SECONDS)
    writer.result()


def archive(region):
    """The files of the archive are read at random."""
    while True:
        time.sleep(0.5)
        number = random.randrange(ARCHIVE_FILES)
        try:
            assert Path(MOUNTS[1], f"archive-{number}").read_bytes() == random.Random(number).randbytes(1 << 20), number
            yield
        except OSError as error:
            assert error.errno in (errno.EIO, errno.ESTALE), error


def locks(region):
    """Two Python clients, which are never connected anew, take turns with a lock. Its fencing token grows."""
    token = 0
    with lockstep.connect("soak") as one, lockstep.connect("soak") as other:
        for client in itertools.cycle([one, other]):
            with outage(lockstep.LockstepError), client.lock("soak", timeout=60) as hold:
                assert hold.token > token, (hold.token, token)
                token = hold.token
                yield


def pipeline(region):
    while True:
        number = random.randrange(30_000)
        request = urllib.request.Request(
            "http://127.0.0.1:8000", json.dumps({"number": number}).encode(), {"Content-Type": "application/json"}
        )
        with outage(OSError), urllib.request.urlopen(request, timeout=60) as answer:
            assert json.load(answer) == 2 * number
            yield


def mirror(region):
    """The metrics of some node show that the mirror keeps up."""
    while True:
        time.sleep(1)
        _, metrics = region.page(random.choice(NODES), "/metrics")
        lag = re.search(r"^lockstep_mirror_lag_seconds\S* (.*)", metrics, re.M)
        if lag and float(lag[1]) < 3:
            yield


LOADS = [counters, values, stream, files, archive, locks, pipeline, mirror]
