"""Valkey: a lone server, or a primary with two replicas."""

import contextlib
import dataclasses

from harness.ports import LOOPBACK, free_ports
from harness.resp import connect_when_serving
from harness.waiting import until

from .programs import workplace


@dataclasses.dataclass
class Server:
    port: int
    pid: int


@contextlib.contextmanager
def lone_server(*options):
    """Yields a server without persistence."""
    with workplace() as (folder, processes):
        yield _start(folder, processes, *options)


@contextlib.contextmanager
def durable_primary():
    """Yields a primary with two replicas. All three servers sync each write."""
    durable = ["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"]
    with workplace() as (folder, processes):
        primary = _start(folder, processes, *durable)
        for _ in range(2):
            _start(folder, processes, *durable, "--replicaof", LOOPBACK, primary.port)
        with contextlib.closing(connect_when_serving(primary.port)) as connection:
            until(lambda: connection("INFO", "replication").count(b"state=online") == 2, "both replicas of Valkey follow their primary")
        yield primary


def _start(folder, processes, *options):
    [port] = free_ports(1)
    data = folder / str(port)
    data.mkdir()
    command = ["valkey-server", "--dir", data, "--bind", LOOPBACK, "--port", port, "--save", "", *options]
    process = processes.start(command, log=folder / f"{port}.log")
    connect_when_serving(port).close()
    return Server(port, process.pid)
