"""A store on small disks."""

import itertools
import os
import shutil

import pytest

from harness.processes import run, run_lockstep
from harness.resp import Error, connect_when_serving
from harness.store import NODES, Store
from harness.waiting import until

pytestmark = [pytest.mark.root, pytest.mark.isolated]

MIB = 1 << 20
VALUE = os.urandom(MIB // 4)


class SmallStore(Store):
    """A store whose nodes have disks of some MiB."""

    def __init__(self, sizes, *options):
        super().__init__(*options)
        for node, size in zip(NODES, sizes, strict=False):
            self.path(node).mkdir()
            run(f"mount -t tmpfs -o size={size}m tmpfs", self.path(node))

    def __exit__(self, *failure):
        run("umount --lazy", *map(self.path, NODES))
        super().__exit__(*failure)

    def settings(self, node):
        # No member may be demoted for another reason than its disk.
        return super().settings(node) | {"LOCKSTEP_LAG_LIMIT": "10s", "LOCKSTEP_FAILURE_TIMEOUT": "5s", "LOCKSTEP_QUARANTINE_TIME": "1s"}

    def log(self, node):
        return self.path(f"{node}.log").read_text()

    def used(self, node):
        return shutil.disk_usage(self.path(node)).used

    def is_whole(self):
        return all(self.processes[node].poll() is None and "demoted" not in self.log(node) for node in NODES)


def fill(client):
    """Writes until the store refuses, and returns the keys."""
    for count in itertools.count():
        reply = client("SET", count, VALUE)
        if reply != "OK":
            assert reply.startswith("OOM") and "disk" in reply
            return range(count)


@pytest.mark.parametrize("shards", [pytest.param(1, marks=pytest.mark.quick), 4])
def test_full_disks_refuse_growth_also_after_a_restart_until_data_is_deleted(shards):
    with SmallStore([200] * 3, f"--exact-shards={shards}") as store:
        client = store.connect(0)
        keys = fill(client)
        assert len(keys) * len(VALUE) > 50 * MIB
        # Refused values would fill the log.
        replies = [client("SET", f"more {number}", VALUE) for number in range(1000)]
        assert sum(isinstance(reply, Error) for reply in replies) > 900
        assert store.is_whole()
        store.kill(*NODES)
        store.start_all()
        client = store.connect(1)
        assert all(client("GET", key) == VALUE for key in keys)
        assert client("DEL", *keys[::2]) == len(keys[::2])
        until(lambda: all(client("SET", key, VALUE) == "OK" for key in keys[::8]), "the store takes writes again", 30)
        assert store.is_whole()


def test_refused_scripts_cannot_fill_the_disks_through_the_log():
    with SmallStore([128] * 3) as store:
        client = store.connect(0)
        fill(client)
        for _ in range(600):
            client("EVAL", "return redis.call('RPUSH', KEYS[1], ARGV[1])", 1, "jobs", VALUE)
        assert client("FLUSHALL") == "OK"
        until(lambda: client("SET", "a", 1) == "OK", "the store takes writes again", 30)
        assert store.is_whole()


def test_refused_commands_write_nothing_when_another_program_has_taken_the_reserve():
    with SmallStore([160] * 3) as store:
        client = store.connect(0)
        fill(client)
        for node in NODES:
            (store.path(node) / "filler").write_bytes(bytes(shutil.disk_usage(store.path(node)).free - 30 * MIB))
        until(lambda: client("SET", "a", 1) != "OK", "growth is refused")
        assert all(client("SET", "a", 1).startswith("OOM") for _ in range(10_000))
        assert client("FLUSHALL") == "OK"
        until(lambda: client("SET", "a", 1) == "OK", "the store takes writes again", 30)


def test_a_store_restarts_and_serves_reads_with_almost_no_free_space():
    with SmallStore([160] * 3) as store:
        store.connect(0)("SET", "a", VALUE)
        store.kill(*NODES)
        for node in NODES:
            (store.path(node) / "filler").write_bytes(bytes(shutil.disk_usage(store.path(node)).free - 11 * MIB))
        store.start_all()
        assert store.connect(0)("GET", "a") == VALUE
        for node in NODES:
            (store.path(node) / "filler").unlink()
        until(lambda: store.connect(0)("SET", "a", 1) == "OK", "the store takes writes again", 30)


def test_a_node_with_a_small_disk_returns_although_it_has_missed_more_log_than_fits():
    with SmallStore([1000, 1000, 140]) as store:
        client = store.connect(0)
        for number in range(600):
            client("SET", number % 100, VALUE)
            if number == 100:
                store.kill(2)
        store.start_all()
        assert store.connect(2)("DBSIZE") == 100


def test_a_new_node_whose_disk_is_too_small_says_so_and_disturbs_no_writer():
    with SmallStore([1000] * 3) as store:
        store.kill(2)
        run("find", store.path(2), "-mindepth", 1, "-delete")
        run("mount -o remount,size=80m", store.path(2))
        client = store.connect(0)
        assert {client("SET", key, VALUE) for key in range(500)} == {"OK"}
        store.start(2)

        def is_refused():
            assert client("SET", "a", 1) == "OK"
            return "No space left" in store.log(2) or "its disk lacks" in store.log(2)

        until(is_refused, "the node reports its disk")
        store.kill(2)
        run("mount -o remount,size=1000m", store.path(2))
        store.start_all()
        assert store.connect(2)("DBSIZE") == 501


def test_overwriting_a_small_state_never_fills_small_disks():
    with SmallStore([160] * 3) as store:
        client = store.connect(0)
        for number in range(2000):
            until(lambda key=number % 20: client("SET", key, VALUE) == "OK", "the store takes a write", 10)
        assert store.is_whole()


@pytest.mark.parametrize("remedy", ["deleted data", "a larger disk"])
def test_a_node_whose_disk_alone_is_full_is_demoted_and_returns(remedy):
    with SmallStore([1000, 1000, 128]) as store:
        client = store.connect(0)
        assert {client("SET", key, VALUE) for key in range(240)} == {"OK"}
        until(lambda: "its disk lacks" in store.log(2), "the node fails its probation")
        if remedy == "deleted data":
            client("DEL", *range(10, 240))
        else:
            run("mount -o remount,size=1000m", store.path(2))
        assert connect_when_serving(store.ports[2])("GET", 9) == VALUE


@pytest.mark.quick
def test_all_nodes_refuse_growth_if_the_quorum_needs_the_node_with_the_full_disk():
    with SmallStore([1000, 1000, 160]) as store:
        store.kill(1)
        keys = fill(store.connect(0))
        assert store.connect(2)("GET", keys[-1]) == VALUE


def test_a_deleted_list_frees_its_space_without_further_writes():
    with SmallStore([2000] * 3) as store:
        client = store.connect(0)
        for _ in range(600):
            client("RPUSH", "jobs", VALUE)
        assert store.used(0) > 150 * MIB
        client("DEL", "jobs")
        until(lambda: all(store.used(node) < 50 * MIB for node in NODES), "the space is free")


def test_a_snapshot_that_does_not_fit_is_given_up_and_the_nodes_go_on():
    with SmallStore([160] * 3) as store:
        client = store.connect(0)
        client("SET", "original", VALUE)
        # Copies take space in a snapshot, and none in the log.
        for key in range(800):
            client("COPY", "original", key)
        assert "does not fit" in client("SAVE")
        assert client("DEL", *range(800)) == 800
        until(lambda: client("SAVE") == client("SET", "a", 1) == "OK", "a snapshot fits")
        assert all(store.processes[node].poll() is None for node in NODES)


class SmallStoreWithWindow(SmallStore):
    def settings(self, node):
        return super().settings(node) | {"LOCKSTEP_RECOVERY_WINDOW": "1h"}


def test_a_new_disk_that_is_too_small_for_the_recovery_windows_of_all_shards_gets_the_state():
    with SmallStoreWithWindow([300] * 3, "--exact-shards=4") as store:
        client = store.connect(1)
        for count in range(400):
            assert client("SET", count % 16, VALUE) == "OK"
        for node in NODES:
            store.connect(node)("SAVE")
        store.kill(0)
        run("umount", store.path(0))
        run("mount -t tmpfs -o size=90m tmpfs", store.path(0))
        store.start_all()
        until(lambda: all("node-0" in line for line in run_lockstep("log describe", store.path(1)).splitlines() if "holders" in line))
        assert store.connect(0)("SET", "a", 1) == "OK"


def test_a_node_that_its_recovery_window_has_filled_gives_it_up_to_return():
    with SmallStoreWithWindow([200, 500, 500]) as store:
        client = store.connect(1)
        counts = itertools.count()
        until(lambda: client("SET", next(counts) % 60, VALUE) and "is out of the cluster" in store.log(0), interval=0.01)
        store.kill(0)
        for count in range(160):
            client("SET", count % 140, VALUE)
        store.start_all()
        assert "gives up its recovery window" in store.log(0)
