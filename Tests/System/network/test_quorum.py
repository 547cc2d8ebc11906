"""Hits three and five members with one fault after another, and checks that there are never two holds or two clusters.

Each member is a `lockstep-lab contender` on a host of its own. Half of the faults are partitions that aim at the leader, and move while
they last. After each fault, the network heals and the dead nodes start, and the cluster must serve again without an operator.
"""

import collections
import contextlib
import itertools
import os
import random
import secrets
import shutil
import time

import pytest

from harness.namespaces import MEMORY, Network
from harness.processes import Process, end_together, print_log_ends
from harness.programs import built
from harness.waiting import until
from network.quorum_checker import DURABLE_COUNTER, LOCK, MEMORY_COUNTER, OFFICE, Events, FaultLog, Period, Rule, find_violations

pytestmark = pytest.mark.isolated

# Raise this time if a busy machine excludes healthy members. The grace, the sessions and the lengths of the faults follow it.
FAILURE_SECONDS = 0.2
# The default of `Coordination.Options.grace`.
GRACE_SECONDS = 5 * FAILURE_SECONDS
# The session of the client. Coordination that begins empty grants nothing for this long.
SESSION_SECONDS = 10 * FAILURE_SECONDS
RECOVERY_SECONDS = 60
PEER_PORT = 7400
CLIENT = "client"
# The number of latest answers in which a wait looks for its condition. They cover several seconds.
RECENT_ANSWERS = 500


def milliseconds(seconds):
    return round(seconds * 1000)


def node_of(process):
    """Returns the node of a process: "a" for "a.3", which is the third process of that node."""
    return process.partition(".")[0]


def data_directory(node):
    return MEMORY / f"data-{node}"


def paths_between(some, others):
    """Returns the pairs of a sender and a receiver, in both directions."""
    return {*itertools.product(some, others), *itertools.product(others, some)}


