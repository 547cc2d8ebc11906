"""This process as a client or as a member of a cluster."""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import os
import re
import weakref
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path
from typing import Any, ParamSpec, Self, TypeVar

from . import wire
from ._library import Handle, count, library, seconds, text
from ._operations import Steps, awaitable, blocking, finish, run, run_async
from .calling import AsyncRemotePipeline, RemotePipeline
from .coordination import AsyncLock, Leader, Lock
from .groups import AsyncGroup, Group
from .pipelines import Pipeline
from .teams import AsyncTeam, LossPolicy, Team

G = TypeVar("G", bound=Group[Any])
AG = TypeVar("AG", bound=AsyncGroup[Any])
P = TypeVar("P", bound="_Process")
A = ParamSpec("A")

Setting = str | float | Sequence[str] | None
"""The value of a setting. A timeout is in seconds, a list is that of `seeds`, and None leaves the setting to the environment."""


def _given_settings() -> dict[str, str]:
    """Returns the variables of the settings file, overridden by the environment. The library reports the mistakes in that file."""
    try:
        lines = Path(os.environ["LOCKSTEP_SETTINGS_FILE"]).read_text().splitlines()
    except (KeyError, OSError, ValueError):
        lines = []
    assignments = (re.fullmatch(r"""(LOCKSTEP_\w+)\s*=\s*(["']?)(.*)\2""", line.strip()) for line in lines)
    return {found[1]: found[3] for found in assignments if found} | dict(os.environ)


def _settings(settings: dict[str, Setting]) -> Any:
    lines = []
    for name, value in settings.items():
        if name.endswith("timeout") and isinstance(value, int | float):
            value = f"{round(min(seconds(value, name), 1e9) * 1000)}ms"
        if value is not None:
            lines.append(text(f"LOCKSTEP_{name.upper()}={','.join(value) if isinstance(value, list | tuple) else value}", name))
    return (ctypes.c_char_p * (len(lines) + 1))(*lines)


class _Process:
    def __init__(self, handle: Handle, first_view: int) -> None:
        self._handle, self._first_view = handle, first_view
        _open_processes.add(self)

    @classmethod
    def _open(cls: type[P], handle: Handle) -> Steps[P]:
        return cls(handle, (yield from finish(handle)).number)

    def _close(self) -> Steps[None]:
        """Leaves the cluster, which frees this process's locks. Nothing happens the second time."""
        _open_processes.discard(self)
        # Closing fails only if there is nothing to close, as in a fork.
        yield library().lockstep_close(self._handle)

    def _lock(self, name: str, timeout: float | None) -> Handle:
        return library().lockstep_lock(self._handle, text(name, "name"), seconds(timeout))  # type: ignore[no-any-return]

    def _campaign(self, office: str, candidate: str, timeout: float | None) -> Handle:
        names = text(office, "office"), text(candidate, "candidate")
        return library().lockstep_campaign(self._handle, *names, seconds(timeout))  # type: ignore[no-any-return]

    def _leader(self, office: str) -> Steps[Leader | None]:
        """Returns the present leader of an office; None if there is none."""
        operation = library().lockstep_leader(self._handle, text(office, "office"))
        result = yield from finish(operation)
        return None if (name := wire.decode(result.value)) is None else Leader(name, result.number)

    def _census(self, team: str) -> Steps[tuple[int, int]]:
        """Returns the number of a team's participants, and the number of those that wait to form or to join the team."""
        operation = library().lockstep_census(self._handle, text(team, "team"))
        participants, waiting = wire.decode((yield from finish(operation)).value)
        return participants, waiting

    def _barrier(self, name: str, parties: int, timeout: float | None) -> Steps[int]:
        operation = library().lockstep_barrier(self._handle, text(name, "name"), count(parties, "parties"), seconds(timeout))
        return int((yield from finish(operation)).number)


_open_processes: weakref.WeakSet[_Process] = weakref.WeakSet()


@atexit.register
def _close_all() -> None:
    for process in list(_open_processes):
        run(process._close())


