"""Measures pipelines of Python stages beside Ray Serve in its optimized mode."""

import asyncio
import contextlib
import importlib
import os
import random
import signal
import statistics
import sys
import tempfile
import time
from pathlib import Path

import lockstep
import numpy as np

from harness.ports import free_ports
from harness.processes import Process
from harness.programs import ROOT
from support import plots, stages
from support.report import MILLISECOND, Report, option_parser
from support.stages import BATCH

SAMPLE = ROOT / "Samples/Retrieval"
RAY_SETTINGS = {"RAY_SERVE_THROUGHPUT_OPTIMIZED": "1", "RAY_USAGE_STATS_ENABLED": "0", "RAY_AUTH_MODE": "disabled"}
now = time.monotonic_ns


def resident_bytes(process):
    """Returns the proportional memory of a process's descendants."""
    total = 0
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for child in [child for task in Path(f"/proc/{process}/task").glob("*/children") for child in task.read_text().split()]:
            lines = Path(f"/proc/{child}/smaps_rollup").read_text().splitlines()
            total += 1024 * int(next(line for line in lines if line.startswith("Pss:")).split()[1]) + resident_bytes(child)
    return total


@contextlib.asynccontextmanager
async def with_lockstep(name, file=stages.__file__):
    cluster = f"perf-{name}-{os.getpid()}"
    [port] = free_ports(1)
    with Process([sys.executable, "-m", "lockstep", "serve", f"{file}:{name}", f"--port={port}"], {"LOCKSTEP_CLUSTER": cluster}) as server:
        try:
            assert server.stdout.readline(), "The pipeline has not started."
            async with await lockstep.connect_async(cluster) as client:
                yield client.pipeline(name).within(300)
        finally:
            # The server ends its workers, which a kill would not let it do.
            server.terminate()
            server.wait()


@contextlib.asynccontextmanager
async def with_ray(build):
    # Ray reads its settings when it is imported.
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
    times = []
    begin = now()

    async def loop(turn):
        while (start := now()) < begin + seconds * 1e9:
            turn += 1
            await call(*requests[turn % len(requests)])
            times.append(now() - start)

    await asyncio.gather(*map(loop, range(callers)))
    return len(times) * 1e9 / (now() - begin), statistics.median(times)


async def open_loop(call, requests, rate, seconds):
    """Returns the p95 of requests that arrive at random, counted from their planned times. Each system gets the same arrivals."""
    draw = random.Random(1)
    begin = now()

    async def one(number, start):
        await asyncio.sleep((start - now()) / 1e9)
        await call(*requests[number % len(requests)])
        return now() - start

    starts = sorted(begin + draw.random() * seconds * 1e9 for _ in range(max(20, int(rate * seconds))))
    return np.percentile(await asyncio.gather(*(one(*entry) for entry in enumerate(starts))), 95)


async def best_rate(call, seconds):
    requests = [[np.ones(1 << 10, np.uint8)]]
    await closed_loop(call, requests, BATCH, seconds / 3)
    return max([(await closed_loop(call, requests, callers, seconds))[0] for callers in (8, BATCH, 3 * BATCH)])


async def measure_empty(report, seconds):
    for system, serving in [("Lockstep", with_lockstep("empty")), ("Ray Serve", with_ray(ray_empty))]:
        async with serving as call:
            await closed_loop(call, [[b""]], 1, 1)
            await asyncio.sleep(1)
            report.add(f"bytes at rest, {system}", resident_bytes(os.getpid()))
            for size, count in [("1 KB", 1 << 10), ("1 MB", 1 << 20)]:
                requests = [[np.ones(count, np.uint8)]]
                await closed_loop(call, requests, 1, seconds / 3)
                _, latency = await closed_loop(call, requests, 1, seconds)
                report.add(f"ns of latency with {size}, {system}", latency)
            report.add(f"requests a second without batches, {system}", await best_rate(call, seconds))
    for name, bound in [("ns of latency with 1 KB", 0.05), ("ns of latency with 1 MB", 0.1), ("bytes at rest", 0.25)]:
        report.at_most(bound, *beside(name, "Ray Serve"))
    report.at_least(20, *beside("requests a second without batches", "Ray Serve"))


async def measure_batched(report, seconds):
    for system, serving in [("Lockstep", with_lockstep("batched")), ("Ray Serve", with_ray(ray_batched))]:
        async with serving as call:
            report.add(f"requests a second in batches, {system}", await best_rate(call, seconds))
    report.at_least(20, *beside("requests a second in batches", "Ray Serve"))


def beside(name, peer):
    """Returns the name of a goal, and the names of its two figures."""
    return f"{name} / {peer}", f"{name}, Lockstep", f"{name}, {peer}"


async def time_standby(call):
    """Returns the time from the pool's decision to grow until its standby worker runs."""
    busy = asyncio.create_task(call((0.2, None)))
    await asyncio.sleep(0.05)
    decision = now() + stages.TARGET_WAIT_SECONDS * 1e9
    began = await call((0, None))
    await busy
    return began - decision


