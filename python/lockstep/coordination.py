"""Locks and elections."""

from __future__ import annotations

import asyncio
import dataclasses
import math
import time
from collections.abc import Awaitable, Callable, Generator
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast, overload

from . import errors, wire
from ._library import Handle, Result, library, seconds
from ._operations import Steps, check, finish, run, run_async

if TYPE_CHECKING:
    from .processes import _Process

__all__ = ["AsyncHold", "AsyncLock", "Hold", "Leader", "Lock"]

H = TypeVar("H", bound="_Hold")

# The time between two looks at a lost hold that this process has not released yet.
_PAUSE_SECONDS = 0.02


@dataclasses.dataclass(frozen=True)
class Leader:
    """The leader of an election, and its term, which is greater than that of every earlier leader."""

    name: str
    term: int


def leader_in(result: Result) -> Leader | None:
    return None if (name := wire.decode(result.value)) is None else Leader(name, result.number)


class _Hold:
    def __init__(self, process: _Process[Any], key: str, handle: Handle, token: int) -> None:
        self.token = token
        self._process = process
        self._key = key
        self._handle = handle

    @property
    def is_lost(self) -> bool:
        """True if another process may have the lock by now: this process has been cut off from its cluster, or has released the hold."""
        return not library().lockstep_is_held(self._handle)

    def _begin_release(self) -> Handle | None:
        if self._process._holds.get(self._key) is not self:
            raise RuntimeError(f"This hold of {self._key} is released already. Release each hold once.")
        del self._process._holds[self._key]
        self._process._acquired.discard(self)
        # A fork that leaves its parent's `with` statement has nothing to release.
        return library().lockstep_close(self._handle) if self._process._is_own else None


class Hold(_Hold):
    """One acquisition of a lock, or one term in an office. It lasts until it is released or lost, even without a reference.

    Attributes:
        token: The fencing token or the term, which is greater than that of every earlier holder. Pass it to a storage that refuses
            smaller tokens, because a process can be stopped right after it has read `is_lost`.
    """

    def release(self) -> None:
        """Releases the hold, from any thread. Raises `HoldLost` if another process may have had the lock meanwhile."""
        if closing := self._begin_release():
            run(finish(closing))


class AsyncHold(_Hold):
    """A `Hold` for asyncio."""

    _guard: asyncio.Task[asyncio.Task[Any] | None] | None = None

    def release(self) -> Awaitable[None]:
        """Releases the hold at once, from any task. Awaiting the result waits for the cluster, and raises `HoldLost` after a loss."""
        return _Release(self._begin_release())


class _Release:
    """An awaitable that need not be awaited, because the `release` of `asyncio.Lock` is a plain call."""

    def __init__(self, closing: Handle | None) -> None:
        self._closing = closing

    def __await__(self) -> Generator[Any, None, None]:
        if self._closing:
            yield from run_async(finish(self._closing)).__await__()


