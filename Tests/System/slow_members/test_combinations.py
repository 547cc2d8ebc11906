"""A slow node meets a second feature."""

import contextlib
import itertools
import shutil
import socket
import time

import pytest

from harness import faults
from harness.cluster import PEER_PORT, StoreCluster
from harness.load import PacedWriters
from harness.processes import run
from harness.waiting import repeating, until

pytestmark = pytest.mark.isolated

WITNESS = "w"


class VariedCluster(StoreCluster):
    """A store with one node for each letter of `names`, and with further options. The node "w" is a witness."""

    def __init__(self, names="abc", options="", has_file_systems=False):
        super().__init__(has_file_systems=has_file_systems, names=names)
        self.options = options.split()

    def command(self, node):
        return super().command(node) + self.options

    def settings(self, node):
        role = "witness" if node.name == WITNESS else "member"
        return super().settings(node) | {"LOCKSTEP_ROLE": role, "LOCKSTEP_QUARANTINE_TIME": "2s"}

    def serves(self, node):
        return self.is_ready(node) if node.name == WITNESS else super().serves(node)

    def connect(self, node, timeout=5):
        return super().connect(node, timeout)


class NamedCluster(VariedCluster):
    """A store whose nodes know each other by the host names in the file `hosts`. The name server never answers."""

    def prepare(self):
        super().prepare()
        self.hosts = self.folder / "hosts"
        self.hosts.write_text("".join(f"{node.address} {node}.example\n" for node in self.nodes))
        (self.folder / "resolv.conf").write_text(f"nameserver {self.network.address}\n")
        for name in ["hosts", "resolv.conf"]:
            run(f"mount --bind {self.folder}/{name} /etc/{name}")
        self.name_server = socket.socket(type=socket.SOCK_DGRAM)
        self.name_server.bind((self.network.address, 53))

    def __exit__(self, *failure):
        run("umount /etc/hosts /etc/resolv.conf")
        super().__exit__(*failure)

    def settings(self, node):
        seeds = ",".join(f"{seed}.example:{PEER_PORT}" for seed in self.nodes)
        return super().settings(node) | {"LOCKSTEP_LISTEN": f"{node}.example:{PEER_PORT}", "LOCKSTEP_SEEDS": seeds}


@contextlib.contextmanager
def demoted(node, observer):
    with faults.slow_disk(node):
        with PacedWriters([observer]):
            until(lambda: node not in node.cluster.members(observer), f"{node} is demoted", 12, interval=0.25)
        yield


@contextlib.contextmanager
def losing_no_write(node):
    """Writes new keys at a node for a `with` block, and then reads each answered key at all nodes."""
    answered = []
    numbers = itertools.count()

    def write():
        key = f"key-{next(numbers)}"
        with contextlib.suppress(OSError), contextlib.closing(node.cluster.connect(node)) as client:
            client.put(key, b"1")
            answered.append(key)

    with repeating(write, pause=0.02):
        yield
    node.cluster.wait_until_serving(node.cluster.nodes, 30)
    for reader in node.cluster.nodes:
        count = node.cluster.connect(reader, 20)("EXISTS", *answered)
        assert count == len(answered), f"{reader} has {count} of {len(answered)} answered keys."
    print(f"All nodes have the {len(answered)} answered keys.")


def test_witness_behind_a_narrow_link_still_allows_a_failover(processes):
    cluster = processes.enter_context(VariedCluster(names="abw"))
    a, b, witness = cluster.nodes
    witness.kill()
    with faults.narrow_link(witness):
        witness.start()
        time.sleep(4)
        readiness = cluster.readiness(witness)
        a.kill()
        until(lambda: cluster.serves(b), f'b serves with the witness, which had said "{readiness}"', 12, interval=0.25)


def check_stuck_member_is_left_behind(cluster, stuck):
    with PacedWriters(stuck.others[:1]) as writers:
        healthy_rate = writers.measure_rate(1)
        with faults.large_packets_dropped(stuck):
            writers.wait_for_speed(healthy_rate, 15)


def test_stuck_member_does_not_stop_a_pair_with_a_witness(processes):
    cluster = processes.enter_context(VariedCluster(names="abw"))
    _, b, _ = cluster.nodes
    check_stuck_member_is_left_behind(cluster, b)


def test_stuck_member_does_not_stop_shards_with_two_replicas(processes):
    cluster = processes.enter_context(VariedCluster(options="--exact-shards 3 --replicas 2"))
    a, _, c = cluster.nodes

    def writes_all_shards():
        with contextlib.suppress(OSError), contextlib.closing(cluster.connect(a, 3)) as client:
            for number in range(20):
                client.put(f"key-{number}", bytes(2000))
            return True

    with faults.large_packets_dropped(c):
        until(writes_all_shards, "a writes to all shards", 15)


def test_removal_does_not_readmit_a_demoted_node(processes):
    cluster = processes.enter_context(VariedCluster())
    a, _, c = cluster.nodes
    with demoted(c, a):
        until(lambda: "quarantine" in cluster.readiness(c), "c is in quarantine", 10)
        cluster.operate(a, "remove c")
        for _ in range(16):
            assert c not in cluster.members(a), "`lockstep remove c` has made the slow node a member again."
            time.sleep(0.25)


def test_backup_of_a_demoted_node_is_not_called_complete(processes):
    cluster = processes.enter_context(VariedCluster())
    a, _, c = cluster.nodes
    with demoted(c, a):
        cluster.connect(a).put("key", b"missed")
        until(lambda: "probation" in cluster.readiness(c), "c is on probation", 10)
        code = cluster.operate(c, f"log backup {c.data} --to {cluster.folder}/backup", check=False)
        assert code != 0, "The backup lacks an answered write, and the command reports success."


