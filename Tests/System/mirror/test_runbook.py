"""Runs the commands of docs/operating/losing-a-region.md on seven hosts, with TLS.

The region in the east is cut off under load, while one of its own clients goes on calling.
"""

import datetime
import os
import re
import textwrap
import time
from pathlib import Path

import pytest

from harness.namespaces import Network
from harness.processes import run_lockstep
from harness.programs import BINARIES, ROOT, built

pytestmark = pytest.mark.isolated

EAST = ["east-1", "east-2", "east-3"]
WEST = ["west-1", "west-2", "west-3"]
HOSTS = [*EAST, *WEST, "third"]
TIMEOUT_SECONDS = 60


class Regions:
    """The hosts, each with a folder of its own, and the settings that the runbook has exported."""

    def __init__(self, processes, folder):
        self.network = Network()
        self.island = Network("island", prefix="10.80.1")
        self.hosts = {name: self.network.add_host(name) for name in HOSTS}
        self._processes = processes
        self._folder = folder
        self._started = {name: [] for name in HOSTS}
        self._exports = ""

        for name in [*HOSTS, "etc"]:
            (folder / name).mkdir()
        (folder / "hosts").write_text("".join(f"{host.address} {host.name}\n" for host in self.hosts.values()))
        names = [f"--name={name}" for name in [*HOSTS, "mirror", "witness", "client"]]
        run_lockstep("certificate authority --cluster=accounts --out=authority", cwd=folder)
        run_lockstep("certificate node --cluster=accounts --authority=authority --out=etc/accounts", *names, cwd=folder)
        mount_point = Path("/etc/lockstep")
        if not mount_point.exists():
            mount_point.mkdir()
            processes.callback(mount_point.rmdir)

    def start(self, name, script):
        """Runs a script on a host. The output of its process includes the output of its background jobs."""
        lines = [
            f"hostname {name}; HOSTNAME={name}",
            "mount --bind ../hosts /etc/hosts",
            "mount --bind ../etc /etc/lockstep",
            'scp() { cp -r "$2" "../${3/://}"; }',
            self._exports,
            script,
        ]
        command = self.hosts[name].command("unshare", "--uts", "bash", "-ec", "\n".join(lines), has_own_mounts=True)
        settings = {"PATH": f"{BINARIES}:{os.environ['PATH']}", "XDG_STATE_HOME": self._folder}
        log = self._folder / f"{name}-{len(self._started[name])}.log"
        process = self._processes.start(command, settings, log, cwd=self._folder / name, start_new_session=True)
        self._started[name].append(process)
        return process

    def follow(self, block):
        """Runs a block of the runbook on the hosts that its first line names, and returns its processes."""
        print(block)
        if block.startswith("# On all hosts"):
            self._exports += block
            return []
        started = [self.start(name, block) for name in HOSTS if name in block.splitlines()[0]]
        for process in started:
            code = process.wait(120)
            print(textwrap.indent(process.output, "    "))
            assert code == 0, "A command of the runbook has failed."
        return started

    def move(self, names, network):
        for name in names:
            self.hosts[name].move_to(network)

    def end_processes(self, names):
        for name in names:
            for process in self._started[name]:
                process.end()


def audited_accounts(audit):
    """Returns the number of accounts in an audit, whose total must be right."""
    found = re.search(r"The total is 100000, in (\d+) accounts", audit.output)
    assert found, "The total is wrong."
    return int(found[1])


def enrolments(client):
    """Returns the number of accounts after each answered enrolment, with the time of the answer."""
    return [(int(count), float(moment)) for count, moment in re.findall(r"^(\d+) accounts at ([\d.]+)$", client.output, re.M)]


def last_answer_time(client):
    _, moment = enrolments(client)[-1]
    return moment


def test_the_runbook_moves_a_cluster_to_the_west_and_back(processes, tmp_path):
    built("Accounts")
    page = (ROOT / "docs/operating/losing-a-region.md").read_text()
    blocks = [textwrap.dedent(block) for block in re.findall(r"^ *```sh\n(.*?)^ *```", page, re.M | re.S)]
    settings, witness, east, mirror, status, planned, forced, prepare, west, audit, move, reverse, back, east_again, last_audit = blocks
    regions = Regions(processes, tmp_path)

    regions.follow(settings)
    regions.follow(witness)
    old_nodes = regions.follow(east)
    regions.follow(mirror)[0].wait_for_output("follows", TIMEOUT_SECONDS)
    regions.follow(status)
    regions.start("east-2", "LOCKSTEP_SEEDS=$EAST Accounts transfer 300")
    client = regions.start("east-3", "LOCKSTEP_SEEDS=$EAST Accounts enrol")
    time.sleep(5)

    # Only the link between the regions is cut. The witness keeps the east serving, which is the hard case.
    for sender in WEST:
        for receiver in EAST:
            regions.hosts[sender].block(regions.hosts[receiver])
    cut_at = time.time()
    assert "--accept-loss" in regions.follow(planned)[0].output, "The planned promotion has not said what to do."
    assert last_answer_time(client) > cut_at + 8, "The east has stopped although it reaches the witness."

    # The east loses the witness too, and the west takes over.
    regions.move(EAST, regions.island)
    report = regions.follow(forced)[0].output
    promoted_at = time.time()
    regions.follow(prepare)
    regions.follow(west)
    kept_count = audited_accounts(regions.follow(audit)[0])
    stated = re.search(r"answered before ([\d-]+)[ T]([\d:]+)", report)
    safe_until = datetime.datetime.fromisoformat(f"{stated[1]}T{stated[2]}+00:00").timestamp()
    answers = enrolments(client)
    assert all(count <= kept_count for count, moment in answers if moment < safe_until), "An update before the reported time is lost."
    assert safe_until > cut_at - 3, "The reported time is long before the outage."
    assert last_answer_time(client) < promoted_at, "The old region has answered after the promotion."
    last_kept_at = max(moment for count, moment in answers if count <= kept_count)
    print(f"The mirror was {cut_at - last_kept_at:.3f} s behind at the cut of the link.")
    print(f"The old region gave its last answer {promoted_at - last_answer_time(client):.3f} s before the promotion ended.")

    # The east returns. Neither its old processes nor new ones may serve.
    regions.move(EAST, regions.network)
    for node in old_nodes:
        node.wait_for_output("was promoted", TIMEOUT_SECONDS)
    for name in WEST:
        regions.hosts[name].unblock_all()
    regions.end_processes(EAST)
    for node in regions.follow(east):
        node.wait_for_output("was promoted", TIMEOUT_SECONDS)

    # A planned promotion moves the cluster back, under load.
    regions.follow(move)
    regions.follow(reverse)[0].wait_for_output("follows", TIMEOUT_SECONDS)
    regions.start("west-2", "LOCKSTEP_SEEDS=$WEST Accounts transfer 300")
    client = regions.start("west-3", "LOCKSTEP_SEEDS=$WEST Accounts enrol")
    client.wait_for_output("accounts at", TIMEOUT_SECONDS)
    time.sleep(2)
    regions.follow(back)
    regions.follow(east_again)
    kept_count = audited_accounts(regions.follow(last_audit)[0])
    answered_count, _ = enrolments(client)[-1]
    assert kept_count >= answered_count, "The planned promotion has lost an update."