class Contenders(contextlib.AbstractContextManager):
    """The members of a cluster, which are all voters, and a host for one client. All processes end with the `with` block."""

    def __init__(self, folder, member_count, is_durable, options=()):
        self.members = list("abcde"[:member_count])
        self.majority_size = member_count // 2 + 1
        self.minority_size = member_count - self.majority_size
        self.events = Events()
        self.faults = FaultLog()
        self._folder = folder
        self._is_durable = is_durable
        self._options = options
        self._cluster = f"quorum-{secrets.token_hex(4)}"
        self._key = secrets.token_hex()
        network = Network()
        self._hosts = {node: network.add_host(f"host-{node}") for node in [*self.members, CLIENT]}
        self._processes = {}
        self._starts = collections.Counter()
        self._cut_paths = set()

    def __exit__(self, failure, *_):
        self.kill(list(self._processes))
        if failure:
            print_log_ends(self._folder, lines=8)
            print(*self.violations(), f"The events and the logs are in {self._folder}.", sep="\n")

    def violations(self):
        self.events.read(self._folder)
        return find_violations(self.events, self.faults)

    def besides(self, nodes):
        """Returns the other members."""
        return [member for member in self.members if member not in nodes]

    def process_of(self, node):
        return f"{node}.{self._starts[node]}"

    # Processes

    def start(self, nodes):
        for node in nodes:
            self._starts[node] += 1
            command = self._hosts[node].command(built("lockstep-lab"), "contender", *self._arguments(node))
            self._processes[node] = Process(command, self._settings(node), self._folder / f"{node}.log")

    def _arguments(self, node):
        return [
            f"--events={self._folder / self.process_of(node)}.events",
            f"--resign-file={self._resign_file(self.process_of(node))}",
            f"--session-milliseconds={milliseconds(SESSION_SECONDS)}",
            *(["--client"] if node == CLIENT else self._options),
        ]

    def _resign_file(self, process):
        return self._folder / f"{process}.resign"

    def _settings(self, node):
        settings = {
            "LOCKSTEP_CLUSTER": self._cluster,
            "LOCKSTEP_NAME": node,
            "LOCKSTEP_KEY": self._key,
            "LOCKSTEP_SEEDS": ",".join(f"{self._hosts[member].address}:{PEER_PORT}" for member in self.members),
            "LOCKSTEP_SECURITY": "plaintext",
            "LOCKSTEP_FAILURE_TIMEOUT": f"{milliseconds(FAILURE_SECONDS)}ms",
            # Longer than the test waits, so that a process that cannot join is still there to say why.
            "LOCKSTEP_JOIN_TIMEOUT": "5m",
        }
        if node == CLIENT:
            return settings
        if self._is_durable:
            # A kill loses no written data, so a real disk would add only the time of its syncs.
            settings["LOCKSTEP_DATA_DIRECTORY"] = str(data_directory(node))
        return settings | {
            "LOCKSTEP_EXPECTING": str(len(self.members)),
            "LOCKSTEP_LISTEN": f"{self._hosts[node].address}:{PEER_PORT}",
            "LOCKSTEP_FABRIC": "tcp",
            # The members share the cores of one machine, so a short lag is no reason for a demotion.
            "LOCKSTEP_LAG_LIMIT": f"{milliseconds(FAILURE_SECONDS)}ms",
            # The same node is cut off many times a minute, and has to return each time.
            "LOCKSTEP_QUARANTINE_TIME": "0s",
        }

    def kill(self, nodes):
        end_together([self._processes[node] for node in nodes])
        for node in nodes:
            self._note_death(node)

    def _note_death(self, node):
        del self._processes[node]
        self.faults.deaths[self.process_of(node)] = time.monotonic()

    @contextlib.contextmanager
    def stopped(self, node):
        start = time.monotonic()
        try:
            with self._processes[node].stopped():
                yield
        finally:
            self.faults.stops.append(Period(self.process_of(node), start, time.monotonic()))

    def _supervise(self):
        for node, process in list(self._processes.items()):
            if (code := process.poll()) is None:
                continue
            # A node that is excluded while it starts asks its supervisor for another start.
            was_starting = self.process_of(node) not in self.events.last_statuses
            assert code == os.EX_TEMPFAIL and was_starting, f"{self.process_of(node)} has exited with {code}, which no fault explains."
            self._note_death(node)
            self.start([node])

    # The network

    def cut(self, paths):
        """Drops the packets of exactly these paths. New cuts come first, so a partition that moves never heals in between."""
        for sender, receiver in sorted(paths - self._cut_paths):
            self._hosts[sender].lose_packets_to(self._hosts[receiver])
        for sender, receiver in sorted(self._cut_paths - paths):
            self._hosts[sender].deliver_packets_to(self._hosts[receiver])
        self._cut_paths = paths

    def cut_off(self, side):
        """Replaces all cuts with one partition, and returns the members on its other side."""
        rest = self.besides(side)
        self.cut(paths_between(side, rest))
        return rest

    def heal(self):
        """Repairs the network and starts the dead members. Returns the leader when the whole cluster serves."""
        self.cut(set())
        self.start(self.besides(self._processes))
        return self.wait_for_service(self.members)

    # Waits

    def wait_until(self, condition, text):
        """Waits as `until` does. Meanwhile it reads the new events, and supervises the processes."""

        def check():
            self.events.read(self._folder)
            self._supervise()
            return condition()

        return until(check, lambda: f"{text}. The processes have last reported:\n{self._last_reports()}", RECOVERY_SECONDS, interval=0.03)

    def _last_reports(self):
        processes = [self.process_of(node) for node in self._processes]
        return "\n".join(f"{name}: {self.events.last_statuses.get(name)}; {self.events.last_errors.get(name)}" for name in processes)

    def _common_view(self, nodes, since):
        """Returns the statuses of the nodes if all of them report one view of exactly these nodes, and otherwise an empty list."""
        statuses = [self.events.last_statuses.get(self.process_of(node)) for node in nodes]
        if not all(status and status.time > since and status.members == set(nodes) for status in statuses):
            return []
        return statuses if len({(status.cluster, status.view) for status in statuses}) == 1 else []

    def _serves(self, status, since):
        # A status that follows the answers would show any loss that has changed them.
        answered = {
            answer.counter
            for answer in self.events.answers[-RECENT_ANSWERS:]
            if answer.incarnation == status.incarnation and since < answer.called and answer.answered < status.time
        }
        return status.is_restored and MEMORY_COUNTER in answered and (DURABLE_COUNTER in answered or not self._is_durable)

    def _latest_hold(self, name, nodes, since):
        holds = [hold for hold in self.events.holds if hold.name == name and hold.last > since and node_of(hold.process) in nodes]
        return max(holds, key=lambda hold: hold.last, default=None)

    def wait_for_view(self, nodes):
        since = time.monotonic()
        self.wait_until(lambda: self._common_view(nodes, since), f"{nodes} have a view of their own")

    def wait_for_leader(self, nodes):
        """Returns the term of the leader, as soon as one of the nodes leads."""
        since = time.monotonic()
        return self.wait_until(lambda: self._latest_hold(OFFICE, nodes, since), f"one of {nodes} leads")

    def wait_for_service(self, nodes):
        """Waits until the nodes have a view of their own, answer new updates, and grant the lock. Returns the term of their leader."""
        since = time.monotonic()

        def all_serve():
            statuses = self._common_view(nodes, since)
            return statuses and all(self._serves(status, since) for status in statuses)

        self.wait_until(lambda: self._latest_hold(LOCK, nodes, since), f"one of {nodes} holds the lock")
        self.wait_until(all_serve, f"{nodes} have a view of their own, and answer updates")
        return self.wait_for_leader(nodes)

    def elect_client(self):
        """Starts the client, and makes the members resign until the client leads. Returns the client's term."""
        since = time.monotonic()
        self.start([CLIENT])

        def client_term():
            term = self._latest_hold(OFFICE, [*self.members, CLIENT], since)
            if term is None or term.has_ended:
                return None
            if node_of(term.process) == CLIENT:
                return term
            self._resign_file(term.process).touch()
            return None

        return self.wait_until(client_term, "the client leads")


