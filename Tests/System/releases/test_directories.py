"""Starts this build on the data directories that released versions have written. STORE_COMMAND names the command `lockstep`.

To keep the directories of a new version, run this file with that version's command and Python package. Never write the archive of a
released version again.
"""

import contextlib
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

HERE = Path(__file__).parent
sys.path.append(str(HERE.parents[1] / "scripts/checks/streams.d"))

from brokers import Brokers  # noqa: E402
from harness import LOCKSTEP  # noqa: E402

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
    store = Brokers("--shards=2", "--files-history=4MiB")
    store.cluster = "release"
    return store


def kcat(store, *options, records=""):
    return subprocess.check_output(["kcat", "-b", store.addresses[0], "-t", "topic", *options], input=records, text=True, timeout=90)


@contextlib.contextmanager
def mounted(store):
    (directory := Path(store.folder, "mount")).mkdir(exist_ok=True)
    with subprocess.Popen([LOCKSTEP, "mount", directory, "--cluster", store.cluster], stdout=subprocess.PIPE, text=True) as mount:
        try:
            assert "shows the files" in mount.stdout.readline(), "The mount has failed."
            yield directory
        finally:
            mount.terminate()


@pytest.fixture(scope="module", params=ARCHIVES, ids=lambda path: path.name)
def store(request):
    store = new_store()
    subprocess.run(["tar", "--extract", "--file", request.param, "--directory", store.folder], check=True)
    with store:
        yield store


def test_there_is_a_directory_of_a_release():
    assert ARCHIVES


@pytest.mark.parametrize("node", range(3))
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
    for node in range(3):
        with contextlib.closing(store.connect(node)) as call:
            call("SAVE")
    store.kill(0, 1, 2)
    for node in "012":
        subprocess.run([LOCKSTEP, "log", "prune", f"{store.folder}/{node}", "--keep=1"], check=True)
    store.start_all()


def record():
    with new_store() as store:
        write(store, "snapshot")
        take_snapshots(store)
        write(store, "log")
        store.kill(0, 1, 2)
        version = subprocess.check_output([LOCKSTEP, "--version"], text=True).strip()
        with tarfile.open(HERE / f"{version}.tar.xz", "x:xz") as archive:
            for node in "012":
                archive.add(f"{store.folder}/{node}", node)


if __name__ == "__main__":
    record()
