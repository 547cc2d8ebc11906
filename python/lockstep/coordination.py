"""Locks, elections and barriers."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import threading
from collections.abc import AsyncIterator, Callable, Iterator

from . import errors
from ._library import Handle, Result, library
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
        self.token, self._handle, self._end = token, handle, library().lockstep_until_ended(handle)

    @property
    def is_lost(self) -> bool:
        """True if another process may have the turn by now, because this process was cut off from its cluster."""
        result = Result()
        return bool(library().lockstep_wait(self._end, 0, result) and result.error_code)


class Holds:
    """The holds of one client or member."""

    def __init__(self) -> None:
        # The keys, each with the thread or the task that holds it or waits for it.
        self._asked: set[tuple[str, object]] = set()

    @contextlib.contextmanager
    def _once(self, key: str, holder: object) -> Iterator[None]:
        if (key, holder) in self._asked:
            raise errors.LockstepError("reentrant", f"This thread or task holds {key} already, and would wait for itself. Enter it once.")
        self._asked.add((key, holder))
        try:
            yield
        finally:
            self._asked.discard((key, holder))

    @contextlib.contextmanager
    def during(self, key: str, acquire: Callable[[], Handle]) -> Iterator[Hold]:
        with self._once(key, threading.get_ident()):
            hold = run(_acquire(acquire))
            try:
                yield hold
            finally:
                run(_release(hold))

    @contextlib.asynccontextmanager
    async def during_async(self, key: str, acquire: Callable[[], Handle]) -> AsyncIterator[Hold]:
        with self._once(key, asyncio.current_task()):
            hold = await run_async(_acquire(acquire))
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


def _acquire(acquire: Callable[[], Handle]) -> Steps[Hold]:
    handle = acquire()
    return Hold(handle, (yield from finish(handle)).number)


def _release(hold: Hold) -> Steps[None]:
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
