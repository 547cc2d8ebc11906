"""The stores and the mounts of the tests."""

import os
import subprocess
import uuid

import pytest

from harness.processes import Processes
from harness.store import Store, start_mount


class Cluster(Processes):
    """A store of three nodes, with the mounts and other processes that end with it."""

    def __init__(self, *options):
        super().__init__()
        if not os.access("/dev/fuse", os.R_OK | os.W_OK):
            pytest.fail("FUSE is not available: /dev/fuse cannot be opened.")
        self.store = self.enter_context(Store(*options))
        self.processes = {}

    def mount(self, *options, at=None):
        """Returns the directory of a new mount, whose process is `processes[directory]`."""
        directory = at or self.store.path(uuid.uuid4().hex)
        if not at:
            directory.mkdir()
            self.callback(subprocess.run, ["fusermount3", "-uzq", directory])
        self.processes[directory] = self.enter_context(start_mount(self.store, directory, *options))
        return directory


@pytest.fixture
def cluster(processes):
    """Returns a function that starts a store for this test alone."""
    return lambda *options: processes.enter_context(Cluster(*options))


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
