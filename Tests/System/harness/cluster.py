"""Nodes on hosts of their own, for the faults in `faults`. The program must be isolated, as `namespaces` explains.

The files are in memory and the priority is raised, so that an injected fault is the only slowness, even on a busy machine.
"""

import contextlib
import http
import json
import os
import re
import secrets
import shutil
import sys
import tempfile
import threading
from pathlib import Path

from .namespaces import MEMORY, Network
from .ports import get_page
from .processes import Process, run, run_lockstep
from .programs import LOCKSTEP, require
from .resp import Connection
from .waiting import repeating, until

CLIENT_PORT = 6379
PEER_PORT = 7400
MONITORING_PORT = 9400
PASSWORD = secrets.token_hex()
# The systemd unit of "Getting started" does not start a node again after these exit codes.
FINAL_EXIT_CODES = [os.EX_OK, os.EX_DATAERR, os.EX_UNAVAILABLE, os.EX_SOFTWARE, os.EX_CONFIG]
NICENESS = -15


def _raise_priority():
    os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
    # With autogroups, the niceness of a process counts only within its session.
    autogroup = Path("/proc/self/autogroup")
    if autogroup.exists():
        autogroup.write_text(str(NICENESS))


def build_slow_sync(path):
    run("cc -O1 -pthread -o", path, Path(__file__).with_name("slow_sync.c"))


class Node:
    """A host and its server. As under systemd, a server that fails starts again after a second."""

    def __init__(self, cluster, name):
        self.cluster = cluster
        self.name = name
        self.host = cluster.network.add_host(f"{cluster.name}{name}", has_offload=False)
        self.address = self.host.address
        self.disk = cluster.folder / name
        self.data = self.disk / "data"
        self.log = cluster.folder / f"{name}.log"
        self.sync_delay_file = cluster.folder / f"{name}.delay"
        self.sync_count_file = cluster.folder / f"{name}.syncs"
        self.process = None
        # The codes with which the server has ended by itself.
        self.exit_codes = []
        self._process_lock = threading.RLock()

    def __repr__(self):
        return self.name

    @property
    def others(self):
        return [node for node in self.cluster.nodes if node is not self]

    @property
    def sync_count(self):
        return self.sync_count_file.stat().st_size

    def start(self):
        command = self.host.command(self.cluster.slow_sync, self.sync_delay_file, self.sync_count_file, *self.cluster.command(self))
        with self._process_lock:
            self.process = Process(command, self.cluster.settings(self), self.log)

    def kill(self):
        with self._process_lock:
            if self.process:
                self.process.end()
                self.process = None

    def lose_power(self):
        """Kills the server and replaces its host, so that no packet tells the peers that the connections have ended."""
        self.host.remove_link()
        self.kill()
        self.host.remove()
        self.host.create()

    def restart_if_failed(self):
        with self._process_lock:
            if self.process is None or self.process.poll() is None:
                return
            code = self.process.returncode
            self.process = None
            self.exit_codes.append(code)
            if code not in FINAL_EXIT_CODES:
                self.start()


class Cluster(contextlib.AbstractContextManager):
    """The hosts of a replicated system. A subclass adds `command`, `connect`, `is_ready` and `ranking`. A failure keeps the logs.

    Clusters of one program need different numbers. With `has_file_systems`, each node gets an ext4 file system, which a fault can freeze.
    """

    def __init__(self, number=0, has_file_systems=False, names="abc"):
        require("tc", "ss", "nft", "cc", "mkfs.ext4", "fsfreeze")
        self.name = f"slow{number}"
        self.network = Network(self.name, prefix=f"10.80.{number}")
        self.folder = MEMORY / self.name
        self.slow_sync = self.folder / "slow_sync"
        self.has_file_systems = has_file_systems
        self.nodes = [Node(self, name) for name in names]
        self._has_ended = threading.Event()

    def __enter__(self):
        try:
            self.prepare()
            for node in self.nodes:
                node.start()
            threading.Thread(target=self._supervise, daemon=True).start()
            self.wait_until_serving(self.nodes)
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def __exit__(self, failure, *_):
        self._has_ended.set()
        if failure:
            kept = tempfile.mkdtemp(prefix="lockstep-slow-")
            self.keep_evidence(kept)
            print(f"The logs are in {kept}.", file=sys.stderr)
        for node in self.nodes:
            node.kill()
            if node.disk.is_mount():
                run(f"umount --lazy {node.disk}")
        shutil.rmtree(self.folder)

    def prepare(self):
        _raise_priority()
        os.umask(0o077)
        self.folder.mkdir()
        build_slow_sync(self.slow_sync)
        for node in self.nodes:
            node.disk.mkdir()
            if self.has_file_systems:
                run(f"mkfs.ext4 -q {node.disk}.image 1G")
                run(f"mount -o loop {node.disk}.image {node.disk}")

    def settings(self, node):
        return {}

    def keep_evidence(self, folder):
        for log in self.folder.glob("*.log"):
            shutil.copy(log, folder)

    def serves(self, node):
        """Returns whether a node is ready and answers a write."""
        if not self.is_ready(node):
            return False
        try:
            with contextlib.closing(self.connect(node)) as client:
                client.put("probe", b"1")
        except OSError:
            return False
        return True

    def wait_until_serving(self, nodes, seconds=60):
        until(lambda: all(self.serves(node) for node in nodes), f"the nodes {nodes} serve", seconds, interval=0.25)

    def _supervise(self):
        while not self._has_ended.wait(1):
            for node in self.nodes:
                node.restart_if_failed()


