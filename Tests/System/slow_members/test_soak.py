"""Causes one lasting fault after the other, mixed with kills, while clients at all nodes record a history.

The healthy nodes must regain their speed under each fault, any two working nodes must serve, all nodes must return without an operator,
and the history must be linearizable. The seed fixes the order of the faults, but not their timing. A failure keeps the logs.
"""

import collections
import contextlib
import functools
import random
import time

import pytest

from harness import faults
from harness.cluster import StoreCluster
from harness.history import History
from harness.load import PacedWriters
from harness.waiting import repeating

pytestmark = pytest.mark.isolated

FAULTS = [
    faults.slow_disk,
    faults.stalled_disk,
    faults.lossy_link,
    faults.large_packets_dropped,
    faults.dead_channel,
    faults.throttled_process,
    faults.flapping_link,
]
# A node's quarantine doubles with each fault, so the soak would soon do nothing but wait. The members forget all quarantines when they
# end together, so the soak kills all nodes before a node would get more faults than this.
FAULTS_FOR_EACH_NODE = 2
# One fault can cause two quarantines. The fourth quarantine of a node takes 80 seconds, and the return may take another minute.
RETURN_SECONDS = 80 + 60


def say(text):
    print(time.strftime("%X"), text)


def shuffled_forever(choices, draw):
    """Yields all choices in a random order, again and again, so that even a short soak meets each choice."""
    while True:
        yield from draw.sample(choices, len(choices))


class Soak:
    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.draw = random.Random(seed)
        self.history = History()
        self.caused = collections.Counter()
        self.faults = shuffled_forever(FAULTS, self.draw)
        self.ranks = shuffled_forever(range(len(cluster.nodes)), self.draw)
        # A sequel runs after the speed is regained. It gets the victim, its fault, and a function that ends the fault.
        self.sequels = shuffled_forever([self.persist, self.kill_victim, self.kill_healthy_node, self.slow_second_node], self.draw)

    def run(self, seconds):
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            with self.recording():
                victims = collections.Counter()
                while time.monotonic() < deadline and FAULTS_FOR_EACH_NODE not in victims.values():
                    victims[self.cause_fault()] += 1
                self.kill_all()
            with contextlib.closing(self.cluster.connect(self.cluster.nodes[0])) as connection:
                self.history.check(connection, evidence=self.cluster.folder / "history.log")
        say(f"The history has {self.history}, and is linearizable. The faults were {dict(self.caused)}.")

    @contextlib.contextmanager
    def recording(self):
        """Runs a client at each node for a `with` block, at a low rate."""
        with contextlib.ExitStack() as stack:
            for node in self.cluster.nodes:
                stack.enter_context(repeating(functools.partial(self.record_at, node), pause=0.1))
            yield

    def record_at(self, node):
        # A node that is killed or demoted closes its connections. The history then has an operation with an unknown outcome.
        with contextlib.suppress(OSError), contextlib.closing(self.cluster.connect(node, timeout=10)) as connection:
            for _ in range(10):
                self.history.count_and_push(connection)
                time.sleep(0.1)

    def cause_fault(self):
        """Causes the next fault and its sequel, waits until all nodes serve again, and returns the victim."""
        fault = next(self.faults)
        sequel = next(self.sequels)
        rank = next(self.ranks)
        victim = self.cluster.ranking()[rank]
        self.caused.update([fault.__name__, sequel.__name__])
        with PacedWriters(victim.others) as writers, contextlib.ExitStack() as lasting:
            healthy_rate = writers.measure_rate()
            say(f"{fault.__name__} at {victim}, which has rank {rank}")
            lasting.enter_context(fault(victim))
            rate = writers.wait_for_speed(healthy_rate)
            say(f"    {rate:.0f} of {healthy_rate:.0f} writes a second, after a wait of {writers.longest_wait:.1f} s; {sequel.__name__}")
            # Both ends of a dead channel are equally to blame, so either may be excluded.
            if fault is not faults.dead_channel:
                assert not writers.errors, f"Clients of healthy nodes got errors: {set(writers.errors)}"
            sequel(victim, fault, lasting.close)
        say("    the fault has ended")
        self.cluster.wait_until_serving(self.cluster.nodes, RETURN_SECONDS)
        self.check_exits(victim)
        return victim

    def check_exits(self, victim):
        """Only the victim may have ended by itself, as a node does when its disk stalls, and not by a crash."""
        for node in self.cluster.nodes:
            for code in node.exit_codes:
                assert node is victim and code > 0, f"{node} has ended by itself with the code {code}."
                say(f"    {node} had ended with the code {code}")
            node.exit_codes.clear()

    def persist(self, victim, fault, end_fault):
        """Lets the fault last, often beyond the end of the quarantine."""
        time.sleep(self.draw.uniform(0, 15))
        self.cluster.wait_until_serving(victim.others)

    def kill_victim(self, victim, fault, end_fault):
        victim.kill()
        victim.start()
        time.sleep(self.draw.uniform(0, 5))
        self.cluster.wait_until_serving(victim.others)

    def kill_healthy_node(self, victim, fault, end_fault):
        """Leaves the cluster without a quorum, unless the victim is pardoned."""
        killed = self.draw.choice(victim.others)
        killed.kill()
        say(f"    {killed} was killed")
        # A node can serve in spite of these faults. The others take it out for as long as they last.
        if fault not in [faults.slow_disk, faults.dead_channel]:
            end_fault()
        self.cluster.wait_until_serving(killed.others)
        killed.start()

    def slow_second_node(self, victim, fault, end_fault):
        """Slows a node that the quorum needs while the victim is out. The last healthy node must still serve."""
        slowed, healthy = self.draw.sample(victim.others, 2)
        with faults.slow_disk(slowed):
            time.sleep(5)
            self.cluster.wait_until_serving([healthy])

    def kill_all(self):
        say("kill_all")
        self.caused["kill_all"] += 1
        for node in self.cluster.nodes:
            node.kill()
        for node in self.cluster.nodes:
            node.start()
        self.cluster.wait_until_serving(self.cluster.nodes)


def test_soak_of_lasting_faults_and_kills(option, size):
    with StoreCluster() as cluster:
        Soak(cluster, option("seed", 1)).run(60 * size("minutes", short=0.5, long=3))
