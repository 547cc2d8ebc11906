"""This process as a client or as a member of a cluster."""

from __future__ import annotations

import atexit
import ctypes
import functools
import os
import re
import weakref
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Generic, ParamSpec, Self, TypeVar

from . import wire
from ._library import Handle, count, library, seconds, text
from ._operations import Steps, awaitable, blocking, finish, run, run_async
from .calling import AsyncRemotePipeline, RemotePipeline
from .coordination import AsyncLock, Leader, Lock, _Hold, leader_in
from .groups import AsyncGroup, Group
from .objects import AsyncObjects, Objects
from .pipelines import Pipeline
from .teams import AsyncTeam, LossPolicy, Team
from .watches import AsyncWatch, Watch

__all__ = ["AsyncClient", "AsyncMember", "AsyncProcess", "Client", "Member", "Process", "connect", "connect_async", "join", "join_async"]

G = TypeVar("G", bound=Group[Any])
AG = TypeVar("AG", bound=AsyncGroup[Any])
L = TypeVar("L", Lock, AsyncLock)
C = TypeVar("C")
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


class _Process(Generic[L]):
    _lock_type: type[L]

    def __init__(self, handle: Handle, first_view: int) -> None:
        self._handle, self._first_view = handle, first_view
        # The hold of each lock and office, which any thread may release.
        self._holds: weakref.WeakValueDictionary[str, _Hold] = weakref.WeakValueDictionary()
        # The holds from `acquire`, which last without any other reference.
        self._acquired: set[_Hold] = set()
        self._objects: dict[type, Any] = {}
        self._opener = os.getpid()
        _open_processes.add(self)

    @property
    def _is_own(self) -> bool:
        """False in a fork of the process that has opened this object."""
        return self._opener == os.getpid()

    @classmethod
    def _open(cls, handle: Handle) -> Steps[Self]:
        return cls(handle, (yield from finish(handle)).number)

    def _close(self) -> Steps[None]:
        """Leaves the cluster, which frees this process's locks. Nothing happens the second time."""
        _open_processes.discard(self)
        if self._is_own:
            for hold in list(self._acquired):
                hold._handle.free()
            # Closing fails only if there is nothing to close.
            yield library().lockstep_close(self._handle)

    def lock(self, name: str, *, timeout: float | None = None) -> L:
        """Returns the lock of a name. Waiting threads, tasks and processes get the lock in the order in which they have asked.

        A `with` statement raises `TimedOut` if the lock was not free within `timeout` seconds. With 0, only a free lock is taken.
        The end of the statement raises `HoldLost` if another process may have had the lock meanwhile.
        """
        begin = functools.partial(library().lockstep_lock, self._handle, text(name, "name"))
        return self._lock_type(self, f'the lock "{name}"', timeout, begin)

    def election(self, office: str, candidate: str, *, timeout: float | None = None) -> L:
        """Returns an office as a lock, whose holder is the leader. Other processes see the leader under the name `candidate`."""
        begin = functools.partial(library().lockstep_campaign, self._handle, text(office, "office"), text(candidate, "candidate"))
        return self._lock_type(self, f'the office "{office}"', timeout, begin)

    def _leader(self, office: str) -> Steps[Leader | None]:
        """Returns the present leader of an office; None if there is none."""
        operation = library().lockstep_leader(self._handle, text(office, "office"))
        return leader_in((yield from finish(operation)))

    def _watch_leaders(self, office: str) -> Steps[Handle]:
        watch: Handle = library().lockstep_watch_leaders(self._handle, text(office, "office"))
        yield from finish(watch)
        return watch

    def _census(self, team: str) -> Steps[tuple[int, int]]:
        """Returns the number of a team's participants, and the number of those that wait to form or to join the team."""
        operation = library().lockstep_census(self._handle, text(team, "team"))
        participants, waiting = wire.decode((yield from finish(operation)).value)
        return participants, waiting

    def _barrier(self, name: str, parties: int, *, timeout: float | None = None) -> Steps[int]:
        """Returns when `parties` callers have arrived. The result is the barrier's generation, which only grows.

        Raises:
            TimedOut: The other parties have not arrived within `timeout` seconds.
            BarrierBroken: A party that waited has died or given up.
        """
        operation = library().lockstep_barrier(self._handle, text(name, "name"), count(parties, "parties"), seconds(timeout))
        return int((yield from finish(operation)).number)


_open_processes: weakref.WeakSet[_Process[Any]] = weakref.WeakSet()


@atexit.register
def _close_all() -> None:
    for process in list(_open_processes):
        run(process._close())


class Process(_Process[Lock]):
    """The features that clients and members share. Use the object in a `with` statement to close it at its end."""

    _lock_type = Lock
    close = blocking(_Process[Lock]._close)
    leader = blocking(_Process[Lock]._leader)
    census = blocking(_Process[Lock]._census)
    barrier = blocking(_Process[Lock]._barrier)

    def objects(self, kind: type[C]) -> Objects[C]:
        """Returns the objects of a class that is marked `@lockstep.replicated`, by key."""
        return self._objects.get(kind) or self._objects.setdefault(kind, Objects(self._handle, kind))  # type: ignore[no-any-return]

    def leaders(self, office: str) -> Watch[Leader | None]:
        """Returns the present leader of an office, and then each later leader. An element is None while the office is free."""
        return Watch(run(self._watch_leaders(office)), self, leader_in)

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
        return run(Team._join(self, team, size, name, on_loss, minimum_size, timeout))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()


class AsyncProcess(_Process[AsyncLock]):
    """A `Process` for asyncio."""

    _lock_type = AsyncLock
    close = awaitable(_Process[AsyncLock]._close)
    leader = awaitable(_Process[AsyncLock]._leader)
    census = awaitable(_Process[AsyncLock]._census)
    barrier = awaitable(_Process[AsyncLock]._barrier)

    def objects(self, kind: type[C]) -> AsyncObjects[C]:
        """See `Process.objects`."""
        return self._objects.get(kind) or self._objects.setdefault(kind, AsyncObjects(self._handle, kind))  # type: ignore[no-any-return]

    async def leaders(self, office: str) -> AsyncWatch[Leader | None]:
        """See `Process.leaders`."""
        return AsyncWatch(await run_async(self._watch_leaders(office)), self, leader_in)

    async def team(
        self, team: str, size: int, *, name: str | None = None, on_loss: LossPolicy = "continue", minimum_size: int = 1, timeout: float = 60
    ) -> AsyncTeam:
        """See `Process.team`."""
        return await run_async(AsyncTeam._join(self, team, size, name, on_loss, minimum_size, timeout))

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


class _Member:
    _first_view: int

    @property
    def is_founder(self) -> bool:
        """True if this member has founded the cluster, and False if it has joined a running cluster."""
        return self._first_view == 1


class Member(Process, _Member):
    """A member of a cluster that has replicated objects, locks, elections, barriers, teams and pipelines, and no Swift actors of yours."""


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
