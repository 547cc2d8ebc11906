"""Measures Trainer on two ranks beside torchrun with gloo, and the first token of a served model beside the bare model.

Both sides write a checkpoint at each tenth step, and rank 1 is killed after step 15. The lost time is that of the steps 16 to 40 beyond
their usual time, so it includes the return of the rank. The time of their two checkpoints is subtracted.
"""

import contextlib
import http.client
import importlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from harness.ports import free_ports
from harness.processes import Processes
from support.report import Report, option_parser

ROOT = Path(__file__).parents[2]
LAUNCHERS = {"gloo": ["torch.distributed.run", "--standalone", "--max-restarts=1"], "lockstep": ["lockstep", "run"]}
FATAL_STEP = 15
STEPS = 41
# The weights of distilgpt2, and Adam's two moments.
STATE_MIB = 3 * 4 * 81_912_576 / 2**20


def fine_tune(system, size):
    """Returns the milliseconds of a step, the lost milliseconds, and the MiB by which the peak of rank 0 has grown after the kill."""
    program = [ROOT / "Benchmarks/support/fine_tuning.py", system, size, str(STEPS), str(FATAL_STEP)]
    with tempfile.TemporaryDirectory() as folder:
        ended = subprocess.run(
            [sys.executable, "-m", *LAUNCHERS[system], "--nproc-per-node=2", *program],
            cwd=folder,
            capture_output=True,
            text=True,
            timeout=600,
        )
        assert ended.returncode == 0, ended.stderr
        lines = [tuple(map(float, line.split())) for line in Path(folder, "steps").read_text().splitlines()]
    # A repeated step counts from its first end.
    ends = {step: end for rank, step, end, _ in reversed(lines) if rank == 0}
    peaks = {step: peak for rank, step, _, peak in lines if rank == 0}
    assert (1, STEPS) in [line[:2] for line in lines], "The rank has not returned."
    usual = statistics.median(ends[step] - ends[step - 1] for step in range(3, FATAL_STEP))
    lost = sum(ends[step] - ends[step - 1] - usual for step in range(FATAL_STEP + 1, STEPS))
    checkpoint = ends[STEPS] - ends[STEPS - 1] - usual
    return 1000 * usual, 1000 * (lost - 2 * checkpoint), (peaks[STEPS] - peaks[FATAL_STEP]) / 1024


def compare_training(report, size, rounds):
    runs = [{system: fine_tune(system, size) for system in LAUNCHERS} for _ in range(rounds)]
    for place, (name, goal) in enumerate([("ms of a step", 1.1), ("ms lost by a kill", 0.05)]):
        for system in LAUNCHERS:
            report.add(f"{size}, {name}, {system}", statistics.median(run[system][place] for run in runs))
        report.at_most(goal, f"{size}, {name}, lockstep / gloo", f"{size}, {name}, lockstep", f"{size}, {name}, gloo")
    if size == "distilgpt2":
        report.add("MiB of the state", STATE_MIB)
        report.add("MiB of an admission", max(run["lockstep"][2] for run in runs))
        report.at_most(0.5, "memory of an admission / state", "MiB of an admission", "MiB of the state")


def compare_first_token(report):
    sys.path.insert(0, str(ROOT / "Samples/Chat"))
    sample = importlib.import_module("chat")
    request = {"model": sample.MODEL, "messages": [{"role": "user", "content": "Tell me a story."}], "max_tokens": 8, "stream": True}
    port = free_ports(2)[0]

    def served():
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
            connection.request("POST", "/", json.dumps(request), {"Content-Type": "application/json"})
            yield from connection.getresponse()

    def milliseconds(begin):
        start = time.monotonic()
        next(pieces := begin())
        end = time.monotonic()
        assert list(pieces)
        return 1000 * (end - start)

    with Processes() as processes:
        server = processes.start([sys.executable, "-m", "lockstep", "serve", sample.__file__, f"--port={port}"], {})
        assert "runs in the cluster" in server.stdout.readline()
        pairs = [(milliseconds(lambda: sample.chat(**request)), milliseconds(served)) for _ in range(20)]
    for name, times in zip(["bare", "served"], zip(*pairs, strict=True), strict=True):
        report.add(f"ms to the first token, {name}", statistics.median(times))
    report.at_most(1.3, "first token, served / bare", "ms to the first token, served", "ms to the first token, bare")


def main():
    options = option_parser("training", __doc__, seconds=None).parse_args()
    os.environ["OMP_NUM_THREADS"] = "1"
    # See findings/torchrun-restart-keeps-the-addresses-of-dead-ranks.sh.
    os.environ["TORCH_DISABLE_SHARE_RDZV_TCP_STORE"] = "1"
    report = Report()
    compare_training(report, "small", rounds=3)
    compare_training(report, "distilgpt2", rounds=1)
    compare_first_token(report)
    report.finish(options.json)


if __name__ == "__main__":
    main()
