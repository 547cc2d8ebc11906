"""One node of three is slow. These tests check outcomes and counts; `Benchmarks/run slow-member` measures the times."""

import contextlib
import os
import shutil
import time

import pytest

from harness import faults
from harness.cluster import StoreCluster
from harness.load import REGAINED_SHARE, PacedWriters
from harness.processes import run
from harness.waiting import repeating, until

pytestmark = pytest.mark.isolated


@pytest.fixture
def cluster(processes):
    return processes.enter_context(StoreCluster())


def wait_until_left_out(cluster, node):
    until(lambda: all(set(cluster.members(other)) == set(node.others) for other in node.others), f"{node} is left out", 30, interval=0.25)


@contextlib.contextmanager
def outrunning(fault, node):
    """Enters its block once the other nodes have regained their speed under a fault. Their clients must get no error."""
    with PacedWriters(node.others) as writers:
        healthy_rate = writers.measure_rate()
        with fault(node):
            writers.wait_for_speed(healthy_rate)
            yield
        assert not writers.errors, f"Clients of healthy nodes got errors: {set(writers.errors)}"


def is_refused(call):
    """Returns whether a call fails. A call that is only left without an answer is not refused."""
    try:
        call()
    except TimeoutError:
        return False
    except ConnectionError:
        return True
    return False


def check_demotion(cluster, fault, node):
    idle_client = cluster.connect(node, timeout=30)
    with outrunning(fault, node):
        departures = cluster.departures(node.others[0])
        assert departures == [(node.name, "slow")], f"Only {node} should be demoted, but the departures are {departures}."
        until(lambda: not cluster.is_ready(node), f"{node} is not ready", 30)
        assert is_refused(idle_client.read), f"{node} has not closed the connection of its client."
        assert is_refused(lambda: cluster.connect(node, timeout=10).put("key", b"1")), f"{node} does not refuse a new client."
    cluster.wait_until_serving(cluster.nodes)


def test_slow_follower_is_demoted(cluster):
    _, _, third = cluster.ranking()
    check_demotion(cluster, faults.slow_disk, third)


def test_slow_leader_is_demoted(cluster):
    leader, _, _ = cluster.ranking()
    check_demotion(cluster, faults.slow_disk, leader)


def test_frozen_disk_is_demoted(processes):
    cluster = processes.enter_context(StoreCluster(has_file_systems=True))
    _, _, third = cluster.ranking()
    check_demotion(cluster, faults.frozen_disk, third)


def test_dropped_large_packets_stop_only_their_node(cluster):
    _, _, third = cluster.ranking()
    with outrunning(faults.large_packets_dropped, third):
        until(lambda: not cluster.is_ready(third), f"{third} is not ready", 30)
    cluster.wait_until_serving(cluster.nodes)


def test_dead_channel_does_not_stop_the_cluster(cluster):
    _, _, third = cluster.ranking()
    with PacedWriters(third.others) as writers:
        healthy_rate = writers.measure_rate()
        # Either end of the connection may be excluded, and returns with new connections.
        with faults.dead_channel(third):
            writers.wait_for_speed(healthy_rate)
            cluster.wait_until_serving(cluster.nodes)


def test_lossy_leader_expels_no_healthy_member(cluster):
    leader, _, _ = cluster.ranking()

    def check_members():
        for observer in leader.others:
            assert set(leader.others) <= set(cluster.members(observer)), f"A healthy member was excluded, as {observer} reports."
            departures = cluster.departures(observer)
            assert all(name == leader.name for name, _ in departures), f"{leader} loses packets, but the departures are {departures}."

    with repeating(check_members, pause=0.25), outrunning(faults.lossy_link, leader):
        time.sleep(20)


def test_flapping_node_is_kept_out(cluster):
    leader, _, third = cluster.ranking()
    with cluster.staying_ready(third.others), outrunning(faults.flapping_link, third):
        first_view = cluster.view(leader)
        time.sleep(15)
        changes = cluster.view(leader) - first_view
        assert changes <= 10, f"The flapping node has caused {changes} more view changes."


def test_flapping_node_is_kept_out_beside_a_slow_member(cluster):
    leader, second, third = cluster.ranking()
    with PacedWriters([leader]), faults.flapping_link(third):
        until(lambda: "quarantine" in cluster.readiness(third), f"{third} is in quarantine", 20)
        with faults.slow_disk(second):
            first_view = cluster.view(leader)
            time.sleep(15)
            changes = cluster.view(leader) - first_view
            assert changes <= 10, f"The flapping node has caused {changes} more view changes."


def check_slow_joiner(cluster, fault, joiner):
    observer = joiner.others[0]

    def check_is_learner():
        assert joiner not in cluster.members(observer), f"{joiner} has become a member while it is slow."
        assert not cluster.is_ready(joiner), f"{joiner} is ready while it is slow."

    joiner.kill()
    shutil.rmtree(joiner.data)
    value = os.urandom(100_000)
    client = cluster.connect(observer)
    for number in range(300):
        client.put(f"key-{number}", value)
    with PacedWriters(joiner.others, value_bytes=100) as writers, cluster.staying_ready(joiner.others):
        healthy_rate = writers.measure_rate()
        with fault(joiner), repeating(check_is_learner, pause=0.5):
            joiner.start()
            # This outlasts the default `joinTimeout`, which must not end a learner that is kept out.
            rate = writers.measure_rate(35)
        assert rate >= REGAINED_SHARE * healthy_rate, f"The writes a second have fallen from {healthy_rate:.0f} to {rate:.0f}."
        cluster.wait_until_serving([joiner], seconds=60)
    assert cluster.connect(joiner)("GET", "key-299") == value, f"{joiner} lacks the data."