def test_rolling_restart_and_broken_link_pardon_a_demoted_node(processes):
    cluster = processes.enter_context(VariedCluster())
    a, b, c = cluster.nodes
    with losing_no_write(b):
        with demoted(c, b):
            process = a.process
            process.terminate()
            process.wait(30)
            cluster.wait_until_serving([b], 25)
            a.start()
            cluster.wait_until_serving([a], 25)
        with demoted(c, b), faults.cut_between(a, b):
            time.sleep(1)
            until(lambda: cluster.serves(a) or cluster.serves(b), "a or b serves together with c", 30, interval=0.25)


def test_five_nodes_resize_and_crash_with_a_slow_node(processes):
    cluster = processes.enter_context(VariedCluster(names="abcde", options="--exact-shards 4 --replicas 3"))
    a, _, _, _, e = cluster.nodes
    with losing_no_write(a):
        with faults.slow_disk(e):
            cluster.operate(a, "shards resize store --to 7")
            until(lambda: e not in cluster.members(a), "e is demoted", 12, interval=0.25)
        # The short runs end during the recovery.
        for seconds in [0.9, 1.2, 1.5]:
            for node in cluster.nodes:
                node.kill()
            for node in cluster.nodes:
                node.start()
            time.sleep(seconds)


def test_backup_during_a_demotion_can_be_restored(processes):
    cluster = processes.enter_context(VariedCluster(options="--exact-shards 4"))
    a, b, c = cluster.nodes
    with demoted(c, a), PacedWriters([b]):
        keys = [f"key-{number}" for number in range(50)]
        client = cluster.connect(a)
        for key in keys:
            client.put(key, b"1")
        cluster.operate(a, f"backup --to {cluster.folder}/backup")
    for node in cluster.nodes:
        node.kill()
        shutil.rmtree(node.data)
    cluster.operate(a, f"restore {cluster.folder}/backup --to {cluster.folder}/restored")
    for node in cluster.nodes:
        shutil.move(cluster.folder / "restored" / node.name, node.data)
        node.start()
    cluster.wait_until_serving(cluster.nodes, 20)
    assert cluster.connect(c)("EXISTS", *keys) == len(keys), "The restored store lacks keys."


def test_slow_replica_is_demoted_although_two_nodes_do_not_see_its_group(processes):
    cluster = processes.enter_context(VariedCluster(names="abcde", options="--replicas 3"))
    a, *_ = cluster.nodes
    [names] = [group["replicas"] for group in cluster.status(a)["groups"] if group["name"] == "store/0"]
    first, _, slow = [node for node in cluster.nodes if node.name in names]
    with demoted(slow, first):
        assert cluster.departures(first) == [(slow.name, "slow")], f"The departures are {cluster.departures(first)}."


def test_slow_witness_does_not_let_a_slow_node_pass_its_probation(processes):
    cluster = processes.enter_context(VariedCluster(names="abcdw"))
    a, _, _, d, witness = cluster.nodes
    with faults.slow_disk(witness), demoted(d, a):
        until(lambda: "a sync takes" in cluster.readiness(d), "d fails its probation", 10, interval=0.25)


def test_node_with_a_full_disk_stays_out_until_it_has_space(processes):
    cluster = processes.enter_context(VariedCluster(has_file_systems=True))
    a, _, c = cluster.nodes
    c.kill()
    with faults.full_disk(c):
        c.start()
        until(lambda: "a write to its disk has failed" in cluster.readiness(c), "c fails its probation", 10, interval=0.25)
        assert c not in cluster.members(a), "c is a member, although it cannot write."
    cluster.wait_until_serving([c])


def test_new_shards_do_not_make_all_nodes_unready(processes):
    cluster = processes.enter_context(VariedCluster())
    a, _, _ = cluster.nodes
    with faults.all_disks_slow(cluster, milliseconds=100), cluster.staying_ready(cluster.nodes):
        cluster.operate(a, "shards resize store --to 4")


def test_return_does_not_advise_a_recovery(processes):
    cluster = processes.enter_context(VariedCluster())
    a, _, c = cluster.nodes
    sentences = set()
    with faults.all_disks_slow(cluster, milliseconds=100):
        with faults.cut_link(c):
            until(lambda: c not in cluster.members(a), "c is excluded", 10)
        with repeating(lambda: sentences.add(cluster.readiness(c)), pause=0.02):
            cluster.wait_until_serving([c])
    assert not any("log recover" in sentence for sentence in sentences), f"All nodes run, and c has said: {sentences}"


def test_node_returns_during_an_outage_of_the_dns(processes):
    cluster = processes.enter_context(NamedCluster())
    a, _, c = cluster.nodes
    cluster.hosts.write_text("")
    with faults.cut_link(c):
        until(lambda: c not in cluster.members(a), "c is excluded", 10)
    cluster.wait_until_serving([c], 20)


def test_restarted_node_names_the_member_that_it_does_not_reach(processes):
    cluster = processes.enter_context(VariedCluster())
    _, b, c = cluster.nodes
    c.kill()
    with faults.cut_between(b, c):
        c.start()
        until(lambda: 'does not reach "b"' in cluster.readiness(c), "c says that it does not reach b", 15, interval=0.5)
    cluster.wait_until_serving([c])


def test_node_that_loses_large_packets_names_the_mtu(processes):
    cluster = processes.enter_context(VariedCluster())
    a, _, c = cluster.nodes
    with faults.large_packets_dropped(c):
        cluster.connect(a, 10).put("key", bytes(2000))
        until(lambda: "MTU" in cluster.readiness(c), "c names the MTU", 25, interval=0.5)
