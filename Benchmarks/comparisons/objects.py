"""Measures the processor time of a call of a replicated Python class beside PySyncObj, summed over all processes.

Both systems keep 100 carts of ten lines on three members, in memory. Lockstep's caller is a client, and so a fourth process.
PySyncObj's caller is its leader, which is its best case. Each goal takes the best of PySyncObj's settings for that load.
"""

import asyncio
import contextlib
import functools
import multiprocessing
import os
import statistics
import time

import lockstep
import pysyncobj

from harness.ports import LOOPBACK, free_ports
from harness.waiting import until
from support.report import Report, option_parser

CARTS = 100
LINES = 10
TASKS = 200
PEER_SETTINGS = {
    "defaults": {},
    "for latency": {"appendEntriesUseBatch": False, "autoTickPeriod": 0.001, "appendEntriesPeriod": 0.01},
    "for batches": {"autoTickPeriod": 0.001, "appendEntriesPeriod": 0.002},
    "without batches": {"appendEntriesUseBatch": False},
}


@lockstep.replicated
class Cart:
    lines: dict[str, int] = {}  # noqa: RUF012

    def add(self, item: str, count: int) -> int:
        self.lines[item] = self.lines.get(item, 0) + count
        return self.lines[item]


class PeerCarts(pysyncobj.SyncObj):
    def __init__(self, own, addresses, settings):
        # A member that the load starves must not begin an election.
        configuration = pysyncobj.SyncObjConf(raftMinTimeout=2, raftMaxTimeout=3, **settings)
        super().__init__(own, [each for each in addresses if each != own], configuration)
        self.carts = {}

    @pysyncobj.replicated
    def add(self, key, item):
        if key not in self.carts:
            self.carts[key] = Cart()
        return self.carts[key].add(item, 1)

    def add_blocking(self, key, item):
        return self.add(key, item, sync=True)

    async def add_awaited(self, key, item):
        loop = asyncio.get_running_loop()
        answer = loop.create_future()
        self.add(key, item, callback=lambda *outcome: loop.call_soon_threadsafe(answer.set_result, outcome))
        result, error = await answer
        assert error == pysyncobj.FAIL_REASON.SUCCESS
        return result


def call_one_by_one(add, seconds):
    """Returns the number of calls."""
    count = 0
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        add(f"cart {count % CARTS}", f"item {count // CARTS % LINES}")
        count += 1
    return count


async def call_from_tasks(add, seconds):
    """Returns the number of calls."""

    async def call(number):
        count = 0
        while time.monotonic() < end:
            await add(f"cart {number % CARTS}", f"item {count % LINES}")
            count += 1
        return count

    end = time.monotonic() + seconds
    return sum(await asyncio.gather(*map(call, range(TASKS))))


def measure(add_blocking, add_awaited, processes, seconds):
    """Returns, for each load, the medians of a call's processor time in nanoseconds and of the calls in a second."""

    def processor_time():
        # Linux derives the clock of a process from its number.
        return sum(time.clock_gettime_ns(~each << 3 | 2) for each in processes)

    loads = {
        "one by one": functools.partial(call_one_by_one, add_blocking),
        f"{TASKS} tasks": lambda seconds: asyncio.run(call_from_tasks(add_awaited, seconds)),
    }
    figures = {}
    for name, load in loads.items():
        load(0.5)
        runs = []
        for _ in range(3):
            used, start = processor_time(), time.monotonic()
            count = load(seconds / 3)
            runs.append(((processor_time() - used) / count, count / (time.monotonic() - start)))
        figures[name] = [statistics.median(each) for each in zip(*runs, strict=True)]
    return figures


@contextlib.contextmanager
def members(serve, arguments):
    """Runs `serve(connection, *each)` in three processes, and yields their connections and their numbers."""
    context = multiprocessing.get_context("spawn")
    pipes = [context.Pipe() for _ in arguments]
    processes = [context.Process(target=serve, args=[pipe[1], *each], daemon=True) for pipe, each in zip(pipes, arguments, strict=True)]
    try:
        for process in processes:
            process.start()
        yield [pipe[0] for pipe in pipes], [process.pid for process in processes]
    finally:
        for process in processes:
            process.kill()
            process.join()


def serve_lockstep(connection, cluster, name):
    with lockstep.join(cluster, name, 3):
        connection.send(None)
        connection.recv()


def measure_lockstep(seconds):
    cluster = f"perf-objects-{os.getpid()}"
    with members(serve_lockstep, [(cluster, name) for name in "abc"]) as (connections, processes):
        for connection in connections:
            connection.recv()
        blocking = lockstep.connect(cluster).objects(Cart)
        awaited = asyncio.run(lockstep.connect_async(cluster)).objects(Cart)
        adders = [lambda key, item, carts=carts: carts[key].add(item, 1) for carts in (blocking, awaited)]
        return measure(*adders, [os.getpid(), *processes], seconds)


def serve_peer(connection, own, addresses, settings):
    carts = PeerCarts(own, addresses, settings)
    until(lambda: carts.isReady() and carts.getStatus()["leader"])
    connection.send(carts.getStatus()["leader"] == carts.selfNode)
    connection.send(measure(carts.add_blocking, carts.add_awaited, *connection.recv()))


def measure_peer(settings, seconds):
    addresses = [f"{LOOPBACK}:{port}" for port in free_ports(3)]
    with members(serve_peer, [(own, addresses, settings) for own in addresses]) as (connections, processes):
        [leader] = [connection for connection in connections if connection.recv()]
        leader.send((processes, seconds))
        return leader.recv()


def main():
    options = option_parser("objects", __doc__, seconds=3.0).parse_args()
    report = Report()
    results = {f"PySyncObj, {name}": measure_peer(settings, options.seconds) for name, settings in PEER_SETTINGS.items()}
    peers = list(results)
    results["Lockstep"] = measure_lockstep(options.seconds)
    for load in results["Lockstep"]:
        for system, figures in results.items():
            report.add(f"{load}, processor ns, {system}", figures[load][0])
            report.add(f"{load}, calls a second, {system}", figures[load][1])
        best = min(peers, key=lambda system, load=load: results[system][load][0])
        report.at_most(0.5, f"processor time, {load} / {best}", f"{load}, processor ns, Lockstep", f"{load}, processor ns, {best}")
    report.finish(options.json)


if __name__ == "__main__":
    main()
