"""Starts this build on the data directories that released versions have written.

To keep the directories of a new version, run this file with that version's command and Python package:

    LOCKSTEP_TEST_BINARIES=$(scripts/build --release lockstep LockstepLibrary) PYTHONPATH=python:Tests/System \\
        .build-tools/python-tests/bin/python Tests/System/releases/test_directories.py

Never write the archive of a released version again.
"""

import contextlib
import itertools
import shutil
import signal
import tarfile
from pathlib import Path

import pytest

from harness.processes import end_together, run, run_lockstep
from harness.store import NODES, KafkaStore, start_mount

pytestmark = pytest.mark.quick

HERE = Path(__file__).parent
# The same data is written twice: before the snapshots, and into the log after them.
PARTS = ["snapshot", "log"]
CONTENT = bytes(range(256)) * 200
ARCHIVES = sorted(HERE.glob("*.tar.xz"))
# For each type of value: a write, a read and its reply. The key is the second word of both commands.
VALUES = {
    "string": (["SET", CONTENT], ["GET"], CONTENT),
    "expiry": (["SET", "a", "EXAT", 8_000_000_000], ["EXPIRETIME"], 8_000_000_000),
    "list": (["RPUSH", "a", "b"], ["LRANGE", 0, -1], [b"a", b"b"]),
    "hash": (["HSET", "a", "b"], ["HGETALL"], [b"a", b"b"]),
    "set": (["SADD", "a"], ["SMEMBERS"], [b"a"]),
    "sorted": (["ZADD", 2, "a", 1, "b"], ["ZRANGE", 0, -1], [b"b", b"a"]),
    "stream": (["XADD", "1-1", "a", "b"], ["XRANGE", "-", "+"], [[b"1-1", [b"a", b"b"]]]),
}


def new_store():
    store = KafkaStore("--shards=2", "--files-history=4MiB")
    store.cluster = "release"
    return store


def kcat(store, *options, records=""):
    return run(f"kcat -b {store.brokers[0]} -t topic", *options, input=records, timeout=90)


@contextlib.contextmanager
def mounted(store):
    directory = store.path("mount")
    directory.mkdir(exist_ok=True)
    with start_mount(store, directory) as mount:
        try:
            yield directory
        finally:
            # Unlike a kill, this signal also unmounts the directory.
            end_together([mount], by=signal.SIGTERM)


@pytest.fixture(scope="module", params=itertools.product(ARCHIVES, [[], ["--on-disk"]]), ids=lambda case: "".join([case[0].name, *case[1]]))
def store(request):
    archive, options = request.param
    store = new_store()
    store.options += options
    run("tar --extract --file", archive, "--directory", store.folder)
    with store:
        yield store


def test_there_is_a_directory_of_a_release():
    assert ARCHIVES


# This test comes before those of the fixture, whose cluster has the same name.
@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: archive.name)
def test_a_node_with_a_new_disk_does_not_begin_the_streams_anew(archive):
    store = new_store()
    run("tar --extract --file", archive, "--directory", store.folder)
    shutil.rmtree(store.path(0))
    with store:
        test_a_stream_has_its_records_and_takes_more(store)


@pytest.mark.parametrize("node", NODES)
@pytest.mark.parametrize("part", PARTS)
def test_keys_of_every_type_are_there(store, node, part):
    with contextlib.closing(store.connect(node)) as call:
        for kind, (_, (read, *words), reply) in VALUES.items():
            assert call(read, f"{part}-{kind}", *words) == reply


def test_a_stream_has_its_records_and_takes_more(store):
    kcat(store, "-P", records="new\n")
    assert kcat(store, "-C", "-e", "-q").split() == [*PARTS, "new"]


def test_the_files_are_there(store):
    with mounted(store) as directory:
        assert {path.name: path.read_bytes() for path in directory.iterdir()} == dict.fromkeys(PARTS, CONTENT)


def write(store, part):
    # Only the recording needs the package.
    import lockstep

    with contextlib.closing(store.connect(0)) as call, mounted(store) as directory:
        for kind, ((command, *words), _, _) in VALUES.items():
            call(command, f"{part}-{kind}", *words)
        (directory / part).write_bytes(CONTENT)
    kcat(store, "-P", "-X", "enable.idempotence=true", records=f"{part}\n")
    kcat(store, "-G", part, "-o", "beginning", "-e", "topic")
    with lockstep.connect(store.cluster) as client, client.lock(part):
        pass


def take_snapshots(store):
    """Lets the log grow until each group that has changed writes a snapshot. Then removes that log."""
    with contextlib.closing(store.connect(0)) as call:
        for _ in range(80):
            call("SET", "filler", bytes(1 << 20))
        call("DEL", "filler")
    for node in NODES:
        with contextlib.closing(store.connect(node)) as call:
            call("SAVE")
    store.kill(*NODES)
    for node in NODES:
        run_lockstep(f"log prune {store.path(node)} --keep=1")
    store.start_all()


def record():
    with new_store() as store:
        write(store, "snapshot")
        take_snapshots(store)
        write(store, "log")
        store.kill(*NODES)
        version = run_lockstep("--version").strip()
        with tarfile.open(HERE / f"{version}.tar.xz", "x:xz") as archive:
            for node in NODES:
                archive.add(store.path(node), str(node))


if __name__ == "__main__":
    record()
