"""Measures durable workflows of three empty steps beside DBOS for Python.

Lockstep has three replicas, which share one process with their callers. DBOS reaches one PostgreSQL without a replica by TCP.
Both sync their disks before they answer.
"""

import concurrent.futures
import contextlib
import multiprocessing
import os
import re
import shutil
import signal
import statistics
import subprocess
import time

from dbos import DBOS

from harness.ports import LOOPBACK, free_ports
from harness.processes import run
from harness.programs import built
from harness.waiting import until
from support.programs import workplace
from support.report import Report, option_parser

# The length of each measurement, as in `Keys workflows`.
SECONDS = 5
# The numbers of processes and of threads in each process with which DBOS is tried.
LOADS = [(1, 8), (2, 4), (2, 16), (4, 8), (4, 32)]


@DBOS.step()
def add(number):
    return number + 1


@DBOS.workflow()
def order():
    return add(add(add(0)))


@contextlib.contextmanager
def postgres():
    """Yields the URL of a new server with the default durability."""
    [port] = free_ports(1)
    with workplace() as (folder, processes):
        # PostgreSQL refuses to run as root.
        user = "nobody" if os.getuid() == 0 else None
        if user:
            shutil.chown(folder, user)
        run("initdb --auth trust --username dbos --pgdata", folder / "data", user=user, cwd=folder)
        command = ["postgres", "-D", folder / "data", "-h", LOOPBACK, "-p", port, "-k", folder, "-N", 300]
        server = processes.start(command, log=folder / "postgres.log", user=user, cwd=folder)
        probe = ["pg_isready", "--quiet", "--host", LOOPBACK, "--port", str(port), "--username", "dbos"]
        until(lambda: subprocess.run(probe, check=False).returncode == 0, "PostgreSQL accepts connections")
        yield f"postgresql://dbos@{LOOPBACK}:{port}/postgres"
        server.send_signal(signal.SIGINT)
        server.wait(60)


def call_dbos(url, threads, barrier):
    """Returns the seconds of each workflow that some threads of a new process have run."""

    def caller(_):
        times = []
        while (begun := time.monotonic()) < end:
            assert order() == 3
            times.append(time.monotonic() - begun)
        return times

    DBOS(config={"name": "orders", "system_database_url": url, "log_level": "ERROR", "sys_db_pool_size": threads + 4})
    DBOS.launch()
    order()
    barrier.wait(120)
    end = time.monotonic() + SECONDS
    with concurrent.futures.ThreadPoolExecutor(threads) as pool:
        times = [seconds for part in pool.map(caller, range(threads)) for seconds in part]
    DBOS.destroy()
    return times


def measure_dbos(url, processes, threads):
    context = multiprocessing.get_context("spawn")
    with context.Manager() as manager, context.Pool(processes) as pool:
        parts = pool.starmap(call_dbos, [(url, threads, manager.Barrier(processes))] * processes, chunksize=1)
    return [seconds for part in parts for seconds in part]


def main():
    options = option_parser("workflows", __doc__, seconds=None).parse_args()
    report = Report()
    with postgres() as url:
        report.add("DBOS, 1 caller, median µs", 1e6 * statistics.median(measure_dbos(url, 1, 1)))
        rates = {
            f"DBOS, {count} processes of {threads} callers, a second": len(measure_dbos(url, count, threads)) / SECONDS
            for count, threads in LOADS
        }
    for name, rate in rates.items():
        report.add(name, rate)
    with workplace() as (folder, _):
        output = run(built("Keys"), "workflows", folder, timeout=300)
    for name, rate, median in re.findall(r"^(.*): (\d+) workflows a second, median (\d+)", output, re.MULTILINE):
        report.add(f"Lockstep, {name}, a second", int(rate))
        report.add(f"Lockstep, {name}, median µs", int(median))
    tuned = "Lockstep, concurrency 256, empty steps"
    report.at_least(10, "rate / the best of DBOS", f"{tuned}, 256 callers, a second", max(rates, key=rates.get))
    report.at_most(1, "time of a lone workflow / DBOS", f"{tuned}, 1 caller, median µs", "DBOS, 1 caller, median µs")
    report.finish(options.json)


if __name__ == "__main__":
    main()
