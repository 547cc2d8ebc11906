"""Measures the store's writes, reads, memory and failover beside Valkey. Values have 64 bytes.

The durable peer is a primary and two replicas with 'appendfsync always', and each of its pipelines ends with WAIT 2 and WAITAOF 1 2.
The load for the rates is valkey-benchmark on both sides, with random keys among 100,000.
"""

import concurrent.futures
import contextlib
import csv
import random
import statistics
import time
from pathlib import Path

from harness.ports import LOOPBACK, free_ports
from harness.processes import run
from harness.store import NODES, Store
from support import valkey
from support.programs import START_SECONDS
from support.report import MILLISECOND, Report, option_parser, positive

# The connections and the length of the pipelines of each load, and the least ratio to the peer's rate.
WRITE_LOADS = [(50, 16, 2), (50, 1, 2.5), (1, 1, 1.5)]
READ_LOADS = [(50, 16, 1), (50, 1, 0.9), (1, 1, 0.7)]
READ_LOADS_BESIDE_WRITERS = [(1, 1, 0.5)]
WRITERS = 4
# The shares of these ratios that a store must reach by TCP, and with several shards.
TCP_SHARE = 0.8
SHARDS_SHARE = 0.7
ROUNDS = 3
KEYS_MAX = 100_000
VALUE_BYTES = 64

# Commands in the language of valkey-benchmark.
SET = "SET key:__rand_int__ __data__"
GET = "GET key:__rand_int__"
# WAITAOF alone would wait up to a second, because only WAIT asks the replicas for their offsets.
WAIT_FOR_SYNCS = ["WAIT 2 0", "WAITAOF 1 2 0"]


class TCPStore(Store):
    """A store whose nodes talk by TCP without encryption."""

    def __init__(self, *options):
        super().__init__(*options)
        ports = free_ports(2 * len(NODES))
        self.ports = ports[: len(NODES)]
        self.seeds = [f"{LOOPBACK}:{port}" for port in ports[len(NODES) :]]

    def settings(self, node):
        return super().settings(node) | {
            "LOCKSTEP_FABRIC": "tcp",
            "LOCKSTEP_SECURITY": "plaintext",
            # The nodes share the processors, and a silent node cannot be told from a node that waits for its turn.
            "LOCKSTEP_FAILURE_TIMEOUT": "2s",
            "LOCKSTEP_LISTEN": self.seeds[node],
            "LOCKSTEP_SEEDS": ",".join(self.seeds),
        }


def benchmark(port, options, commands, seconds=0):
    """Runs valkey-benchmark, which fails at the first error reply, and returns its commands a second."""
    line = f"valkey-benchmark -h {LOOPBACK} -p {port} -d {VALUE_BYTES} --csv {options} -- {commands}"
    [row] = csv.DictReader(run(line, timeout=START_SECONDS + seconds).splitlines())
    return float(row["rps"])


def fill(port, count):
    benchmark(port, f"-c 4 -P 100 --sequential -r {count} -n {count}", SET)


def rate(port, command, connections, length, options, ending=()):
    """Returns how often a command runs in a second. Each pipeline has it `length` times, and then the commands of `ending`."""
    pipeline = " ; ".join([f"{length} {command}", *ending])
    commands = benchmark(port, f"-c {connections} -r {options.keys} --duration {options.seconds}", pipeline, options.seconds)
    return commands * length / (length + len(ending))


def rate_beside_writers(port, command, connections, length, options, ending=()):
    """Returns the rate of a command while other connections write. Only their pipelines have the `ending`."""
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        writing = threads.submit(rate, port, SET, WRITERS, 1, options, ending)
        result = rate(port, command, connections, length, options)
        writing.result()
    return result


def compare_rates(report, title, command, loads, store_port, peer_port, options, peer_ending=(), measure=rate):
    """Measures the store and the peer in turn, and reports the medians of the rounds."""
    share = (TCP_SHARE if options.tcp else 1) * (SHARDS_SHARE if options.shards > 1 else 1)
    for connections, length, bound in loads:
        ours = []
        theirs = []
        for _ in range(ROUNDS):
            ours.append(measure(store_port, command, connections, length, options))
            theirs.append(measure(peer_port, command, connections, length, options, peer_ending))
        name = f"{title}, {connections} connections, pipelines of {length}"
        report.add(f"{name}, a second", statistics.median(ours))
        report.add(f"{name}, a second, Valkey", statistics.median(theirs))
        report.at_least(round(bound * share, 2), f"{name} / Valkey", f"{name}, a second", f"{name}, a second, Valkey")