class Process(_Process):
    """The features that clients and members share. Use the object in a `with` statement to close it at its end."""

    close = blocking(_Process._close)
    leader = blocking(_Process._leader)
    census = blocking(_Process._census)

    def lock(self, name: str, *, timeout: float | None = None) -> Lock:
        """Holds a lock during a `with` statement. Waiting threads and processes get the lock in the order in which they have asked.

        Raises:
            TimedOut: The lock was not free within `timeout` seconds. With 0, only a free lock is taken.
            HoldLost: At the end of the statement, if another process may have had the lock meanwhile.
        """
        return Lock(self._handle.value, f'the lock "{name}"', lambda: self._lock(name, timeout))

    def election(self, office: str, candidate: str, *, timeout: float | None = None) -> Lock:
        """Waits to be elected, and is the leader of an office during a `with` statement. It raises as `lock` does."""
        return Lock(self._handle.value, f'the office "{office}"', lambda: self._campaign(office, candidate, timeout))

    @contextlib.contextmanager
    def barrier(self, name: str, parties: int, *, timeout: float | None = None) -> Iterator[int]:
        """Begins a `with` statement when `parties` callers have arrived. The value is the barrier's generation, which only grows.

        Raises:
            TimedOut: The other parties have not arrived within `timeout` seconds.
            BarrierBroken: A party that waited has died or given up.
        """
        yield run(self._barrier(name, parties, timeout))

    def team(
        self, team: str, size: int, *, name: str | None = None, on_loss: LossPolicy = "continue", minimum_size: int = 1, timeout: float = 60
    ) -> Team:
        """Joins a team for collective operations.

        The first `size` participants form the team. A later participant is a newcomer, and waits until the others call `synchronize`.

        Args:
            team: The name of the team.
            size: The number of participants that form the team, from 1 to 256.
            name: This participant's name, by which the first participants are ordered. The default is the name of the process.
            on_loss: With "continue", an operation returns the survivors' result. With "fail", it raises `ParticipantLost`.
            minimum_size: With fewer contributors, an operation raises `ParticipantLost`.
            timeout: The longest wait for other participants, in seconds. Those that are later are removed from the team.
        """
        return run(Team._join(self._handle, self, team, size, name, on_loss, minimum_size, timeout))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class AsyncProcess(_Process):
    """A `Process` for asyncio."""

    close = awaitable(_Process._close)
    leader = awaitable(_Process._leader)
    census = awaitable(_Process._census)

    def lock(self, name: str, *, timeout: float | None = None) -> AsyncLock:
        """See `Process.lock`."""
        return AsyncLock(self._handle.value, f'the lock "{name}"', lambda: self._lock(name, timeout))

    def election(self, office: str, candidate: str, *, timeout: float | None = None) -> AsyncLock:
        """See `Process.election`."""
        return AsyncLock(self._handle.value, f'the office "{office}"', lambda: self._campaign(office, candidate, timeout))

    @contextlib.asynccontextmanager
    async def barrier(self, name: str, parties: int, *, timeout: float | None = None) -> AsyncIterator[int]:
        """See `Process.barrier`."""
        yield await run_async(self._barrier(name, parties, timeout))

    async def team(
        self, team: str, size: int, *, name: str | None = None, on_loss: LossPolicy = "continue", minimum_size: int = 1, timeout: float = 60
    ) -> AsyncTeam:
        """See `Process.team`."""
        return await run_async(AsyncTeam._join(self._handle, self, team, size, name, on_loss, minimum_size, timeout))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


