"""Measures streams from Swift and through the Kafka port, beside NATS JetStream.

Records have 100 bytes, and each system has three replicas that talk by TCP. The latency is that from a producer to a consumer in
memory, one record at a time. The rate is that of durable records, of which 256 are on their way, each in a request of its own.
"""

import contextlib
import dataclasses
import json
import re
import sys
from pathlib import Path

from harness.ports import LOOPBACK, free_ports, is_open
from harness.processes import run
from harness.programs import built, require
from harness.waiting import until
from support import plots
from support.programs import build_c, client_figures, perf_figures, workplace
from support.report import Report, option_parser

REPLICAS = range(3)


@dataclasses.dataclass
class Result:
    # The percentiles from 0 to 99, in nanoseconds.
    latency: list[int]
    rate: float
    # The share of a core that the client used for the rate; None without a client.
    client_percent: float | None = None


def measure_members(seconds):
    figures = perf_figures("streams --all-percentiles --seconds", seconds, seconds=2 * seconds)
    return Result([figures[f"latency, p{rank} ns"] for rank in range(100)], figures["durable records a second"])


def measure_through_client(client, memory_ports, durable_ports, seconds):
    def load(kind, ports):
        return client_figures(client, kind, seconds, *(f"{LOOPBACK}:{port}" for port in ports), seconds=seconds)

    latency = load("latency", memory_ports)
    rate = load("rate", durable_ports)
    return Result(latency["percentileNanoseconds"], rate["recordsPerSecond"], rate["processorPercent"])


def measure_kafka_port(seconds):
    client = build_c("stream_kafka.c", "stream_load.c", libraries=["rdkafka"])
    with workplace() as (folder, processes):
        members = processes.start([built("lockstep-perf"), "streams", "--serve", "--json", "--directory", folder])
        line = members.stdout.readline()
        assert line, "The members have not started."
        ports = json.loads(line)["figures"]
        memory_ports = [ports[f"port of member {number}, in memory"] for number in REPLICAS]
        durable_ports = [ports[f"port of member {number}, durable"] for number in REPLICAS]
        result = measure_through_client(client, memory_ports, durable_ports, seconds)
        # The members must have ended before their folder is removed.
        members.terminate()
        members.wait()
        return result


@contextlib.contextmanager
def jetstream_servers(program):
    """Yields the client ports of three servers, which sync every write to a stream on their disks. Server n has the name "n"."""
    ports = free_ports(2 * len(REPLICAS))
    client_ports = ports[: len(REPLICAS)]
    cluster_addresses = [f"{LOOPBACK}:{port}" for port in ports[len(REPLICAS) :]]
    routes = [f"nats://{address}" for address in cluster_addresses]
    with workplace() as (folder, processes):
        for number in REPLICAS:
            settings = {
                "server_name": str(number),
                "listen": f"{LOOPBACK}:{client_ports[number]}",
                "jetstream": {"store_dir": str(folder / str(number)), "sync_interval": "always"},
                "cluster": {"name": "benchmark", "listen": cluster_addresses[number], "routes": routes},
            }
            file = folder / f"{number}.conf"
            file.write_text(json.dumps(settings))
            processes.start([program, "--config", file], log=folder / f"{number}.log")
        until(lambda: all(map(is_open, client_ports)), "the servers of NATS listen")
        yield client_ports


def measure_jetstream(program, seconds):
    client = build_c("stream_jetstream.c", "stream_load.c", libraries=["nats"])
    with jetstream_servers(program) as ports:
        return measure_through_client(client, ports, ports, seconds)


def check_version(program):
    require(program)
    text = run(program, "--version").strip()
    version = [int(number) for number in re.findall(r"\d+", text)]
    if version < [2, 10]:
        sys.exit(f'"{text}" cannot sync every write. Give --peer a nats-server of version 2.10 or later.')


def write_plot(results, path):
    axes = plots.new_axes("The share of records that reach the consumer within a time", "latency in µs", "percent of the records")
    for (system, result), color in zip(results.items(), [plots.BLUE, plots.GREEN, plots.ORANGE], strict=True):
        axes.plot([nanoseconds / 1000 for nanoseconds in result.latency], range(100), label=system, color=color)
    axes.set(xscale="log", ylim=(0, 100))
    plots.save(axes, path)


def main():
    parser = option_parser("streams", __doc__, seconds=3.0)
    parser.add_argument("--peer", default="nats-server", metavar="PATH", help="the program nats-server, 2.10 or later")
    parser.add_argument("--plot", type=Path, metavar="FILE", help="the SVG file for a plot of the latencies")
    options = parser.parse_args()
    check_version(options.peer)
    results = {
        "Swift members": measure_members(options.seconds),
        "Kafka port": measure_kafka_port(options.seconds),
        "JetStream": measure_jetstream(options.peer, options.seconds),
    }

    report = Report()
    for system, result in results.items():
        report.add(f"{system}, p50 ns", result.latency[50])
        report.add(f"{system}, p99 ns", result.latency[99])
        report.add(f"{system}, durable records a second", result.rate)
        if result.client_percent is not None:
            report.add(f"{system}, percent of a core for the client at that rate", result.client_percent)
    # Only the Kafka port has clients, as JetStream has. Swift members save the way to a server and back.
    for rank in ["p50", "p99"]:
        report.at_most(1, f"{rank}, Kafka port / JetStream", f"Kafka port, {rank} ns", f"JetStream, {rank} ns")
    report.at_least(
        5, "durable rate, Kafka port / JetStream", "Kafka port, durable records a second", "JetStream, durable records a second"
    )
    if options.plot:
        write_plot(results, options.plot)
    report.finish(options.json)


if __name__ == "__main__":
    main()
