"""The stores and mounts of the tests. STORE_COMMAND names the command `lockstep`."""

import contextlib
import os
import subprocess
import sys
import uuid
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
sys.path.append(str(ROOT / "scripts/checks/store.d"))

from harness import LOCKSTEP, Store  # noqa: E402


class Cluster(contextlib.ExitStack):
    """A store of three nodes, with the mounts and other processes that end with it."""

    def __init__(self, *options):
        super().__init__()
        if not os.access("/dev/fuse", os.R_OK | os.W_OK):
            pytest.fail("FUSE is not available: /dev/fuse cannot be opened.")
        self.store, self.processes = self.enter_context(Store(*options)), {}

    def start(self, *command):
        process = self.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.callback(process.kill)
        return process

    def mount(self, *options, at=None):
        """Returns the directory of a new mount, whose process is `processes[directory]`."""
        directory = at or Path(self.store.folder, uuid.uuid4().hex)
        if not at:
            directory.mkdir()
            self.callback(subprocess.run, ["fusermount3", "-uzq", directory])
        process = self.processes[directory] = self.start(LOCKSTEP, "mount", directory, "--cluster", self.store.cluster, *options)
        assert "shows the files" in process.stdout.readline(), "The mount has failed."
        return directory


@pytest.fixture
def cluster():
    """Returns a function that starts a store for this test alone."""
    with contextlib.ExitStack() as stack:
        yield lambda *options: stack.enter_context(Cluster(*options))


@pytest.fixture(scope="module")
def mounts():
    with Cluster() as cluster:
        yield cluster.mount(), cluster.mount()


@pytest.fixture
def folders(mounts):
    """A new folder, as two mounts show it."""
    name = uuid.uuid4().hex
    (mounts[0] / name).mkdir()
    return [mount / name for mount in mounts]
