"""The clusters and processes of the tests. `lockstep-lab` must be on the path, or beside the library."""

import importlib.util
import shutil
import subprocess
import sys
import textwrap
import uuid

import lockstep
import pytest
from lockstep._library import binary

from harness import processes as harness

COMMAND = [sys.executable, "-m", "lockstep"]


class Processes(harness.Processes):
    """Child processes, which are killed at the end. Keyword arguments are variables of their environment."""

    def start(self, command, **variables):
        return super().start(command, variables)

    def python(self, source, *arguments, **variables):
        return self.start([sys.executable, "-u", "-c", textwrap.dedent(source), *map(str, arguments)], **variables)

    def gallery(self, cluster):
        """Starts three members with the actors of GalleryMember.swift. Clients call the first one first."""
        lab = shutil.which("lockstep-lab") or binary("lockstep-lab")
        settings = {"LOCKSTEP_CLUSTER": cluster, "LOCKSTEP_EXPECTING": "3", "LOCKSTEP_FAILURE_TIMEOUT": "2s"}
        members = [self.start([lab, "gallery-member"], LOCKSTEP_NAME=name, **settings) for name in "abc"]
        assert [member.stdout.readline() for member in members] == ["ready\n"] * 3
        return members


@pytest.fixture
def processes():
    with Processes() as processes:
        yield processes


@pytest.fixture
def name():
    """A name that no other test uses."""
    return f"test-{uuid.uuid4().hex[:12]}"


@pytest.fixture(scope="session")
def cluster():
    """The name of a cluster that all tests share, and in which no member dies."""
    name = f"test-{uuid.uuid4().hex[:12]}"
    with Processes() as processes:
        processes.gallery(name)
        yield name


@pytest.fixture(scope="session")
def actors(cluster, tmp_path_factory):
    """The generated module."""
    path = tmp_path_factory.mktemp("generated") / "actors.py"
    path.write_bytes(subprocess.check_output([*COMMAND, "schema", "--python", "--cluster", cluster]))
    specification = importlib.util.spec_from_file_location("actors", path)
    module = sys.modules["actors"] = importlib.util.module_from_spec(specification)
    specification.loader.exec_module(module)
    return module


@pytest.fixture
def client(cluster):
    with lockstep.connect(cluster) as client:
        yield client
