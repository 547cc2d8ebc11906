#!/usr/bin/env python3
"""Runs the commands of docs/operating/losing-a-region.md on seven hosts, which are network namespaces, with TLS.

The region in the east is cut off under load, while one of its own clients goes on calling. It needs root.
"""

import contextlib
import datetime
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = Path(os.environ.get("MIRROR_PROGRAMS", ROOT / ".build-strict/debug"))
EAST = ["east-1", "east-2", "east-3"]
HOSTS = [*EAST, "west-1", "west-2", "west-3", "third"]
RUN = f"lockstep-{os.getpid()}"


def ip(text):
    subprocess.run(["ip", *text.split()], check=True)


class Hosts:
    """The hosts, each with a folder of its own, and the settings that the runbook has exported."""

    def __init__(self, stack):
        self.stack, self.work, self.settings = stack, Path(stack.enter_context(tempfile.TemporaryDirectory())), ""
        self.processes = {host: [] for host in HOSTS}
        for name in ["switch", *HOSTS]:
            ip(f"netns add {RUN}-{name}")
            stack.callback(ip, f"netns del {RUN}-{name}")
        ip(f"-n {RUN}-switch link add hub type bridge")
        ip(f"-n {RUN}-switch link add island type bridge")
        for number, host in enumerate(HOSTS, 1):
            ip(f"-n {RUN}-{host} link add cable type veth peer name {host} netns {RUN}-switch")
            ip(f"-n {RUN}-switch link set {host} master hub up")
            ip(f"-n {RUN}-{host} address add 10.78.0.{number}/24 dev cable")
            for link in ("cable", "lo"):
                ip(f"-n {RUN}-{host} link set {link} up")
            (self.work / host).mkdir()
        for bridge in ("hub", "island"):
            ip(f"-n {RUN}-switch link set {bridge} up")
        (self.work / "hosts").write_text("".join(f"10.78.0.{number} {host}\n" for number, host in enumerate(HOSTS, 1)))
        (self.work / "etc").mkdir()
        names = [f"--name={name}" for name in [*HOSTS, "mirror", "witness", "client"]]
        for command in (["authority", "--out=authority"], ["node", *names, "--authority=authority", "--out=etc/accounts"]):
            subprocess.run([PROGRAMS / "lockstep", "certificate", *command, "--cluster=accounts"], cwd=self.work, check=True, capture_output=True)
        if not Path("/etc/lockstep").exists():
            os.mkdir("/etc/lockstep")
            stack.callback(os.rmdir, "/etc/lockstep")

    def start(self, host, script):
        """Runs a script on a host. Returns its process, and the file with the output of the script and of its background jobs."""
        output = self.work / f"{host}-{len(self.processes[host])}.txt"
        prelude = f"hostname {host}; HOSTNAME={host}; mount --bind ../hosts /etc/hosts; mount --bind ../etc /etc/lockstep"
        prelude += '; scp() { cp -r "$2" "../${3/://}"; }'
        with output.open("w") as file:
            process = subprocess.Popen(
                ["ip", "netns", "exec", f"{RUN}-{host}", "unshare", "--uts", "bash", "-ec", "\n".join([prelude, self.settings, script])],
                cwd=self.work / host,
                env=os.environ | {"PATH": f"{PROGRAMS}:{os.environ['PATH']}", "XDG_STATE_HOME": str(self.work)},
                stdout=file,
                stderr=file,
                start_new_session=True,
            )
        self.processes[host].append(process)
        self.stack.callback(self.end, process)
        return process, output

    @staticmethod
    def end(process):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def follow(self, block):
        """Runs a block of the runbook on the hosts that its first line names, and returns the files of its output."""
        print(block)
        if block.startswith("# On all hosts"):
            self.settings += block
            return []
        started = [self.start(host, block) for host in HOSTS if host in block.splitlines()[0]]
        for process, output in started:
            code = process.wait(120)
            print(textwrap.indent(output.read_text(), "    "))
            expect(code == 0, "a command of the runbook has failed")
        return [output for _, output in started]

    def connect(self, hosts, bridge):
        for host in hosts:
            ip(f"-n {RUN}-switch link set {host} master {bridge}")


def expect(condition, failure):
    if not condition:
        sys.exit(f"WRONG: {failure}.")


