import pytest

from harness.programs import ROOT


@pytest.fixture
def suites():
    """The folder with Valkey, its test suite and the test suite of redis-py."""
    folder = ROOT / ".build-tools/store-suites"
    assert (folder / "complete").exists(), f"{folder} is missing. Run scripts/lib/fetch-store-suites."
    return folder
