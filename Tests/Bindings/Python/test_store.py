"""The store as a whole: its locks, its ports and its certificates."""

import contextlib
import os
import re
import socket
import ssl
import subprocess
import time

import lockstep
import pytest
from lockstep._library import binary


def run(line):
    subprocess.run([binary("lockstep"), *line.split()], check=True, capture_output=True)


@pytest.fixture
def store(processes, name, tmp_path, monkeypatch):
    """Returns a function that starts a store with 512 descriptors, and returns its process and its port."""
    monkeypatch.chdir(tmp_path)

    def start(*options, **settings):
        command = ["prlimit", "--nofile=512", binary("lockstep"), "store", "--data=data", "--port=0", *options]
        process = processes.start(command, LOCKSTEP_CLUSTER=name, **settings)
        return process, int(re.search(r":(\d+) \(process", process.stdout.readline())[1])

    return start


@pytest.fixture
def secure_store(store):
    run("certificate authority --cluster port --out authority")
    run("certificate node --cluster port --name a --authority authority --out tls")
    return store("--tls-certificate=tls/a/node.pem", "--tls-key=tls/a/node.key", LOCKSTEP_STORE_PASSWORD="secret")


def connect_securely(port):
    context = ssl.create_default_context(cafile="tls/a/authority.pem")
    context.check_hostname = False
    return context.wrap_socket(socket.create_connection(("127.0.0.1", port), 60))


def test_a_lock_outlasts_a_restart_of_all_nodes(store, name):
    process, _ = store()
    with lockstep.connect(name) as holder, holder.lock("a"):
        process.kill()
        process.wait()
        store()
        with lockstep.connect(name) as other, pytest.raises(TimeoutError), other.lock("a", timeout=0):
            pass


def test_the_commands_take_the_cluster_and_the_directory_from_the_settings(processes, name, tmp_path, monkeypatch):
    (tmp_path / "settings").write_text(f"LOCKSTEP_CLUSTER={name}\nLOCKSTEP_DATA_DIRECTORY={tmp_path}/data\n")
    monkeypatch.setenv("LOCKSTEP_SETTINGS_FILE", f"{tmp_path}/settings")
    assert "accepts Redis clients" in processes.start([binary("lockstep"), "store", "--port=0"]).stdout.readline()
    assert subprocess.check_output([binary("lockstep"), "members"], text=True).startswith(name)
    monkeypatch.setenv("LOCKSTEP_CLUSTER", "another")
    result = subprocess.run([binary("lockstep"), "group", "delete", "files"], capture_output=True, text=True, check=False)
    assert 'No node of a cluster "another"' in result.stderr


@pytest.mark.tls
def test_silent_connections_leave_the_log_its_descriptors_and_are_closed(secure_store):
    process, port = secure_store
    with connect_securely(port) as client, contextlib.ExitStack() as sockets:
        client.sendall(b"AUTH secret\r\n")
        assert client.recv(100) == b"+OK\r\n"
        silent = [sockets.enter_context(socket.create_connection(("127.0.0.1", port), 45)) for _ in range(600)]
        # The oldest connections make room for later ones, and the last connection ends at the timeout of its login.
        assert silent[300].recv(1) == b""
        assert len(os.listdir(f"/proc/{process.pid}/fd")) < 512
        assert silent[-1].recv(1) == b""
        client.sendall(b"SAVE\r\n")
        assert client.recv(100) == b"+OK\r\n"


@pytest.mark.tls
def test_the_port_takes_a_renewed_certificate(secure_store):
    def certificate():
        with connect_securely(secure_store[1]) as connection:
            return connection.getpeercert(binary_form=True)

    former = certificate()
    run("certificate node --cluster port --name a --authority authority --out tls --renew")
    while certificate() == former:
        time.sleep(0.2)