# The faults. Each begins with a whole cluster that serves, and gets the term of its leader. The caller heals the cluster afterwards.


def draw_minority(cluster, chance, including, among):
    """Returns a minority of random size that has one certain node. Its further nodes are drawn from `among`."""
    others = [node for node in among if node != including]
    return [including, *chance.sample(others, chance.randrange(cluster.minority_size))]


def draw_target(cluster, chance, term):
    """Returns the leader in half of the cases, and otherwise another member."""
    leader = node_of(term.process)
    return leader if chance.random() < 0.5 else chance.choice(cluster.besides([leader]))


def shrink_view(cluster, chance, term, lost_count):
    """Cuts off some members other than the leader. Returns the remaining members and their leader, once they have a new view."""
    rest = cluster.cut_off(chance.sample(cluster.besides([node_of(term.process)]), lost_count))
    cluster.wait_for_view(rest)
    return rest, node_of(cluster.wait_for_leader(rest).process)


def corner_leader(cluster, chance, term):
    """Five members shrink to a view of three. Then the partition moves, and leaves the leader with one of those three.

    These two are a majority of the last view, while the other three members are a majority of the voters.
    """
    view, leader = shrink_view(cluster, chance, term, cluster.minority_size)
    companions = chance.sample([node for node in view if node != leader], cluster.minority_size - 1)
    cluster.wait_for_service(cluster.cut_off([leader, *companions]))


def swing_partition(cluster, chance, term):
    """A partition moves to the leader and back again, at random times. The leader may or may not have lost its hold by then."""
    view, leader = shrink_view(cluster, chance, term, chance.randint(1, cluster.minority_size))
    cluster.cut_off(draw_minority(cluster, chance, leader, among=view))
    time.sleep(chance.uniform(0, GRACE_SECONDS + 2 * FAILURE_SECONDS))
    cluster.cut_off(view)
    time.sleep(chance.uniform(0, 2 * FAILURE_SECONDS))


