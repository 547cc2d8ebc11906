"""Writes to all nodes as fast as they answer, without a fault. No member may be demoted or excluded."""

import argparse
import subprocess
import time

from cluster import CLIENT_PORT, PASSWORD, StoreCluster
from isolation import isolate

# Each node gets another load, so that the members are not equally busy: many clients, deep pipelines, and large values.
LOADS = ["-c 50 -d 100 -r 100000", "-c 8 -P 64 -d 100 -r 100000", "-c 4 -d 32000 -r 1000"]


def start_load(node, options):
    command = f"redis-benchmark -h {node.address} -p {CLIENT_PORT} -a {PASSWORD} -t set -l -q {options}"
    with (node.cluster.folder / f"load-{node}.log").open("w") as log:
        return subprocess.Popen(command.split(), stdout=log, stderr=log)


def count_updates(cluster):
    return sum(group["updates"] for group in cluster.status(cluster.nodes[0])["groups"])


def watch(cluster, loads, seconds):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        updates = count_updates(cluster)
        time.sleep(5)
        for node, load in zip(cluster.nodes, loads, strict=True):
            departures = cluster.departures(node)
            assert not departures, f"{node} reports the departures {departures}, although no node has a fault."
            assert load.poll() is None, f"The load at {node} has ended with the code {load.returncode}."
        assert count_updates(cluster) > updates, "The cluster runs no updates."


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=1)
    options = parser.parse_args()
    isolate("redis-benchmark")
    with StoreCluster() as cluster:
        loads = [start_load(node, load) for node, load in zip(cluster.nodes, LOADS, strict=True)]
        watch(cluster, loads, 60 * options.minutes)
        print(f"No member was demoted or excluded in {count_updates(cluster)} updates.")


if __name__ == "__main__":
    main()
