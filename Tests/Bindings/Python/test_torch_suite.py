"""PyTorch's own tests of backends: those that it runs for gloo or for MPI, and that need no GPU."""

import sys
from pathlib import Path

import pytest

pytest.importorskip("torch")
OTHER_WORDS = "The barrier raises on the right ranks, but the test expects the words of gloo."
FAILURES = {
    "test_ddp_logging_data_cpu": 'DDP logs the name "custom" for the process group of a backend that is not part of PyTorch.',
    "test_monitored_barrier_failure_order": OTHER_WORDS,
    "test_monitored_barrier_gloo": OTHER_WORDS,
    "test_monitored_barrier_gloo_rank_0_timeout": OTHER_WORDS,
    "test_monitored_barrier_gloo_subgroup": OTHER_WORDS,
    "test_monitored_barrier_wait_all_ranks": OTHER_WORDS,
}


@pytest.mark.timeout(600)
def test_only_the_explained_tests_fail(processes):
    suite = processes.start([sys.executable, Path(__file__).parent / "training/torch_suite.py"], OMP_NUM_THREADS="1")
    lines = [line.split() for line in suite.stdout]
    assert suite.wait() == 0
    assert {line[1] for line in lines if line[:1] == ["failed"]} == FAILURES.keys()
    assert sum(line[:1] == ["passed"] for line in lines) == 117