def chase_leaders(cluster, chance, term):
    """A partition moves to the leader, and then to its successor as soon as that successor leads."""
    view, leader = shrink_view(cluster, chance, term, chance.randint(1, cluster.minority_size))
    rest = cluster.cut_off(draw_minority(cluster, chance, leader, among=view))
    successor = node_of(cluster.wait_for_leader(rest).process)
    cluster.cut_off(draw_minority(cluster, chance, successor, among=rest))
    time.sleep(chance.uniform(0, GRACE_SECONDS + 2 * FAILURE_SECONDS))


def isolate_leader(cluster, chance, term):
    cluster.wait_for_service(cluster.cut_off([node_of(term.process)]))


def cut_between_others(cluster, chance, term):
    """The link between two other members fails. The leader must keep its hold, and its updates must continue."""
    one, other = chance.sample(cluster.besides([node_of(term.process)]), 2)
    start = time.monotonic()
    cluster.cut(paths_between([one], [other]))
    cut = time.monotonic()
    # A hold that is no longer confirmed would have ended by then.
    end = cut + GRACE_SECONDS + 2 * FAILURE_SECONDS
    cluster.wait_until(lambda: term.has_ended or term.last >= end, "the leader keeps or loses its hold")
    cluster.faults.healthy_leaders.append(Period(term.process, start, end))

    def has_answer():
        return any(answer.process == term.process and answer.called > cut for answer in cluster.events.answers[-RECENT_ANSWERS:])

    cluster.wait_until(has_answer, "the leader gets an answer while the link is down")


def cut_one_way(cluster, chance, term):
    """One member only sends, or only receives."""
    target = draw_target(cluster, chance, term)
    rest = cluster.besides([target])
    senders, receivers = chance.choice([([target], rest), (rest, [target])])
    cluster.cut(set(itertools.product(senders, receivers)))
    cluster.wait_for_service(rest)


def kill_minority(cluster, chance, term):
    victims = draw_minority(cluster, chance, draw_target(cluster, chance, term), among=cluster.members)
    cluster.kill(victims)
    cluster.wait_for_service(cluster.besides(victims))


def kill_majority(cluster, chance, term):
    """At least one member survives. Only as many nodes start again as a majority needs, and that majority must serve."""
    survivors = draw_minority(cluster, chance, draw_target(cluster, chance, term), among=cluster.members)
    victims = cluster.besides(survivors)
    cluster.kill(victims)
    time.sleep(chance.uniform(0, 2 * FAILURE_SECONDS))
    restarted = chance.sample(victims, cluster.majority_size - len(survivors))
    cluster.start(restarted)
    cluster.wait_for_service(survivors + restarted)


def kill_all(cluster, chance, term):
    cluster.kill(cluster.members)


def restart_without_client(cluster, chance, term, loses_directories=False):
    """A client leads, and is cut off while all members restart. The new cluster must wait for the end of the client's hold."""
    client_term = cluster.elect_client()
    cluster.cut_off([CLIENT])
    cluster.kill(cluster.members)
    if loses_directories:
        for member in cluster.members:
            shutil.rmtree(data_directory(member))
    cluster.start(cluster.members)
    cluster.wait_for_leader(cluster.members)
    cluster.wait_until(lambda: client_term.has_ended, "the client gives up its hold")
    cluster.kill([CLIENT])


def stop_leader(cluster, chance, term):
    """The leader is stopped until it has a successor, or for a random time."""
    leader = node_of(term.process)
    with cluster.stopped(leader):
        if chance.random() < 0.5:
            cluster.wait_for_service(cluster.besides([leader]))
        else:
            time.sleep(chance.uniform(0, GRACE_SECONDS + 2 * FAILURE_SECONDS))


