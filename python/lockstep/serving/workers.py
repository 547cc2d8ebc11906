"""The fork server of a stage, and its workers."""

from __future__ import annotations

import contextlib
import functools
import gc
import itertools
import os
import select
import signal
import time
import traceback
from array import array
from typing import Any

from .._library import library, text
from .._operations import SLICE_SECONDS, finish, run
from .._values import Endpoint, Pieces, decode
from ..pipelines import Stage
from ..processes import connect
from . import forking
from .plan import Plan

# The exit code of a fork server whose model cannot be shared.
CANNOT_SHARE = 3
# The exit code of a worker that has not begun to work.
_CANNOT_LOAD = 78
# The looks of a fork server, of which it takes 20 a second, after which a worker that the dispatcher no longer hears from is killed.
_ABSENT_LOOKS_MAX = 200


def serve_forks(plan: Plan, number: int) -> int:
    """Keeps as many workers as the dispatcher wants, until SIGUSR1."""
    outline, (dismissals, _) = plan.stages[number], plan.dismissals[number]
    if plan.listener:
        plan.listener.close()
    if outline.shares_memory is not False:
        known = forking.descriptors()
        _ = plan.pipeline().stages[number].loaded
        if outline.shares_memory is None and (obstacle := forking.obstacle(known)):
            forking.say(f'Loading the stage "{outline.name}" {obstacle}, so each worker loads its own copy.')
            return CANNOT_SHARE
        # A collection in a worker would write to every object, and so copy its page.
        gc.freeze()
    plan.is_loaded[number] = outline.shares_memory is not False or outline.starts_empty
    workers: list[int] = []
    absences: dict[int, int] = {}
    pause_end, signals = 0.0, []
    signal.signal(signal.SIGUSR1, lambda *_: signals.append(1))
    while not signals:
        for process, code in list(forking.ended(workers)):
            workers.remove(process)
            forking.say(f'A worker of the stage "{outline.name}" (process {process}) {forking.describe(code)}.')
            if code == _CANNOT_LOAD and not plan.is_loaded[number]:
                return 1
            # A worker that cannot start must not be started in a tight loop.
            pause_end = time.monotonic() + (code == _CANNOT_LOAD)
        while len(workers) < plan.wanted[number] and time.monotonic() >= pause_end:
            workers.append(forking.start(f"w:{outline.name}", functools.partial(_work, plan, number, is_alone=not workers)))
        unwanted = set(array("i", os.read(dismissals, 4096))) if select.select([dismissals], [], [], 0.05)[0] else set()
        # A worker that has never been connected is still loading its model.
        connected = set(itertools.takewhile(bool, plan.connected[number]))
        absences = {process: absences[process] + 1 for process in workers if process in absences} | dict.fromkeys(connected, 0)
        for process in list(workers):
            if is_silent := absences.get(process, 0) > _ABSENT_LOOKS_MAX:
                forking.say(f'A worker of the stage "{outline.name}" (process {process}) does not answer, and is replaced.')
            if is_silent or process in unwanted:
                forking.end(process)
                workers.remove(process)
    for process in workers:
        forking.end(process)
    return 0


def _work(plan: Plan, number: int, *, is_alone: bool) -> int:
    """Runs batches. After SIGTERM it finishes its batch, and stays if the command is answering its last requests."""
    stops: list[float] = []
    signal.signal(signal.SIGTERM, lambda *_: stops.append(time.monotonic() + 0.2))
    forking.separate_from_parent()
    try:
        pipeline = plan.pipeline()
        stage = pipeline.stages[number]
        _ = stage.loaded
        client = connect(plan.cluster)
        host = plan.announced_host and text(plan.announced_host, "--announce")
        worker = library().lockstep_worker(client._handle, pipeline._graph(plan.version), number, plan.launcher, host)
        run(finish(worker))
    except Exception as error:
        forking.report(error)
        plan.is_loaded[number] &= not is_alone
        return _CANNOT_LOAD
    plan.is_loaded[number] = 1
    endpoint, input_count = Endpoint(worker, 20 * SLICE_SECONDS), len(pipeline._inputs[number])
    while not stops or plan.is_ending[0] or time.monotonic() < stops[0]:
        _run_batch(stage, input_count, endpoint)
    return 0


def _run_batch(stage: Stage, input_count: int, worker: Endpoint) -> None:
    if not (items := worker.collect()):
        return
    try:
        values: list[Any] = [decode(content) for _, content in items]  # type: ignore[arg-type]
        inputs = [values] if input_count == 1 else [values[first::input_count] for first in range(input_count)]
        results = stage._results(*inputs)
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
        if len(items) == input_count and isinstance(error, TypeError | ValueError | LookupError | AttributeError):
            # Such an error comes from the request, so it must not get the worker replaced.
            pieces = Pieces()
            pieces.add_failure(_describe(error))
            worker.reply(pieces)
        else:
            library().lockstep_fail(worker.handle, _describe(error))
    else:
        worker.reply(pieces)


def _describe(error: Exception) -> bytes:
    """Returns one paragraph for the error, and the traceback as a second."""
    sentence = type(error).__name__
    # If the `__str__` of the exception raises, its type and its traceback must do.
    with contextlib.suppress(Exception):
        sentence = " ".join(f"{sentence}: {error}"[:2000].split())
    trace = "".join(traceback.format_exception(error))[-5000:].rstrip()
    return f"{sentence}\n\nIn process {os.getpid()}:\n{trace}".replace("\0", " ").encode(errors="replace")
