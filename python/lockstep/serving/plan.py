"""The settings and the shared state of the processes of `lockstep serve`."""

from __future__ import annotations

import dataclasses
import mmap
import os
import secrets
import socket
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from .. import _library
from ..pipelines import Pipeline

# The highest bound of a pool.
_WORKERS_MAX = 1024
# The inode number, the size and the time of the last change of each model file, by its path.
Files = dict[Path, tuple[int, int, int]]


def shared_numbers(count: int = 1) -> memoryview:
    """Returns zeros that a process shares with its later forks."""
    return memoryview(mmap.mmap(-1, 4 * count)).cast("I")


@dataclasses.dataclass
class Host:
    """The options of the command, which all releases share."""

    file: str
    # The names of the stages that run on this host; None for all stages.
    stages: list[str] | None
    version: str | None
    cluster: str
    # The settings of the member; None if this command is only a client.
    member: dict[str, Any] | None
    # The host name at which other hosts fetch large results.
    announced_host: str | None
    # The command keeps the port, so that connections wait while a front restarts.
    listener: socket.socket | None
    tls: ssl.SSLContext | None
    token: str | None
    timeout: float
    # The seconds that a replaced release has for its open requests.
    drain_timeout: float
    # The number of checks in a row at which the member had no quorum.
    checks_without_quorum: memoryview = dataclasses.field(default_factory=shared_numbers)
    # These numbers become 1.
    has_member: memoryview = dataclasses.field(default_factory=shared_numbers)
    is_ending: memoryview = dataclasses.field(default_factory=shared_numbers)


class Outline(NamedTuple):
    """The properties of a stage that a process needs which has not imported the user's file."""

    name: str
    shares_memory: bool | None
    # True if the stage has no worker until a request comes.
    starts_empty: bool


@dataclasses.dataclass
class Plan:
    """One release on this host."""

    host: Host
    name: str
    version: str
    release_time: int
    # Imports the user's file, unless this process or its parent has done so.
    pipeline: Callable[[], Pipeline[...]]
    files: Files
    # The stages that run on this host, by their numbers.
    stages: dict[int, Outline]
    # True if an earlier release serves until this release is ready.
    is_update: bool
    # Becomes 1 when the release serves.
    is_serving: memoryview
    launcher: int = dataclasses.field(default_factory=lambda: secrets.randbits(63) | 1)

    def __post_init__(self) -> None:
        # For each stage: the number of wanted workers, 1 while the model can be loaded, and a pipe for the IDs of workers to kill.
        count = 1 + max(self.stages, default=0)
        self.wanted = shared_numbers(count)
        self.is_loaded = shared_numbers(count)
        self.dismissals = {stage: os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC) for stage in self.stages}
        # For each stage: the IDs of the workers that the dispatcher hears from, followed by zeros.
        self.connected = {stage: shared_numbers(_WORKERS_MAX) for stage in self.stages}
        # These numbers are 1 once the dispatcher has answered, while every stage is served on some host, and when the workers are to end.
        self.has_joined = shared_numbers()
        self.is_complete = shared_numbers()
        self.is_draining = shared_numbers()

    def graph(self) -> _library.Graph:
        return self.pipeline()._graph(self.version, self.release_time)

    @property
    def unloaded(self) -> list[str]:
        """The names of the stages whose models this host has yet to load."""

        def runs_elsewhere(number: int) -> bool:
            return self.stages[number].shares_memory is False and bool(self.is_complete[0]) and not self.wanted[number]

        return [outline.name for number, outline in self.stages.items() if not (self.is_loaded[number] or runs_elsewhere(number))]
