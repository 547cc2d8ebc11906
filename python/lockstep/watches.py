"""The endless sequences of a cluster: the changes of a group, and the leaders of an office."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator
from typing import Generic, TypeVar

from ._library import Handle, Result, library, seconds
from ._operations import Steps, finish, run, run_async

__all__ = ["AsyncWatch", "Watch"]

T = TypeVar("T")


class _Watch(Generic[T]):
    def __init__(self, handle: Handle, owner: object, decode: Callable[[Result], T]) -> None:
        self._handle = handle
        self._owner = owner
        self._decode = decode

    def _next(self, timeout: float | None = None) -> Steps[T]:
        operation = library().lockstep_next(self._handle, seconds(timeout))
        return self._decode((yield from finish(operation)))


class Watch(_Watch[T], Iterator[T]):
    """An iterator that waits for each element, and continues through a failover. The iteration never ends."""

    def next(self, timeout: float | None = None) -> T:
        """Waits for the next element. Raises `TimedOut` after `timeout` seconds."""
        return run(self._next(timeout))

    __next__ = next


class AsyncWatch(_Watch[T], AsyncIterator[T]):
    """A `Watch` for asyncio. A wait that is cancelled loses no element."""

    async def __anext__(self) -> T:
        return await run_async(self._next())
