"""Starts stores and Valkey for the checks, and talks to them without a client library, so that no command is ever sent twice."""

import contextlib
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

LOCKSTEP = os.environ.get("STORE_COMMAND", ".build/release/lockstep")
VALKEY = os.environ.get("STORE_VALKEY", "valkey-server")


class Error(str):
    """An error reply."""


class Connection:
    """A client of RESP2 and RESP3. An aggregate of RESP3 is returned as a tuple of its type and its elements."""

    def __init__(self, port, host="127.0.0.1", password=None, tls=None):
        self.socket = socket.create_connection((host, port), 90)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.file = self.socket.makefile("rb")
        if password:
            self("AUTH", password)

    def close(self):
        self.file.close()
        self.socket.close()

    def send(self, *commands):
        parts = []
        for command in commands:
            words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
            parts += [b"*%d\r\n" % len(words), *(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)]
        self.socket.sendall(b"".join(parts))

    def read(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server has closed the connection")
        kind, text = chr(line[0]), line[1:-2].decode("latin-1")
        if kind in "$=":
            if text == "-1":
                return None
            if len(value := self.file.read(int(text) + 2)) < int(text) + 2:
                raise ConnectionError("the server has closed the connection within a value")
            return value[:-2]
        if kind == "*":
            return ("*", None) if text == "-1" else [self.read() for _ in range(int(text))]
        if kind in "~>%":
            return (kind, [self.read() for _ in range(int(text) * (2 if kind == "%" else 1))])
        return {":": int, "+": str, "-": Error, "_": lambda _: None}.get(kind, lambda text: (kind, text))(text)

    def __call__(self, *command):
        self.send(command)
        return self.read()


def free_ports(count):
    """Returns consecutive ports below those that the kernel gives to clients."""
    while True:
        first = random.randrange(10000, 30000)
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            for port in range(first, first + count):
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", port))
            return list(range(first, first + count))


def until(condition, text="the condition is true", seconds=90, interval=0.05):
    """Returns the first result of `condition` that is true."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"This has not happened within {seconds} seconds: {text}."
        time.sleep(interval)
    return result


def wait_for(port, host="127.0.0.1", password=None, seconds=90):
    """Returns a connection to a server as soon as that answers a read."""

    def connect():
        with contextlib.suppress(OSError):
            connection = Connection(port, host, password)
            if not str(connection("EXISTS", "a")).startswith(("UNAVAILABLE", "LOADING")):
                return connection

    return until(connect, f"the server at {host}:{port} answers", seconds)


class Store(contextlib.AbstractContextManager):
    """Three nodes on this machine, which a check can kill and start one by one."""

    def __init__(self, *options):
        self.folder, self.options = tempfile.mkdtemp(prefix="lockstep-store-"), list(options)
        self.cluster, self.ports, self.processes = os.path.basename(self.folder), free_ports(3), {}
        self.hosts, self.password = ["127.0.0.1"] * 3, None

    def __enter__(self):
        try:
            self.start_all()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def command(self, node):
        return [LOCKSTEP, "store", "--data", f"{self.folder}/{node}", "--port", str(self.ports[node]), *self.options]

    def settings(self, node):
        return {"LOCKSTEP_CLUSTER": self.cluster, "LOCKSTEP_NAME": f"node-{node}", "LOCKSTEP_EXPECTING": "3"}

    def start(self, node):
        with open(f"{self.folder}/{node}.log", "a") as log:
            self.processes[node] = subprocess.Popen(self.command(node), env=os.environ | self.settings(node), stdout=log, stderr=log)

    def start_all(self):
        """Starts the nodes that do not run, and waits until all nodes serve."""
        for node in range(3):
            if node not in self.processes or self.processes[node].poll() is not None:
                self.start(node)
        for host, port in zip(self.hosts, self.ports):
            wait_for(port, host, self.password).close()

    def connect(self, node):
        return Connection(self.ports[node], self.hosts[node], self.password)

    def kill(self, *nodes):
        for node in nodes:
            self.processes[node].send_signal(signal.SIGKILL)
        for node in nodes:
            self.processes[node].wait()

    def __exit__(self, kind, *_):
        self.kill(*self.processes)
        for node in self.processes if kind else []:
            with open(f"{self.folder}/{node}.log", errors="replace") as log:
                print(f"The end of the log of node {node}:\n" + "".join(log.readlines()[-25:]))
        shutil.rmtree(self.folder)


@contextlib.contextmanager
def valkey():
    """Yields the port of a Valkey server without persistence."""
    [port] = free_ports(1)
    process = subprocess.Popen([VALKEY, "--port", str(port), "--bind", "127.0.0.1", "--save", ""], stdout=subprocess.DEVNULL)
    try:
        wait_for(port).close()
        yield port
    finally:
        process.kill()
        process.wait()