def test_joiner_with_a_slow_disk_stays_a_learner(cluster):
    _, _, third = cluster.ranking()
    check_slow_joiner(cluster, lambda node: faults.slow_disk(node, milliseconds=500), third)


def test_joiner_with_a_narrow_link_stays_a_learner(cluster):
    _, _, third = cluster.ranking()
    check_slow_joiner(cluster, faults.narrow_link, third)


def test_return_after_a_short_cut_is_cheap(cluster):
    leader, _, third = cluster.ranking()
    with faults.all_disks_slow(cluster, milliseconds=20):
        # The syncs of the start must not count.
        time.sleep(2)
        first_view = cluster.view(leader)
        first_sync = third.sync_count
        with faults.cut_link(third):
            cluster.connect(leader).put("key", b"missed")
        until(lambda: third in cluster.members(leader) and cluster.is_ready(third), f"{third} has returned", 60)
        assert cluster.connect(third)("GET", "key") == b"missed", f"{third} lacks the write that it has missed."
        changes = cluster.view(leader) - first_view
        syncs = third.sync_count - first_sync
        assert changes <= 4 and syncs <= 30, f"The exclusion and the return took {changes} view changes and {syncs} syncs."


def test_exclusion_is_logged_with_its_reason(cluster):
    _, _, third = cluster.ranking()

    def has_warned(node):
        return any("warning" in line and "silent" in line for line in node.log.read_text().splitlines())

    with faults.cut_link(third):
        until(lambda: all(map(has_warned, third.others)), "both survivors warn of the silent member", 30)


def test_equally_slow_disks_demote_no_member(cluster):
    with PacedWriters(cluster.nodes) as writers, faults.all_disks_slow(cluster, milliseconds=200):
        assert writers.measure_rate(15) > 0, "The cluster answers no writes."
        for node in cluster.nodes:
            assert not cluster.departures(node), f"{node} reports the departures {cluster.departures(node)}."


def test_slow_node_is_pardoned_when_the_quorum_needs_it(cluster):
    leader, second, third = cluster.ranking()
    # The disk stays slow, so the node cannot return by passing its probation.
    with PacedWriters([second]), faults.slow_disk(third):
        wait_until_left_out(cluster, third)
        cluster.connect(leader).put("key", b"missed")
        leader.kill()
        cluster.wait_until_serving([second, third])
        assert cluster.connect(third)("GET", "key") == b"missed", "A write from the time of the quarantine is lost."


def test_slow_node_stays_when_the_quorum_needs_it(cluster):
    leader, second, third = cluster.ranking()
    leader.kill()
    cluster.wait_until_serving([second, third])
    with PacedWriters([second]) as writers, faults.slow_disk(third):
        assert writers.measure_rate(10) > 0, "The cluster answers no writes."
        departed = [name for name, _ in cluster.departures(second)]
        assert departed == [leader.name], f"Only {leader} should have departed, and not {departed}."


def test_slow_node_that_stays_is_reported(cluster):
    leader, second, third = cluster.ranking()

    def is_reported():
        return any(f'"{third}" slow' in problem["text"] for problem in cluster.status(second)["problems"])

    leader.kill()
    cluster.wait_until_serving([second, third])
    with PacedWriters([second]), faults.slow_disk(third):
        until(is_reported, f"{second} reports that {third} is slow", 30, interval=0.25)


def test_restart_does_not_clear_a_quarantine(cluster):
    leader, _, third = cluster.ranking()
    with PacedWriters(third.others), faults.slow_disk(third):
        wait_until_left_out(cluster, third)
        third.kill()
    third.start()
    until(lambda: "quarantine" in cluster.readiness(third), f"the new process of {third} reports its quarantine", 30)
    assert third not in cluster.members(leader), f"{third} is a member during its quarantine."
    cluster.wait_until_serving(cluster.nodes)


def test_power_losses_of_a_peer_leave_no_descriptors(cluster):
    _, _, third = cluster.ranking()

    def descriptors(node):
        return len(os.listdir(f"/proc/{node.process.pid}/fd"))

    def is_connected(node):
        return bool(run(f"ss --net {node.host.name} --tcp --numeric --no-header state established dst {third.address}"))

    # A leak of one descriptor for each loss exceeds the limit.
    losses = 3
    limits = {node: descriptors(node) + losses - 1 for node in third.others}
    for _ in range(losses):
        # A host that is back resets the old connections. The survivors must close them without that help.
        with faults.cut_link(third):
            third.lose_power()
            wait_until_left_out(cluster, third)
            until(lambda: not any(map(is_connected, third.others)), f"all connections to {third} are closed", 30, interval=0.5)
        third.start()
        cluster.wait_until_serving(cluster.nodes)
    until(lambda: all(descriptors(node) <= limit for node, limit in limits.items()), f"the descriptors are back within {limits}", 30)


def test_returns_leave_no_descriptors_on_the_demoted_node(cluster):
    _, _, third = cluster.ranking()

    def descriptors():
        return len(os.listdir(f"/proc/{third.process.pid}/fd"))

    def demote_and_return():
        with PacedWriters(third.others), faults.slow_disk(third):
            wait_until_left_out(cluster, third)
        cluster.wait_until_serving(cluster.nodes)

    # The program's handles may keep a part of the first incarnation, which is no leak.
    demote_and_return()
    limit = descriptors() + 2
    demote_and_return()
    until(lambda: descriptors() <= limit, f"{third} has at most {limit} descriptors", 30)