class _Lock(Generic[H]):
    _hold_type: type[H]
    # Only this object keeps the hold of a `with` statement, so the hold ends with it even if an interrupt has skipped `__exit__`.
    _entered: H

    def __init__(self, process: _Process[Any], key: str, timeout: float | None, begin: Callable[[float], Handle]) -> None:
        self._process = process
        self._key = key
        self._timeout = seconds(timeout)
        self._begin = begin
        self._waits: dict[int, Handle] = {}
        self._is_cancelled = False

    def cancel(self) -> None:
        """Lets the present and all later waits through this object raise `Cancelled`. Any thread or signal handler may call it.

        A hold that has been granted stays. To lead until a shutdown, also check a flag of your own in the body.
        """
        self._is_cancelled = True
        for operation in list(self._waits.values()):
            library().lockstep_cancel(operation)

    def _try(self, blocking: bool, timeout: float | None) -> Steps[H | None]:
        if not blocking and timeout not in (None, -1):
            raise ValueError("A call with `blocking=False` does not wait. Leave its `timeout` out.")
        is_attempt = not blocking or timeout not in (None, -1)
        try:
            hold = yield from self._acquire(0 if not blocking else seconds(timeout) if is_attempt else self._timeout)
        except errors.TimedOut:
            if is_attempt:
                return None
            raise
        self._process._acquired.add(hold)
        return hold

    def _acquire(self, timeout: float) -> Steps[H]:
        holds = self._process._holds
        deadline = math.inf if timeout < 0 else time.monotonic() + timeout
        rest = timeout
        while not self._is_cancelled:
            # A thread that has lost the lock may still be inside. `release` could not tell its hold from a second hold.
            if (earlier := holds.get(self._key)) and earlier.is_lost:
                if time.monotonic() >= deadline:
                    raise errors.TimedOut("timedOut", f"This process has lost {self._key}, and has not released that hold. Release it.")
                yield _PAUSE_SECONDS
            elif hold := (yield from self._ask(rest)):
                if holds.setdefault(self._key, hold) is hold:
                    return hold
                hold._handle.free()
            rest = timeout if timeout < 0 else max(0, deadline - time.monotonic())
        raise errors.Cancelled("cancelled", f"The wait for {self._key} was cancelled. To wait again, ask the client for a new object.")

    def _ask(self, timeout: float) -> Steps[H | None]:
        """Waits for the cluster's grant. Returns None after `cancel`."""
        operation = self._begin(timeout)
        self._waits[operation.value] = operation
        try:
            if self._is_cancelled:
                library().lockstep_cancel(operation)
            result = yield operation
        finally:
            del self._waits[operation.value]
        if self._is_cancelled:
            operation.free()
            return None
        return self._hold_type(self._process, self._key, operation, check(result).number)

    @property
    def _hold(self) -> H:
        if not (hold := self._process._holds.get(self._key)):
            raise RuntimeError(f"This client or member does not hold {self._key}. Call `release` once after each `acquire`.")
        return cast(H, hold)


class Lock(_Lock[Hold]):
    """A lock or an office of the cluster, used as a `threading.Lock` is. Any thread may release it, and it is not reentrant."""

    _hold_type = Hold

    @overload
    def acquire(self) -> Hold: ...
    @overload
    def acquire(self, blocking: bool = True, timeout: float | None = None) -> Hold | None: ...
    def acquire(self, blocking: bool = True, timeout: float | None = None) -> Hold | None:
        """Waits for the lock, and returns the hold.

        With `blocking=False` or a `timeout` in seconds, the result is None if the lock was not free in time. Otherwise the call waits as
        a `with` statement does, and raises `TimedOut` after the timeout of the lock.
        """
        return run(self._try(blocking, timeout))

    def release(self) -> None:
        """Releases the hold that this client or member has. See `Hold.release`. Raises `RuntimeError` if there is no hold."""
        self._hold.release()

    def __enter__(self) -> Hold:
        self._entered = run(self._acquire(self._timeout))
        return self._entered

    def __exit__(self, *exception: object) -> None:
        self.release()


class AsyncLock(_Lock[AsyncHold]):
    """A `Lock` for asyncio. If the lock is lost, the body of its `async with` statement is cancelled."""

    _hold_type = AsyncHold

    @overload
    async def acquire(self) -> AsyncHold: ...
    @overload
    async def acquire(self, blocking: bool = True, timeout: float | None = None) -> AsyncHold | None: ...
    async def acquire(self, blocking: bool = True, timeout: float | None = None) -> AsyncHold | None:
        """See `Lock.acquire`."""
        return await run_async(self._try(blocking, timeout))

    def release(self) -> Awaitable[None]:
        """See `Lock.release` and `AsyncHold.release`."""
        return self._hold.release()

    async def __aenter__(self) -> AsyncHold:
        hold = self._entered = await run_async(self._acquire(self._timeout))
        body = asyncio.current_task()
        assert body
        hold._guard = asyncio.create_task(_cancel_at_loss(hold, body))
        return hold

    async def __aexit__(self, *exception: object) -> None:
        hold = self._hold
        release = hold.release()
        # A guard that has ended has cancelled the body. The release raises `HoldLost` in place of that cancellation.
        if (guard := hold._guard) and not guard.cancel() and not guard.cancelled() and (body := guard.result()):
            body.uncancel()
        await release


async def _cancel_at_loss(hold: AsyncHold, body: asyncio.Task[Any]) -> asyncio.Task[Any] | None:
    """Waits for the end of a hold. After a loss it cancels the task of the body, and returns that task."""
    try:
        await run_async(finish(library().lockstep_until_ended(hold._handle)))
    except errors.LockstepError:
        body.cancel()
        return body
    return None