class StoreClient(Connection):
    def __init__(self, node, timeout):
        super().__init__(CLIENT_PORT, node.address)
        self.socket.settimeout(timeout)
        self._expect_ok("AUTH", PASSWORD)

    def put(self, key, value):
        self._expect_ok("SET", key, value)

    def _expect_ok(self, *command):
        reply = self(*command)
        if reply != "OK":
            raise ConnectionError(reply)


class StoreCluster(Cluster):
    """`lockstep store` with TLS and default timeouts."""

    def prepare(self):
        super().prepare()
        authority = self.folder / "authority"
        run_lockstep(f"certificate authority --cluster {self.name} --out {authority}")
        for node in self.nodes:
            run_lockstep(f"certificate node --cluster {self.name} --name {node.name} --authority {authority} --out {self.folder}/tls")

    def command(self, node):
        return [LOCKSTEP, "store", "--data", node.data, "--bind", node.address, "--port", str(CLIENT_PORT)]

    def settings(self, node):
        return {
            "LOCKSTEP_CLUSTER": self.name,
            "LOCKSTEP_NAME": node.name,
            "LOCKSTEP_EXPECTING": str(len(self.nodes)),
            "LOCKSTEP_LISTEN": f"{node.address}:{PEER_PORT}",
            "LOCKSTEP_SEEDS": ",".join(f"{seed.address}:{PEER_PORT}" for seed in self.nodes),
            "LOCKSTEP_KEY": PASSWORD,
            "LOCKSTEP_SECURITY": f"tls:{self.folder}/tls/{node.name}",
            "LOCKSTEP_STORE_PASSWORD": PASSWORD,
            "LOCKSTEP_MONITORING": f"{node.address}:{MONITORING_PORT}",
            "LOCKSTEP_MONITORING_PASSWORD": PASSWORD,
        }

    def keep_evidence(self, folder):
        super().keep_evidence(folder)
        for node in self.nodes:
            print(f"{node} has the exit codes {node.exit_codes}, and says: {self.readiness(node)}", file=sys.stderr)
            _, status = self._page(node, "/status.json")
            with open(f"{folder}/{node}.json", "w") as file:
                file.write(status)

    def connect(self, node, timeout=40):
        return StoreClient(node, timeout)

    def operate(self, node, line, check=True):
        """Runs a `lockstep` command on the host of a node, and returns its exit code."""
        with Process(node.host.command(LOCKSTEP, *line.split()), self.settings(node), self.folder / "commands.log") as process:
            code = process.wait(40)
        assert code == 0 or not check, f"`lockstep {line}` has failed: {process.output}"
        return code

    def is_ready(self, node):
        code, _ = self._page(node, "/health/ready")
        return code == http.HTTPStatus.OK

    def readiness(self, node):
        """Returns the sentence in which a node says that it is ready, or why it is not."""
        _, text = self._page(node, "/health/ready")
        return text.strip()

    def status(self, node):
        code, text = self._page(node, "/status.json")
        assert code == http.HTTPStatus.OK, f"{node} does not report its status: {text}"
        return json.loads(text)

    def view(self, node):
        status = self.status(node)
        assert "view" in status, f"{node} is in no view: {status.get('notReady')}"
        return status["view"]

    def members(self, observer):
        """Returns the members of the observer's view, in rank order."""
        by_name = {node.name: node for node in self.nodes}
        return [by_name[member["name"]] for member in self.status(observer)["members"]]

    def ranking(self):
        """Returns the nodes of a healthy cluster, with the leader first."""
        return self.members(self.nodes[0])

    def departures(self, observer):
        """Returns the name and the reason of each departure in the recent view changes, such as `("c", "slow")`."""
        summaries = " ".join(change["reason"] for change in self.status(observer)["views"])
        found = re.findall(r"without ([\w, ]+) \((\w+)\)", summaries)
        return [(name, reason) for names, reason in found for name in names.split(", ")]

    def staying_ready(self, nodes):
        """Probes the nodes for a `with` block, as a load balancer does. At least one node must be ready at each probe."""

        def probe():
            assert any(map(self.is_ready, nodes)), f"None of {nodes} was ready: {[self.readiness(node) for node in nodes]}"

        return repeating(probe, pause=0.25)

    def _page(self, node, path):
        return get_page(node.address, MONITORING_PORT, path, PASSWORD)
