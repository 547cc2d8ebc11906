"""One version of the user's code on this host, with its front and its fork servers."""

from __future__ import annotations

import asyncio
import functools
import importlib
import importlib.util
import os
import pickle
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from .. import _forking as forking
from .._forking import Failure
from .._library import library
from ..pipelines import Pipeline
from . import sources
from .front import serve_front
from .plan import Files, Host, Outline, Plan, shared_numbers
from .workers import CANNOT_SHARE, serve_forks


class Survey(NamedTuple):
    """The facts from the first import of a release. Its later processes take the code from here, and not from the disk."""

    name: str
    outlines: list[Outline]
    code: sources.Sources
    files: Files
    version: str
    # The number of reloads in a row that have found this version, and perhaps other models.
    repeats: int
    is_fit_for_forks: bool


class Release:
    """The command's record of a release. `start` forks the process that runs it."""

    def __init__(self, host: Host, predecessor: Release | None) -> None:
        self.process = 0
        self.is_serving = shared_numbers()
        self._host = host
        self._earlier = predecessor.survey if predecessor else None
        self._time = time.time_ns()
        file, _, self._variable = host.file.partition(":")
        self._path = Path(file).resolve()
        self._survey_file = forking.shared_file("survey")
        self.start()

    def start(self) -> None:
        self.process = forking.start("lockstep-release", self._run)

    def close(self) -> None:
        os.close(self._survey_file)

    @property
    def survey(self) -> Survey | None:
        data = os.pread(self._survey_file, os.fstat(self._survey_file).st_size, 0)
        return pickle.loads(data) if data else None

    def _run(self) -> int:
        os.register_at_fork(after_in_child=forking.restore_signals)
        importlib.invalidate_caches()
        pipeline = functools.cache(functools.partial(_import, self._path, self._variable))
        survey = self.survey
        snapshot = sources.Snapshot(self._path.parent, survey.code if survey else {}, self._time)
        try:
            if not survey:
                survey = self._take_survey(pipeline, snapshot)
                os.pwrite(self._survey_file, pickle.dumps(survey), 0)
                if not survey.is_fit_for_forks:
                    return CANNOT_SHARE
            elif survey.is_fit_for_forks:
                pipeline()
            return _supervise(self._plan(survey, pipeline))
        except Failure as failure:
            forking.say(f"Error: {failure}")
            return os.EX_CONFIG

    def _take_survey(self, load: Callable[[], Pipeline[...]], snapshot: sources.Snapshot) -> Survey:
        host = self._host
        known = forking.descriptors()
        pipeline = load()
        if library.cache_info().currsize:
            raise Failure(f'"{host.file}" connects to a cluster when it is imported. Move that code below `if __name__ == "__main__":`.')
        if obstacle := forking.obstacle(known):
            forking.say(f'Importing "{host.file}" {obstacle}, so each worker imports the file and loads its own model.')
        outlines = [
            Outline(stage.name, bool(stage.shares_memory) if obstacle else stage.shares_memory, stage.workers[0] + stage.standby == 0)
            for stage in pipeline.stages
        ]
        snapshot.complete(pipeline, self._path)
        files = sources.survey_files(pipeline.files)
        version = sources.version(snapshot.code, files) if host.version is None else host.version
        repeats = self._earlier.repeats + 1 if self._earlier and self._earlier.version == version else 0
        if repeats and host.stages is not None:
            raise Failure(
                f'The version still is "{version}", and other hosts run stages of it. Change the code, or the pipeline\'s `files`.'
            )
        return Survey(pipeline.name, outlines, snapshot.code, files, version, repeats, is_fit_for_forks=not obstacle)

    def _plan(self, survey: Survey, pipeline: Callable[[], Pipeline[...]]) -> Plan:
        names = [outline.name for outline in survey.outlines]
        chosen = names if self._host.stages is None else self._host.stages
        if unknown := set(chosen) - set(names):
            raise Failure(f"--stages names {sorted(unknown)}, and the stages of the pipeline are {names}.")
        return Plan(
            self._host,
            survey.name,
            version=f"{survey.version}+{survey.repeats}" if survey.repeats else survey.version,
            release_time=self._time,
            pipeline=pipeline,
            files=survey.files,
            stages={number: outline for number, outline in enumerate(survey.outlines) if outline.name in chosen},
            is_update=self._earlier is not None,
            is_serving=self.is_serving,
        )


