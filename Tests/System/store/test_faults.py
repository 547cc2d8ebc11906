"""Runs clients against three nodes while nodes are killed, stopped and cut off, and checks that the history is linearizable.

With several shards, their number changes too.
"""

import collections
import contextlib
import random
import time

import pytest

from harness.disturbance import Clients, disturb
from harness.namespaces import Network
from harness.store import NODES, Store

PEER_PORT = 7400


class StoreOnHosts(Store):
    """A store whose nodes have hosts of their own, and talk by TCP."""

    def __init__(self, *options):
        network = Network()
        super().__init__(*options)
        self.password = self.cluster
        self.hosts = [network.add_host(f"node-{node}") for node in NODES]
        self.addresses = [host.address for host in self.hosts]

    def command(self, node):
        return self.hosts[node].command(*super().command(node), "--bind", self.addresses[node])

    def settings(self, node):
        return super().settings(node) | {
            "LOCKSTEP_LISTEN": f"{self.addresses[node]}:{PEER_PORT}",
            "LOCKSTEP_SEEDS": ",".join(f"{address}:{PEER_PORT}" for address in self.addresses),
            "LOCKSTEP_FABRIC": "tcp",
            "LOCKSTEP_SECURITY": "plaintext",
            # The same node is cut off many times a minute, and has to return each time.
            "LOCKSTEP_QUARANTINE_TIME": "0s",
        }

    @contextlib.contextmanager
    def cut_off(self, node):
        """Cuts a node off from the other nodes for a `with` block. Its clients still reach it."""
        victim = self.hosts[node]
        for other in self.hosts:
            if other is not victim:
                victim.block(other)
                other.block(victim)
        yield
        for host in self.hosts:
            host.unblock_all()


@pytest.mark.parametrize(
    ("kind", "shards", "seconds", "seed"),
    [
        pytest.param(Store, 2, 15, 1, id="briefly", marks=pytest.mark.quick),
        pytest.param(Store, 1, 30, 1, id="one_shard"),
        pytest.param(Store, 3, 30, 2, id="three_shards"),
        pytest.param(lambda *options: Store(*options, "--on-disk"), 3, 30, 5, id="on_disk"),
        pytest.param(StoreOnHosts, 3, 45, 3, id="partitions", marks=pytest.mark.isolated),
    ],
)
def test_the_history_is_linearizable_under_faults(kind, shards, seconds, seed, option, size, tmp_path):
    shards = option("shards", shards)
    draw = random.Random(option("seed", seed))
    faults = ["kill", "kill", "stop", "kill two", "kill all"]
    if kind is StoreOnHosts:
        faults += ["cut", "cut"]
    if shards > 1:
        faults.append("resize")

    with kind(f"--exact-shards={shards}") as store:
        clients = Clients(store)
        caused = collections.Counter()
        deadline = time.monotonic() + size("seconds", short=15, long=seconds)
        while time.monotonic() < deadline:
            time.sleep(draw.uniform(0.2, 1))
            caused[disturb(store, clients, draw, faults)] += 1
        clients.stop()

        store.kill(*NODES)
        store.start_all()
        print(f"{clients.history}; {dict(caused)}")
        clients.history.check(store.connect(0), evidence=tmp_path / "history.log")
        assert clients.history.known_count >= 100, "The clients have made no progress."
