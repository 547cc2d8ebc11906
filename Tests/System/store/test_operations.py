#!/usr/bin/env python3
"""Follows "Operate it" of docs/store/README.md, and connects with TLS."""

import contextlib
import os
import re
import signal
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.request

from harness import LOCKSTEP, Store, free_ports, wait_for


def lockstep(*arguments):
    return subprocess.run([LOCKSTEP, *arguments], check=True, capture_output=True, text=True).stdout


@contextlib.contextmanager
def store(directory, port, *options, **settings):
    command = [LOCKSTEP, "store", "--data", directory, "--port", str(port), *options]
    process = subprocess.Popen(command, env=os.environ | settings, stdout=subprocess.PIPE, text=True)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def next_ready(process):
    """Returns the port and the process ID of the next node that opens its port."""
    return next(tuple(map(int, found.groups())) for line in process.stdout if (found := re.search(r":(\d+) \(process (\d+)", line)))


with tempfile.TemporaryDirectory() as folder:
    port, _, _, monitoring, _, _, restored, _, _, secure = free_ports(10)
    with store(f"{folder}/data", port, "--nodes", "3", "--monitoring", f"127.0.0.1:{monitoring}") as process:
        nodes = dict(next_ready(process) for _ in range(3))
        for count, (own, node) in enumerate(nodes.items(), 1):
            os.kill(node, signal.SIGTERM)
            assert wait_for(port + (own - port + 1) % 3)("INCR", "restarts") == count
            assert next_ready(process)[0] == own and wait_for(own)("GET", "restarts") == b"%d" % count
        for path, text in ("metrics", 'group="store/0"'), ("health/ready", "ok"), ("status.json", "store/0"):
            assert text in urllib.request.urlopen(f"http://127.0.0.1:{monitoring + 2}/{path}").read().decode()
        lockstep("log", "backup", f"{folder}/data/node-1", "--to", f"{folder}/backup")
        wait_for(port)("SET", "later", 1)
    lockstep("log", "restore", f"{folder}/backup", "--to", f"{folder}/restored/node-1", "--cluster", f"store-{port}", "--name", "node-1")
    with store(f"{folder}/restored", restored, "--nodes", "3"):
        assert wait_for(restored + 2)("MGET", "restarts", "later") == [b"3", None]
    print("A rolling restart, the monitoring port, a backup and a restore work.")

    certificate, key = f"{folder}/certificate.pem", f"{folder}/key.pem"
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost", "-out", certificate, "-keyout", key]
    subprocess.run(request, check=True, capture_output=True)
    with store(f"{folder}/secure", secure, "--tls-certificate", certificate, "--tls-key", key) as process:
        next_ready(process)
        context = ssl.create_default_context(cafile=certificate)
        with context.wrap_socket(socket.create_connection(("127.0.0.1", secure), 30), server_hostname="localhost") as connection:
            connection.sendall(b"SET a 1\r\n")
            assert connection.recv(100) == b"+OK\r\n"
    print("TLS works.")

    with contextlib.ExitStack() as running:
        ports = dict(zip(["a", "b", "c", "witness-1", "witness-2"], free_ports(10)))

        def start(name):
            role = "witness" if name.startswith("witness") else "member"
            settings = {"LOCKSTEP_CLUSTER": f"witnessed-{port}", "LOCKSTEP_NAME": name, "LOCKSTEP_EXPECTING": "5", "LOCKSTEP_ROLE": role}
            return running.enter_context(store(f"{folder}/{name}", ports[name], "--kafka-port", str(ports[name] + 5), **settings))

        nodes = [start(name) for name in ports]
        wait_for(ports["a"])("SET", "a", 1)
        for node in nodes[:3]:
            node.kill()
            time.sleep(1)
        for name in "abc":
            start(name)
        assert [wait_for(ports[name])("GET", "a") for name in "abc"] == [b"1"] * 3
    print("The store comes back after only its witnesses have survived.")

with Store("--shards=2") as sharded:
    sharded.kill(0)
    sharded.options = ["--shards=4"]
    sharded.start_all()
print("A node ignores --shards at a later start.")
