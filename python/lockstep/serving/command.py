"""The options of `lockstep serve`, and its first process."""

from __future__ import annotations

import argparse
import asyncio
import importlib.util
import ipaddress
import os
import re
import resource
import signal
import socket
import ssl
import time
from pathlib import Path
from typing import Any

from .. import _forking as forking
from .._forking import Failure
from ..processes import _given_settings
from .member import serve_member
from .plan import Host
from .release import Release
from .workers import CANNOT_SHARE


def _seconds(text: str) -> float:
    """Reads a duration, in the form that the settings and the other commands have."""
    if not (found := re.fullmatch(r"(\d+) *(ms|s|m|h)", text)):
        raise argparse.ArgumentTypeError("It must be a whole number with `ms`, `s`, `m` or `h`.")
    return int(found[1]) * {"ms": 0.001, "s": 1, "m": 60, "h": 3600}[found[2]]


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        "lockstep serve",
        description="Run a pipeline of Python functions, and offer it over HTTP. SIGHUP loads new code without an outage.",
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
    add("--pipeline-version", metavar="NAME", help="the name of the version (default: a hash of the code)")
    add(
        "--drain-timeout",
        type=_seconds,
        default=600,
        metavar="DURATION",
        help="the time for open requests after an update or a stop (default: 10m)",
    )
    return parser


def _listen(options: argparse.Namespace, token: str | None) -> socket.socket:
    for package in ("aiohttp", "pydantic"):
        if not importlib.util.find_spec(package):
            raise Failure(f"HTTP needs the package {package}. Run `pip install aiohttp pydantic`, or pass --no-http.")
    try:
        family, *_, address = socket.getaddrinfo(options.bind, options.port, type=socket.SOCK_STREAM)[0]
        if not token and not ipaddress.ip_address(address[0]).is_loopback:
            raise Failure(f"Other hosts can reach {options.bind}, so the pipeline needs a token. Pass --token-file.")
        return socket.create_server(address[:2], family=family, backlog=4096)
    except (OSError, OverflowError) as error:
        raise Failure(f"Cannot listen at {options.bind}:{options.port}: {error}. Choose another --port or --bind.") from None


def _tls(options: argparse.Namespace) -> ssl.SSLContext | None:
    if not options.tls_certificate and not options.tls_key:
        return None
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        context.load_cert_chain(options.tls_certificate or "", options.tls_key or "")
    except OSError as error:
        raise Failure(f"--tls-certificate and --tls-key must be PEM files with a certificate and its key: {error}.") from None
    return context


def _refuse_options_without_effect(options: argparse.Namespace) -> None:
    if options.client and options.monitoring:
        raise Failure("--monitoring has no effect with --client, because only a member has a live page. Leave one of them out.")
    for name in ("bind", "token_file", "tls_certificate", "tls_key", "timeout"):
        if options.no_http and getattr(options, name) != _parser().get_default(name):
            raise Failure(f"--{name.replace('_', '-')} has no effect with --no-http. Leave one of them out.")


def _host(options: argparse.Namespace) -> Host:
    _refuse_options_without_effect(options)
    if not 0 < options.timeout <= 86400 or not 0 < options.port < 65535:
        raise Failure("--timeout must be positive and at most a day, and --port must be from 1 to 65534.")
    settings = _given_settings()
    if options.client and "LOCKSTEP_CLUSTER" not in settings:
        raise Failure("--client needs the name of a running cluster. Set LOCKSTEP_CLUSTER.")
    try:
        token = options.token_file.read_text().partition("\n")[0] if options.token_file else os.environ.get("LOCKSTEP_SERVE_TOKEN")
    except (OSError, ValueError) as error:
        raise Failure(f"The token cannot be read: {error}.") from None
    if token is not None and not (token := token.strip()):
        raise Failure("The token is empty. Choose a long one.")
    member: dict[str, Any] = {"monitoring": options.monitoring or settings.get("LOCKSTEP_MONITORING", f"127.0.0.1:{options.port + 1}")}
    # A member that is given a name is meant to join others, and must not found a cluster of its own by mistake.
    if not {"LOCKSTEP_NAME", "LOCKSTEP_SEEDS"} & set(settings):
        if not options.client and settings.get("LOCKSTEP_EXPECTING", "1") != "1":
            raise Failure(f"LOCKSTEP_EXPECTING is {settings['LOCKSTEP_EXPECTING']}, so each member needs a name. Set LOCKSTEP_NAME.")
        member |= {"name": "serve", "expecting": 1}
    return Host(
        options.file,
        stages=None if options.stages is None else [name for name in options.stages.split(",") if name],
        version=options.pipeline_version,
        cluster=settings.get("LOCKSTEP_CLUSTER", f"serve-{options.port}"),
        member=None if options.client else member,
        announced_host=options.announce,
        listener=None if options.no_http else _listen(options, token),
        tls=_tls(options),
        token=token,
        timeout=options.timeout,
        drain_timeout=options.drain_timeout,
    )


