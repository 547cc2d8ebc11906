"""Takes the figures for `lockstep-lab perf pipelines`, and prints each as a name, a tab and a whole number."""

import asyncio
import contextlib
import importlib
import os
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

SECONDS, SAMPLE, PLOT = float(sys.argv[1]), sys.argv[2] and Path(sys.argv[2]).resolve(), sys.argv[3]
os.environ |= {"RAY_SERVE_THROUGHPUT_OPTIMIZED": "1", "RAY_USAGE_STATS_ENABLED": "0", "RAY_AUTH_MODE": "disabled"}
os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, [str(SAMPLE), os.environ.get("PYTHONPATH")]))
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
sys.path.append(str(SAMPLE))
lockstep, np = importlib.import_module("lockstep"), importlib.import_module("numpy")
now = time.monotonic_ns

BATCH = 32
STAGES = f"""
import os, time
import lockstep

a, b, c = (lockstep.stage(name=name, batch=1, workers=1)(lambda values: values) for name in "abc")
empty = lockstep.pipeline(name="empty")(lambda value: c(b(a(value))))

d, e, f = (lockstep.stage(name=name, batch={BATCH}, workers=1)(lambda values: values) for name in "def")
batched = lockstep.pipeline(name="batched")(lambda value: f(e(d(value))))

@lockstep.stage(workers=(1, 2), target_wait=0.02, shrink_after=0.2)
def rest(orders):
    start, (seconds, path) = time.monotonic_ns(), orders[0]
    if path and not os.path.exists(path):
        with open(path, "w") as file:
            file.write(str(os.getpid()))
        seconds = 60
    time.sleep(seconds)
    return [start]

elastic = lockstep.pipeline(name="elastic")(lambda order: rest(order))
"""


def report(name, figure):
    print(f"{name}\t{max(0, int(figure))}", flush=True)


def resident_bytes(process):
    """Returns the proportional memory of a process's descendants."""
    total = 0
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for child in [child for task in Path(f"/proc/{process}/task").glob("*/children") for child in task.read_text().split()]:
            lines = Path(f"/proc/{child}/smaps_rollup").read_text().splitlines()
            total += 1024 * int(next(line for line in lines if line.startswith("Pss:")).split()[1]) + resident_bytes(child)
    return total


@contextlib.asynccontextmanager
async def with_lockstep(file, name):
    cluster = f"perf-{name}-{os.getpid()}"
    command = [sys.executable, "-m", "lockstep", "serve", f"{file}:{name}", f"--port={random.randrange(10_000, 30_000)}"]
    with subprocess.Popen(command, env=os.environ | {"LOCKSTEP_CLUSTER": cluster}, stdout=subprocess.PIPE) as server:
        try:
            server.stdout.readline() or sys.exit("The pipeline has not started.")
            async with await lockstep.connect_async(cluster) as client:
                yield client.pipeline(name).within(300)
        finally:
            server.terminate()


@contextlib.asynccontextmanager
async def with_ray(build):
    import ray
    from ray import serve

    ray.init(include_dashboard=False, log_to_driver=False, logging_level="error")
    try:
        deployment = serve.deployment(
            max_ongoing_requests=100, ray_actor_options={"num_cpus": 0}, logging_config={"enable_access_log": False}
        )
        handle = await asyncio.to_thread(serve.run, build(serve, deployment), route_prefix=None)
        yield handle.remote
    finally:
        ray.shutdown()


def ray_empty(serve, deployment, names="abc"):
    """Each stage calls the next, which is Ray's shortest path."""

    @deployment
    class Stage:
        def __init__(self, following=None):
            self.following = following

        async def __call__(self, value):
            return await self.following.remote(value) if self.following else value

    chain = None
    for name in reversed(names):
        chain = Stage.options(name=name).bind(chain)
    return chain


def ray_batched(serve, deployment):
    """The first stage gathers a batch, which passes the other stages as one call. Each stage can work on another batch."""

    @deployment
    class Gather:
        def __init__(self, following):
            self.following = following

        @serve.batch(max_batch_size=BATCH, batch_wait_timeout_s=0.01, max_concurrent_batches=3)
        async def __call__(self, values):
            return await self.following.remote(values)

    return Gather.bind(ray_empty(serve, deployment, "bc"))


def ray_retrieval(serve, deployment):
    """The sample's functions with the same batch sizes, and with as many replicas of the two heavy stages as Lockstep may have."""
    import retrieval

    def stage(name, replicas):
        @deployment
        class Stage:
            def __init__(self):
                importlib.import_module("torch").set_num_threads(1)
                self.function = getattr(importlib.import_module("retrieval"), name).loaded

            @serve.batch(max_batch_size=getattr(retrieval, name).batch, batch_wait_timeout_s=0)
            async def batch(self, requests):
                return list(await asyncio.to_thread(self.function, *map(list, zip(*requests, strict=True))))

            async def __call__(self, *inputs):
                return await self.batch(inputs)

        return Stage.options(name=name, num_replicas=replicas).bind()

    @deployment
    class Answer:
        def __init__(self, *stages):
            self.stages = stages

        async def __call__(self, question, picture):
            encode, recognize, search, rerank = (stage.remote for stage in self.stages)
            return await rerank(question, search(encode(question), recognize(picture)))

    return Answer.bind(stage("EncodeText", 1), stage("Recognize", 2), stage("Search", 1), stage("Rerank", 2))


async def closed_loop(call, requests, callers, seconds):
    """Returns the answers in a second, and their median nanoseconds."""
    times, begin = [], now()

    async def loop(turn):
        while (start := now()) < begin + seconds * 1e9:
            await call(*requests[(turn := turn + 1) % len(requests)])
            times.append(now() - start)

    await asyncio.gather(*map(loop, range(callers)))
    return len(times) * 1e9 / (now() - begin), statistics.median(times)


