"""Measures locks and barriers of three members, and then those of three servers of etcd and of ZooKeeper."""

from harness.ports import LOOPBACK
from support import etcd, zookeeper
from support.programs import build_c, build_go, client_figures, perf_figures
from support.report import Report, option_parser

# The name of each figure in `lockstep-perf`, and in the clients of the peers. etcd's client measures no barrier.
FIGURES = {
    "acquire, p50 ns": "acquireNanoseconds",
    "acquire and release, p50 ns": "acquireReleaseNanoseconds",
    "handovers a second": "handoversPerSecond",
    "barrier, p50 ns": "barrierNanoseconds",
}


def measure_lockstep(way, seconds):
    figures = {}
    for primitive in ["lock", "handover", "barrier"]:
        figures |= perf_figures(f"coordination --primitive {primitive} --clients 0 {way} --seconds", seconds, seconds=10 * seconds)
    return {name: figures[name] for name in FIGURES}


def measure_peer(servers, client, seconds):
    """Each server is the first server once, and the run with the fastest lock counts, because a leader answers sooner than a follower."""
    with servers() as ports:

        def run_with_first(first):
            return client_figures(*client, seconds, LOOPBACK, *ports[first:], *ports[:first], seconds=3 * seconds)

        # The first run only warms up the servers.
        run_with_first(0)
        best = min(map(run_with_first, range(len(ports))), key=lambda figures: figures["acquireNanoseconds"])
    return {name: best[field] for name, field in FIGURES.items() if field in best}


def main():
    parser = option_parser("coordination", __doc__, seconds=3.0)
    parser.add_argument("--without-zookeeper", action="store_true", help="compare with etcd only")
    options = parser.parse_args()
    systems = {
        "Lockstep as a service": measure_lockstep("--as-service", options.seconds),
        "Lockstep in memory, from members": measure_lockstep("--caller task", options.seconds),
        "etcd": measure_peer(etcd.servers, [build_go("etcd.go"), "locks"], options.seconds),
    }
    if not options.without_zookeeper:
        client = [build_c("zookeeper_locks.c", libraries=["zookeeper_mt"])]
        systems["ZooKeeper"] = measure_peer(zookeeper.servers, client, options.seconds)
    report = Report()
    for name in FIGURES:
        for system, figures in systems.items():
            if name in figures:
                report.add(f"{name}, {system}", figures[name])
    report.finish(options.json)


if __name__ == "__main__":
    main()
