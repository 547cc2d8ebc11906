"""Five nodes of a store on hosts of their own, with a mirror, its witness, two mounts and a pipeline. All paths are relative."""

import contextlib
import os
import secrets
import shutil
import signal
import sys
from pathlib import Path
from types import SimpleNamespace

from harness.cluster import build_slow_sync
from harness.namespaces import Network
from harness.ports import get_page
from harness.processes import Process, end_together, run, run_lockstep
from harness.programs import LOCKSTEP
from harness.waiting import until

NODES = [f"node-{number}" for number in range(1, 6)]
MOUNTS = ["left", "right"]
PASSWORD = secrets.token_hex()
MONITORING_PORT = 9400
MEMORY_LIMIT_MIB = 450
# The time that the region has to recover from a fault.
RECOVERY_SECONDS = 180
COMMAND_SECONDS = 300
PIPELINE = """
import lockstep

double = lockstep.stage(name="double", batch=8, workers=1, standby=0)(lambda numbers: [bytes(2 * number) for number in numbers])
count = lockstep.stage(name="count", batch=8, workers=(1, 2))(lambda values: [len(value) for value in values])
twice = lockstep.pipeline(name="twice")(lambda number: count(double(number)))
"""


def identity(name):
    return {"LOCKSTEP_NAME": name, "LOCKSTEP_SECURITY": f"tls:tls/{name}"}


