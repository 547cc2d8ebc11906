"""Hits a store on five hosts with waves of overlapping faults. After each wave, the store must serve again without an operator.

A wave ends with a healed network, and with the start of the dead nodes of some majority. The other dead nodes stay dead.
"""

import collections
import contextlib
import os
import random
import re
import secrets
import signal
import statistics
import sys
import time
from pathlib import Path

import pytest

from harness.history import History
from harness.namespaces import Network
from harness.processes import Process
from harness.resp import Connection
from harness.store import Store
from harness.waiting import repeating, until
from network.waves import CLIENTS, MAJORITY, NODES, Plan

pytestmark = pytest.mark.isolated

PEER_PORT = 7400
RECOVERY_SECONDS = 40
# The time between SIGTERM and SIGKILL, as under a supervisor.
GRACE_SECONDS = 1
# A connection to a host that has vanished gets no error, so a Redis client gives up after this time.
REPLY_SECONDS = 5
EXIT_CODES_AFTER_A_SIGNAL = [os.EX_OK, os.EX_TEMPFAIL, -signal.SIGTERM, 128 + signal.SIGTERM, -signal.SIGKILL]
# The growth that is no leak: pools of threads, the allocator's arenas and the list of jobs fill slowly.
ALLOWED_GROWTH = {"descriptors": 8, "mappings": 48, "MiB": 48}
# The fewest waves from which the growth of a process is judged.
SAMPLES_MIN = 9


