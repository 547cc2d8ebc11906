import pytest

from harness.ports import LOOPBACK, free_ports
from harness.programs import ROOT
from harness.resp import connect_when_serving

SERVERS = {
    "valkey-9": "valkey/bin/valkey-server",
    "valkey-8": "valkey-source/src/valkey-server",
    "redis-8": "redis-8/bin/redis-server",
    "redis-7": "redis-7/bin/redis-server",
}


@pytest.fixture
def suites():
    """The folder with Valkey, its test suite and the test suite of redis-py."""
    folder = ROOT / ".build-tools/store-suites"
    assert (folder / "complete").exists(), f"{folder} is missing. Run scripts/lib/fetch-store-suites."
    return folder


@pytest.fixture
def start_peer(suites, processes, tmp_path):
    """A function that starts a server in the test's folder, and returns a connection with the attributes `port` and `process`."""

    def start(*options, server="valkey-9"):
        [port] = free_ports(1)
        command = [
            suites / SERVERS[server],
            "--port",
            port,
            "--bind",
            LOOPBACK,
            "--dir",
            tmp_path,
            "--save",
            "",
            "--repl-diskless-sync-delay",
            0,
        ]
        process = processes.start([*command, *options], log=tmp_path / f"{port}.log")
        connection = connect_when_serving(port)
        connection.port = port
        connection.process = process
        return connection

    return start


@pytest.fixture
def valkey(start_peer):
    return start_peer()
