"""Runs `lockstep-perf`, and builds and runs the programs in Benchmarks/clients."""

import contextlib
import json
import resource
import tempfile
import time
from pathlib import Path

from harness.processes import Processes, print_log_ends, run
from harness.programs import ROOT, built

BENCHMARKS = ROOT / "Benchmarks"
CLIENTS = BENCHMARKS / "clients"
BUILT_CLIENTS = ROOT / ".build-tools/benchmark-clients"
# The time for a program to start and to warm up, beyond the time that it measures. A program that takes longer hangs.
START_SECONDS = 300


def perf_result(line, *words, seconds):
    """Runs `lockstep-perf` with these arguments, and returns its JSON. `seconds` is the time that it measures in all."""
    return json.loads(run(built("lockstep-perf"), *line.split(), *words, "--json", timeout=START_SECONDS + seconds))


def perf_figures(line, *words, seconds):
    """Returns the named figures of a measurement that reports such a list."""
    return perf_result(line, *words, seconds=seconds)["figures"]


def build_c(*sources, libraries=(), compiler="cc"):
    """Builds a program from C files in Benchmarks/clients, and returns its path."""
    BUILT_CLIENTS.mkdir(parents=True, exist_ok=True)
    program = BUILT_CLIENTS / Path(sources[0]).stem
    files = [CLIENTS / source for source in sources]
    run(f"{compiler} -std=gnu11 -O3 -Wall -Wextra -pthread -o", program, *files, *(f"-l{name}" for name in libraries))
    return program


def build_go(source):
    """Builds a program from a Go file in Benchmarks/clients against Debian's Go libraries, and returns its path."""
    program = BUILT_CLIENTS / Path(source).stem
    run("go build -o", program, CLIENTS / source, settings={"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}, timeout=START_SECONDS)
    return program


def client_figures(program, *words, seconds):
    """Runs a client, and returns the JSON of its last line.

    The result also has `processorPercent`, the share of one core that the client used. Near 100, the client limits its servers.
    """
    start = time.monotonic()
    used_before = _children_processor_seconds()
    output = run(program, *words, timeout=START_SECONDS + seconds)
    share = (_children_processor_seconds() - used_before) / (time.monotonic() - start)
    return json.loads(output.splitlines()[-1]) | {"processorPercent": 100 * share}


def _children_processor_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


@contextlib.contextmanager
def workplace(parent=None):
    """Yields a new folder and a `Processes`, for a `with` block. A failure prints the ends of the folder's files `*.log`."""
    with tempfile.TemporaryDirectory(prefix="lockstep-benchmark-", dir=parent) as name, Processes() as processes:
        try:
            yield Path(name), processes
        except Exception:
            print_log_ends(Path(name))
            raise
