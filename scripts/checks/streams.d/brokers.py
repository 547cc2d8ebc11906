"""Gives the stores of the store's checks a Kafka port on each node."""

import contextlib
import os
import socket
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../store.d"))
from harness import Store, free_ports, until  # noqa: E402


class Brokers(Store):
    def __init__(self, *options, password=None):
        super().__init__(*options)
        ports = free_ports(6)
        self.ports, self.kafka_ports, self.password = ports[:3], ports[3:], password
        self.addresses = [f"127.0.0.1:{port}" for port in self.kafka_ports]

    def command(self, node):
        return super().command(node) + ["--kafka-port", str(self.kafka_ports[node])]

    def settings(self, node):
        return super().settings(node) | ({"LOCKSTEP_STORE_PASSWORD": self.password} if self.password else {})

    def start_all(self):
        super().start_all()
        for port in self.kafka_ports:
            until(lambda: is_open(port), "a Kafka port is open")


def is_open(port):
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