class Region(contextlib.AbstractContextManager):
    """The hosts and the processes. It changes the environment, from which the Python clients of the loads take their settings too."""

    def __init__(self):
        network = Network()
        self.hosts = {node: network.add_host(node) for node in NODES}
        self.addresses = [host.address for host in self.hosts.values()]
        self.processes = {}
        self._seeds = ",".join(f"{address}:7400" for address in self.addresses)
        self._witness = f"{network.address}:7500"
        os.environ |= identity("client") | {
            "LOCKSTEP_CLUSTER": "soak",
            "LOCKSTEP_KEY": secrets.token_hex(),
            "LOCKSTEP_SEEDS": self._seeds,
            "LOCKSTEP_FAILURE_TIMEOUT": "1s",
            # The soak cuts the same node off many times a minute, and waits for its return each time.
            "LOCKSTEP_QUARANTINE_TIME": "0s",
            "LOCKSTEP_JOIN_TIMEOUT": "3m",
            "LOCKSTEP_STORE_PASSWORD": PASSWORD,
            "no_proxy": "*",
        }
        Path("app.py").write_text(PIPELINE)
        self._make_disks()
        self._make_certificates()

    def __exit__(self, *_):
        self.end(*self.processes)
        for name in [*MOUNTS, "mirror", *NODES]:
            if f" {Path(name).absolute()} " in Path("/proc/self/mounts").read_text():
                run(f"umount --lazy {name}")

    def _make_disks(self):
        for name in ["mirror", *NODES, *MOUNTS]:
            os.mkdir(name)
        # Each node has a file system of its own on the real disk, which a fault can fill.
        for name in ["mirror", *NODES]:
            run(f"mkfs.ext4 -q -m 0 {name}.image 5G")
            run(f"mount -o loop {name}.image {name}")
            os.remove(f"{name}.image")
            Path(f"{name}.delay").write_text("0")
            Path(f"{name}.syncs").touch()
        build_slow_sync("slow_sync")

    def target(self, node):
        """Returns a node as the faults of `harness.faults` take it."""
        return SimpleNamespace(host=self.hosts[node], disk=Path(node), process=self.processes[node], sync_delay_file=Path(f"{node}.delay"))

    def _make_certificates(self):
        run_lockstep("certificate authority --cluster soak --out authority")
        for name in [*NODES, "client", "mirror", "witness"]:
            run_lockstep(f"certificate node --cluster soak --name {name} --authority authority --out tls")
        names = ",".join(f"IP:{address}" for address in self.addresses)
        run(f"openssl req -x509 -newkey rsa:2048 -nodes -keyout port.key -out port.pem -subj /CN=soak -addext subjectAltName={names}")

    def start(self, name, **settings):
        if name in NODES:
            settings |= {
                "LOCKSTEP_LISTEN": f"{self.hosts[name].address}:7400",
                "LOCKSTEP_EXPECTING": str(len(NODES)),
                "LOCKSTEP_FABRIC": "tcp",
                "LOCKSTEP_MEMORY_LIMIT_BYTES": f"{MEMORY_LIMIT_MIB}MiB",
                "LOCKSTEP_STORAGE_MEMORY_BYTES": "32MiB",
                "LOCKSTEP_RECOVERY_WINDOW": "1m",
                "LOCKSTEP_MIRROR": f"witness:{self._witness}",
                "LOCKSTEP_MONITORING_PASSWORD": PASSWORD,
            }
        settings |= identity(name if Path("tls", name).exists() else "client")
        self.processes[name] = Process(self._command(name), settings, Path(f"{name}.log"))

    def _command(self, name):
        if name == "witness":
            return [LOCKSTEP, "mirror", "witness", "--listen", self._witness, "--data", "witness"]
        if name == "mirror":
            return [LOCKSTEP, "mirror", "run", "--from", self._seeds, "--to", "mirror/data"]
        if name == "pipeline":
            return [sys.executable, "-m", "lockstep", "serve", "app.py", "--client"]
        if name in MOUNTS:
            return [LOCKSTEP, "mount", name]
        host = self.hosts[name]
        options = (
            f"--data {name}/data --bind {host.address} --kafka-port 9092 --exact-shards 3 --kafka-shards 3 --on-disk --files-history 32MiB"
        )
        options += f" --monitoring {host.address}:{MONITORING_PORT} --tls-certificate=port.pem --tls-key=port.key"
        return host.command("./slow_sync", f"{name}.delay", f"{name}.syncs", LOCKSTEP, "store", *options.split())

    def end(self, *names, by=signal.SIGKILL):
        end_together([self.processes.pop(name) for name in names], by)

    def page(self, node, path):
        return get_page(self.hosts[node].address, MONITORING_PORT, path, PASSWORD, timeout=20)

    def heal(self):
        """Repairs the network, starts the processes that a fault has ended, and waits until all nodes are ready."""
        for host in self.hosts.values():
            host.unblock_all()
        for names in [["witness", *NODES], ["mirror", *MOUNTS, "pipeline"]]:
            for name in set(names) - set(self.processes):
                self.start(name)
            until(lambda: not self._unready(), lambda: f"these nodes are ready: {self._unready()}", RECOVERY_SECONDS, interval=0.5)
        until(lambda: all(map(os.path.ismount, MOUNTS)), "both mounts are there", RECOVERY_SECONDS, interval=0.5)

    def _unready(self):
        """Returns the reason of each node that is not ready."""
        ended = {name: process.returncode for name, process in self.processes.items() if process.poll() is not None}
        assert not ended, f"Processes have ended by themselves: {ended}"
        pages = {node: self.page(node, "/health/ready") for node in NODES}
        return {node: text for node, (code, text) in pages.items() if code != 200}

    def sync_count(self, node):
        return Path(f"{node}.syncs").stat().st_size

    def usage(self, name):
        """Returns the MiB of memory, the descriptors and the mappings of a process, and the MiB on its disk."""
        process = Path(f"/proc/{self.processes[name].pid}")
        status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
        return {
            f"{name} memory": sum(int(status[kind].split()[0]) for kind in ("RssAnon", "RssShmem")) >> 10,
            f"{name} descriptors": len(os.listdir(process / "fd")),
            f"{name} mappings": (process / "maps").read_text().count("\n"),
            f"{name} disk": shutil.disk_usage(name).used >> 20,
        }

    def kill_workers(self):
        """Kills the workers of the pipeline. `/proc` shows only the processes of the soak."""
        for name in Path("/proc").glob("[0-9]*/comm"):
            # A process may end meanwhile.
            with contextlib.suppress(OSError):
                if name.read_text().startswith("w:"):
                    os.kill(int(name.parent.name), signal.SIGKILL)
