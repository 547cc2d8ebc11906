"""Measures all_reduce beside gloo, a kill during elastic training, and a call from Python beside redis-py.

There are three ranks and three members. The figures are medians.
"""

import asyncio
import datetime
import itertools
import multiprocessing
import os
import signal
import statistics
import sys
import tempfile
import time
import types

import lockstep
import lockstep.torch
import redis.asyncio
import torch
import torch.distributed as dist

from harness.ports import LOOPBACK
from harness.processes import Processes, run
from harness.programs import built
from support import valkey
from support.report import MILLISECOND, Report, option_parser

RANKS = 3
# The bytes of each reduction, and the goal for gloo's time divided by Lockstep's time.
REDUCTIONS = {"8 B": (8, 10), "1 MB": (1 << 20, 2), "64 MB": (64 << 20, 2)}
FATAL_STEP = 50
# Forking saves importing torch again. This process uses Lockstep only after its last fork.
FORK = multiprocessing.get_context("fork")
now = time.monotonic_ns


def run_ranks(backend, work, *arguments):
    """Calls a function in the process of each rank, and returns the result of rank 0."""
    results = FORK.SimpleQueue()

    def run_rank(rank, address):
        torch.set_num_threads(1)
        dist.init_process_group(backend, init_method=address, rank=rank, world_size=RANKS, timeout=datetime.timedelta(seconds=60))
        result = work(rank, *arguments)
        if rank == 0:
            results.put(result)

    with tempfile.TemporaryDirectory() as folder:
        ranks = [FORK.Process(target=run_rank, args=(rank, f"file://{folder}/store"), daemon=True) for rank in range(RANKS)]
        for rank in ranks:
            rank.start()
        for rank in ranks:
            rank.join()
    if results.empty() or any(rank.exitcode not in (0, -signal.SIGKILL) for rank in ranks):
        sys.exit("A rank has failed.")
    return results.get()


def time_reductions(_rank, seconds):
    """Returns the median time of each reduction."""
    medians = {}
    for name, (size, _) in REDUCTIONS.items():
        tensor = torch.zeros(size // 4)
        count = 3
        # The first two rounds warm up, and tell how many calls fit into the time.
        for _ in range(3):
            times = []
            for _ in range(count):
                start = now()
                dist.all_reduce(tensor)
                times.append(now() - start)
            medians[name] = statistics.median(times)
            agreed = torch.tensor([max(5, int(seconds * 1e9 / medians[name]))])
            dist.broadcast(agreed, 0)
            count = min(int(agreed), 50 * count)
    dist.destroy_process_group()
    return medians


def train_until_kill(rank, killed_at):
    """Returns the time of an ordinary step, and the time from the kill of the last rank to the end of that step."""
    network = torch.nn.Sequential(torch.nn.Linear(512, 512), torch.nn.ReLU(), torch.nn.Linear(512, 10))
    optimizer = torch.optim.SGD(network.parameters(), lr=0.01)
    model = lockstep.torch.ElasticDDP(network, optimizer)
    ends = []
    for step in model.steps(FATAL_STEP + 1):
        if rank == RANKS - 1 and step == FATAL_STEP:
            killed_at.value = now()
            os.kill(os.getpid(), signal.SIGKILL)
        optimizer.zero_grad()
        model(torch.rand(32, 512)).square().mean().backward()
        optimizer.step()
        ends.append(now())
    model.team.barrier()
    ordinary = statistics.median(later - earlier for earlier, later in itertools.pairwise(ends[10:-1]))
    return ordinary, ends[-1] - killed_at.value


async def time_calls(calls, seconds):
    """Returns the median time of each call. The calls take ten turns each, so that all meet the same machine."""
    times = {name: [] for name in calls}
    for _, (name, call) in itertools.product(range(10), calls.items()):
        end = now() + seconds * 1e9 / 10
        while (start := now()) < end:
            result = call()
            if name.startswith("asyncio"):
                await result
            times[name].append(now() - start)
    return {name: statistics.median(taken) for name, taken in times.items()}


async def measure_calls(seconds):
    cluster = f"perf-python-{os.getpid()}"
    with Processes() as processes, valkey.lone_server() as peer:
        command = [built("lockstep-lab"), "gallery-member"]
        settings = {"LOCKSTEP_CLUSTER": cluster, "LOCKSTEP_EXPECTING": "3"}
        members = [processes.start(command, settings | {"LOCKSTEP_NAME": name}) for name in "abc"]
        for member in members:
            assert member.stdout.readline(), "A member has not started."
        gallery = sys.modules["gallery"] = types.ModuleType("gallery")
        exec(run(sys.executable, "-m", "lockstep", "schema", "--python", "--cluster", cluster), vars(gallery))

        awaited_peer = redis.asyncio.Redis(host=LOOPBACK, port=peer.port)
        blocking_peer = redis.Redis(host=LOOPBACK, port=peer.port)
        with lockstep.connect(cluster) as blocking_client:
            async with await lockstep.connect_async(cluster) as awaited_client:
                calls = {
                    "asyncio call, ns, Lockstep": (await awaited_client.group(gallery.AsyncGallery)).increment,
                    "blocking call, ns, Lockstep": blocking_client.group(gallery.Gallery).increment,
                    "asyncio call, ns, redis-py": lambda: awaited_peer.incr("a"),
                    "blocking call, ns, redis-py": lambda: blocking_peer.incr("a"),
                }
                return await time_calls(calls, seconds)


def main():
    options = option_parser("python", __doc__, seconds=2.0).parse_args()
    report = Report()

    for system, backend in [("Lockstep", "lockstep"), ("gloo", "gloo")]:
        for name, median in run_ranks(backend, time_reductions, options.seconds).items():
            report.add(f"all_reduce of {name}, ns, {system}", median)
    for name, (_, bound) in REDUCTIONS.items():
        reduction = f"all_reduce of {name}"
        report.at_least(bound, f"speed of {reduction} / gloo", f"{reduction}, ns, gloo", f"{reduction}, ns, Lockstep")

    trials = [run_ranks("lockstep", train_until_kill, FORK.Value("q")) for _ in range(5)]
    report.add("an ordinary step, ns", statistics.median(ordinary for ordinary, _ in trials))
    report.add("from a kill to the end of the step, ns", statistics.median(fatal for _, fatal in trials))
    report.at_most(50, "milliseconds from a kill to the end of the step", "from a kill to the end of the step, ns", MILLISECOND)

    for name, median in asyncio.run(measure_calls(options.seconds)).items():
        report.add(name, median)
    for kind in ["asyncio", "blocking"]:
        report.at_most(1, f"time of the {kind} call / redis-py", f"{kind} call, ns, Lockstep", f"{kind} call, ns, redis-py")
    report.finish(options.json)


if __name__ == "__main__":
    main()
