"""Five nodes of a store in network namespaces, with a mirror, its witness, two mounts and a pipeline. All paths are relative."""

import base64
import contextlib
import os
import secrets
import shutil
import signal
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

from harness import LOCKSTEP

HUB = "10.79.0.100"
NODES = {f"node-{number}": f"10.79.0.{number}" for number in range(1, 6)}
MOUNTS = ["left", "right"]
PASSWORD = secrets.token_hex()
SEEDS = ",".join(f"{host}:7400" for host in NODES.values())
PIPELINE = """
import lockstep

double = lockstep.stage(name="double", batch=8, workers=1, standby=0)(lambda numbers: [bytes(2 * number) for number in numbers])
count = lockstep.stage(name="count", batch=8, workers=(1, 2))(lambda values: [len(value) for value in values])
twice = lockstep.pipeline(name="twice")(lambda number: count(double(number)))
"""


def run(*lines, **settings):
    for line in lines:
        words = [LOCKSTEP if word == "lockstep" else word for word in line.split()]
        result = subprocess.run(words, env=os.environ | settings, capture_output=True, text=True, timeout=300, check=False)
        assert result.returncode == 0, f"`{line}` has failed: {result.stdout}{result.stderr}"


def identity(name):
    return {"LOCKSTEP_NAME": name, "LOCKSTEP_SECURITY": f"tls:tls/{name}"}


def monitoring(node, path):
    headers = {"Authorization": b"Basic " + base64.b64encode(f":{PASSWORD}".encode())}
    with urllib.request.urlopen(urllib.request.Request(f"http://{NODES[node]}:9400{path}", headers=headers), timeout=20) as answer:
        return answer.read().decode()


def until(obstacle, seconds=180):
    """Waits until a function returns no obstacle, and raises no error of the network."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if not (reason := obstacle()):
                return
        except OSError as error:
            reason = f"{error.url}: {error.read()}" if hasattr(error, "url") else error
        assert time.monotonic() < deadline, f"Stuck for {seconds} seconds: {reason}"
        time.sleep(0.5)


class Region:
    def __init__(self):
        self.processes = {}
        Path("app.py").write_text(PIPELINE)
        os.environ |= identity("client") | {
            "LOCKSTEP_CLUSTER": "soak", "LOCKSTEP_KEY": secrets.token_hex(), "LOCKSTEP_SEEDS": SEEDS, "LOCKSTEP_FAILURE_TIMEOUT": "1s",
            # The soak cuts the same node off many times a minute, and waits for its return each time.
            "LOCKSTEP_QUARANTINE_TIME": "0s",
            "LOCKSTEP_JOIN_TIMEOUT": "3m", "LOCKSTEP_STORE_PASSWORD": PASSWORD, "no_proxy": "*",
        }
        run(
            f"mkdir -p /run/netns mirror {' '.join([*NODES, *MOUNTS])}", "mount -t tmpfs tmpfs /run/netns", "mount -t tmpfs tmpfs mirror",
            "ip link set lo up", "ip link add hub up type bridge", f"ip address add {HUB}/24 dev hub",
            "lockstep certificate authority --cluster soak --out authority",
            *(f"lockstep certificate node --cluster soak --name {name} --authority authority --out tls" for name in [*NODES, "client", "mirror", "witness"]),
            "openssl req -x509 -newkey rsa:2048 -nodes -keyout port.key -out port.pem -subj /CN=soak -addext subjectAltName="
            + ",".join(f"IP:{host}" for host in NODES.values()),
        )
        for node, host in NODES.items():
            run(
                f"ip netns add {node}", f"ip link add {node} up master hub type veth peer name eth0 netns {node}",
                f"ip -n {node} address add {host}/24 dev eth0", f"ip -n {node} link set eth0 up", f"ip -n {node} link set lo up",
                # A disk of its own, which a fault can fill.
                f"mount -t tmpfs -o size=1g tmpfs {node}",
            )

    def start(self, name, **settings):
        if host := NODES.get(name):
            options = f"--data {name}/data --bind {host} --kafka-port 9092 --shards 3 --files-history 32MiB --monitoring {host}:9400"
            command = ["nsenter", f"--net=/run/netns/{name}", LOCKSTEP, "store", *options.split(), "--tls-certificate=port.pem", "--tls-key=port.key"]
            settings |= {
                "LOCKSTEP_LISTEN": f"{host}:7400", "LOCKSTEP_EXPECTING": "5", "LOCKSTEP_FABRIC": "tcp",
                "LOCKSTEP_MIRROR": f"witness:{HUB}:7500", "LOCKSTEP_MONITORING_PASSWORD": PASSWORD,
            }
        else:
            command = {
                "witness": [LOCKSTEP, "mirror", "witness", "--listen", f"{HUB}:7500", "--data", "witness"],
                "mirror": [LOCKSTEP, "mirror", "run", "--from", SEEDS, "--to", "mirror/data"],
                "pipeline": [sys.executable, "-m", "lockstep", "serve", "app.py", "--client"],
            }.get(name, [LOCKSTEP, "mount", name])
        settings |= identity(name if Path("tls", name).exists() else "client")
        with open(f"{name}.log", "a") as log:
            self.processes[name] = subprocess.Popen(command, env=os.environ | settings, stdout=log, stderr=log)

    def end(self, *names, by=signal.SIGKILL):
        for name in names:
            self.processes[name].send_signal(by)
        for name in names:
            self.processes.pop(name).wait(120)

    def heal(self):
        """Repairs the network, starts the processes that a fault has ended, and waits until all nodes are ready."""
        run(*(f"ip -n {node} route flush type blackhole" for node in NODES))
        for names in ["witness", *NODES], ["mirror", *MOUNTS, "pipeline"]:
            for name in set(names) - set(self.processes):
                self.start(name)
            until(self._obstacle)
        until(lambda: [mount for mount in MOUNTS if not os.path.ismount(mount)])

    def _obstacle(self):
        ended = {name: process.returncode for name, process in self.processes.items() if process.poll() is not None}
        assert not ended, f"Processes have ended by themselves: {ended}"
        for node in NODES:
            monitoring(node, "/health/ready")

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
            with contextlib.suppress(OSError):
                if name.read_text().startswith("w:"):
                    os.kill(int(name.parent.name), signal.SIGKILL)
