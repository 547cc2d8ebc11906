"""A running `lockstep serve`, for tests."""

import json
import signal
import textwrap
import time
import urllib.error
import urllib.request
from pathlib import Path

from conftest import COMMAND

from harness.ports import free_ports


class Served:
    """A running `lockstep serve`."""

    def __init__(self, processes, folder, source, *options, **variables):
        folder.mkdir(exist_ok=True)
        self.file = folder / "app.py"
        self.file.write_text(textwrap.dedent(source))
        # The next port is the monitoring port.
        self.port, _ = free_ports(2)
        self.cluster = variables.get("LOCKSTEP_CLUSTER", f"serve-{self.port}")
        self.process = processes.start([*COMMAND, "serve", folder / "app.py", f"--port={self.port}", *options], **variables)
        assert "runs in the cluster" in self.process.stdout.readline()

    def reload(self, source):
        self.file.write_text(textwrap.dedent(source))
        self.process.send_signal(signal.SIGHUP)

    def wait_for_update(self):
        assert "replaces the former version" in self.process.stdout.readline()
        eventually(lambda: len(self.processes("lockstep-rel")) == 1)

    def post(self, body, query="", **headers):
        headers = {"Content-Type": "application/json"} | {key.replace("_", "-"): value for key, value in headers.items()}
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        try:
            response = urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{self.port}/{query}", data, headers), timeout=60)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            return response.status, json.load(response)

    def is_healthy(self):
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/health", timeout=60):
                return True
        except urllib.error.HTTPError as error:
            error.close()
            return False

    def status(self):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port + 1}/status.json", timeout=60) as response:
            return json.load(response)

    def processes(self, prefix):
        """Returns the IDs of the descendants whose names have a prefix."""
        found, parents = [], [self.process.pid]
        for parent in parents:
            try:
                parents += map(int, Path(f"/proc/{parent}/task/{parent}/children").read_text().split())
                found += [parent] * Path(f"/proc/{parent}/comm").read_text().startswith(prefix)
            except (FileNotFoundError, ProcessLookupError):
                pass
        return found


def eventually(condition):
    while not condition():
        time.sleep(0.02)
