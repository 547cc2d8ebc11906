"""The options and the markers of all system tests, and the fixtures that several folders use."""

import os
import sys

import pytest

from harness import namespaces
from harness.processes import Processes, interrupt_on_signals

# Each test that reads one of these options has its own default.
NUMBERS = {
    "seed": (int, "the seed of random faults and commands"),
    "seconds": (float, "how long the faults of a store or of streams last"),
    "minutes": (float, "how long a soak or the full load lasts"),
    "rounds": (int, "how often the tests of mounts, transactions, power cuts and waves repeat their faults"),
    "shards": (int, "the shards of a store under faults, or beside Valkey"),
    "commands": (int, "the number of random commands beside Valkey"),
    "keys": (int, "the keys of the largest mirrored store or stored map"),
    "carts": (int, "the carts with which the shop begins"),
}
SWITCHES = {
    "screenshots": "also write docs/operating/page-*.png",
    "static": "the programs are those of Samples/Deployment/build-static",
}
FAILURE = pytest.StashKey[BaseException]()


def pytest_addoption(parser):
    group = parser.getgroup("lockstep")
    for name, (kind, text) in NUMBERS.items():
        group.addoption(f"--{name}", type=kind, help=text)
    for name, text in SWITCHES.items():
        group.addoption(f"--{name}", action="store_true", help=text)


def pytest_configure():
    interrupt_on_signals()
    if namespaces.is_isolated():
        namespaces.prepare_isolation()


class IsolatedTest(pytest.Item):
    """Stands for a test with the marker `isolated`, and runs that test in a second pytest, in new namespaces."""

    def runtest(self):
        command = [sys.executable, "-u", "-m", "pytest", "-qq", "--capture=no", f"{self.path}::{self.name}"]
        command += [f"--{name}={self.config.getoption(name)}" for name in NUMBERS if self.config.getoption(name) is not None]
        command += [f"--{name}" for name in SWITCHES if self.config.getoption(name)]
        code = namespaces.run_isolated(command)
        if code != pytest.ExitCode.OK:
            pytest.fail(f"The test has failed in its namespaces, with the code {code}. Its output has the reason.", pytrace=False)

    def reportinfo(self):
        return self.path, None, self.name


# This runs last, because `-k` and `-m` must select among the original tests.
@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items):
    if namespaces.is_isolated():
        return
    for index, item in enumerate(items):
        if item.get_closest_marker("isolated"):
            items[index] = IsolatedTest.from_parent(item.parent, name=item.name)


def pytest_runtest_setup(item):
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.fail("This test needs root.", pytrace=False)


def pytest_runtest_makereport(item, call):
    if call.excinfo:
        item.stash[FAILURE] = call.excinfo.value


@pytest.fixture
def option(pytestconfig):
    """Returns a function that returns an option of the command line, or the test's default."""

    def read(name, default):
        value = pytestconfig.getoption(name)
        return default if value is None else value

    return read


@pytest.fixture
def size(option):
    """Returns a function that returns an option of the command line, or else a short size. `scripts/check --long` takes the long size."""

    def read(name, *, short, long):
        return option(name, long if os.environ.get("LOCKSTEP_TEST_LONG") == "1" else short)

    return read


@pytest.fixture
def processes(request):
    """The processes and the clusters that end with the test. They see its failure, as in a `with` block, and then show their logs."""
    stack = Processes()
    yield stack
    if failure := request.node.stash.get(FAILURE, None):
        stack.__exit__(type(failure), failure, failure.__traceback__)
    else:
        stack.close()
