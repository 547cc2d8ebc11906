"""Free ports, and pages of HTTP."""

import base64
import contextlib
import http.client
import random
import socket

LOOPBACK = "127.0.0.1"
# The kernel gives the ports from 32768 on to clients, so a free port there may be taken before its server binds it.
SERVER_PORTS = range(10_000, 30_000)


def free_ports(count):
    """Returns consecutive ports that are free on loopback."""
    while True:
        # A test that seeds `random` must not get the same ports as its twin in another process.
        first = random.SystemRandom().choice(SERVER_PORTS)
        ports = list(range(first, first + count))
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            for port in ports:
                sockets.enter_context(socket.socket()).bind((LOOPBACK, port))
            return ports


def is_open(port, host=LOOPBACK):
    try:
        socket.create_connection((host, port)).close()
    except OSError:
        return False
    return True


def get_page(host, port, path, password=None, timeout=5):
    """Returns the status code and the text of a page, past any proxy. Without an answer, the code is None and the text is the error."""
    headers = {}
    if password:
        headers["Authorization"] = b"Basic " + base64.b64encode(f":{password}".encode())
    try:
        with contextlib.closing(http.client.HTTPConnection(host, port, timeout=timeout)) as connection:
            connection.request("GET", path, headers=headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        return None, repr(error)