def wait_for(text, output):
    deadline = time.monotonic() + 60
    while text not in output.read_text():
        expect(time.monotonic() < deadline, f'"{text}" has not appeared in:\n{output.read_text()[-3000:]}')
        time.sleep(0.1)


def accounts(output):
    """Returns the number of accounts in an audit, whose total must be right."""
    found = re.search(r"The total is 100000, in (\d+) accounts", output.read_text())
    expect(found, "the total is wrong")
    return int(found[1])


def enrolments(output):
    """Returns the number of accounts after each answered enrolment, with the time of the answer."""
    return [(int(count), float(moment)) for count, moment in re.findall(r"^(\d+) accounts at ([\d.]+)$", output.read_text(), re.M)]


def check(hosts):
    page = (ROOT / "docs/operating/losing-a-region.md").read_text()
    blocks = [textwrap.dedent(block) for block in re.findall(r"^ *```sh\n(.*?)^ *```", page, re.M | re.S)]
    settings, witness, east, mirror, status, planned, forced, prepare, west, audit, move, reverse, back, east_again, last_audit = blocks

    for block in (settings, witness):
        hosts.follow(block)
    old_nodes = hosts.follow(east)
    wait_for("follows", hosts.follow(mirror)[0])
    hosts.follow(status)
    hosts.start("east-2", "LOCKSTEP_SEEDS=$EAST Accounts transfer 300")
    _, enrolled = hosts.start("east-3", "LOCKSTEP_SEEDS=$EAST Accounts enrol")
    time.sleep(5)
    # Only the link between the regions is cut. The witness keeps the east serving, which is the hard case.
    for host in ("west-1", "west-2", "west-3"):
        for number in (1, 2, 3):
            ip(f"-n {RUN}-{host} route add blackhole 10.78.0.{number}")
    cut_at = time.time()
    expect("--accept-loss" in hosts.follow(planned)[0].read_text(), "the planned promotion has not said what to do")
    expect(enrolments(enrolled)[-1][1] > cut_at + 8, "the east has stopped although it reaches the witness")
    hosts.connect(EAST, "island")
    report = hosts.follow(forced)[0].read_text()
    promoted_at = time.time()
    for block in (prepare, west):
        hosts.follow(block)
    count = accounts(hosts.follow(audit)[0])
    stated = re.search(r"answered before ([\d-]+)[ T]([\d:]+)", report)
    bound = datetime.datetime.fromisoformat(f"{stated[1]}T{stated[2]}+00:00").timestamp()
    answers = enrolments(enrolled)
    expect(all(number <= count for number, moment in answers if moment < bound), "an update before the reported time is lost")
    expect(bound > cut_at - 3, "the reported time is long before the outage")
    expect(answers[-1][1] < promoted_at, "the old region has answered after the promotion")
    print(f"The mirror was {cut_at - max(moment for number, moment in answers if number <= count):.3f} s behind at the cut of the link.")
    print(f"The old region gave its last answer {promoted_at - answers[-1][1]:.3f} s before the promotion ended.")

    hosts.connect(EAST, "hub")
    for output in old_nodes:
        wait_for("was promoted", output)
    for host in ("west-1", "west-2", "west-3"):
        ip(f"-n {RUN}-{host} route flush type blackhole")
    for host in EAST:
        for process in hosts.processes[host]:
            hosts.end(process)
    for output in hosts.follow(east):
        wait_for("was promoted", output)
    hosts.follow(move)
    wait_for("follows", hosts.follow(reverse)[0])
    hosts.start("west-2", "LOCKSTEP_SEEDS=$WEST Accounts transfer 300")
    _, enrolled = hosts.start("west-3", "LOCKSTEP_SEEDS=$WEST Accounts enrol")
    wait_for("accounts at", enrolled)
    time.sleep(2)
    for block in (back, east_again):
        hosts.follow(block)
    expect(accounts(hosts.follow(last_audit)[0]) >= enrolments(enrolled)[-1][0], "the planned promotion has lost an update")
    print("RIGHT")


if not shutil.which("ip") or subprocess.run(["ip", "netns", "add", RUN], capture_output=True, check=False).returncode:
    sys.exit("This check needs root and iproute2, to make network namespaces.")
ip(f"netns del {RUN}")
if "MIRROR_PROGRAMS" not in os.environ:
    subprocess.run([ROOT / "scripts/build" --consumer, "Samples/Accounts"], check=True)
with contextlib.ExitStack() as everything:
    check(Hosts(everything))
