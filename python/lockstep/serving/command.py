"""The options of `lockstep serve`, and its first process."""

from __future__ import annotations

import argparse
import asyncio
import functools
import importlib
import importlib.util
import ipaddress
import json
import os
import re
import resource
import signal
import socket
import ssl
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from .._library import library
from ..pipelines import Pipeline
from ..processes import _given_settings
from . import forking, sources
from .front import serve_front
from .plan import Outline, Plan
from .workers import CANNOT_SHARE, serve_forks


class _Failure(Exception):
    """A mistake that the user must fix."""


def _seconds(text: str) -> float:
    """Reads a duration, in the form that the settings and the other commands have."""
    if not (found := re.fullmatch(r"(\d+) *(ms|s|m|h)", text)):
        raise argparse.ArgumentTypeError("It must be a whole number with `ms`, `s`, `m` or `h`.")
    return int(found[1]) * {"ms": 0.001, "s": 1, "m": 60, "h": 3600}[found[2]]


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        "lockstep serve",
        description="Run a pipeline of Python functions, and offer it over HTTP.",
        epilog="The command is a cluster of one member, unless the settings LOCKSTEP_CLUSTER, LOCKSTEP_NAME, LOCKSTEP_EXPECTING and so "
        "on make it join others. The token is the first line of --token-file, or the value of LOCKSTEP_SERVE_TOKEN.",
    )
    add = parser.add_argument
    add("file", help="the Python file; add :NAME if it has several pipelines")
    add("--port", type=int, default=8000, help="the port for HTTP (default: 8000)")
    add("--bind", default="127.0.0.1", metavar="HOST", help="the address for HTTP; beyond loopback, a token is required")
    add("--no-http", action="store_true", help="run workers, and open no port for HTTP")
    add("--token-file", type=Path, metavar="PATH", help="the file with the token that HTTP requests must have")
    add("--tls-certificate", metavar="PATH", help="the PEM file with the certificate chain for HTTPS")
    add("--tls-key", metavar="PATH", help="the PEM file with the private key for HTTPS")
    add("--timeout", type=_seconds, default=30, metavar="DURATION", help="the time limit of an HTTP request (default: 30s)")
    add("--monitoring", metavar="HOST:PORT", help="the address of the live page and the metrics (default: loopback, the port after --port)")
    add("--client", action="store_true", help="be no member, and add workers to the running cluster LOCKSTEP_CLUSTER")
    add("--stages", metavar="NAMES", help="the stages that run on this host, separated by commas (default: all)")
    add("--announce", metavar="HOST", help="a name of this host, at which workers of other hosts fetch large results directly")
    add("--pipeline-version", metavar="NAME", help="the version, which must be the same on all hosts (default: a hash of the code)")
    add("--outline", type=int, help=argparse.SUPPRESS)
    return parser


@functools.cache
def _import(target: str) -> Pipeline[...]:
    """Imports a file under its own name, so that its classes can be pickled."""
    file, _, name = target.partition(":")
    path = Path(file).resolve()
    if path.suffix != ".py" or not path.is_file():
        raise _Failure(f'"{file}" is not a Python file. Name the file that has the pipeline.')
    sys.path.insert(0, str(path.parent))
    if path.stem in sys.modules or Path(getattr(importlib.util.find_spec(path.stem), "origin", None) or "") != path:
        raise _Failure(f'Python has another module with the name "{path.stem}". Rename "{file}".')
    module = importlib.import_module(path.stem)
    found = {key: value for key, value in vars(module).items() if isinstance(value, Pipeline)}
    if name not in found and (name or len(found) != 1):
        advice = f"Choose one, as in {file}:{next(iter(found))}." if found else "Define one with `@lockstep.pipeline`."
        raise _Failure(f'"{file}" has the pipelines {list(found)}. {advice}')
    return found[name] if name else next(iter(found.values()))


