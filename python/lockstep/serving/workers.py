"""The fork server of a stage, and its workers."""

from __future__ import annotations

import functools
import gc
import itertools
import os
import select
import signal
import time
from array import array

from .. import _forking as forking
from .._library import library, text
from .._operations import finish, run
from ..processes import connect
from . import sources
from .batches import Worker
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
    if plan.host.listener:
        plan.host.listener.close()
    if outline.shares_memory is not False:
        known = forking.descriptors()
        _load(plan, number)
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
        sources.check_files(plan.files)
        for process, code in list(forking.ended(workers)):
            workers.remove(process)
            forking.say(f'A worker of the stage "{outline.name}" (process {process}) {forking.describe(code)}.')
            if not plan.is_loaded[number] and (code == _CANNOT_LOAD or not plan.is_serving[0]):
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
    # A connected worker ends by itself when it has finished its batches.
    while plan.is_draining[0] and absences.keys() & workers:
        time.sleep(0.02)
        workers = [process for process in workers if not list(forking.ended([process]))]
    for process in workers:
        forking.end(process)
    return 0


def _load(plan: Plan, number: int) -> None:
    sources.check_files(plan.files)
    _ = plan.pipeline().stages[number]._instance
    sources.check_files(plan.files)


def _work(plan: Plan, number: int, *, is_alone: bool) -> int:
    """Runs batches. After SIGTERM it finishes its batch, and stays if the command is answering its last requests."""
    stops: list[float] = []
    signal.signal(signal.SIGTERM, lambda *_: stops.append(time.monotonic() + 0.2))
    forking.separate_from_parent()
    try:
        if plan.stages[number].shares_memory is False:
            _load(plan, number)
        client = connect(plan.host.cluster)
        host = plan.host.announced_host and text(plan.host.announced_host, "--announce")
        worker = library().lockstep_worker(client._handle, plan.graph(), number, plan.launcher, host)
        descriptor = run(finish(worker)).number
    except Exception as error:
        forking.report(error)
        plan.is_loaded[number] &= not is_alone
        return _CANNOT_LOAD
    plan.is_loaded[number] = 1
    pipeline = plan.pipeline()

    def is_leaving() -> bool:
        return bool(plan.is_draining[0] or (stops and not plan.host.is_ending[0] and time.monotonic() > stops[0]))

    is_last = number == len(pipeline.stages) - 1
    input_count = len(pipeline._inputs[number])
    Worker(pipeline.stages[number], input_count, worker, descriptor, plan.version, plan.files, is_last=is_last).run(is_leaving)
    return 0