class Client(Process):
    """A client of a cluster. When its member dies, the client goes on with another member, and every update runs once."""

    def group(self, actor: type[G], name: str | None = None) -> G:
        """Opens a session with a group.

        Args:
            actor: A class of a module that `lockstep schema --python` has written.
            name: The name of the group. The default is the group from which the class was generated.

        Raises:
            SchemaMismatch: The running actor does not fit the class.
        """
        if not (isinstance(actor, type) and issubclass(actor, Group)):
            raise TypeError(f"{actor!r} is not a generated class for blocking calls. Pass the class without the prefix `Async`.")
        return run(actor._open(self._handle, self, name))

    def pipeline(self, pipeline: Pipeline[A] | str) -> RemotePipeline[A]:
        """Returns a function that runs a request on the workers of a pipeline. Any number of threads may call it at a time.

        Args:
            pipeline: The pipeline, or its name. With the name, the arguments of a call must be positional.
        """
        return RemotePipeline(self._handle, pipeline)


class AsyncClient(AsyncProcess):
    """A `Client` for asyncio."""

    async def group(self, actor: type[AG], name: str | None = None) -> AG:
        """See `Client.group`."""
        if not (isinstance(actor, type) and issubclass(actor, AsyncGroup)):
            raise TypeError(f"{actor!r} is not a generated class for asyncio. Pass the class with the prefix `Async`.")
        return await run_async(actor._open(self._handle, self, name))

    def pipeline(self, pipeline: Pipeline[A] | str) -> AsyncRemotePipeline[A]:
        """See `Client.pipeline`. Cancelling a call withdraws its request."""
        return AsyncRemotePipeline(self._handle, pipeline)


class _Member(_Process):
    @property
    def is_founder(self) -> bool:
        """True if this member has founded the cluster, and False if it has joined a running cluster."""
        return self._first_view == 1


class Member(Process, _Member):
    """A member of a cluster that has locks, elections, barriers, teams and pipelines, and no other actors."""


class AsyncMember(AsyncProcess, _Member):
    """A `Member` for asyncio."""


def _connect(cluster: str | None, session_timeout: float, settings: dict[str, Setting]) -> Handle:
    lines = _settings({"cluster": cluster, **settings})
    return library().lockstep_client(lines, seconds(session_timeout, "session_timeout"))  # type: ignore[no-any-return]


def _join(cluster: str | None, name: str | None, expecting: int | None, settings: dict[str, Setting]) -> Handle:
    lines = _settings({"cluster": cluster, "name": name, "expecting": expecting, **settings})
    return library().lockstep_member(lines)  # type: ignore[no-any-return]


def connect(cluster: str | None = None, *, session_timeout: float = 30, **settings: Setting) -> Client:
    """Connects to a cluster as a client. Members of this host are found by the cluster's name.

    Args:
        cluster: The name of the cluster.
        session_timeout: The seconds after which the cluster frees the locks of a silent client.
        **settings: `seeds`, `security`, `key_file`, `key`, `name`, `join_timeout`, `call_timeout` and `failure_timeout`. Each overrides
            its variable in the environment, such as `LOCKSTEP_KEY_FILE`.

    Raises:
        TimedOut: No member was found within `join_timeout`.
    """
    return run(Client._open(_connect(cluster, session_timeout, settings)))


async def connect_async(cluster: str | None = None, *, session_timeout: float = 30, **settings: Setting) -> AsyncClient:
    """`connect` for asyncio."""
    return await run_async(AsyncClient._open(_connect(cluster, session_timeout, settings)))


def join(cluster: str | None = None, name: str | None = None, expecting: int | None = None, **settings: Setting) -> Member:
    """Founds a cluster together with other processes, or joins the running cluster. No server is needed.

    Args:
        cluster: The name of the cluster.
        name: The name of this member, which is unique in the cluster.
        expecting: The number of members that found the cluster.
        **settings: Any setting of a node, such as `seeds`. Each overrides its variable in the environment, such as `LOCKSTEP_SEEDS`.

    Raises:
        TimedOut: The other members have not come within `join_timeout`.
    """
    return run(Member._open(_join(cluster, name, expecting, settings)))


async def join_async(cluster: str | None = None, name: str | None = None, expecting: int | None = None, **settings: Setting) -> AsyncMember:
    """`join` for asyncio."""
    return await run_async(AsyncMember._open(_join(cluster, name, expecting, settings)))
