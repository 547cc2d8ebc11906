"""Records, files and keys of a store on disk, at real size. The tests print figures of `Benchmarks/README.md`."""

import itertools
import os
import re
import shutil
import statistics
import time

import pytest
from confluent_kafka.admin import AdminClient, NewTopic

from harness.ports import LOOPBACK, get_page
from harness.processes import run, run_lockstep
from harness.programs import ROOT
from harness.store import NODES
from harness.waiting import repeating, until
from storage.disk_store import CONTAINER, EACH, MB, DiskStore, file_bytes, noise, numbers


def test_gigabytes_outlive_kills_a_lost_disk_and_a_restore_in_little_memory(size):
    # The first tenth must be large beside a log segment of 8 MiB, because a node fills each new segment with zeros.
    share = size("keys", short=50_000, long=170_000) // EACH
    with DiskStore() as store:
        for megabytes in [range(share // 10), range(share // 10, share)]:
            for write in [store.write_records, store.write_files, store.write_keys]:
                before = store.figure("io", "wchar")
                write(megabytes)
                written = (store.figure("io", "wchar") - before) / len(megabytes) / MB
                print(f"{write.__name__}: {written:.2f} bytes written for a byte")
                assert written < 2.5
            peak = store.peak()
            print(f"{3 * megabytes.stop} MB: peak {peak // MB} MB, restart {statistics.median(store.restart() for _ in range(3)):.2f} s")
            assert peak < CONTAINER

        store.replace_disk(2)
        began = time.monotonic()
        store.wait_for_replicas()
        join = time.monotonic() - began
        store.start_all()
        store.check(share)

        # The newcomer's directory is restored, so every byte that it has received is compared.
        run_lockstep("log backup", store.path(2), "--to", store.path("backup"), timeout=900)
        store.kill(*NODES)
        for node in NODES:
            shutil.rmtree(store.path(node))
        began = time.monotonic()
        shutil.copytree(store.path("backup"), store.path("copy"))
        run("sync --file-system", store.folder, timeout=900)
        print(f"A join takes {join:.1f} s, and a plain copy {time.monotonic() - began:.1f} s.")
        shutil.rmtree(store.path("copy"))
        store.restore("backup")
        store.start_all()
        store.check(share)


@pytest.mark.parametrize("kind", ["list", "stream"])
def test_a_queue_of_gigabytes_is_filled_and_drained_in_little_memory(kind, size):
    megabytes = range(size("keys", short=50_000, long=200_000) // EACH)

    def fill(call, megabyte):
        if kind == "list":
            return call("RPUSH", "jobs", *map(noise, numbers(megabyte)))
        call.send(*(["XADD", "jobs", number + 1, "job", noise(number)] for number in numbers(megabyte)))
        return [call.read() for _ in numbers(megabyte)]

    def drain(call):
        if kind == "list":
            return call("LPOP", "jobs", EACH)
        entries = call("XRANGE", "jobs", "-", "+", "COUNT", EACH)
        assert call("XDEL", "jobs", *(name for name, _ in entries)) == EACH
        return [job for _, (_, job) in entries]

    with DiskStore() as store:
        call = store.connect(0)
        for megabyte in megabytes:
            fill(call, megabyte)
        peak_of_filling = store.peak()
        store.restart()
        call = store.connect(1)
        for megabyte in megabytes:
            assert drain(call) == list(map(noise, numbers(megabyte)))
        assert call("LLEN" if kind == "list" else "XLEN", "jobs") == 0
        print(f"A {kind} of {len(megabytes)} MB: peaks of {peak_of_filling // MB} MB for filling and {store.peak() // MB} MB for draining")
        assert max(peak_of_filling, store.peak()) < CONTAINER


def test_a_command_for_all_of_a_long_queue_is_refused_and_changes_nothing():
    megabytes = 150
    with DiskStore() as store:
        call = store.connect(0)
        for megabyte in range(megabytes):
            call("RPUSH", "list", *map(noise, numbers(megabyte)))
            call.send(*(["XADD", "stream", "*", "job", noise(number)] for number in numbers(megabyte)))
            assert all(isinstance(call.read(), bytes) for _ in numbers(megabyte))
        for group in ["idle", "busy"]:
            call("XGROUP", "CREATE", "stream", group, 0)
        for _ in range(megabytes):
            assert len(call("XREADGROUP", "GROUP", "busy", "c", "COUNT", EACH, "STREAMS", "stream", ">")[0][1]) == EACH
        commands = ["LPOP list 99999", "DUMP list", "SORT_RO list ALPHA LIMIT 0 1", "XREAD STREAMS stream 0"]
        for command in [*commands, "XREADGROUP GROUP idle c STREAMS stream >", "XREADGROUP GROUP busy c STREAMS stream 0"]:
            assert str(call(*command.split())).startswith("OOM"), command
        assert (call("LLEN", "list"), call("XPENDING", "stream", "idle")[0]) == (megabytes * EACH, 0)
        assert store.peak() < CONTAINER


def test_a_newcomer_catches_up_with_a_writer_that_never_pauses():
    with DiskStore() as store:
        store.write_keys(range(600))
        megabytes = itertools.count(600)
        with repeating(lambda: store.write_keys([next(megabytes)]), pause=0):
            store.replace_disk(2)
            store.start_all()
        assert store.peak() < CONTAINER
        store.check_keys(next(megabytes), node=2)


def test_a_transfer_resumes_after_a_restart_of_the_newcomer():
    with DiskStore() as store:
        store.write_keys(range(1000))
        store.replace_disk(2)
        until(
            lambda: sum(file.stat().st_size for file in store.path(2).glob("database-*")) > 700 * MB,
            "most files have arrived",
            interval=0.01,
        )
        store.kill(2)
        store.start_all()
        assert store.figure("io", "wchar", nodes=[2]) < 700 * MB
        store.check_keys(1000, node=2)


def test_a_damaged_node_keeps_its_files_until_it_is_refilled():
    with DiskStore() as store:
        store.write_keys(range(400))
        store.kill(2)
        files = sorted(store.path(2).glob("database-*"), key=os.path.getmtime)
        damaged, intact = [file for file in files if file.stat().st_size > MB][:2]
        os.truncate(damaged, 100)
        store.start(2)
        until(lambda: len(set(store.path(2).glob("database-*")) - set(files)) > 2, "the transfer has begun", interval=0.005)
        assert intact.exists()
        store.start_all()
        store.check_keys(400, node=2)
        until(lambda: not intact.exists(), "the former files are gone")


def test_a_transfer_replaces_a_damaged_file_that_the_node_has_from_an_earlier_transfer():
    with DiskStore() as store:
        store.write_keys(range(20))
        call = store.connect(0)
        call("SAVE")
        store.kill(2)
        shutil.rmtree(store.path(2))
        store.start_all()
        store.kill(2)
        with open(max(store.path(2).glob("database-*"), key=os.path.getsize), "r+b") as file:
            os.pwrite(file.fileno(), b"damage", 5000)
        for _ in range(4):
            assert {call("SET", "busy", noise(0, MB)) for _ in range(15)} == {call("SAVE")}
        store.start_all()
        store.check_keys(20, node=2)


def test_the_sizing_page_has_the_metrics_of_rows_on_disk():
    def names(text):
        return set(re.findall(r"lockstep_storage_\w+", text))

    with DiskStore() as store:
        store.write_keys(range(1))
        served = until(lambda: names(get_page(LOOPBACK, store.monitoring_ports[0], "/metrics")[1]), "the metrics are there")
        assert served == names((ROOT / "docs/operating/sizing.md").read_text())


def test_a_backup_links_the_intact_files_of_its_base():
    with DiskStore() as store:
        store.write_keys(range(100))
        # The backup may take any node as its source.
        assert all(store.connect(node)("SAVE") == "OK" for node in NODES)
        store.back_up("first")
        os.truncate(max(store.path("first").glob("database-*"), key=os.path.getsize), 100)
        store.write_keys(range(100, 110))
        store.back_up("second", "--base", store.path("first"))
        assert sum(status.st_size for status in map(os.stat, store.path("second").iterdir()) if status.st_nlink == 2) > 70 * MB
        shutil.rmtree(store.path("first"))
        run_lockstep("backup verify", store.path("second"))


def test_keys_move_to_disk_one_node_after_the_other_and_then_between_shards():
    store = DiskStore()
    store.options = []
    with store:
        store.write_keys(range(100))
        store.connect(0)("RPUSH", "long", *range(5000))
        store.options = ["--on-disk"]
        for node in NODES:
            assert store.connect(node)("SAVE") == "OK"
            store.kill(node)
            store.start_all()
        store.write_keys(range(100, 300))
        run_lockstep("shards resize store --to 3", settings=store.settings(0), timeout=300)
        assert store.peak() < CONTAINER
        # The directories remember the option.
        store.options = []
        store.restart()
        store.check_keys(300, node=1)
        call = store.connect(2)
        assert (call("DBSIZE"), call("LLEN", "long")) == (300 * EACH + 1, 5000)


def test_short_commands_about_large_values_take_little_memory_and_info_reads_few_of_them():
    with DiskStore() as store:
        call = store.connect(0)
        for key in range(250):
            call("SET", key, noise(key, MB))
        before = store.figure("io", "rchar", nodes=[0])
        for _ in range(10):
            call("INFO")
        assert store.figure("io", "rchar", nodes=[0]) - before < 250 * MB
        commands = [["MULTI"], *(["EXPIRE", key, 1000] for key in range(250)), ["EXEC"]]
        call.send(*commands)
        assert [call.read() for _ in commands][-1] == [1] * 250
        assert store.peak() < CONTAINER


def test_a_node_without_the_option_takes_the_keys_of_another_such_node():
    store = DiskStore()
    store.start(0)
    store.options = []
    with store:
        store.write_keys(range(1))
        for key in "abc":
            assert store.connect(0)("SET", key, 1) == store.connect(0)("SAVE") == "OK"
        # A node that returns has the last rank, so the node on disk is asked first.
        store.kill(1)
        store.start_all()
        store.replace_disk(2)
        store.start_all()
        store.check_keys(1, node=2)


def set_small_keys(call, megabyte):
    return call("MSET", *(word for number in range(500) for word in (f"{megabyte}:{number}", os.urandom(2000))))


def test_a_small_shard_keeps_little_of_its_log():
    with DiskStore() as store:
        call = store.connect(0)
        for _ in range(30):
            store.write_keys([0] * 5)
            assert call("SAVE") == "OK"
        assert file_bytes(store.path(0), "segment-*", "archive-*") < 75 * MB
        store.check_keys(1, node=0)


def test_few_large_values_free_their_space_among_many_small_values():
    with DiskStore() as store:
        call = store.connect(0)
        for megabyte in range(80):
            assert set_small_keys(call, megabyte) == call("SET", megabyte, noise(0, 3 * MB)) == "OK"
        call("SAVE")
        call("DEL", *range(80))
        until(lambda: file_bytes(store.path(0), "database-*", "scratch-*/*") < 200 * MB, "the space is free", seconds=120, interval=1)


@pytest.fixture
def small_disks(processes):
    """A store whose disks are tight from about 200 MB on."""
    store = DiskStore()
    for node in NODES:
        run("mount --mkdir -t tmpfs -o size=700m tmpfs", store.path(node))
    processes.callback(lambda: store.kill(*store.processes))
    store.start_all()
    return store


@pytest.mark.root
@pytest.mark.isolated
def test_a_compaction_leaves_no_dead_copy_on_a_tight_disk(small_disks):
    call = small_disks.connect(0)
    for megabyte in range(240):
        until(lambda megabyte=megabyte: set_small_keys(call, megabyte) == "OK", "the write is accepted")


@pytest.mark.root
@pytest.mark.isolated
def test_a_newcomer_catches_up_with_members_that_have_no_room_for_their_logs(small_disks):
    store = small_disks
    store.write_keys(range(230))
    call = store.connect(0)
    with repeating(lambda: call("SET", "busy", noise(0, MB)), pause=0):
        store.kill(2)
        run("find", store.path(2), "-mindepth", 1, "-delete")
        store.start_all()
    assert store.peak() < CONTAINER
    store.check_keys(230, node=2)


@pytest.mark.root
@pytest.mark.isolated
def test_retention_on_a_tight_disk_seldom_rewrites_the_kept_records(small_disks):
    store = small_disks
    admin = AdminClient({"bootstrap.servers": store.brokers[0]})
    admin.create_topics([NewTopic("events", 1, config={"retention.bytes": str(100 * MB)})])["events"].result()
    store.write_records(range(800))
    assert store.figure("io", "wchar") / (800 * MB) < 2.5