class _Supervisor:
    """Keeps the member and one release running, and replaces that release when the next release serves."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._member: list[int] = []
        self._current: Release | None = None
        self._next: Release | None = None
        self._draining: list[int] = []
        self._wants_release = True
        self._stops = 0

    def _note(self, number: int, _: object) -> None:
        if number == signal.SIGHUP:
            self._wants_release = True
        else:
            self._host.is_ending[0] = 1
            self._stops += 1

    def run(self) -> int:
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, self._note)
        try:
            while not self._stops:
                if code := self._keep_member() or self._keep_releases():
                    return code
                time.sleep(0.05)
            return 0
        finally:
            self._host.is_ending[0] = 1
            releases = [each.process for each in (self._current, self._next) if each]
            # A second signal ends the wait for the open requests.
            forking.stop(releases + self._draining, self._host.drain_timeout + 10, gives_up=lambda: self._stops > 1)
            forking.stop(self._member, seconds=10, gives_up=lambda: self._stops > 1)

    def _keep_member(self) -> int | None:
        """Returns an exit code if the command cannot start."""
        for _, code in list(forking.ended(self._member)):
            self._member = []
            if not self._host.has_member[0]:
                forking.say(f"The member {forking.describe(code)} while it started.")
                return 1
            forking.say(f"The member {forking.describe(code)}, and starts again.")
            time.sleep(code > 0)
        if self._host.member and not self._member:
            self._member = [forking.start("lockstep-member", lambda: asyncio.run(serve_member(self._host)))]
        return None

    def _keep_releases(self) -> int | None:
        """Returns an exit code if the command cannot start."""
        for process, _ in list(forking.ended(self._draining)):
            self._draining.remove(process)
        if self._next and self._next.is_serving[0]:
            self._retire(self._current)
            self._current = self._next
            self._next = None
        for release in filter(None, (self._current, self._next)):
            for _, code in list(forking.ended([release.process])):
                if release is self._current:
                    forking.say(f"The release {forking.describe(code)}, and starts again.")
                    time.sleep(code > 0)
                if release is self._current or code == CANNOT_SHARE:
                    release.start()
                    continue
                release.close()
                self._next = None
                if not self._current:
                    return max(code, 1)
                forking.say("The new version cannot be loaded, so the former version stays.")
        if self._wants_release:
            self._wants_release = False
            self._retire(self._next)
            self._next = Release(self._host, self._current)
        return None

    def _retire(self, release: Release | None) -> None:
        if release:
            os.kill(release.process, signal.SIGUSR1)
            self._draining.append(release.process)
            release.close()


def serve(arguments: list[str]) -> int:
    """Runs the command, and returns its exit code."""
    options = _parser().parse_args(arguments)
    # The workers use the cores. A pool of threads in each would compete for them, and could not be forked.
    os.environ.setdefault("OMP_NUM_THREADS", "1")
    os.environ.setdefault("TOKENIZERS_PARALLELISM", "false")
    # Each large value that waits takes a descriptor.
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    try:
        return _Supervisor(_host(options)).run()
    except Failure as failure:
        forking.say(f"Error: {failure}")
        return os.EX_CONFIG