async def time_rescue(call, path):
    """Returns the time from the kill of a busy worker to the answer of its request."""
    request = asyncio.create_task(call((0, str(path))))
    while not path.exists() or not path.read_text():
        await asyncio.sleep(0.01)
    killed = now()
    os.kill(int(path.read_text()), signal.SIGKILL)
    await request
    return now() - killed


async def measure_pool(report):
    standby = []
    rescue = []
    with tempfile.TemporaryDirectory() as folder:
        async with with_lockstep("elastic") as call:
            for number in range(9):
                # The pool shrinks, and has its standby worker again.
                await asyncio.sleep(1)
                standby.append(await time_standby(call))
                rescue.append(await time_rescue(call, Path(folder, f"victim-{number}")))
    for name, times, bound in [("from the decision until a standby worker runs", standby, 20), ("from a kill to the answer", rescue, 2000)]:
        report.add(f"{name}, longest ns", max(times))
        report.at_most(bound, f"milliseconds {name}", f"{name}, longest ns", MILLISECOND)


def bare_rate(retrieval, requests, seconds):
    """Returns the best rate of the functions in this process, which uses all cores."""
    rates = []
    # The first round warms up the models.
    for batch in (1, 1, 4, 16):
        begin = now()
        count = 0
        while now() < begin + seconds * 1e9:
            questions, pictures = map(list, zip(*(requests[(count + i) % len(requests)] for i in range(batch)), strict=True))
            retrieval.Rerank(questions, retrieval.Search(retrieval.EncodeText(questions), retrieval.Recognize(pictures)))
            count += batch
        rates.append(count * 1e9 / (now() - begin))
    return max(rates)


async def latency_curve(call, requests, bare, target, seconds):
    """Returns the p95 by rate, in steps of a tenth of the bare rate, until it is far above the target."""
    curve = {}
    for tenths in range(2, 16):
        rate = bare * tenths / 10
        curve[rate] = await open_loop(call, requests, rate, seconds)
        if curve[rate] > 2 * target:
            break
    return curve


async def measure_retrieval(report, seconds, plot):
    # Ray's workers import the sample too.
    sys.path.append(str(SAMPLE))
    os.environ["PYTHONPATH"] += f"{os.pathsep}{SAMPLE}"
    retrieval = importlib.import_module("retrieval")
    requests = importlib.import_module("questions").requests()

    bare = bare_rate(retrieval, requests, 2 * seconds)
    # The target is five times the cores' time for one request.
    target = 5e9 * os.cpu_count() / bare
    report.add("retrievals a minute, one process", 60 * bare)
    report.add("the target for p95, ns", target)
    curves = {}
    for system, serving in [("Lockstep", with_lockstep("answer", SAMPLE / "retrieval.py")), ("Ray Serve", with_ray(ray_retrieval))]:
        async with serving as call:
            await closed_loop(call, requests, 8, seconds)
            highest, _ = await closed_loop(call, requests, 32, 5 * seconds)
            curves[system] = await latency_curve(call, requests, bare, target, 5 * seconds)
        within_target = max((rate for rate, p95 in curves[system].items() if p95 <= target), default=0)
        report.add(f"retrievals a minute, {system}", 60 * highest)
        report.add(f"retrievals a minute within the target, {system}", 60 * within_target)
    report.at_least(2, *beside("retrievals a minute within the target", "Ray Serve"))
    report.at_least(0.9, *beside("retrievals a minute", "one process"))
    if plot:
        write_plot(curves, target, plot)


def write_plot(curves, target, path):
    axes = plots.new_axes("The retrieval sample", "requests a second", "p95 latency in ms")
    for (system, curve), color in zip(curves.items(), [plots.BLUE, plots.ORANGE], strict=True):
        plots.draw_line(axes, system, {rate: p95 / MILLISECOND for rate, p95 in curve.items()}, color)
    axes.axhline(target / MILLISECOND, color=plots.GRAY, linestyle="--", label="target")
    axes.set(xlim=0, ylim=(0, 3 * target / MILLISECOND))
    plots.save(axes, path)


async def main():
    parser = option_parser("pipelines", __doc__, seconds=3.0)
    parser.add_argument("--sample", action="store_true", help="measure the models of Samples/Retrieval too, each for five times as long")
    parser.add_argument("--plot", type=Path, metavar="FILE", help="the SVG file for a plot of the sample's latency against its rate")
    options = parser.parse_args()
    if options.plot and not options.sample:
        parser.error("--plot needs --sample")
    os.environ |= RAY_SETTINGS
    # Without cached byte code, each new worker would compile its imports again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)

    report = Report()
    await measure_empty(report, options.seconds)
    await measure_batched(report, options.seconds)
    await measure_pool(report)
    if options.sample:
        await measure_retrieval(report, options.seconds, options.plot)
    report.finish(options.json)


if __name__ == "__main__":
    asyncio.run(main())
