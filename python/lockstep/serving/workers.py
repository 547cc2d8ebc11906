"""The fork server of a stage, and its workers."""

from __future__ import annotations

import contextlib
import gc
import os
import select
import signal
import sys
import time
import traceback
from array import array
from typing import Any

from .._library import Handle, library, text
from .._operations import SLICE_SECONDS, finish, run
from .._values import Pieces, collect, decode
from ..pipelines import Stage
from ..processes import connect
from . import forking
from .plan import Plan

# The exit code of a fork server whose model cannot be shared.
HAS_THREADS = 3


def serve_forks(plan: Plan, number: int, shares_memory: bool | None) -> int:
    """Keeps as many workers as the dispatcher wants."""
    stage, (dismissals, _) = plan.pipeline.stages[number], plan.dismissals[number]
    if plan.listener:
        plan.listener.close()
    if shares_memory is not False:
        _ = stage.loaded
        if shares_memory is None and forking.has_native_threads():
            return HAS_THREADS
        # A collection in a worker would write to every object, and so copy its page.
        gc.freeze()
    plan.is_loaded[number] |= shares_memory is not False or stage.workers[0] + stage.standby == 0
    workers: list[int] = []
    pause_end = 0.0
    while True:
        for process, code in list(forking.ended(workers)):
            workers.remove(process)
            forking.say(f'A worker of the stage "{stage.name}" (process {process}) {forking.describe(code)}.')
            if not plan.is_loaded[number] and code > 0:
                return 1
            # A worker that cannot start must not be started in a tight loop.
            pause_end = time.monotonic() + (code == 1)
        while len(workers) < plan.wanted[number] and time.monotonic() >= pause_end:
            workers.append(forking.start(f"w:{stage.name}", lambda: _work(plan, number)))
        if select.select([dismissals], [], [], 0.05)[0]:
            for process in set(array("i", os.read(dismissals, 4096))).intersection(workers):
                os.kill(process, signal.SIGKILL)
                os.waitpid(process, 0)
                workers.remove(process)


def _work(plan: Plan, number: int) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    # All forks would otherwise draw the same numbers. Python's own generator sees to that by itself.
    for name in ("numpy.random", "torch"):
        if module := sys.modules.get(name):
            module.seed()
    stage = plan.pipeline.stages[number]
    _ = stage.loaded
    plan.is_loaded[number] = 1
    client = connect(plan.cluster)
    host = plan.announced_host and text(plan.announced_host, "--announce")
    worker = library().lockstep_worker(client._handle, plan.pipeline._graph(), number, plan.launcher, host)
    run(finish(worker))
    while True:
        _run_batch(stage, len(plan.pipeline._inputs[number]), worker)


def _run_batch(stage: Stage, input_count: int, worker: Handle) -> None:
    if not (items := collect(worker, 20 * SLICE_SECONDS)):
        return
    try:
        values: list[Any] = [decode(content) for _, content in items]  # type: ignore[arg-type]
        results = stage.loaded(*(values[first::input_count] for first in range(input_count)))
        if isinstance(results, str | bytes | dict | set) or not hasattr(results, "__iter__"):
            raise TypeError(f"It has returned a {type(results).__name__}. Return a list with one result for each request.")
        pieces = Pieces()
        for result in results:
            if isinstance(result, Exception):
                pieces.add_failure(_describe(result))
                continue
            try:
                pieces.add(result)
            except Exception as error:
                pieces.add_failure(_describe(error))
    except Exception as error:
        library().lockstep_fail(worker, _describe(error))
    else:
        library().lockstep_reply(worker, *pieces.array())


def _describe(error: Exception) -> bytes:
    """Returns one paragraph for the error, and the traceback as a second."""
    sentence = type(error).__name__
    with contextlib.suppress(Exception):
        sentence = " ".join(f"{sentence}: {error}"[:2000].split())
    trace = "".join(traceback.format_exception(error))[-5000:].rstrip()
    return f"{sentence}\n\nIn process {os.getpid()}:\n{trace}".replace("\0", " ").encode(errors="replace")
