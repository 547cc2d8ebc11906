"""Measures what a mirror costs its cluster, and how far the mirror is behind. The figures are medians of three runs.

Three members run in one network namespace, and the mirror and its witness in another, with a round trip of 80 ms. That needs root.
"""

import collections
import contextlib
import json
import secrets
import statistics

from harness.namespaces import Network, isolate
from harness.processes import run
from harness.programs import LOCKSTEP, built
from harness.waiting import until
from support.programs import START_SECONDS, workplace
from support.report import MILLISECOND, Report, option_parser

ONE_WAY_MILLISECONDS = 40
# The addresses of the two regions on the delayed wire.
EAST_ADDRESS = "10.79.0.1"
WEST_ADDRESS = "10.79.0.2"
SEEDS = [f"{EAST_ADDRESS}:{7400 + number}" for number in range(3)]
WITNESS = f"{WEST_ADDRESS}:7500"
SETTINGS = {"LOCKSTEP_CLUSTER": "perf-mirror", "LOCKSTEP_SECURITY": "plaintext", "LOCKSTEP_KEY": secrets.token_hex(16)}


@contextlib.contextmanager
def regions():
    """Yields two hosts, between which only a wire with a delay carries packets."""
    network = Network()
    east = network.add_host("east")
    west = network.add_host("west")
    for host in (east, west):
        host.remove_link()
        run(*host.command("ip", "tuntap", "add", "wire", "mode", "tap"))
    with workplace() as (folder, processes):
        switch = folder / "switch"
        processes.start(east.command("vde_switch", "--hub", "--tap", "wire", "--sock", switch))
        until((switch / "ctl").exists, "the switch listens")
        processes.start(west.command("wirefilter", "-v", f"{switch}:tap://wire", "-d", ONE_WAY_MILLISECONDS))
        for host, address in [(east, EAST_ADDRESS), (west, WEST_ADDRESS)]:
            run(f"ip -n {host.name} address add {address}/24 dev wire")
            run(f"ip -n {host.name} link set wire txqueuelen 10000 up")
        yield east, west


@contextlib.contextmanager
def running_mirror(host, parent_folder):
    with workplace(parent_folder) as (folder, processes):
        witness = host.command(LOCKSTEP, "mirror", "witness", "--listen", WITNESS, "--data", folder / "witness")
        follower = host.command(LOCKSTEP, "mirror", "run", "--from", ",".join(SEEDS), "--to", folder / "mirror")
        processes.start(witness, SETTINGS, folder / "witness.log")
        processes.start(follower, SETTINGS, folder / "mirror.log")
        yield


def measure_cluster(host, seconds, further_settings):
    """Returns the figures of the member "a", which makes the calls."""
    member = host.command(built("lockstep-perf"), "mirror-member")
    with workplace() as (folder, processes):

        def settings(name, listen):
            own = {"LOCKSTEP_NAME": name, "LOCKSTEP_LISTEN": listen, "LOCKSTEP_DATA_DIRECTORY": str(folder / name)}
            return SETTINGS | {"LOCKSTEP_EXPECTING": "3", "LOCKSTEP_SEEDS": ",".join(SEEDS)} | further_settings | own

        processes.start(member, settings("c", SEEDS[0]), folder / "c.log")
        processes.start(member, settings("b", SEEDS[1]), folder / "b.log")
        output = run(*member, "--seconds", seconds, settings=settings("a", SEEDS[2]), timeout=START_SECONDS + 2 * seconds)
    return {name: figure for line in output.splitlines() for name, figure in json.loads(line)["figures"].items()}


def main():
    parser = option_parser("mirror", __doc__, seconds=5.0)
    parser.add_argument(
        "--mirror-folder",
        default="/dev/shm",
        help="the folder for the mirror's directory, which should not be on the members' disk (/dev/shm)",
    )
    options = parser.parse_args()
    isolate("vde_switch", "wirefilter")

    runs = collections.defaultdict(list)
    with regions() as (east, west):
        for _ in range(3):
            for name, figure in measure_cluster(east, options.seconds, {}).items():
                runs[f"{name}, alone"].append(figure)
            with running_mirror(west, options.mirror_folder):
                for name, figure in measure_cluster(east, options.seconds, {"LOCKSTEP_MIRROR": f"witness:{WITNESS}"}).items():
                    runs[f"{name}, with a mirror"].append(figure)

    report = Report()
    for name, figures in sorted(runs.items()):
        report.add(name, statistics.median(figures))
    report.at_most(1.15, "median latency with a mirror / without", "paced, latency ns, with a mirror", "paced, latency ns, alone")
    report.at_most(200, "longest lag at 10,000 a second, in ms", "paced, longest lag ns, with a mirror", MILLISECOND)
    report.at_most(1000, "lag at the end of the highest rate, in ms", "flood, last lag ns, with a mirror", MILLISECOND)
    report.finish(options.json)


if __name__ == "__main__":
    main()
