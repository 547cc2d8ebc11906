"""Faults of one node, each of which lasts for a `with` block. A filter drops only packets between nodes, and spares the clients."""

import atexit
import collections
import contextlib
import functools
import glob
import os
import re
import secrets
import shutil
import tempfile
import time
from pathlib import Path

from .cluster import PEER_PORT
from .processes import run
from .waiting import repeating


@contextlib.contextmanager
def _between(first_command, last_command):
    run(first_command)
    try:
        yield
    finally:
        run(last_command)


@contextlib.contextmanager
def slow_disk(node, milliseconds=200):
    # The delay is overwritten in place, so that `slow_sync` never finds the file empty.
    with node.sync_delay_file.open("r+b") as file:
        os.pwrite(file.fileno(), b"%12d" % milliseconds, 0)
        try:
            yield
        finally:
            os.pwrite(file.fileno(), b"%12d" % 0, 0)


@contextlib.contextmanager
def all_disks_slow(cluster, milliseconds):
    with contextlib.ExitStack() as stack:
        for node in cluster.nodes:
            stack.enter_context(slow_disk(node, milliseconds))
        yield


def stalled_disk(node):
    """No sync returns. Unlike with `frozen_disk`, the process can still be killed."""
    return slow_disk(node, milliseconds=10**9)


def frozen_disk(node):
    assert node.disk.is_mount(), "Only a cluster with `has_file_systems` can have a frozen disk."
    return _between(f"fsfreeze --freeze {node.disk}", f"fsfreeze --unfreeze {node.disk}")


@contextlib.contextmanager
def full_disk(node):
    assert node.disk.is_mount(), "Only a cluster with `has_file_systems` can have a full disk."
    filler = node.disk / "filler"
    with filler.open("wb") as file:
        # The last blocks need small steps.
        for size in [1 << 24, 1 << 12]:
            with contextlib.suppress(OSError):
                while True:
                    os.posix_fallocate(file.fileno(), filler.stat().st_size, size)
    try:
        yield
    finally:
        filler.unlink()


def _dropping(node, *conditions):
    """Drops the packets from and to a node that meet any of the conditions, which are in the language of nftables."""
    table = f"table bridge fault{secrets.token_hex(4)}"
    directions = [f'iifname "{node.host.name}"', f'oifname "{node.host.name}"']
    rules = " ".join(f"{direction} ether type ip {condition} drop;" for direction in directions for condition in conditions)
    return _between(f"nft {table} {{ chain faults {{ type filter hook forward priority 0; {rules} }}; }}", f"nft delete {table}")


def cut_link(node):
    return _dropping(node, "")


def cut_between(node, other):
    return _dropping(node, f"ip saddr {other.address}", f"ip daddr {other.address}")


def lossy_link(node, percent=10):
    return _dropping(node, f"numgen random mod 100 < {percent}")


def large_packets_dropped(node):
    return _dropping(node, "ip length > 1400")


def narrow_link(node):
    """The node receives 20 Mbit/s."""
    place = f"dev {node.host.name} root"
    return _between(f"tc qdisc add {place} tbf rate 20mbit burst 16k latency 20ms", f"tc qdisc delete {place}")


def flapping_link(node):
    """The link is down for 0.3 seconds in each second."""

    def flap():
        with cut_link(node):
            time.sleep(0.3)

    return repeating(flap, pause=0.7)


def dead_channel(node):
    """One connection loses all packets: the one on which the node receives most. Under large writes, that is a data channel."""
    before = _received_bytes(node)
    time.sleep(0.5)
    [(port, _)] = (_received_bytes(node) - before).most_common(1)
    return _dropping(node, f"tcp sport {port}", f"tcp dport {port}")


def _received_bytes(node):
    """Returns the bytes that a node has received on each connection with a peer, by the port of the side that has connected."""
    received = collections.Counter()
    for line in run(f"ss --net {node.host.name} --tcp --numeric --info --oneline --no-header state established").splitlines():
        ports = {int(address.rpartition(":")[2]) for address in line.split()[2:4]}
        count = re.search(r"bytes_received:(\d+)", line)
        if PEER_PORT in ports and count:
            [port] = ports - {PEER_PORT}
            received[port] += int(count[1])
    return received


@contextlib.contextmanager
def throttled_process(node):
    """The running process gets 2 % of a core, as by the CPU limit of a container: 2 ms in each period of 100 ms."""
    is_version_1 = Path("/sys/fs/cgroup/cpu/cpu.cfs_quota_us").exists()
    root = Path("/sys/fs/cgroup/cpu" if is_version_1 else "/sys/fs/cgroup")
    group = root / f"lockstep-slow-{secrets.token_hex(4)}"
    quota = group / ("cpu.cfs_quota_us" if is_version_1 else "cpu.max")
    own_group = root / _own_control_group("cpu" if is_version_1 else "")
    group.mkdir()
    try:
        assert quota.exists(), f'The CPU controller is off. Write "+cpu" to {root}/cgroup.subtree_control.'
        quota.write_text("2000")
        (group / "cgroup.procs").write_text(str(node.process.pid))
        yield
    finally:
        for process in (group / "cgroup.procs").read_text().split():
            (own_group / "cgroup.procs").write_text(process)
        group.rmdir()


def _own_control_group(controller):
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    return next(path.lstrip("/") for _, controllers, path in lines if controller in controllers.split(","))


@functools.cache
def _true_timers():
    library = Path(tempfile.mkdtemp(prefix="lockstep-timers-")) / "true_timers.so"
    atexit.register(shutil.rmtree, library.parent)
    run("cc -shared -fPIC -o", library, Path(__file__).with_name("true_timers.c"))
    return library


def false_clock(**settings):
    """Returns the environment in which libfaketime changes the wall clock of a process, with further settings of that library."""
    [library] = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    # Without FAKETIME_SHARED a Swift program gets no arguments: findings/swift-loses-arguments-under-libfaketime.sh.
    return {"LD_PRELOAD": f"{_true_timers()} {library}", "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_SHARED": "/none /none", **settings}
