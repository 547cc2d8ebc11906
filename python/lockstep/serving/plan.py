"""The settings and the shared state of the processes of `lockstep serve`."""

from __future__ import annotations

import dataclasses
import mmap
import os
import secrets
import socket
import ssl
from collections.abc import Callable
from typing import Any, NamedTuple

from ..pipelines import Pipeline

# The highest bound of a pool.
_WORKERS_MAX = 1024


class Outline(NamedTuple):
    """The properties of a stage that a process needs which has not imported the user's file."""

    name: str
    shares_memory: bool | None
    # True if the stage has no worker until a request comes.
    starts_empty: bool


@dataclasses.dataclass
class Plan:
    name: str
    # The identity of the stages' code.
    version: str
    # Imports the user's file, unless this process or its parent has done so.
    pipeline: Callable[[], Pipeline[...]]
    # The stages that run on this host, by their numbers.
    stages: dict[int, Outline]
    cluster: str
    # The settings of the member; None if this command is only a client.
    member: dict[str, Any] | None
    # The host name at which other hosts fetch large results.
    announced_host: str | None
    # The command keeps the port, so that connections wait while the front restarts.
    listener: socket.socket | None
    tls: ssl.SSLContext | None
    token: str | None
    timeout: float
    launcher: int = dataclasses.field(default_factory=lambda: secrets.randbits(63) | 1)
    # The number of checks in a row at which the member had no quorum. Only the front counts and reads it.
    checks_without_quorum: int = 0

    def __post_init__(self) -> None:
        def shared_numbers(count: int) -> memoryview:
            return memoryview(mmap.mmap(-1, 4 * count)).cast("I")

        # For each stage: the number of wanted workers, 1 while the model can be loaded, and a pipe for the IDs of workers to kill.
        count = 1 + max(self.stages, default=0)
        self.wanted, self.is_loaded = shared_numbers(count), shared_numbers(count)
        self.dismissals = {stage: os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC) for stage in self.stages}
        # For each stage: the IDs of the workers that the dispatcher hears from, followed by zeros.
        self.connected = {stage: shared_numbers(_WORKERS_MAX) for stage in self.stages}
        # One number each, which becomes 1.
        self.has_joined, self.is_ending = shared_numbers(1), shared_numbers(1)

    @property
    def unloaded(self) -> list[str]:
        """The names of the stages whose models are not loaded."""
        return [outline.name for number, outline in self.stages.items() if not self.is_loaded[number]]