def _outline(options: argparse.Namespace) -> tuple[str, list[Outline], sources.Sources]:
    """Returns the name, the stages and the sources of the pipeline.

    If the import makes this process unfit for forks, it starts again without one. `--outline` is then a descriptor with the result.
    """
    if options.outline is not None:
        with open(options.outline) as file:
            name, outlines, code = json.load(file)
        return name, [Outline(title, shares_memory or False, starts_empty) for title, shares_memory, starts_empty in outlines], code
    known, pipeline = forking.descriptors(), _import(options.file)
    if library.cache_info().currsize:
        raise _Failure(f'"{options.file}" connects to a cluster when it is imported. Move that code below `if __name__ == "__main__":`.')
    outlines = [Outline(stage.name, stage.shares_memory, stage.workers[0] + stage.standby == 0) for stage in pipeline.stages]
    code = sources.find(pipeline, Path(options.file.partition(":")[0]).resolve())
    if obstacle := forking.obstacle(known):
        forking.say(f'Importing "{options.file}" {obstacle}, so each worker imports the file and loads its own model.')
        sys.stdout.flush()
        with tempfile.TemporaryFile("w") as file:
            os.set_inheritable(file.fileno(), True)
            json.dump([pipeline.name, outlines, code], file)
            file.seek(0)
            os.execv(sys.executable, [*sys.orig_argv, "--outline", str(file.fileno())])
    return pipeline.name, outlines, code


def _listen(options: argparse.Namespace, token: str | None) -> socket.socket:
    for package in ("aiohttp", "pydantic"):
        if not importlib.util.find_spec(package):
            raise _Failure(f"HTTP needs the package {package}. Run `pip install aiohttp pydantic`, or pass --no-http.")
    try:
        family, *_, address = socket.getaddrinfo(options.bind, options.port, type=socket.SOCK_STREAM)[0]
        if not token and not ipaddress.ip_address(address[0]).is_loopback:
            raise _Failure(f"Other hosts can reach {options.bind}, so the pipeline needs a token. Pass --token-file.")
        return socket.create_server(address[:2], family=family, backlog=4096)
    except (OSError, OverflowError) as error:
        raise _Failure(f"Cannot listen at {options.bind}:{options.port}: {error}. Choose another --port or --bind.") from None


def _tls(options: argparse.Namespace) -> ssl.SSLContext | None:
    if not options.tls_certificate and not options.tls_key:
        return None
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        context.load_cert_chain(options.tls_certificate or "", options.tls_key or "")
    except OSError as error:
        raise _Failure(f"--tls-certificate and --tls-key must be PEM files with a certificate and its key: {error}.") from None
    return context


def _refuse_options_without_effect(options: argparse.Namespace) -> None:
    if options.client and options.monitoring:
        raise _Failure("--monitoring has no effect with --client, because only a member has a live page. Leave one of them out.")
    for name in ("bind", "token_file", "tls_certificate", "tls_key", "timeout"):
        if options.no_http and getattr(options, name) != _parser().get_default(name):
            raise _Failure(f"--{name.replace('_', '-')} has no effect with --no-http. Leave one of them out.")


def _plan(options: argparse.Namespace) -> Plan:
    _refuse_options_without_effect(options)
    if not 0 < options.timeout <= 86400 or not 0 < options.port < 65535:
        raise _Failure("--timeout must be positive and at most a day, and --port must be from 1 to 65534.")
    settings = _given_settings()
    if options.client and "LOCKSTEP_CLUSTER" not in settings:
        raise _Failure("--client needs the name of a running cluster. Set LOCKSTEP_CLUSTER.")
    try:
        token = options.token_file.read_text().partition("\n")[0] if options.token_file else os.environ.get("LOCKSTEP_SERVE_TOKEN")
    except (OSError, ValueError) as error:
        raise _Failure(f"The token cannot be read: {error}.") from None
    if token is not None and not (token := token.strip()):
        raise _Failure("The token is empty. Choose a long one.")
    listener, tls = None if options.no_http else _listen(options, token), _tls(options)
    title, outlines, code = _outline(options)
    version = sources.version(code) if options.pipeline_version is None else options.pipeline_version
    sys.meta_path.insert(0, sources.Guard(code))
    names = [outline.name for outline in outlines]
    chosen = names if options.stages is None else [name for name in options.stages.split(",") if name]
    if unknown := set(chosen) - set(names):
        raise _Failure(f"--stages names {sorted(unknown)}, and the stages of the pipeline are {names}.")
    member: dict[str, Any] = {"monitoring": options.monitoring or settings.get("LOCKSTEP_MONITORING", f"127.0.0.1:{options.port + 1}")}
    # A member that is given a name is meant to join others, and must not found a cluster of its own by mistake.
    if not {"LOCKSTEP_NAME", "LOCKSTEP_SEEDS"} & set(settings):
        if not options.client and settings.get("LOCKSTEP_EXPECTING", "1") != "1":
            raise _Failure(f"LOCKSTEP_EXPECTING is {settings['LOCKSTEP_EXPECTING']}, so each member needs a name. Set LOCKSTEP_NAME.")
        member |= {"name": "serve", "expecting": 1}
    stages = {number: outline for number, outline in enumerate(outlines) if outline.name in chosen}
    cluster = settings.get("LOCKSTEP_CLUSTER", f"serve-{options.port}")
    pipeline = functools.partial(_import, options.file)
    return Plan(
        title,
        version,
        pipeline,
        stages,
        cluster,
        None if options.client else member,
        options.announce,
        listener,
        tls,
        token,
        options.timeout,
    )


