"""Runs clients against three nodes while nodes are killed, stopped and cut off, and checks that the history is linearizable.

With several shards, their number changes too.
"""

import collections
import contextlib
import random
import threading
import time
import traceback

import pytest

from harness.history import History
from harness.namespaces import Network
from harness.processes import run_lockstep
from harness.store import NODES, Store, victims_of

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


class Clients:
    """Three clients at each node. A client may lose its connection only because of a fault of its own node."""

    def __init__(self, store):
        self.store = store
        self.history = History()
        self._is_running = True
        self._disturbed_nodes = set()
        # For each node, the number of its faults that have ended.
        self._recoveries = collections.Counter()
        steps = [self.history.count_and_push, self.history.count_and_push, self.history.take_job]
        self._threads = [threading.Thread(target=self._run, args=(node, step), daemon=True) for node in NODES for step in steps]
        for thread in self._threads:
            thread.start()

    def stop(self):
        self._is_running = False
        for thread in self._threads:
            thread.join()

    @contextlib.contextmanager
    def expecting_losses(self, killed, silenced):
        """Excuses lost connections during a `with` block. A quarantine closes the connections of a node that was stopped or cut off."""
        self._disturbed_nodes = {*killed, *silenced}
        try:
            yield
        except BaseException:
            self._is_running = False
            raise
        # A client may notice only later that its node was killed.
        self._recoveries.update(killed)
        self._disturbed_nodes = set()

    def _run(self, node, step):
        while self._is_running:
            recoveries = self._recoveries[node]
            connection = None
            try:
                connection = self.store.connect(node)
                while self._is_running:
                    step(connection)
            except OSError as error:
                is_excused = node in self._disturbed_nodes or recoveries != self._recoveries[node]
                if connection and not is_excused:
                    self.history.errors.append(f"node {node} has lost a connection although it was not killed: {error}")
                time.sleep(0.05)
            except Exception:
                self.history.errors.append(f"a client of node {node} has ended: {traceback.format_exc()}")
                return


def disturb(store, clients, draw, faults):
    """Causes one of the faults, ends it, and returns its name."""
    node = draw.choice(NODES)
    fault = draw.choice(faults)
    if fault == "resize":
        run_lockstep(f"shards resize store --to {draw.randrange(1, 7)}", settings=store.settings(0), timeout=None)
    victims = victims_of(fault, node)
    silence = contextlib.nullcontext()
    if fault == "stop":
        silence = store.processes[node].stopped()
    if fault == "cut":
        silence = store.cut_off(node)
    with clients.expecting_losses(killed=victims, silenced=[node] if fault in ("stop", "cut") else []):
        store.kill(*victims)
        with silence:
            time.sleep(draw.uniform(0.05, 1))
        store.start_all()
    return fault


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
