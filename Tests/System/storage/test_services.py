"""Records, files and keys of a store on disk, at real size and under power cuts. The tests print figures of `Benchmarks/README.md`."""

import contextlib
import itertools
import os
import random
import re
import shutil
import signal
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import confluent_kafka as kafka
import pytest

from harness.ports import LOOPBACK, free_ports, get_page
from harness.power import POWER_CUT_AIMS, forget_unsynced
from harness.processes import end_together, run, run_lockstep
from harness.programs import ROOT
from harness.store import NODES, KafkaStore, start_mount
from harness.waiting import repeating, until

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
        until(lambda: all(get_page(LOOPBACK, port, "/health/ready")[0] == 200 for port in self.monitoring_ports), "all nodes are ready", seconds=600)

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
        with contextlib.closing(kafka.Consumer({"bootstrap.servers": self.brokers[2], "group.id": "check", "fetch.queue.backoff.ms": 10})) as consumer:
            consumer.assign([kafka.TopicPartition("events", 0, 0)])
            for number in range(megabytes * EACH):
                assert consumer.poll(60).value() == noise(number)
        assert self.peak() < CONTAINER


def test_gigabytes_outlive_kills_a_lost_disk_and_a_restore_in_little_memory(option):
    share = option("keys", 170_000) // EACH
    with DiskStore() as store:
        for megabytes in [range(share // 10), range(share // 10, share)]:
            for write in [store.write_records, store.write_files, store.write_keys]:
                before = store.figure("io", "wchar")
                write(megabytes)
                print(f"{write.__name__}: {(store.figure('io', 'wchar') - before) / len(megabytes) / MB:.2f} bytes written for a byte")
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
        for node in NODES:
            run_lockstep(f"log restore {store.path('backup')} --to {store.path(node)} --cluster {store.cluster} --name node-{node} --id 7", timeout=900)
        store.start_all()
        store.check(share)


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
        until(lambda: sum(file.stat().st_size for file in store.path(2).glob("database-*")) > 700 * MB, "most files have arrived", interval=0.01)
        store.kill(2)
        store.start_all()
        assert store.figure("io", "wchar", nodes=[2]) < 700 * MB
        store.check_keys(1000, node=2)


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
        assert store.connect(0)("SAVE") == "OK"
        run_lockstep("log backup", store.path(0), "--to", store.path("first"))
        os.truncate(max(store.path("first").glob("database-*"), key=os.path.getsize), 100)
        store.write_keys(range(100, 110))
        run_lockstep("log backup", store.path(0), "--to", store.path("second"), "--base", store.path("first"))
        assert sum(status.st_size for status in map(os.stat, store.path("second").iterdir()) if status.st_nlink == 2) > 70 * MB
        shutil.rmtree(store.path("first"))
        run_lockstep("log verify", store.path("second"))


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


def file_bytes(directory):
    """Returns the size of the files of rows, each counted once."""
    sizes = {}
    for path in [*directory.glob("database-*"), *directory.glob("scratch-*/*")]:
        with contextlib.suppress(FileNotFoundError):
            sizes[path.stat().st_ino] = path.stat().st_size
    return sum(sizes.values())


def set_small_keys(call, megabyte):
    return call("MSET", *(word for number in range(500) for word in (f"{megabyte}:{number}", os.urandom(2000))))


def test_few_large_values_free_their_space_among_many_small_values():
    with DiskStore() as store:
        call = store.connect(0)
        for megabyte in range(80):
            assert set_small_keys(call, megabyte) == call("SET", megabyte, noise(0, 3 * MB)) == "OK"
        call("SAVE")
        call("DEL", *range(80))
        until(lambda: file_bytes(store.path(0)) < 200 * MB, "the space is free", seconds=120, interval=1)


@pytest.mark.root
@pytest.mark.isolated
def test_a_compaction_leaves_no_dead_copy_on_a_tight_disk(processes):
    store = DiskStore()
    for node in NODES:
        run("mount --mkdir -t tmpfs -o size=700m tmpfs", store.path(node))
    processes.callback(lambda: store.kill(*store.processes))
    store.start_all()
    call = store.connect(0)
    for megabyte in range(240):
        until(lambda: set_small_keys(call, megabyte) == "OK", "the write is accepted")


def count_until_the_end(store, node):
    """Returns the last count with which a node has answered. Each count adds a key in the same update."""
    answered = 0
    script = "local count = redis.call('INCR', 'count'); redis.call('SET', count, ARGV[1]); return count"
    with contextlib.suppress(OSError), contextlib.closing(store.connect(node)) as call:
        while isinstance(reply := call("EVAL", script, 0, noise(0, random.choice([96, 5000]))), int):
            answered = reply
            if random.random() < 0.1:
                call("SAVE")
    return answered


@pytest.mark.root
@pytest.mark.isolated
def test_power_cuts_lose_no_key(processes, tmp_path, option):
    store = DiskStore()
    processes.callback(lambda: store.kill(*store.processes))
    processes.callback(store.folder.rmdir)
    run("mkfs.ext4 -q", tmp_path / "image", "4G")
    answered = 0
    for turn in range(option("rounds", 100) + 1):
        run("mount -o loop", tmp_path / "image", store.folder)
        store.start_all()
        for node in NODES:
            with contextlib.closing(store.connect(node)) as call:
                count = call("INCRBY", "count", 0)
                assert count >= answered
                assert call("DBSIZE") == call("EXISTS", "count", *range(1, count + 1)) == count + 1
            assert "a log is damaged, and is repaired" not in store.path(f"{node}.log").read_text(errors="replace")
        with ThreadPoolExecutor() as pool:
            loads = [pool.submit(count_until_the_end, store, node) for node in NODES]
            time.sleep(random.uniform(0.05, 0.3))
            forget_unsynced(store.path(0), POWER_CUT_AIMS[turn % len(POWER_CUT_AIMS)])
            store.kill(*NODES)
        answered = max(answered, *(load.result() for load in loads))
        run("umount", store.folder)
    assert answered > 0
