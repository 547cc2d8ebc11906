"""Follows "Operate it" of docs/store/README.md, and connects with TLS."""

import os
import re
import signal
import socket
import ssl
import time

import pytest

from harness.ports import LOOPBACK, free_ports, get_page
from harness.processes import run, run_lockstep
from harness.programs import LOCKSTEP
from harness.resp import connect_when_serving
from harness.store import Store


@pytest.fixture
def start_store(processes):
    """Returns a function that starts `lockstep store`."""

    def start(directory, port, *options, settings=None):
        return processes.start([LOCKSTEP, "store", "--data", directory, "--port", port, *options], settings)

    return start


def next_ready(process):
    """Returns the port and the process ID of the next node that opens its port."""
    for line in process.stdout:
        if found := re.search(r":(\d+) \(process (\d+)", line):
            return int(found[1]), int(found[2])
    pytest.fail("The store has ended before a node opened its port.")


def test_a_rolling_restart_the_monitoring_port_a_backup_and_a_restore_work(start_store, tmp_path):
    # Three nodes take three ports in a row.
    port, monitoring_port, restored_port = free_ports(9)[::3]
    store = start_store(tmp_path / "data", port, "--nodes=3", f"--monitoring={LOOPBACK}:{monitoring_port}")
    process_ids = dict(next_ready(store) for _ in range(3))
    for count, (own_port, process_id) in enumerate(process_ids.items(), 1):
        next_port = port + (own_port - port + 1) % 3
        os.kill(process_id, signal.SIGTERM)
        assert connect_when_serving(next_port)("INCR", "restarts") == count
        assert next_ready(store)[0] == own_port
        assert connect_when_serving(own_port)("GET", "restarts") == b"%d" % count

    for path, expected in {"/metrics": 'group="store/0"', "/health/ready": "ok", "/status.json": "store/0"}.items():
        code, text = get_page(LOOPBACK, monitoring_port + 2, path, timeout=60)
        assert code == 200 and expected in text

    run_lockstep(f"backup --cluster store-{port} --to {tmp_path}/backup")
    connect_when_serving(port)("SET", "later", 1)
    store.end()
    run_lockstep(f"restore {tmp_path}/backup --to {tmp_path}/restored")
    start_store(tmp_path / "restored", restored_port, "--nodes=3")
    assert connect_when_serving(restored_port + 2)("MGET", "restarts", "later") == [b"3", None]


def test_a_damaged_directory_does_not_end_the_other_nodes_and_damaged_rows_are_refilled(start_store, tmp_path):
    port = free_ports(3)[0]
    value = os.urandom(10**6)
    store = start_store(tmp_path, port, "--nodes=3", "--on-disk")
    for node in [1, 2, 0]:
        call = connect_when_serving(port + node)
    assert call("SET", "key", value) == call("SAVE") == "OK"
    # The replay of this update reads the damaged row before the node is ready.
    call("EXPIRE", "key", 9000)
    store.end()
    with open(max(tmp_path.glob("node-1/database-*"), key=os.path.getsize), "r+b") as file:
        os.pwrite(file.fileno(), b"damage", 1000)
    store = start_store(tmp_path, port, "--nodes=3")
    assert any("node-1 has ended, and starts again" in line for line in store.stdout)
    assert connect_when_serving(port)("GET", "key") == value

    store.end()
    for manifest in tmp_path.glob("node-1/manifest-*"):
        manifest.write_bytes(b"damage")
    store = start_store(tmp_path, port, "--nodes=3")
    assert any("node-1 has ended, and starts again in 2 seconds" in line for line in store.stdout)
    assert connect_when_serving(port + 1)("GET", "key") == value

    store.end()
    for manifest in tmp_path.glob("node-2/manifest-*"):
        manifest.write_bytes(b"damage")
    assert start_store(tmp_path, port, "--nodes=3").wait(timeout=60) == 74


def test_a_client_connects_with_tls(start_store, tmp_path):
    [port] = free_ports(1)
    certificate = tmp_path / "certificate.pem"
    key = tmp_path / "key.pem"
    run(f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -out {certificate} -keyout {key}")
    next_ready(start_store(tmp_path / "data", port, "--tls-certificate", certificate, "--tls-key", key))
    context = ssl.create_default_context(cafile=certificate)
    with context.wrap_socket(socket.create_connection((LOOPBACK, port), 30), server_hostname="localhost") as connection:
        connection.sendall(b"SET a 1\r\n")
        assert connection.recv(100) == b"+OK\r\n"


def test_the_store_comes_back_after_only_its_witnesses_have_survived(start_store, tmp_path):
    members = ["a", "b", "c"]
    names = [*members, "witness-1", "witness-2"]
    free = free_ports(2 * len(names))
    ports = dict(zip(names, free[: len(names)], strict=True))
    kafka_ports = dict(zip(names, free[len(names) :], strict=True))

    def start(name):
        settings = {
            "LOCKSTEP_CLUSTER": f"witnessed-{ports['a']}",
            "LOCKSTEP_NAME": name,
            "LOCKSTEP_EXPECTING": str(len(names)),
            "LOCKSTEP_ROLE": "member" if name in members else "witness",
        }
        return start_store(tmp_path / name, ports[name], "--kafka-port", kafka_ports[name], settings=settings)

    nodes = {name: start(name) for name in names}
    connect_when_serving(ports["a"])("SET", "a", 1)
    for name in members:
        nodes[name].kill()
        time.sleep(1)
    for name in members:
        start(name)
    for name in members:
        assert connect_when_serving(ports[name])("GET", "a") == b"1"


def test_a_resize_with_large_values_outlives_the_death_of_each_node(processes):
    with Store("--exact-shards=1") as store:
        values = {key: os.urandom(5 << 20) for key in "abcd"}
        for key, value in values.items():
            assert store.connect(0)("SET", key, value) == "OK"
        for victim, count in enumerate([4, 1, 2]):
            resize = processes.start([LOCKSTEP, "shards", "resize", "store", "--to", count, "--cluster", store.cluster])
            # The command asks the node while it is stopped, and gets no answer.
            time.sleep(0.3)
            os.kill(store.processes[victim].pid, signal.SIGSTOP)
            time.sleep(0.06)
            store.kill(victim)
            assert resize.wait(timeout=120) == 0
            store.start_all()
            assert all(store.connect(victim)("GET", key) == value for key, value in values.items())
