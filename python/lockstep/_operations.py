"""Waiting for operations of the library, in a thread or in asyncio.

A feature is written once, as a generator that yields operations and receives their results. `blocking` and `awaitable` make a method
of it. The generator owns the handles that it yields.
"""

from __future__ import annotations

import asyncio
import functools
import os
import weakref
from collections.abc import Callable, Coroutine, Generator
from typing import Any, ClassVar, ParamSpec, TypeVar

from . import errors
from ._library import Handle, Result, library

T = TypeVar("T")
P = ParamSpec("P")
Steps = Generator[Handle, Result, T]

# Python runs its signal handlers only between two waits.
SLICE_SECONDS = 0.05


def check(result: Result) -> Result:
    """Returns a result, or raises its error."""
    if result.error_code is None:
        return result
    error = errors.from_code(result.error_code.decode(), result.error_message.decode(errors="replace"))
    if isinstance(error, errors.OutcomeUnknown):
        error.call_id = result.value
    raise error


def finish(operation: Handle) -> Steps[Result]:
    """Waits for an operation, and raises its error. The pointers of the result are valid while the operation is referenced."""
    return check((yield operation))


def run(steps: Steps[T], while_waiting: Callable[[], None] | None = None) -> T:
    """Runs the steps on this thread, without the GIL while it waits. `while_waiting` runs now and then, and ends the wait if it raises."""
    wait, operation = library().lockstep_wait, None
    try:
        operation = next(steps)
        while True:
            result = Result()
            while not wait(operation, SLICE_SECONDS, result):
                if while_waiting:
                    while_waiting()
            operation = steps.send(result)
    except StopIteration as end:
        return end.value  # type: ignore[no-any-return]
    except BaseException:
        if operation is not None:
            operation.free()
        steps.close()
        raise


async def run_async(steps: Steps[T]) -> T:
    """Runs the steps in the event loop."""
    loop, operation = asyncio.get_running_loop(), None
    try:
        operation = next(steps)
        while True:
            result = Result()
            completions = _Completions.of(loop)
            # A short call has its answer already, and needs no queue. The other tasks get their turn all the same.
            await asyncio.sleep(0)
            if not library().lockstep_wait(operation, 0, result):
                await completions.expect(operation, loop)
                library().lockstep_wait(operation, 0, result)
            operation = steps.send(result)
    except StopIteration as end:
        return end.value  # type: ignore[no-any-return]
    except BaseException:
        if operation is not None:
            _Completions.forget(operation, loop)
            operation.free()
        steps.close()
        raise


def blocking(steps: Callable[P, Steps[T]]) -> Callable[P, T]:
    """Returns a function that runs the steps, and blocks."""

    @functools.wraps(steps)
    def function(*arguments: P.args, **keywords: P.kwargs) -> T:
        return run(steps(*arguments, **keywords))

    return function


def awaitable(steps: Callable[P, Steps[T]]) -> Callable[P, Coroutine[Any, Any, T]]:
    """Returns a coroutine function that runs the steps."""

    @functools.wraps(steps)
    async def function(*arguments: P.args, **keywords: P.kwargs) -> T:
        return await run_async(steps(*arguments, **keywords))

    return function


class _Completions:
    """The completion queue of one event loop. Only the loop's reader keeps it, so closing the loop ends the operations of its tasks."""

    _of_loop: ClassVar[weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, weakref.ref[_Completions]]] = weakref.WeakKeyDictionary()

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._queue = library().lockstep_queue()
        self._futures: dict[int, asyncio.Future[None]] = {}
        loop.add_reader(run(finish(self._queue)).number, self._take)

    @classmethod
    def of(cls, loop: asyncio.AbstractEventLoop) -> _Completions:
        if not (completions := (known := cls._of_loop.get(loop)) and known()):
            cls._of_loop[loop] = weakref.ref(completions := cls(loop))
        return completions

    @classmethod
    def forget(cls, operation: Handle, loop: asyncio.AbstractEventLoop) -> None:
        if completions := (known := cls._of_loop.get(loop)) and known():
            completions._futures.pop(operation.value, None)

    def expect(self, operation: Handle, loop: asyncio.AbstractEventLoop) -> asyncio.Future[None]:
        future = self._futures[operation.value] = loop.create_future()
        library().lockstep_notify(operation, self._queue)
        return future

    def _take(self) -> None:
        take = library().lockstep_take
        while number := take(self._queue):
            if (future := self._futures.pop(number, None)) and not future.done():
                future.set_result(None)


# A child then fails at its first queue, instead of waiting for the queue of its parent.
os.register_at_fork(after_in_child=_Completions._of_loop.clear)