def _greeting(plan: Plan) -> str:
    text = f'The pipeline "{plan.name}" runs in the cluster "{plan.cluster}" (process {os.getpid()}). Its version is "{plan.version}".'
    if plan.listener:
        host, port = plan.listener.getsockname()[:2]
        text += f" Send requests to {'https' if plan.tls else 'http'}://{f'[{host}]' if ':' in host else host}:{port}/."
    return text + (f" The live page is at http://{plan.member['monitoring']}/." if plan.member else "")


def _supervise(plan: Plan, children: dict[int, int | None]) -> int:
    """Keeps the front and the fork servers running. `children` has the stage of each process, or None for the front."""
    stages, signals, was_ready = plan.stages, [], False
    starts: dict[int | None, float] = dict.fromkeys([None, *plan.stages], 0)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda number, _: signals.append(number))

    def body(stage: int | None) -> Callable[[], int | None]:
        if stage is None:
            return lambda: asyncio.run(serve_front(plan))
        return functools.partial(serve_forks, plan, stage)

    while not signals:
        for stage in [stage for stage, start in starts.items() if start <= time.monotonic()]:
            children[forking.start("lockstep-front" if stage is None else f"s:{stages[stage].name}", body(stage))] = stage
            del starts[stage]
        for process, code in list(forking.ended(list(children))):
            stage = children.pop(process)
            title = "The front process" if stage is None else f'The fork server of the stage "{stages[stage].name}"'
            if stage is not None:
                plan.is_loaded[stage] = 0
            if stage is not None and code == CANNOT_SHARE and stages[stage].shares_memory is None:
                stages[stage], starts[stage] = stages[stage]._replace(shares_memory=False), 0
            elif was_ready:
                forking.say(f"{title} {forking.describe(code)}, and starts again.")
                starts[stage] = time.monotonic() + (code > 0)
            else:
                forking.say(f"{title} {forking.describe(code)} while it started.")
                return 1
        if not was_ready and (was_ready := bool(plan.has_joined[0]) and not plan.unloaded):
            print(_greeting(plan), flush=True)
        time.sleep(0.05)
    # The workers stay until the front has answered its requests. A second signal ends that wait.
    plan.is_ending[0] = 1
    _stop([process for process, stage in children.items() if stage is None], children, plan.timeout + 10, lambda: len(signals) > 1)
    return 0


def _stop(processes: list[int], children: dict[int, int | None], seconds: float, gives_up: Callable[[], bool] = lambda: False) -> None:
    """Asks some children to end, and waits for that."""
    for process in processes:
        os.kill(process, signal.SIGUSR1)
    deadline = time.monotonic() + seconds
    while (processes := [process for process in processes if process in children]) and time.monotonic() < deadline and not gives_up():
        for process, _ in forking.ended(processes):
            del children[process]
        time.sleep(0.02)


def serve(arguments: list[str]) -> int:
    """Runs the command, and returns its exit code."""
    options = _parser().parse_args(arguments)
    # The workers use the cores. A pool of threads in each would compete for them, and could not be forked.
    os.environ.setdefault("OMP_NUM_THREADS", "1")
    os.environ.setdefault("TOKENIZERS_PARALLELISM", "false")
    # Each large value that waits takes a descriptor.
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    children: dict[int, int | None] = {}
    try:
        return _supervise(_plan(options), children)
    except _Failure as failure:
        forking.say(f"Error: {failure}")
        return os.EX_CONFIG
    except KeyboardInterrupt:
        return 130
    finally:
        _stop([process for process, stage in children.items() if stage is not None], children, seconds=2)
        for process in children:
            forking.end(process)
