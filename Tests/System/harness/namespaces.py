"""Hosts, which are network namespaces on a bridge. They need root.

A program that makes hosts first isolates itself in namespaces of its own for the network, the mounts and the process IDs. The kernel
then removes every process, mount and link when the program ends. A test has the marker `isolated` for that, and a script calls `isolate`.
"""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

from .processes import interrupt_on_signals, run
from .programs import require

# An isolated program has a file system in memory here. `ip` keeps the names of network namespaces in it.
MEMORY = Path("/run")
_UNSHARE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
# The process ID alone would not tell, because a program is also the first process of a container.
_MARK = "LOCKSTEP_TEST_IS_ISOLATED"


def is_isolated():
    return _MARK in os.environ


def run_isolated(command):
    """Runs a command in new namespaces, and returns its exit code. The command must call `prepare_isolation`."""
    require("unshare", "nsenter", "ip")
    assert os.geteuid() == 0, "Only root can make network namespaces. Run this as root."
    child = subprocess.Popen([*_UNSHARE, *command], env=os.environ | {_MARK: "1"}, start_new_session=True)
    try:
        return child.wait()
    finally:
        if child.poll() is None:
            # The child must end its faults itself, because a frozen file system and a control group would outlast the namespaces.
            os.killpg(child.pid, signal.SIGTERM)
            child.wait()


def prepare_isolation():
    run(f"mount -t tmpfs -o mode=755 tmpfs {MEMORY}")
    run("ip link set lo up")


def isolate(*tools):
    """Starts this script again in new namespaces, and returns only there. `tools` names programs that the script needs."""
    interrupt_on_signals()
    if not is_isolated():
        require(*tools)
        sys.exit(run_isolated([sys.executable, "-u", *sys.orig_argv[1:]]))
    prepare_isolation()


class Network:
    """A bridge, on which this process has the last address. Networks of one program need different names and prefixes."""

    def __init__(self, name="hub", prefix="10.80.0"):
        assert is_isolated(), "A network would outlast this program. Give the test the marker `isolated`, or call `isolate`."
        self.name = name
        self.prefix = prefix
        self.address = f"{prefix}.254"
        self._last_number = 0
        # A bridge without a hardware address of its own changes that address when a port goes.
        run(f"ip link add {name} address 02:00:00:00:00:fe up type bridge")
        run(f"ip address add {self.address}/24 dev {name}")

    def new_address(self):
        self._last_number += 1
        return f"{self.prefix}.{self._last_number}"

    def add_host(self, name, has_offload=True):
        """Returns a new host with the next address. Without segmentation offload, a filter sees the packets that a wire would carry."""
        return Host(self, name, has_offload)


class Host:
    """A network namespace. `name` is the name of both the namespace and its port on the bridge, and has at most 15 characters."""

    def __init__(self, network, name, has_offload):
        self.network = network
        self.name = name
        self.address = network.new_address()
        self._has_offload = has_offload
        self.create()

    def create(self):
        self.hardware_address = f"02:00:00:00:00:{int(self.address.rpartition('.')[2]):02x}"
        segments = "" if self._has_offload else "gso_max_segs 1"
        run(f"ip netns add {self.name}")
        run(f"ip link add name {self.name} up master {self.network.name} type veth peer name eth0 netns {self.name}")
        self._ip(f"address add {self.address}/24 dev eth0")
        # A host that is created again keeps its hardware address, which its peers remember.
        self._ip(f"link set eth0 address {self.hardware_address} {segments} up")
        self._ip("link set lo up")

    def remove_link(self):
        run(f"ip link delete dev {self.name}")

    def remove(self):
        run(f"ip netns delete {self.name}")

    @property
    def received_bytes(self):
        [link] = json.loads(run(f"ip -n {self.name} -json -statistics link show eth0"))
        return link["stats64"]["rx"]["bytes"]

    def command(self, *words, has_own_mounts=False):
        """Returns a command that runs the words on this host."""
        if has_own_mounts:
            return ["ip", "netns", "exec", self.name, *words]
        return ["nsenter", f"--net={MEMORY}/netns/{self.name}", *words]

    def change_address(self):
        self.address = self.network.new_address()
        self._ip("address flush dev eth0")
        self._ip(f"address add {self.address}/24 dev eth0")

    def unplug(self):
        run(f"ip link set dev {self.name} down")

    def plug_in(self):
        run(f"ip link set dev {self.name} up")

    def move_to(self, network):
        """Moves the cable to another bridge. The host keeps its address."""
        run(f"ip link set dev {self.name} master {network.name}")

    def block(self, other):
        """Drops the packets that this host sends to another host."""
        self._ip(f"route add blackhole {other.address}")

    def unblock_all(self):
        self._ip("route flush type blackhole")

    def lose_packets_to(self, other):
        """Sends the packets for another host to a hardware address that no host has. Unlike with `block`, the sender gets no error."""
        self._ip(f"neighbour replace {other.address} lladdr 02:00:00:00:01:00 dev eth0")

    def deliver_packets_to(self, other):
        self._ip(f"neighbour replace {other.address} lladdr {other.hardware_address} dev eth0")

    def _ip(self, line):
        run(f"ip -n {self.name} {line}")
