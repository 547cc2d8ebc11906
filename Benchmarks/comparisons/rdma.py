"""Measures RDMA writes between two hosts beside ib_write_lat and ib_write_bw. Run the same command on both hosts."""

import json
import math
import os
import statistics
import subprocess
import time
from pathlib import Path

from harness.processes import run
from harness.programs import built
from support.programs import START_SECONDS
from support.report import Report, option_parser

SMALL_BYTES = 64
LARGE_BYTES = 1 << 20
# As many as `lockstep-perf fabric` has of that size.
LARGE_WRITES_IN_FLIGHT = 8
# The settings that `lockstep-perf` reads, and the options that give perftest the same path.
PATH_OPTIONS = {"LOCKSTEP_RDMA_GID_INDEX": "--gid-index", "LOCKSTEP_RDMA_TRAFFIC_CLASS": "--tclass", "LOCKSTEP_RDMA_SERVICE_LEVEL": "--sl"}
# The time within which the other host must have begun the same step.
MEETING_SECONDS = 300
# Both hosts make the same number of runs, since neither sees the figures of the other.
PERFTEST_RUNS = 3


def perftest(program, *words, column, options):
    """Returns the median of one column over several runs of a tool of perftest.

    On a busy host, a run has succeeded with an infinite latency, probably because perftest could not measure the processor's
    frequency. A run without a usable figure is left out.
    """
    figures = [run_perftest(program, *words, options=options)[column] for _ in range(PERFTEST_RUNS)]
    valid = [figure for figure in figures if 0 < figure < math.inf]
    assert valid, f"{program} has reported only {figures}. Run the comparison again on idle hosts."
    return statistics.median(valid)


def run_perftest(program, *words, options):
    """Runs one side of a tool of perftest, and returns the numbers in the last row of its table. The first host is the server."""
    # Lockstep's first poller runs on the cores near the device too.
    near = Path(f"/sys/class/infiniband/{options.device}/device/local_cpulist")
    command = ["taskset", "--cpu-list", near.read_text().strip()] if near.exists() else []
    command += [program, "--ib-dev", options.device, "--port", options.port + 1, "--CPU-freq", *words]
    for variable, option in PATH_OPTIONS.items():
        if variable in os.environ:
            command += [option, os.environ[variable]]
    if options.own != options.first:
        command.append(options.first)
    deadline = time.monotonic() + MEETING_SECONDS
    while True:
        result = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=START_SECONDS, check=False)
        # The client fails at once while the server does not listen yet.
        if "Couldn't connect" not in result.stdout + result.stderr or time.monotonic() > deadline:
            break
        time.sleep(0.5)
    rows = [line.split() for line in result.stdout.splitlines() if line.split() and line.split()[0].isdigit()]
    assert result.returncode == 0 and rows, f"{program} has failed: {result.stdout}{result.stderr}"
    return [float(word) for word in rows[-1]]


def lockstep(options):
    """Returns the figures of `lockstep-perf fabric`; None on the host that does not report them."""
    words = ["--cluster", "perftest", "--name", options.own, "--key", options.key, "--device", options.device]
    words += ["--seed", f"{options.first}:{options.port}", "--listen", f"{options.own}:{options.port}"]
    words += ["--size", SMALL_BYTES, "--bulk-size", LARGE_BYTES, "--seconds", options.seconds, "--failure-timeout", 10_000]
    timeout = MEETING_SECONDS + START_SECONDS + 5 * options.seconds
    output = run(built("lockstep-perf"), "fabric", "--fabric", "verbs", "--plaintext", "--json", *words, timeout=timeout)
    return json.loads(output) if output.startswith("{") else None


def main():
    parser = option_parser("rdma", __doc__, seconds=3)
    parser.add_argument("--first", required=True, metavar="ADDRESS", help="the address of the first host, the same on both hosts")
    parser.add_argument("--own", required=True, metavar="ADDRESS", help="the address of this host")
    parser.add_argument("--device", required=True, help="the RDMA device of this host")
    parser.add_argument("--key", required=True, metavar="FILE", help="a file with the same cluster key on both hosts")
    parser.add_argument("--port", type=int, default=7400, help="the first of two free TCP ports (7400)")
    options = parser.parse_args()

    # The columns are: bytes, iterations, least, greatest and typical microseconds.
    words = ["--size", SMALL_BYTES, "--inline_size", SMALL_BYTES, "--iters", 10_000 * options.seconds]
    latency = perftest("ib_write_lat", *words, column=4, options=options)
    # The columns are: bytes, iterations, peak and average Gb/s.
    words = ["--size", LARGE_BYTES, "--tx-depth", LARGE_WRITES_IN_FLIGHT, "--duration", options.seconds + 3, "--report_gbits"]
    rate = perftest("ib_write_bw", *words, column=3, options=options)
    figures = lockstep(options)
    if figures is None:
        print("The other host prints the report.")
        return

    report = Report()
    report.add("ib_write_lat, ns", 1000 * latency)
    report.add("a push, ns", figures["latencyNanoseconds"]["p50"])
    report.add("a push to a sleeping poller, ns", figures["sleepingLatencyNanoseconds"]["p50"])
    report.add("ib_write_bw, bytes a second", rate * 1e9 / 8)
    report.add("bare blocks, bytes a second", figures["blockBytesPerSecond"])
    report.add("pushes, bytes a second", figures["bytesPerSecond"])
    report.at_most(1.5, "a push / ib_write_lat", "a push, ns", "ib_write_lat, ns")
    report.at_least(0.85, "blocks / ib_write_bw", "bare blocks, bytes a second", "ib_write_bw, bytes a second")
    report.finish(options.json)


if __name__ == "__main__":
    main()
