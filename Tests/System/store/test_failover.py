"""Clients find another node by themselves."""

import contextlib
import signal
import sys
from pathlib import Path

import pytest
import redis

from harness.processes import run
from harness.store import NODES, Store
from harness.waiting import until

CLIENTS = Path(__file__).parent / "sentinel_clients"


def primary(store, asked=0):
    return store.ports.index(int(store.connect(asked)("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1]))


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGTERM, signal.SIGSTOP], ids=lambda fault: fault.name)
def test_sentinel_clients_of_four_languages_outlast_each_node(fault, processes, tmp_path):
    run(
        "go build -o", tmp_path / "count", CLIENTS / "count.go", settings={"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}, timeout=300
    )
    programs = {
        "python": [sys.executable, CLIENTS / "count.py"],
        "ruby": ["ruby", CLIENTS / "count.rb"],
        "php": ["php", CLIENTS / "count.php"],
        "go": [tmp_path / "count"],
    }

    def await_all(call):
        until(lambda: isinstance(call("DEL", *programs), int))
        until(lambda: None not in call("MGET", *programs), lambda: f"all clients count: {call('KEYS', '*')}")

    with Store() as store:
        for name, program in programs.items():
            processes.start([*program, *store.ports], log=store.path(f"{name}.log"))
        await_all(store.connect(0))
        victims = []
        for _ in NODES:
            victims.append(victim := primary(store))
            store.processes[victim].send_signal(fault)
            other = (victim + 1) % len(NODES)
            store.connect(other)("SET", "a", 1)
            until(lambda other=other: primary(store, other) != victim)
            await_all(store.connect(other))
            store.kill(victim)
            store.start_all()
        assert set(victims) == set(NODES)


@pytest.mark.quick
def test_all_nodes_announce_the_next_primary_before_a_planned_stop():
    with Store() as store:
        until(lambda: all(len(store.connect(node)("SENTINEL", "SENTINELS", "mymaster")) == 2 for node in NODES))
        [first] = {primary(store, node) for node in NODES}
        listeners = [store.connect(node) for node in NODES]
        for listener in listeners:
            listener("SUBSCRIBE", "+switch-master")
        store.processes[first].terminate()
        [message] = {listener.read()[2].decode() for listener in listeners}
        assert message == f"mymaster 127.0.0.1 {store.ports[first]} 127.0.0.1 {store.ports[primary(store, first - 1)]}"


def test_a_cluster_client_outlasts_each_node_of_one_shard():
    with Store() as store:
        store.connect(0)("CONFIG", "SET", "cluster-enabled", "yes")
        nodes = [redis.cluster.ClusterNode("127.0.0.1", port) for port in store.ports]
        client = redis.RedisCluster(startup_nodes=nodes, dynamic_startup_nodes=False)

        def writes():
            with contextlib.suppress(redis.RedisError, redis.exceptions.RedisClusterException):
                return client.set("a", 1)

        for node in NODES:
            store.kill(node)
            until(writes)
            store.start_all()