MOVING_FAULTS = [corner_leader, swing_partition, corner_leader, swing_partition, chase_leaders]
# The faults that matter most without data directories come first, because a short run gives them to the first clusters.
OTHER_FAULTS = [
    restart_without_client,
    kill_majority,
    cut_between_others,
    kill_all,
    stop_leader,
    cut_one_way,
    isolate_leader,
    kill_minority,
]
# The number of members of each cluster, and whether the members have data directories.
CLUSTERS = {
    "three_in_memory": (3, False),
    "five_in_memory": (5, False),
    "three_durable": (3, True),
    "five_durable": (5, True),
}


def draw_faults(chance, count, cluster_index):
    """Returns the faults of one cluster, of which at least half move.

    Each cluster continues in the lists of faults where the previous cluster has stopped, so that a short run has every kind.
    """
    faults = []
    for kinds, share in [(MOVING_FAULTS, count - count // 2), (OTHER_FAULTS, count // 2)]:
        faults += itertools.islice(itertools.cycle(kinds), cluster_index * share, (cluster_index + 1) * share)
    chance.shuffle(faults)
    return faults


def summarize(faults, events):
    kinds = collections.Counter(fault.__name__ for fault in faults)
    counts = ", ".join(f"{count} {kind}" for kind, count in sorted(kinds.items()))
    moving_count = sum(fault in MOVING_FAULTS for fault in faults)
    holds = collections.Counter(hold.name for hold in events.holds)
    placed_count = sum(len(answers) for answers in events.answers_by_cluster().values())
    return (
        f"{len(faults)} faults, {moving_count} of them moving ({counts}); {holds[OFFICE]} terms and {holds[LOCK]} holds of the lock; "
        f"{len(events.answers)} answers, {len(events.answers) - placed_count} of them from an unknown cluster; "
        f"{len(events.clusters)} clusters, {len(events.clusters_with_loss)} of them with a reported loss"
    )


@pytest.mark.parametrize("name", CLUSTERS)
def test_there_are_never_two_holds_or_two_clusters(name, option, size, tmp_path):
    seed = option("seed", 1)
    chance = random.Random(f"{name} {seed}")
    faults = draw_faults(chance, size("rounds", short=6, long=75), list(CLUSTERS).index(name))
    start = time.monotonic()
    with Contenders(tmp_path, *CLUSTERS[name]) as cluster:
        term = cluster.heal()
        for number, fault in enumerate(faults, start=1):
            print(f"{time.monotonic():.3f}: fault {number} of seed {seed} is {fault.__name__}, and {term.process} leads.")
            fault(cluster, chance, term)
            term = cluster.heal()
            violations = cluster.violations()
            assert not violations, f"After fault {number}, {fault.__name__}: {violations[0]}"
    print(f"{name}, seed {seed}, {time.monotonic() - start:.0f} s: {summarize(faults, cluster.events)}.")


def test_a_cluster_that_has_lost_all_directories_waits_for_the_hold_of_a_client(option, tmp_path):
    with Contenders(tmp_path, member_count=3, is_durable=True) as cluster:
        restart_without_client(cluster, random.Random(option("seed", 1)), cluster.heal(), loses_directories=True)
        # The counters have lost their state, which this fault cannot avoid.
        assert not [violation for violation in cluster.violations() if violation.rule == Rule.ONE_HOLD]


def test_the_checker_finds_a_split_when_majorities_are_not_counted_over_the_voters(option, tmp_path):
    # Three members cannot show the fault, because one member is no majority of a view of two.
    with Contenders(tmp_path, member_count=5, is_durable=False, options=["--break=voters"]) as cluster:
        corner_leader(cluster, random.Random(option("seed", 1)), cluster.heal())

        def splits():
            return [violation for violation in cluster.violations() if violation.rule in (Rule.ONE_HOLD, Rule.ONE_CLUSTER)]

        violations = cluster.wait_until(splits, "the checker finds two holds or two clusters")
    examples = {violation.rule: violation for violation in violations}
    print("Without the rule, the checker has found:", *examples.values(), sep="\n")
