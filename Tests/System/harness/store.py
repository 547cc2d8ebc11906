"""Three nodes of a store on this machine, which a test kills and starts one by one."""

import contextlib
import shutil
import sys
import tempfile
from pathlib import Path

from .ports import LOOPBACK, free_ports, is_open
from .processes import Process, end_together, print_log_ends, run_lockstep
from .programs import LOCKSTEP
from .resp import Connection, connect_when_serving
from .waiting import until

NODES = (0, 1, 2)
# The number of nodes that each of these faults kills.
KILLS = {"kill": 1, "kill two": 2, "kill all": 3}


def victims_of(fault, first):
    """Returns the nodes that a fault kills, beginning with `first`. A fault that is not in `KILLS` has no victims."""
    return [(first + step) % len(NODES) for step in range(KILLS.get(fault, 0))]


class Store(contextlib.AbstractContextManager):
    """The nodes 0, 1 and 2, or others, which serve for a `with` block. `options` are further arguments of `lockstep store`.

    `processes` has the process of each node. A test may add other processes under names of its own, and they end with the store.
    """

    def __init__(self, *options, password=None, nodes=NODES, program=LOCKSTEP):
        self.program = program
        self.options = list(options)
        self.password = password
        self.nodes = nodes
        self.folder = Path(tempfile.mkdtemp(prefix="lockstep-store-"))
        self.cluster = self.folder.name
        self.addresses = [LOOPBACK for _ in self.nodes]
        self.ports = free_ports(len(self.nodes))
        self.processes = {}

    def __enter__(self):
        try:
            self.start_all()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def __exit__(self, failure, *_):
        self.kill(*self.processes)
        if failure:
            print_log_ends(self.folder)
        shutil.rmtree(self.folder)

    def path(self, name):
        """Returns a path in the store's folder. The data directory of a node has the node's number as its name."""
        return self.folder / str(name)

    def command(self, node):
        return [self.program, "store", "--data", self.path(node), "--port", self.ports[node], *self.options]

    def settings(self, node):
        settings = {"LOCKSTEP_CLUSTER": self.cluster, "LOCKSTEP_NAME": f"node-{node}", "LOCKSTEP_EXPECTING": str(len(self.nodes))}
        if self.password:
            settings["LOCKSTEP_STORE_PASSWORD"] = self.password
        return settings

    def start(self, node):
        self.processes[node] = Process(self.command(node), self.settings(node), self.path(f"{node}.log"))

    def start_all(self):
        """Starts the nodes that do not run, and waits until all nodes serve."""
        for node in self.nodes:
            if node not in self.processes or self.processes[node].poll() is not None:
                self.start(node)
        for node in self.nodes:
            connect_when_serving(self.ports[node], self.addresses[node], self.password).close()

    def back_up(self, name, *options):
        return run_lockstep("backup --cluster", self.cluster, "--to", self.path(name), *options, timeout=900)

    def restore(self, name, *options):
        """Ends the nodes, and replaces their directories by those from a backup."""
        run_lockstep("restore", self.path(name), "--to", self.path("restored"), *options, timeout=900)
        self.kill(*self.nodes)
        for node in self.nodes:
            shutil.rmtree(self.path(node), ignore_errors=True)
            self.path(f"restored/node-{node}").rename(self.path(node))

    def connect(self, node):
        return Connection(self.ports[node], self.addresses[node], self.password)

    def kill(self, *names):
        end_together([self.processes[name] for name in names])


class KafkaStore(Store):
    """A store with a Kafka port on each node. `brokers` has the addresses of these ports."""

    def __init__(self, *options, **further):
        super().__init__(*options, **further)
        # Ports that are drawn together cannot overlap.
        ports = free_ports(2 * len(self.nodes))
        self.ports = ports[: len(self.nodes)]
        self.kafka_ports = ports[len(self.nodes) :]
        self.brokers = [f"{LOOPBACK}:{port}" for port in self.kafka_ports]

    def command(self, node):
        return [*super().command(node), "--kafka-port", self.kafka_ports[node]]

    def start_all(self):
        super().start_all()
        until(lambda: all(is_open(self.kafka_ports[node]) for node in self.nodes), "all Kafka ports are open")


def start_mount(store, directory, *options):
    """Shows the files of a store in a directory, and returns the process of the mount once it serves."""
    process = Process([store.program, "mount", directory, "--cluster", store.cluster, *options])
    try:
        assert "shows the files" in process.stdout.readline(), "The mount has failed. It needs /dev/fuse and fusermount3."
    except BaseException:
        process.end()
        raise
    return process
