"""A client of the Redis protocol. Unlike a client library, it never sends a command twice."""

import contextlib
import socket

from .ports import LOOPBACK
from .waiting import until


class Error(str):
    """An error reply."""


class Connection:
    """A client of RESP2 and RESP3. A value that only RESP3 has is returned as a tuple of its type and its content."""

    def __init__(self, port, host=LOOPBACK, password=None, tls=None):
        self.socket = socket.create_connection((host, port), 90)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.file = self.socket.makefile("rb")
        if password:
            self("AUTH", password)

    def __call__(self, *command):
        self.send(command)
        return self.read()

    def close(self):
        self.file.close()
        self.socket.close()

    def send(self, *commands):
        parts = []
        for command in commands:
            words = [word if isinstance(word, bytes) else str(word).encode() for word in command]
            parts.append(b"*%d\r\n" % len(words))
            parts += [b"$%d\r\n%s\r\n" % (len(word), word) for word in words]
        self.socket.sendall(b"".join(parts))

    def read(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server has closed the connection")
        kind = chr(line[0])
        text = line[1:-2].decode("latin-1")
        match kind:
            case "+":
                return text
            case "-":
                return Error(text)
            case ":":
                return int(text)
            case "_":
                return None
            case "$" | "=":
                return None if text == "-1" else self._read_bytes(int(text))
            case "*":
                # A null array is not the same reply as a null string.
                return (kind, None) if text == "-1" else self._read_elements(int(text))
            case "~" | ">":
                return kind, self._read_elements(int(text))
            case "%":
                return kind, self._read_elements(2 * int(text))
            case _:
                return kind, text

    def _read_bytes(self, count):
        line = self.file.read(count + 2)
        if len(line) < count + 2:
            raise ConnectionError("the server has closed the connection within a value")
        return line[:count]

    def _read_elements(self, count):
        return [self.read() for _ in range(count)]


def connect_when_serving(port, host=LOOPBACK, password=None):
    """Returns a connection to a server as soon as the server answers a read."""

    def connect():
        with contextlib.suppress(OSError):
            connection = Connection(port, host, password)
            if not str(connection("EXISTS", "a")).startswith(("UNAVAILABLE", "LOADING")):
                return connection
            connection.close()
        return None

    return until(connect, f"the server at {host}:{port} answers")