async def open_loop(call, requests, rate, seconds):
    """Returns the p95 of requests that arrive at random, counted from their planned times. Each system gets the same arrivals."""
    draw, begin = random.Random(1), now()

    async def one(number, start):
        await asyncio.sleep((start - now()) / 1e9)
        await call(*requests[number % len(requests)])
        return now() - start

    starts = sorted(begin + draw.random() * seconds * 1e9 for _ in range(max(20, int(rate * seconds))))
    return np.percentile(await asyncio.gather(*(one(*entry) for entry in enumerate(starts))), 95)


async def best_rate(call):
    requests = [[np.ones(1 << 10, np.uint8)]]
    await closed_loop(call, requests, BATCH, SECONDS / 3)
    return max([(await closed_loop(call, requests, callers, SECONDS))[0] for callers in (8, BATCH, 3 * BATCH)])


async def measure_batched(system, serving):
    async with serving as call:
        report(f"requests a second in batches, {system}", await best_rate(call))


async def measure_empty(system, serving):
    async with serving as call:
        await closed_loop(call, [[b""]], 1, 1)
        await asyncio.sleep(1)
        report(f"bytes at rest, {system}", resident_bytes(os.getpid()))
        for size, count in [("1 KB", 1 << 10), ("1 MB", 1 << 20)]:
            requests = [[np.ones(count, np.uint8)]]
            await closed_loop(call, requests, 1, SECONDS / 3)
            report(f"latency with {size}, {system}", (await closed_loop(call, requests, 1, SECONDS))[1])
        report(f"requests a second without batches, {system}", await best_rate(call))


async def measure_pool(file):
    standby, rescue = [], []
    async with with_lockstep(file, "elastic") as call:
        for number in range(9):
            # The pool shrinks, and has its standby worker again.
            await asyncio.sleep(1)
            busy = asyncio.create_task(call((0.2, None)))
            await asyncio.sleep(0.05)
            decision = now() + 20e6
            standby.append(await call((0, None)) - decision)
            await busy
            victim = asyncio.create_task(call((0, str(path := file.with_name(f"victim-{number}")))))
            while not path.exists() or not path.read_text():
                await asyncio.sleep(0.01)
            killed = now()
            os.kill(int(path.read_text()), signal.SIGKILL)
            await victim
            rescue.append(now() - killed)
    report("from the decision until a standby worker runs, longest", max(standby))
    report("from a kill to the answer, longest", max(rescue))


def bare_rate(retrieval, requests):
    """Returns the best rate of the functions in this process, which uses all cores."""
    rates = []
    for batch in (1, 1, 4, 16):
        begin, count = now(), 0
        while now() < begin + 2e9 * SECONDS:
            questions, pictures = map(list, zip(*(requests[(count + i) % len(requests)] for i in range(batch)), strict=True))
            retrieval.Rerank(questions, retrieval.Search(retrieval.EncodeText(questions), retrieval.Recognize(pictures)))
            count += batch
        rates.append(count * 1e9 / (now() - begin))
    return max(rates)


async def measure_retrieval():
    retrieval, requests = importlib.import_module("retrieval"), importlib.import_module("questions").requests()
    bare, curves, target = bare_rate(retrieval, requests), {}, None
    report("retrievals a minute, one process", 60 * bare)
    for system, serving in [("lockstep", with_lockstep(SAMPLE / "retrieval.py", "answer")), ("Ray Serve", with_ray(ray_retrieval))]:
        async with serving as call:
            await closed_loop(call, requests, 8, SECONDS)
            report(f"retrievals a minute, {system}", 60 * (await closed_loop(call, requests, 32, 5 * SECONDS))[0])
            # The target is five times the cores' time for one request.
            target, curve = 5e9 * os.cpu_count() / bare, curves.setdefault(system, {})
            for tenths in range(2, 16):
                curve[rate] = await open_loop(call, requests, rate := bare * tenths / 10, 5 * SECONDS)
                if curve[rate] > 2 * target:
                    break
            report(f"retrievals a minute within the target, {system}", 60 * max([r for r, p95 in curve.items() if p95 <= target] or [0]))
    report("the target for p95", target)
    if PLOT:
        plot(curves, target)


def plot(curves, target):
    import matplotlib.figure

    matplotlib.rcParams["svg.fonttype"] = "none"
    axes = (figure := matplotlib.figure.Figure(figsize=(7, 4), layout="constrained")).subplots()
    for system, curve in curves.items():
        axes.plot(list(curve), [p95 / 1e6 for p95 in curve.values()], marker="o", label=system.title())
    axes.axhline(target / 1e6, color="gray", linestyle="--", label="target")
    axes.set(xlabel="requests a second", ylabel="p95 latency in ms", xlim=0, ylim=(0, 3 * target / 1e6), title="The retrieval sample")
    axes.legend()
    figure.savefig(PLOT, metadata={"Date": None} if PLOT.endswith(".svg") else None)


async def main():
    with tempfile.TemporaryDirectory() as folder:
        (file := Path(folder, "stages.py")).write_text(STAGES)
        await measure_empty("lockstep", with_lockstep(file, "empty"))
        await measure_empty("Ray Serve", with_ray(ray_empty))
        await measure_batched("lockstep", with_lockstep(file, "batched"))
        await measure_batched("Ray Serve", with_ray(ray_batched))
        await measure_pool(file)
    if SAMPLE:
        await measure_retrieval()


asyncio.run(main())
