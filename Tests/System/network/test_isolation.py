"""The marker `isolated`, on which all tests with hosts rely."""

import subprocess
import sys
import textwrap

import pytest

from harness.programs import ROOT


@pytest.mark.root
def test_an_isolated_test_runs_in_namespaces_and_reports_its_failure(tmp_path):
    for name in ["conftest.py", "pyproject.toml", "harness"]:
        (tmp_path / name).symlink_to(ROOT / "Tests/System" / name)
    source = """
        import os, pytest

        @pytest.mark.isolated
        def test_fails(option):
            raise AssertionError(f"process {os.getpid()} has the seed {option('seed', 1)}")
        """
    (tmp_path / "test_inner.py").write_text(textwrap.dedent(source))
    run = subprocess.run([sys.executable, "-m", "pytest", "--seed=7"], cwd=tmp_path, capture_output=True, text=True)
    assert run.returncode == pytest.ExitCode.TESTS_FAILED
    assert "process 1 has the seed 7" in run.stdout