class StoreInWaves(Store):
    """Five nodes and two clients, each on a host of its own. The actions of the steps in `waves` are methods of this class."""

    def __init__(self, seeds):
        network = Network()
        super().__init__(password=secrets.token_hex(), nodes=NODES)
        self.hosts = [network.add_host(f"host-{machine}") for machine in NODES + CLIENTS]
        self.addresses = [host.address for host in self.hosts]
        self._seeds = ",".join(f"{self.addresses[node]}:{PEER_PORT}" for node in seeds)
        # For each node that was told to end, the time at which it is killed.
        self._kill_times = {}
        self._unplugged = set()
        # For each pair of a sender and a receiver, the number of cuts that drop its packets.
        self._cuts = collections.Counter()

    @property
    def running_nodes(self):
        return [node for node in NODES if node in self.processes]

    def command(self, machine):
        if machine in CLIENTS:
            return self.hosts[machine].command(sys.executable, Path(__file__).with_name("locking_client.py"))
        return self.hosts[machine].command(*super().command(machine), "--bind", self.addresses[machine])

    def settings(self, machine):
        common = {
            "LOCKSTEP_CLUSTER": self.cluster,
            "LOCKSTEP_KEY": self.password,
            "LOCKSTEP_SEEDS": self._seeds,
            "LOCKSTEP_SECURITY": "plaintext",
            # Longer than the test waits, so that a process that cannot join is still there to say why.
            "LOCKSTEP_JOIN_TIMEOUT": "5m",
        }
        if machine in CLIENTS:
            return common | {"LOCKSTEP_NAME": f"client-{machine}"}
        own = {
            "LOCKSTEP_LISTEN": f"{self.addresses[machine]}:{PEER_PORT}",
            "LOCKSTEP_FABRIC": "tcp",
            # Five nodes share the cores of one machine.
            "LOCKSTEP_FAILURE_TIMEOUT": "300ms",
            # The same node is cut off many times a minute, and has to return each time.
            "LOCKSTEP_QUARANTINE_TIME": "0s",
        }
        return super().settings(machine) | common | own

    def connect(self, node):
        connection = Connection(self.ports[node], self.addresses[node])
        connection.socket.settimeout(REPLY_SECONDS)
        connection("AUTH", self.password)
        return connection

    def start(self, machine):
        self.wait_until(lambda: machine not in self._kill_times, f"the previous process of node {machine} ends")
        if machine in self._unplugged:
            self._unplugged.remove(machine)
            self._boot(machine)
        self._launch(machine)

    def _launch(self, machine):
        self.processes[machine] = Process(self.command(machine), self.settings(machine), self.path(f"{machine}.log"))

    def _boot(self, node):
        """Replaces the host of a node, so that the host knows none of its connections."""
        host = self.hosts[node]
        host.remove_link()
        host.remove()
        host.create()
        for sender, receiver in self._cuts:
            if sender == node:
                host.lose_packets_to(self.hosts[receiver])

    def kill_node(self, node):
        self._end(node, signal.SIGKILL)

    def terminate(self, node):
        self._end(node, signal.SIGTERM)

    def vanish(self, node):
        """Kills a node after its link has gone down, so that no packet tells the other hosts."""
        self.hosts[node].unplug()
        self._unplugged.add(node)
        self._end(node, signal.SIGKILL)

    def _end(self, node, by):
        self._kill_times[node] = time.monotonic() + GRACE_SECONDS
        self.processes[node].send_signal(by)

    def stop(self, node):
        self.processes[node].send_signal(signal.SIGSTOP)

    def resume(self, node):
        if node in self.processes:
            self.processes[node].send_signal(signal.SIGCONT)

    def cut(self, paths):
        self._change_cuts(self._cuts + collections.Counter(paths))

    def repair(self, paths):
        """Ends a cut. A path that another cut shares stays cut."""
        self._change_cuts(self._cuts - collections.Counter(paths))

    def _change_cuts(self, cuts):
        for sender, receiver in cuts.keys() - self._cuts.keys():
            self.hosts[sender].lose_packets_to(self.hosts[receiver])
        for sender, receiver in self._cuts.keys() - cuts.keys():
            self.hosts[sender].deliver_packets_to(self.hosts[receiver])
        self._cuts = cuts

    def play(self, wave):
        start = time.monotonic()
        for step in wave.steps:
            self._wait_for_time(start + step.time)
            print(f"    {step.time:.3f} s: {step.action} {step.subject}")
            getattr(self, step.action)(step.subject)
        self._wait_for_time(start + wave.seconds)

    def heal(self, starts):
        print(f"    The network heals, and the nodes {starts} start.")
        self.wait_until(lambda: not self._kill_times, "the nodes that were told to end have ended")
        self._change_cuts(collections.Counter())
        for node in NODES:
            self.resume(node)
        for node in starts:
            self.start(node)

    def _wait_for_time(self, end):
        self.wait_until(lambda: time.monotonic() >= end, "the time of the next step has come")

    def wait_until(self, condition, text):
        """Waits as `until` does, and supervises the processes meanwhile."""

        def is_true():
            self._supervise()
            return condition()

        until(is_true, text, RECOVERY_SECONDS, interval=0.005)

    def _supervise(self):
        for machine, process in list(self.processes.items()):
            code = process.poll()
            if code is None:
                if machine in self._kill_times and time.monotonic() > self._kill_times[machine]:
                    process.kill()
            elif machine in self._kill_times:
                assert code in EXIT_CODES_AFTER_A_SIGNAL, f"Node {machine} has answered a signal with the exit code {code}."
                del self._kill_times[machine], self.processes[machine]
            else:
                # A node that is excluded while it starts asks its supervisor for another start.
                assert code == os.EX_TEMPFAIL, f"The process on host {machine} has ended with the code {code}, which no fault explains."
                self._launch(machine)

    def holds(self, client):
        """Returns the start and the token of each hold that a client has had."""
        found = re.findall(r"^hold (\S+) (\d+)\n", self.processes[client].output, re.MULTILINE)
        return [(float(start), int(token)) for start, token in found]


class Writer:
    """A Redis client of one node."""

    def __init__(self, store, node, history):
        self._store = store
        self._node = node
        self._history = history
        self._connection = None
        # The start of the last write that the node has acknowledged.
        self.last_success = 0

    def step(self):
        start = time.monotonic()
        try:
            self._connection = self._connection or self._store.connect(self._node)
            if self._connection("SET", "probe", self._node) == "OK":
                self.last_success = start
            self._history.count_and_push(self._connection)
        except OSError:
            self._connection = None


