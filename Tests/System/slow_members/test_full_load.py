"""Writes to all nodes as fast as they answer, without a fault. No member may be demoted or excluded."""

import time

import pytest

from harness.cluster import CLIENT_PORT, PASSWORD, StoreCluster
from harness.programs import require

pytestmark = pytest.mark.isolated

# Each node gets another load, so that the members are not equally busy: many clients, deep pipelines, and large values.
LOADS = ["-c 50 -d 100 -r 100000", "-c 8 -P 64 -d 100 -r 100000", "-c 4 -d 32000 -r 1000"]


def start_load(processes, node, options):
    command = f"redis-benchmark -h {node.address} -p {CLIENT_PORT} -a {PASSWORD} -t set -l -q {options}"
    return processes.start(command.split(), log=node.cluster.folder / f"load-{node}.log")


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


def test_full_load_demotes_no_member(processes, size):
    require("redis-benchmark")
    cluster = processes.enter_context(StoreCluster())
    loads = [start_load(processes, node, load) for node, load in zip(cluster.nodes, LOADS, strict=True)]
    watch(cluster, loads, 60 * size("minutes", short=0.25, long=1))
    print(f"No member was demoted or excluded in {count_updates(cluster)} updates.")
