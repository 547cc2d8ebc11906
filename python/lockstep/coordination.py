"""Locks, elections and barriers."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import threading
import weakref
from collections.abc import AsyncIterator, Callable
from typing import Any, ClassVar

from . import errors
from ._library import Handle, library
from ._operations import Steps, finish, run, run_async


@dataclasses.dataclass(frozen=True)
class Leader:
    """The leader of an election, and its term, which is greater than that of every earlier leader."""

    name: str
    term: int


class Hold:
    """One turn at a lock, or in an office.

    Attributes:
        token: The fencing token or the term, which is greater than that of every earlier holder. Pass it to a storage that refuses
            smaller tokens, because a process can be stopped right after it has read `is_lost`.
    """

    def __init__(self, handle: Handle, token: int) -> None:
        self.token, self._handle, self._is_released = token, handle, False

    @property
    def is_lost(self) -> bool:
        """True if another process may have the turn by now: this process has been cut off from its cluster, or has released the turn."""
        return not library().lockstep_is_held(self._handle)


class _Turns:
    """The means to take turns at one lock or office."""

    # The turns of this process, by their owner, key, and thread or task. They are weak, because an interrupt can skip a removal.
    _taken: ClassVar[weakref.WeakValueDictionary[tuple[object, ...], Hold]] = weakref.WeakValueDictionary()

    def __init__(self, owner: int, key: str, acquire: Callable[[], Handle]) -> None:
        self._owner, self._key, self._begin = owner, key, acquire

    def _acquire(self, holder: int) -> Steps[Hold]:
        if (known := self._taken.get((self._owner, self._key, holder))) and not known._is_released:
            message = f"This thread or task holds {self._key} already, and would wait for itself. Enter it once."
            raise errors.LockstepError("reentrant", message)
        handle = self._begin()
        hold = self._taken[self._owner, self._key, holder] = Hold(handle, (yield from finish(handle)).number)
        return hold


class Lock(_Turns):
    """A lock or an office, which a `with` statement holds. Threads may share the object."""

    def __init__(self, owner: int, key: str, acquire: Callable[[], Handle]) -> None:
        super().__init__(owner, key, acquire)
        self._holds: dict[int, Hold] = {}

    def __enter__(self) -> Hold:
        hold = self._holds[threading.get_ident()] = run(self._acquire(threading.get_ident()))
        return hold

    def __exit__(self, *exception: object) -> None:
        run(_release(self._holds.pop(threading.get_ident())))


class AsyncLock(_Turns):
    """A lock or an office, which an `async with` statement holds. The body is cancelled at a loss. Tasks may share the object."""

    def __init__(self, owner: int, key: str, acquire: Callable[[], Handle]) -> None:
        super().__init__(owner, key, acquire)
        self._scopes: dict[int, contextlib.AbstractAsyncContextManager[Hold]] = {}

    async def __aenter__(self) -> Hold:
        hold = await (scope := self._scope()).__aenter__()
        self._scopes[id(asyncio.current_task())] = scope
        return hold

    async def __aexit__(self, *exception: Any) -> None:
        await self._scopes.pop(id(asyncio.current_task())).__aexit__(*exception)

    @contextlib.asynccontextmanager
    async def _scope(self) -> AsyncIterator[Hold]:
        hold = await run_async(self._acquire(id(asyncio.current_task())))
        try:
            # The timeout cancels the body after a loss. Releasing then raises `HoldLost` in its place.
            async with asyncio.timeout(None) as scope:
                watch = asyncio.create_task(_expire_at_loss(hold, scope))
                try:
                    yield hold
                finally:
                    watch.cancel()
        finally:
            await run_async(_release(hold))


def _release(hold: Hold) -> Steps[None]:
    hold._is_released = True
    try:
        # A child that leaves its parent's `with` statement has nothing to release.
        with contextlib.suppress(errors.Forked):
            yield from finish(library().lockstep_close(hold._handle))
    finally:
        hold._handle.free()


async def _expire_at_loss(hold: Hold, scope: asyncio.Timeout) -> None:
    try:
        await run_async(finish(library().lockstep_until_ended(hold._handle)))
    except errors.LockstepError:
        scope.reschedule(0)
