"""Runs a store over soft-RoCE while its nodes are killed, stopped and cut off. The tests run in the rig: `scripts/check verbs-store`."""

import collections
import contextlib
import json
import os
import random
import sys
import time
from pathlib import Path

from harness.disturbance import Clients, disturb
from harness.ports import LOOPBACK, get_page
from harness.processes import Process, run, run_lockstep
from harness.programs import ROOT
from harness.store import NODES, Store
from harness.waiting import repeating, until

HOST_FUNCTIONS = Path("/run/rig/hosts")
# Code runs five to thirty times slower in the rig.
FAILURE_SECONDS = 3
MONITORING_PORT = 9400


def address(node):
    assert HOST_FUNCTIONS.exists(), "This test needs the rig. Run `scripts/check verbs-store`."
    return f"10.77.0.{node + 1}"


class StoreOverRDMA(Store):
    """A store whose nodes each have one of the rig's devices."""

    def settings(self, node):
        return super().settings(node) | {
            "LOCKSTEP_LISTEN": f"{address(node)}:7400",
            "LOCKSTEP_SEEDS": ",".join(f"{address(other)}:7400" for other in NODES),
            "LOCKSTEP_FABRIC": "verbs",
            "LOCKSTEP_SECURITY": "plaintext",
            "LOCKSTEP_MONITORING": f"{LOOPBACK}:{MONITORING_PORT + node}",
            "LOCKSTEP_POLLERS": "1",
            "LOCKSTEP_FAILURE_TIMEOUT": f"{FAILURE_SECONDS}s",
            "LOCKSTEP_LAG_LIMIT": "10s",
            "LOCKSTEP_DISK_TIMEOUT": "1m",
            "LOCKSTEP_QUARANTINE_TIME": "0s",
        }

    def start_all(self):
        """Also waits until each node has its state. A node that still fetches it closes its connections at another node's fault."""
        super().start_all()
        for node in NODES:
            port = MONITORING_PORT + node
            until(lambda port=port: get_page(LOOPBACK, port, "/health/ready")[0] == 200, f"node {node} is ready", interval=0.5)

    @contextlib.contextmanager
    def cut_off(self, node):
        """Cuts a node's device off for a `with` block. TCP still reaches the node."""
        run("bash -c", f". {HOST_FUNCTIONS}; cut_off {node + 1}")
        yield
        run("bash -c", f". {HOST_FUNCTIONS}; heal {node + 1}")


class LargeValues:
    """Writes values that are too long for a ring, each under a key of its own, and remembers those that were acknowledged."""

    def __init__(self, store):
        self.store = store
        self.acknowledged = []

    @staticmethod
    def value(seed):
        draw = random.Random(seed)
        return draw.randbytes(draw.randrange(600_000, 1_200_000))

    def write(self):
        seed = random.getrandbits(32)
        with contextlib.suppress(OSError), contextlib.closing(self.store.connect(random.choice(NODES))) as connection:
            if str(connection("SET", f"large-{seed}", self.value(seed))) == "OK":
                self.acknowledged.append(seed)

    def check(self):
        assert self.acknowledged, "No large value was acknowledged."
        for node in NODES:
            connection = self.store.connect(node)
            damaged = [seed for seed in self.acknowledged if connection("GET", f"large-{seed}") != self.value(seed)]
            assert not damaged, f"Node {node} has lost or damaged the values {damaged}."


def test_the_history_is_linearizable_under_faults(option, size, tmp_path):
    draw = random.Random(option("seed", 1))
    with StoreOverRDMA() as store:
        # An emulated guest can be 30 times slower than its host. Clients without a pause would leave a restarting node no processor.
        clients = Clients(store, pause=lambda seconds: min(10 * seconds, 3))
        values = LargeValues(store)
        caused = collections.Counter()
        deadline = time.monotonic() + size("seconds", short=200, long=900)
        with repeating(values.write, pause=5):
            while time.monotonic() < deadline:
                for fault in draw.sample(["kill", "stop", "cut", "cut", "kill two"], 5):
                    time.sleep(draw.uniform(1, 3))
                    caused[disturb(store, clients, draw, [fault], seconds=2 * FAILURE_SECONDS, restarts_slowly=True)] += 1
        clients.stop()

        print(f"{clients.history}; {len(values.acknowledged)} large values; {dict(caused)}")
        clients.history.check(store.connect(0), evidence=tmp_path / "history.log")
        values.check()
        assert clients.history.known_count >= 100, "The clients have made no progress."
        assert "RDMA by rdma" in run_lockstep("status --groups", settings=store.settings(0))


def test_the_comparison_with_perftest_has_all_its_figures(tmp_path):
    key = tmp_path / "key"
    key.write_bytes(os.urandom(32))
    key.chmod(0o600)

    def start(node):
        command = [sys.executable, "-m", "comparisons.rdma", "--json", "--seconds", 1, "--key", key]
        command += ["--first", address(0), "--own", address(node), "--device", f"rdma{node + 1}"]
        return Process(command, {"PYTHONPATH": f"{ROOT}/Benchmarks:{ROOT}/Tests/System", "LOCKSTEP_RDMA_GID_INDEX": "1"})

    with start(0) as first, start(1) as second:
        outputs = [process.communicate(timeout=200)[0] for process in (first, second)]
        assert first.returncode == 0 and second.returncode == 0
    [report] = [json.loads(output) for output in outputs if output.startswith("{")]
    print(report)
    assert all(figure > 0 for figure in report["figures"].values())