def _import(path: Path, name: str) -> Pipeline[...]:
    """Imports a file under its own name, so that its classes can be pickled."""
    sys.path.insert(0, str(path.parent))
    found_at = None if path.stem in sys.modules or "." in path.stem else getattr(importlib.util.find_spec(path.stem), "origin", None)
    if found_at != str(path):
        if path.suffix != ".py" or not path.is_file():
            raise Failure(f'"{path}" is not a Python file. Name the file that has the pipeline.')
        raise Failure(f'Python has another module with the name "{path.stem}". Rename "{path}".')
    module = importlib.import_module(path.stem)
    found = {key: value for key, value in vars(module).items() if isinstance(value, Pipeline)}
    if name not in found and (name or len(found) != 1):
        advice = f"Choose one, as in {path.name}:{next(iter(found))}." if found else "Define one with `@lockstep.pipeline`."
        raise Failure(f'"{path}" has the pipelines {list(found)}. {advice}')
    return found[name] if name else next(iter(found.values()))


def _greeting(plan: Plan) -> str:
    host = plan.host
    if plan.is_update:
        return f'The version "{plan.version}" of the pipeline "{plan.name}" is ready, and replaces the former version on this host.'
    text = f'The pipeline "{plan.name}" runs in the cluster "{host.cluster}" (process {os.getppid()}). Its version is "{plan.version}".'
    if host.listener:
        name, port = host.listener.getsockname()[:2]
        text += f" Send requests to {'https' if host.tls else 'http'}://{f'[{name}]' if ':' in name else name}:{port}/."
    return text + (f" The live page is at http://{host.member['monitoring']}/." if host.member else "")


def _supervise(plan: Plan) -> int:
    """Keeps the front and the fork servers running until SIGUSR1, and then lets them finish their requests."""
    stages = plan.stages
    signals: list[int] = []
    # The stage of each process, and the time at which each missing process starts. None stands for the front.
    children: dict[int, int | None] = {}
    starts: dict[int | None, float] = dict.fromkeys([None, *stages], 0)
    signal.signal(signal.SIGUSR1, lambda number, _: signals.append(number))

    def start(stage: int | None) -> int:
        if stage is None:
            return forking.start("lockstep-front", lambda: asyncio.run(serve_front(plan)))
        return forking.start(f"s:{stages[stage].name}", functools.partial(serve_forks, plan, stage))

    while not signals:
        for stage in [stage for stage, due in starts.items() if due <= time.monotonic()]:
            children[start(stage)] = stage
            del starts[stage]
        for process, code in list(forking.ended(list(children))):
            stage = children.pop(process)
            title = "The front process" if stage is None else f'The fork server of the stage "{stages[stage].name}"'
            if stage is not None:
                plan.is_loaded[stage] = 0
            if stage is not None and code == CANNOT_SHARE and stages[stage].shares_memory is None:
                stages[stage] = stages[stage]._replace(shares_memory=False)
                starts[stage] = 0
            elif plan.is_serving[0]:
                forking.say(f"{title} {forking.describe(code)}, and starts again.")
                starts[stage] = time.monotonic() + (code > 0)
            else:
                forking.say(f"{title} {forking.describe(code)} while it started.")
                forking.stop(list(children), seconds=2)
                return 1
        is_ready = plan.has_joined[0] and not plan.unloaded and (plan.is_complete[0] or not plan.is_update)
        if is_ready and not plan.is_serving[0]:
            plan.is_serving[0] = 1
            forking.say(_greeting(plan), sys.stdout)
        time.sleep(0.05)
    # The workers stay until the front has answered its requests.
    forking.stop([process for process, stage in children.items() if stage is None], plan.host.drain_timeout + 10)
    plan.is_draining[0] = 1
    forking.stop([process for process, stage in children.items() if stage is not None], plan.host.drain_timeout)
    return 0
