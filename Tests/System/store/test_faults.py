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
from harness.processes import run_lockstep
from harness.resp import Error
from harness.store import KILLS, NODES, Store, victims_of
from harness.waiting import repeating, until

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


def test_commands_about_all_keys_see_one_moment_under_faults(option, size):
    """One client sets keys of all shards at once and flushes them again, so every other client must find all of them or none."""
    keys = [f"key {number}" for number in range(64)]
    draw = random.Random(option("seed", 1))
    counts = collections.Counter()

    def ask(*words):
        """Returns None if a fault has taken the reply."""
        with contextlib.suppress(OSError), contextlib.closing(store.connect(random.choice(NODES))) as call:
            reply = call(*words)
            return None if isinstance(reply, Error) else reply

    def write():
        ask("MSET", *(word for key in keys for word in (key, 1)))
        ask(random.choice(["FLUSHALL", "FLUSHDB"]))

    def read():
        names, values = ask("KEYS", "*"), ask("MGET", *keys)
        counts.update([ask("DBSIZE"), None if names is None else len(names), None if values is None else values.count(b"1")])

    with Store("--exact-shards=4") as store, repeating(write, pause=0.002), repeating(read, pause=0.002):
        deadline = time.monotonic() + size("seconds", short=15, long=45)
        while time.monotonic() < deadline:
            if (fault := draw.choice([*KILLS, "resize"])) == "resize":
                run_lockstep(f"shards resize store --to {draw.randrange(2, 7)}", settings=store.settings(0), timeout=120)
            store.kill(*victims_of(fault, draw.choice(NODES)))
            store.start_all()
            full_reads = counts[len(keys)]
            until(lambda full_reads=full_reads: counts[len(keys)] > full_reads + 3, f"the clients go on after the fault `{fault}`")
    print(dict(counts))
    assert set(counts) - {None} == {0, len(keys)}
