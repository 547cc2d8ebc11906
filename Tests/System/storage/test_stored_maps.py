"""Stored maps in real processes: at real size, and under power cuts. The tests print the figures of `Benchmarks/README.md`."""

import contextlib
import os
import random
import re
import shutil
import signal
import statistics
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.ports import free_ports
from harness.power import POWER_CUT_AIMS, forget_unsynced
from harness.processes import end_together, run, run_lockstep
from harness.programs import LOCKSTEP, built
from harness.waiting import until
from storage.disk_store import file_bytes

NAMES = "abc"
CONTAINER = 256 << 20
ROW = 16_000


class Shelves:
    """Three nodes of `lockstep-storage-fixture`."""

    def __init__(self, processes, folder):
        self.processes = processes
        self.logs = folder
        self.data = folder / "data"
        self.data.mkdir()
        self.cluster = f"shelf-{uuid.uuid4().hex[:12]}"
        self.settings = {
            "LOCKSTEP_CLUSTER": self.cluster,
            "LOCKSTEP_EXPECTING": "3",
            "LOCKSTEP_MEMORY_LIMIT_BYTES": str(CONTAINER * 4 // 5),
        }
        # The process that prints a backtrace would keep the pipes of a killed node open.
        self.settings["SWIFT_BACKTRACE"] = "enable=no"
        self.addresses = {}
        self.nodes = {}

    def start(self, names=NAMES):
        """Starts some nodes, and returns the seconds until they have answered a query."""
        began = time.monotonic()
        for name in names:
            own = {"LOCKSTEP_NAME": name, "LOCKSTEP_DATA_DIRECTORY": str(self.data / name), "MALLOC_ARENA_MAX": "4"}
            if self.addresses:
                own["LOCKSTEP_LISTEN"] = self.addresses[name]
            with open(self.logs / f"{name}.log", "a") as log:
                self.nodes[name] = self.processes.start([built("lockstep-storage-fixture")], self.settings | own, stderr=log)
        for name in names:
            self.ask(name, "total")
        return time.monotonic() - began

    def kill(self, names=NAMES):
        end_together([self.nodes[name] for name in names])
        for name in names:
            self.nodes[name].stdin.close()
            self.nodes[name].stdout.close()

    def restart(self):
        self.kill()
        return self.start()

    def ask(self, name, *words):
        os.write(self.nodes[name].stdin.fileno(), " ".join(map(str, words)).encode() + b"\n")
        answer = self.nodes[name].stdout.readline().strip()
        if not answer.isdigit():
            raise ConnectionError(answer)
        return int(answer)

    def check(self, keys):
        """Lets each node check all its bytes, and returns the sum of the generations."""
        total = self.ask("a", "total")
        assert [self.ask(name, "check", keys) for name in NAMES] == [total] * len(NAMES)
        return total

    def greatest(self, file, field):
        return max(int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{node.pid}/{file}").read_text())[1]) for node in self.nodes.values())


@pytest.fixture
def shelves(processes, tmp_path):
    return Shelves(processes, tmp_path)


def test_gigabytes_outlive_kills_a_lost_disk_and_a_restore_in_little_memory(shelves, tmp_path, size):
    keys = size("keys", short=5 * 10**8 // ROW, long=5 * 10**9 // ROW)
    shelves.start()
    for first, end in [(0, keys // 10), (keys // 10, keys)]:
        shelves.ask("a", "add", first, end, ROW)
        written = shelves.greatest("io", "wchar") / ((end - first) * ROW)
        peak = shelves.greatest("status", "VmHWM") << 10
        restart = statistics.median(shelves.restart() for _ in range(3))
        print(f"{end * ROW // 10**6} MB: peak {peak // 10**6} MB, {written:.2f} bytes written for a byte, restart {restart:.2f} s")
        assert peak < CONTAINER
        assert written < 2.5

    shelves.kill("c")
    shutil.rmtree(shelves.data / "c")
    join = shelves.start("c")
    assert shelves.check(keys) == keys
    assert shelves.greatest("status", "VmHWM") << 10 < CONTAINER

    run_lockstep("log backup", shelves.data / "c", "--to", tmp_path / "backup", timeout=900)
    shelves.kill()
    shutil.rmtree(shelves.data)
    began = time.monotonic()
    shutil.copytree(tmp_path / "backup", shelves.data)
    run("sync --file-system", shelves.data, timeout=900)
    print(f"A join takes {join:.1f} s, and a plain copy {time.monotonic() - began:.1f} s.")
    shutil.rmtree(shelves.data)
    run_lockstep("restore", tmp_path / "backup", "--to", shelves.data, timeout=900)
    shelves.start()
    assert shelves.check(keys) == keys


def test_removed_rows_free_their_space_without_further_writes(shelves):
    shelves.start()
    shelves.ask("a", "add", 0, 20_000, ROW)
    shelves.ask("a", "remove", 100, 20_000)
    until(lambda: file_bytes(shelves.data / "a", "*", "*/*") < 40 << 20, "the space is free", seconds=120, interval=1)
    assert shelves.check(20_000) == 100


def test_a_node_ends_cleanly_while_it_closes_its_database(shelves):
    for turn in range(10):
        shelves.start()
        shelves.ask("a", "add", 500 * turn, 500 * (turn + 1), ROW)
        end_together(shelves.nodes.values(), by=signal.SIGTERM)
        assert [node.returncode for node in shelves.nodes.values()] == [0, 0, 0]


@pytest.mark.root
@pytest.mark.isolated
def test_a_promoted_mirror_has_all_rows_although_its_disk_was_full(shelves, processes, tmp_path):
    shelves.addresses = {name: f"127.0.0.1:{port}" for name, port in zip(NAMES, free_ports(3), strict=False)}
    seeds = ",".join(shelves.addresses.values())
    common = {"LOCKSTEP_CLUSTER": shelves.cluster, "LOCKSTEP_SEEDS": seeds, "LOCKSTEP_SECURITY": "plaintext"}
    shelves.settings |= common | {"LOCKSTEP_FABRIC": "tcp", "LOCKSTEP_MIRROR": "no-fence"}
    shelves.start()
    shelves.ask("a", "add", 0, 2000, ROW)
    for name in NAMES:
        shelves.ask(name, "snapshot")
    mirror = tmp_path / "disk/mirror"
    command = [LOCKSTEP, "mirror", "run", "--from", seeds, "--to", mirror]
    run("mount --mkdir -t tmpfs -o size=25m tmpfs", mirror.parent)
    assert processes.start(command, common, tmp_path / "mirror.log").wait(60) > 0
    assert "No space left" in (tmp_path / "mirror.log").read_text()
    run("mount -o remount,size=1g", mirror.parent)
    follower = processes.start(command, common, tmp_path / "mirror.log")
    until(lambda: file_bytes(mirror, "database-*") > 2000 * ROW, "the mirror has the rows")
    until(lambda: list(mirror.glob("database-*")) and list(mirror.glob("snapshot-*")), "the mirror has the files")
    shelves.ask("a", "add", 2000, 3000, ROW)
    run_lockstep("mirror promote", mirror, "--name", "a", settings=common)
    follower.wait(60)
    shelves.kill()
    shutil.rmtree(shelves.data)
    shutil.copytree(mirror, shelves.data / "a")
    for name in "bc":
        run_lockstep("log prepare", mirror, "--name", name, "--to", shelves.data / name)
    shelves.start()
    assert shelves.check(3000) == 3000


@pytest.mark.root
@pytest.mark.isolated
def test_short_updates_of_large_rows_are_refused_before_the_disk_is_full(shelves):
    del shelves.settings["LOCKSTEP_MEMORY_LIMIT_BYTES"]
    for name in NAMES:
        run("mount --mkdir -t tmpfs -o size=250m tmpfs", shelves.data / name)
    shelves.start()
    with pytest.raises(ConnectionError, match="disk"):
        for first in range(0, 20_000, 20):
            shelves.ask("a", "renew", ROW, *range(first, first + 20))
    assert [node.poll() for node in shelves.nodes.values()] == [None, None, None]
    shelves.restart()
    assert shelves.check(20_000) == first


@pytest.mark.root
@pytest.mark.isolated
@pytest.mark.parametrize("way", ["timers", "calls"])
def test_deferred_updates_wait_while_the_disks_are_nearly_full(shelves, way):
    for name in NAMES:
        run("mount --mkdir -t tmpfs -o size=250m tmpfs", shelves.data / name)
    shelves.start()
    shelves.ask("a", way, 20_000, ROW)
    until(lambda: "nearly full" in (shelves.logs / "a.log").read_text(), "growth is refused")
    time.sleep(5)
    assert shelves.ask("a", "total") < 20_000
    for name in NAMES:
        run("mount -o remount,size=2g", shelves.data / name)
    until(lambda: shelves.ask("a", "total") == 20_000, "the updates go on")
    assert shelves.check(20_000) == 20_000


def renew_until_the_end(shelves, name, keys):
    """Returns the last sum of generations with which a node has answered."""
    answered = 0
    with contextlib.suppress(ConnectionError):
        while True:
            answered = shelves.ask(name, "renew", random.choice([96, 96, 5000]), *random.sample(range(keys), 40))
            if random.random() < 0.1:
                shelves.ask(name, "snapshot")
    return answered


@pytest.mark.root
@pytest.mark.isolated
def test_power_cuts_lose_no_answered_update_and_repeat_none(shelves, tmp_path, size):
    keys = 3000
    run("mkfs.ext4 -q", tmp_path / "image", "4G")
    answered = 0
    for turn in range(size("rounds", short=10, long=100) + 1):
        run("mount -o loop", tmp_path / "image", shelves.data)
        shelves.start()
        assert shelves.check(keys) >= answered
        with ThreadPoolExecutor() as pool:
            loads = [pool.submit(renew_until_the_end, shelves, name, keys) for name in NAMES]
            time.sleep(random.uniform(0.05, 0.4))
            forget_unsynced(shelves.data / "a", POWER_CUT_AIMS[turn % len(POWER_CUT_AIMS)])
            end_together(shelves.nodes.values())
        answered = max(answered, *(load.result() for load in loads))
        assert {node.returncode for node in shelves.nodes.values()} <= {-signal.SIGKILL, os.EX_IOERR}
        shelves.kill()
        run("umount", shelves.data)
    assert answered > 0
    # A damaged history would have been refilled from another node, and so would have gone unnoticed.
    logs = "".join((shelves.logs / f"{name}.log").read_text() for name in NAMES)
    assert "a durable group is loaded" in logs and "a log is damaged, and is repaired" not in logs