def wait_for_service(store, writers):
    """Waits until each running node and each client has had an answer to a new update. Returns the seconds until the first answer."""
    healed = time.monotonic()

    def unserved_nodes():
        return [node for node in store.running_nodes if writers[node].last_success < healed]

    def unserved_clients():
        return [client for client in CLIENTS if all(start < healed for start, _ in store.holds(client))]

    store.wait_until(lambda: unserved_nodes() != store.running_nodes, "any node acknowledges a write")
    seconds = time.monotonic() - healed
    store.wait_until(lambda: not unserved_nodes(), lambda: f"the nodes {unserved_nodes()} acknowledge a write")
    store.wait_until(lambda: not unserved_clients(), lambda: f"the clients {unserved_clients()} get their locks")
    return seconds


def footprint(process):
    folder = Path(f"/proc/{process.pid}")
    status = dict(line.split(":", 1) for line in (folder / "status").read_text().splitlines())
    return {
        "descriptors": len(os.listdir(folder / "fd")),
        "mappings": (folder / "maps").read_text().count("\n"),
        "MiB": sum(int(status[kind].split()[0]) for kind in ("RssAnon", "RssShmem")) >> 10,
    }


def check_growth(machine, samples):
    """Compares the least of the last third with the most of the first third. A resource that rises and falls has not grown."""
    if len(samples) < SAMPLES_MIN:
        return
    third = len(samples) // 3
    for name, allowed in ALLOWED_GROWTH.items():
        growth = min(sample[name] for sample in samples[-third:]) - max(sample[name] for sample in samples[:third])
        assert growth <= allowed, f"The process on host {machine} leaks: in {len(samples)} waves it has grown by {growth} {name}."


def check_answers(store, history, evidence):
    job_lists = []
    for node in NODES:
        with contextlib.closing(store.connect(node)) as connection:
            history.check(connection, evidence)
            job_lists.append(connection("LRANGE", "todo", 0, -1))
    # An update with an unknown outcome may still arrive, so a later list may have further jobs at its head.
    for node, jobs in zip(NODES, job_lists, strict=True):
        assert jobs[-len(job_lists[0]) :] == job_lists[0], f"The nodes 0 and {node} have the jobs in different orders."
    for client in CLIENTS:
        tokens = [token for _, token in store.holds(client)]
        assert tokens == sorted(set(tokens)), f"The tokens of client {client} do not grow: {tokens}"


@pytest.mark.parametrize(
    ("seeds", "survivor", "seed"),
    [
        pytest.param(NODES, None, 1, id="all_nodes_are_seeds"),
        # The survivor has to find the other nodes again after their restarts, and its leaks add up.
        pytest.param(NODES[:MAJORITY], 0, 2, id="a_seed_survives"),
        pytest.param(NODES[:MAJORITY], 4, 3, id="a_node_that_is_no_seed_survives"),
    ],
)
def test_the_store_serves_again_after_each_wave(seeds, survivor, seed, option, size, tmp_path):
    plan = Plan(random.Random(option("seed", seed)), seeds, survivor)
    history = History()
    first_answers = []
    footprints = collections.defaultdict(list)
    with StoreInWaves(seeds) as store:
        for client in CLIENTS:
            store.start(client)
        writers = [Writer(store, node, history) for node in NODES]
        with contextlib.ExitStack() as load:
            for writer in writers:
                load.enter_context(repeating(writer.step, pause=0.1))
            wait_for_service(store, writers)
            for number in range(size("rounds", short=3, long=15)):
                print(f"Wave {number + 1}:")
                wave = plan.next_wave()
                store.play(wave)
                store.heal(wave.starts)
                first_answers.append(wait_for_service(store, writers))
                for machine, process in store.processes.items():
                    footprints[process].append(footprint(process))
                    check_growth(machine, footprints[process])
            store.heal([node for node in NODES if node not in store.running_nodes])
            wait_for_service(store, writers)
        print(
            f"{history}. The first answer after a wave took {statistics.median(first_answers):.2f} s, at worst {max(first_answers):.2f} s."
        )
        check_answers(store, history, evidence=tmp_path / "history.log")
