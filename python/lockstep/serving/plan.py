"""The settings and the shared state of the processes of `lockstep serve`."""

from __future__ import annotations

import dataclasses
import mmap
import os
import secrets
import socket
import ssl
from typing import Any

from ..pipelines import Pipeline


@dataclasses.dataclass
class Plan:
    pipeline: Pipeline[...]
    # The numbers of the stages that run on this host.
    stages: list[int]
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

    def __post_init__(self) -> None:
        # For each stage: the number of wanted workers, 1 if the model has been loaded, and a pipe for the IDs of workers to kill.
        count = len(self.pipeline.stages)
        words = memoryview(mmap.mmap(-1, 8 * count + 4)).cast("I")
        self.wanted, self.is_loaded, self._front_is_ready = words[:count], words[count:-1], words[-1:]
        self.dismissals = {stage: os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC) for stage in self.stages}

    def note_front_is_ready(self) -> None:
        self._front_is_ready[0] = 1

    @property
    def is_ready(self) -> bool:
        """True once the front has joined the cluster, and all models have been loaded."""
        return bool(self._front_is_ready[0]) and all(self.is_loaded[stage] for stage in self.stages)
