"""Runs PyTorch's tests of backends on three ranks, and prints the outcome and the name of each test.

The ranks are forks of this process, because importing PyTorch three times for each test would take an hour.
"""

import importlib
import multiprocessing
import os
import sys
import tempfile
import time
import unittest

from torch.testing._internal import common_distributed as common

RANKS = 3
os.environ.update(WORLD_SIZE=str(RANKS), MASTER_ADDR="127.0.0.1")
common.DistTestCases.backend_feature["plugin"].add("lockstep")
# The tests of subgroups ask for eight ranks, and need three.
common.skip_if_small_worldsize = lambda test: test
forking = multiprocessing.get_context("fork")


def tests_of(peer):
    """Returns the class of each test that PyTorch chooses for another backend. The tests run on Lockstep."""
    os.environ["BACKEND"] = peer
    module = "torch.testing._internal.distributed.distributed_test"
    sys.modules.pop(module, None)
    suite = importlib.import_module(module)

    class Tests(suite.TestDistBackend, suite.DistributedTest._DistTestBase):
        def _test_accumulate_gradients_no_sync(self, **options):
            # This test builds its model only for a backend whose name it knows.
            suite.BACKEND = peer
            super()._test_accumulate_gradients_no_sync(**options)

    suite.BACKEND = "lockstep"
    Tests.mark_statically_skipped()
    names = unittest.defaultTestLoader.getTestCaseNames(Tests)
    return {name: Tests for name in names if not getattr(getattr(Tests, name), "__unittest_skip__", False)}


def outcome(tests, name, store):
    common.initialize_temp_directories()
    pipes = [forking.Pipe() for _ in range(RANKS)]
    ranks = [forking.Process(target=tests._run, args=[rank, name, store, pipes[rank][0]]) for rank in range(RANKS)]
    for rank in ranks:
        rank.start()
    deadline = time.monotonic() + 100
    while not any(codes := [rank.exitcode for rank in ranks]) and None in codes and time.monotonic() < deadline:
        time.sleep(0.02)
    for rank in ranks:
        rank.kill()
        rank.join()
    common.cleanup_temp_dir()
    if codes == [0] * RANKS:
        return "passed"
    return "skipped" if {skip.exit_code for skip in common.TEST_SKIPS.values()} & set(codes) else "failed"


chosen = tests_of("mpi") | tests_of("gloo")
os.environ["BACKEND"] = "lockstep"
with tempfile.TemporaryDirectory() as folder:
    for name in sys.argv[1:] or sorted(chosen):
        print(outcome(chosen[name], name, f"{folder}/{name}"), name, flush=True)
