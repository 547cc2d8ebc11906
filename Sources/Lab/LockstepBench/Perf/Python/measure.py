"""Takes the times for `lockstep-lab perf python`, and prints each as a name, a tab and nanoseconds."""

import asyncio
import contextlib
import datetime
import itertools
import multiprocessing
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import types

import lockstep
import lockstep.torch
import torch
import torch.distributed as dist

LAB, SECONDS, PEER = sys.argv[1], float(sys.argv[2]), sys.argv[3]
# Forking saves importing torch again. This process uses Lockstep only after its last fork.
FORK = multiprocessing.get_context("fork")
now = time.monotonic_ns


def report(name, times):
    print(f"{name}\t{int(statistics.median(times))}", flush=True)


def run_ranks(work, *arguments):
    with tempfile.TemporaryDirectory() as folder:
        ranks = [FORK.Process(target=work, args=(rank, f"file://{folder}/store", *arguments), daemon=True) for rank in range(3)]
        for rank in ranks:
            rank.start()
        for rank in ranks:
            rank.join()
        if any(rank.exitcode not in (0, -signal.SIGKILL) for rank in ranks):
            sys.exit("A rank has failed.")


def begin(backend, rank, address):
    torch.set_num_threads(1)
    dist.init_process_group(backend, init_method=address, rank=rank, world_size=3, timeout=datetime.timedelta(seconds=60))


def reduce(rank, address, backend):
    begin(backend, rank, address)
    for name, size in [("8 B", 8), ("1 MB", 1 << 20), ("64 MB", 64 << 20)]:
        tensor, times, count = torch.zeros(size // 4), [], 3
        # The first calls warm up, and tell how many calls fit into the time.
        for _ in range(3):
            times = []
            for _ in range(count):
                start = now()
                dist.all_reduce(tensor)
                times.append(now() - start)
            agreed = torch.tensor([max(5, int(SECONDS * 1e9 / statistics.median(times)))])
            dist.broadcast(agreed, 0)
            count = min(int(agreed), 50 * count)
        if rank == 0:
            report(f"all_reduce of {name}, {backend}", times)
    dist.destroy_process_group()


def train(rank, address, killed_at, results):
    begin("lockstep", rank, address)
    network = torch.nn.Sequential(torch.nn.Linear(512, 512), torch.nn.ReLU(), torch.nn.Linear(512, 10))
    optimizer = torch.optim.SGD(network.parameters(), lr=0.01)
    model, ends = lockstep.torch.ElasticDDP(network, optimizer), []
    while model.step < 51:
        if rank == 2 and model.step == 50:
            killed_at.value = now()
            os.kill(os.getpid(), signal.SIGKILL)
        optimizer.zero_grad()
        model(torch.rand(32, 512)).square().mean().backward()
        optimizer.step()
        ends.append(now())
    if rank == 0:
        results.put((statistics.median(b - a for a, b in itertools.pairwise(ends[10:-1])), ends[-1] - killed_at.value))
    model.team.barrier()


async def time_calls(calls):
    """Takes the times of some calls in turns, so that all meet the same machine."""
    times = {name: [] for name in calls}
    for _, (name, call) in itertools.product(range(10), calls.items()):
        end = now() + SECONDS * 1e8
        while (start := now()) < end:
            result = call()
            if name.startswith("asyncio"):
                await result
            times[name].append(now() - start)
    for name, taken in times.items():
        report(name, taken)


async def call_actor():
    cluster = f"perf-python-{os.getpid()}"
    with contextlib.ExitStack() as stack:
        members = []
        for name in "abc":
            settings = {**os.environ, "LOCKSTEP_CLUSTER": cluster, "LOCKSTEP_NAME": name, "LOCKSTEP_EXPECTING": "3"}
            members.append(stack.enter_context(subprocess.Popen([LAB, "perf", "gallery-member"], env=settings, stdout=subprocess.PIPE)))
            stack.callback(members[-1].kill)
        for member in members:
            member.stdout.readline()
        module = sys.modules["gallery"] = types.ModuleType("gallery")
        exec(subprocess.check_output([sys.executable, "-m", "lockstep", "schema", "--python", "--cluster", cluster]), vars(module))
        async with await lockstep.connect_async(cluster) as client:
            calls = {
                "asyncio call, lockstep": (await client.group(module.AsyncGallery)).increment,
                "blocking call, lockstep": stack.enter_context(lockstep.connect(cluster)).group(module.Gallery).increment,
            }
            if PEER:
                import redis.asyncio

                awaited, blocking = redis.asyncio.from_url(f"redis://{PEER}"), redis.from_url(f"redis://{PEER}")
                calls |= {"asyncio call, redis-py": lambda: awaited.incr("a"), "blocking call, redis-py": lambda: blocking.incr("a")}
            await time_calls(calls)


for backend in ["lockstep", "gloo"]:
    run_ranks(reduce, backend)
results = FORK.SimpleQueue()
for _ in range(5):
    run_ranks(train, FORK.Value("q"), results)
usual, killed = zip(*(results.get() for _ in range(5)), strict=True)
report("an ordinary step", usual)
report("from a kill to the end of the step", killed)
asyncio.run(call_actor())
