"""Starts the members of `lockstep-perf` by hand on three hosts, with TLS."""

import re

import pytest

from harness.namespaces import Network
from harness.processes import run_lockstep
from harness.programs import built
from harness.waiting import until

pytestmark = pytest.mark.isolated

NAMES = ["a", "b", "c"]
HAS_NO_REPORT = "has done its part: [abc] prints the report"


@pytest.fixture
def hosts():
    network = Network()
    return {name: network.add_host(f"host-{name}") for name in NAMES}


@pytest.fixture
def measure(hosts, processes, tmp_path):
    """Returns a function that starts a measurement on some hosts, and returns its processes."""
    run_lockstep(f"certificate authority --cluster measured --out {tmp_path}/authority")
    run_lockstep(f"certificate node --cluster measured --authority {tmp_path}/authority --out {tmp_path}", *(f"--name={n}" for n in NAMES))

    def start_member(name, line):
        line += f" --cluster measured --name {name} --seed {hosts['a'].address}:7500 --credentials {tmp_path / name}"
        command = hosts[name].command(built("lockstep-perf"), *line.split())
        # All hosts have one key.
        return processes.start(command, {"XDG_STATE_HOME": tmp_path}, tmp_path / f"{name}.log")

    return lambda names, line: [start_member(name, line) for name in names]


def check_ends(members, code, pattern):
    for member in members:
        assert member.wait() == code, member.output
        assert re.search(pattern, member.output, re.M), member.output


def test_two_hosts_measure_the_fabric(measure):
    members = measure(["a", "b"], "fabric --seconds 0.5 --json")
    check_ends(members, 0, rf'^\{{.*"fabric":"tls",|{HAS_NO_REPORT}')


def test_one_of_three_members_prints_the_results_of_all(measure):
    members = measure(NAMES, "multicast --members 3 --seconds 0.5 --json")
    check_ends(members, 0, rf'^\{{.*"fabric":"tls",.*"members":3,|{HAS_NO_REPORT}')
    assert len(re.findall(r'^\{.*"members":3,', "".join(member.output for member in members), re.M)) == 1


def test_all_members_end_with_the_reason_when_one_is_cut_off(measure, hosts):
    members = measure(NAMES, "multicast --members 3 --seconds 1000")
    until(lambda: hosts["c"].received_bytes > 10_000_000, "the measurement runs", 30, interval=0.1)
    hosts["c"].unplug()
    check_ends(members, 1, "is lost|is gone|are not heard any more|no longer in the cluster|plain connection .* failed")