def write_until(is_over, connection, keys):
    """Makes one write at a time, and returns the nanoseconds of each."""
    times = []
    while not (times and is_over()):
        key = f"key:{random.randrange(keys):012}"
        start = time.monotonic_ns()
        reply = connection("SET", key, "v" * VALUE_BYTES)
        times.append(time.monotonic_ns() - start)
        assert reply == "OK", f"A write has failed: {reply}"
    return times


def write_for(seconds, connection, keys):
    end = time.monotonic() + seconds
    return write_until(lambda: time.monotonic() >= end, connection, keys)


def measure_failover(report, store, keys):
    """Kills each node twice, and takes the longest write at another node after each kill."""
    pauses = []
    for victim in NODES * 2:
        with contextlib.closing(store.connect((victim + 1) % len(NODES))) as connection:
            write_for(0.5, connection, keys)
            # The writes go on at once, without a wait for the end of the process.
            store.processes[victim].kill()
            pauses.append(max(write_for(0.2, connection, keys)))
        store.processes[victim].wait()
        store.start_all()
    median = "longest write after a kill, median ns"
    report.add(median, statistics.median_high(pauses))
    report.add("longest write after a kill, most ns", max(pauses))
    report.at_most(20, "milliseconds of waiting after a kill", median, MILLISECOND)


def memory(pid):
    """Returns the resident bytes of a process without the pages of files, such as its code, and with them."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    sizes = {line.split(":")[0]: 1024 * int(line.split()[1]) for line in lines if line.endswith(" kB")}
    return sizes["RssAnon"] + sizes["RssShmem"], sizes["VmRSS"]


def measure_memory(report, store, peer, values):
    fill(store.ports[0], values)
    fill(peer.port, values)
    for name, pids in [("a node", [store.processes[node].pid for node in NODES]), ("Valkey", [peer.pid])]:
        own, resident = max(map(memory, pids))
        report.add(f"bytes of {name}, without code", own)
        report.add(f"bytes of {name}, with code", resident)
    report.at_most(1.5, "memory without code / Valkey", "bytes of a node, without code", "bytes of Valkey, without code")


def measure_snapshot(report, store, keys):
    with (
        contextlib.closing(store.connect(0)) as saver,
        contextlib.closing(store.connect(0)) as writer,
        concurrent.futures.ThreadPoolExecutor(1) as threads,
    ):
        saving = threads.submit(saver, "SAVE")
        times = write_until(saving.done, writer, keys)
        assert saving.result() == "OK", f"SAVE has failed: {saving.result()}"
    report.add("writes during a snapshot", len(times))
    report.add("longest write during a snapshot, ns", max(times))
    report.at_most(20, "milliseconds of the longest write during a snapshot", "longest write during a snapshot, ns", MILLISECOND)


def main():
    parser = option_parser("store", __doc__, seconds=1)
    parser.add_argument("--values", type=positive(int), default=1_000_000, help="the number of values for the memory and the snapshot")
    parser.add_argument("--tcp", action="store_true", help="let the nodes talk by TCP, as between hosts, and not by shared memory")
    parser.add_argument("--shards", type=positive(int), default=1, help="the number of shards, where the store itself would choose one")
    parser.add_argument("--rates-only", action="store_true", help="leave out the failover, the memory and the snapshot")
    options = parser.parse_args()
    options.keys = min(options.values, KEYS_MAX)

    report = Report()
    with (TCPStore if options.tcp else Store)(f"--exact-shards={options.shards}") as store:
        fill(store.ports[0], options.keys)
        with valkey.durable_primary() as peer:
            fill(peer.port, options.keys)
            compare_rates(report, "durable SET", SET, WRITE_LOADS, store.ports[0], peer.port, options, WAIT_FOR_SYNCS)
            loads = READ_LOADS_BESIDE_WRITERS
            compare_rates(report, "GET beside writers", GET, loads, store.ports[0], peer.port, options, WAIT_FOR_SYNCS, rate_beside_writers)
        with valkey.lone_server() as peer:
            fill(peer.port, options.keys)
            compare_rates(report, "GET", GET, READ_LOADS, store.ports[1], peer.port, options)
            if not options.rates_only:
                measure_failover(report, store, options.keys)
                measure_memory(report, store, peer, options.values)
                measure_snapshot(report, store, options.keys)
    report.finish(options.json)


if __name__ == "__main__":
    main()
