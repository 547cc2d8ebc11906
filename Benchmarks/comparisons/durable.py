"""Measures a durable group, and then three servers of etcd and of ZooKeeper, with writes of 100 bytes on one disk.

The callers of the peers are clients, and those of Lockstep are members, so there is no goal for a ratio between them.
"""

from harness.ports import LOOPBACK
from support import etcd, zookeeper
from support.programs import build_c, build_go, client_figures, perf_figures
from support.report import Report, option_parser

# The writes that each client has on their way, by round. The rounds are many, because Java compiles as it runs.
WINDOWS = [256, 1024] * 6


def measure_peer(report, name, client, ports, seconds):
    def write(seconds, window, *ports):
        return client_figures(*client, seconds, window, LOOPBACK, *ports, seconds=seconds)

    # Twice as long as Lockstep's rounds: a peer takes a tenth of a second to fill and to drain its window.
    best = max((write(2 * seconds, window, *ports) for window in WINDOWS), key=lambda figures: figures["writesPerSecond"])
    report.add(f"pipelined, updates a second, {name}", best["writesPerSecond"])
    report.add(f"percent of a core for the client, {name}", best["processorPercent"])
    # The fastest server counts, because a leader answers sooner than a follower.
    report.add(f"one at a time, p50 ns, {name}", min(write(seconds, 1, port)["p50Nanoseconds"] for port in ports))


def main():
    options = option_parser("durable", __doc__, seconds=1.0).parse_args()
    peers = [
        ("etcd", etcd.servers, [build_go("etcd.go"), "writes"]),
        ("ZooKeeper", zookeeper.servers, [build_c("zookeeper_writes.c", libraries=["zookeeper_mt"])]),
    ]
    report = Report()
    for name, figure in perf_figures("durable --seconds", options.seconds, seconds=20 * options.seconds).items():
        report.add(f"{name}, Lockstep", figure)
    for name, servers, client in peers:
        with servers() as ports:
            measure_peer(report, name, client, ports, options.seconds)
    report.finish(options.json)


if __name__ == "__main__":
    main()
