"""Waiting for operations of the library, in a thread, in asyncio or in gevent.

A feature is written once, as a generator that yields operations and receives their results. `blocking` and `awaitable` make a method
of it. The generator owns the handles that it yields. It yields a number of seconds to pause.
"""

from __future__ import annotations

import asyncio
import functools
import os
import sys
import threading
import time
import weakref
from collections.abc import Callable, Coroutine, Generator, Iterator
from typing import Any, ClassVar, ParamSpec, TypeVar

from . import errors
from ._library import Handle, Result, library

T = TypeVar("T")
P = ParamSpec("P")
Steps = Generator[Handle | float, Result, T]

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
    operation = None
    try:
        operation = next(steps)
        greenlets = _Greenlets.of_caller()
        wait, sleep = (greenlets.wait, greenlets.gevent.sleep) if greenlets else (library().lockstep_wait, time.sleep)
        while True:
            result = Result()
            if isinstance(operation, float):
                sleep(operation)
            else:
                while not wait(operation, SLICE_SECONDS, result):
                    if while_waiting:
                        while_waiting()
            operation = steps.send(result)
    except StopIteration as end:
        return end.value  # type: ignore[no-any-return]
    except BaseException:
        if isinstance(operation, Handle):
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
            # A short call has its answer already, and needs no queue. The other tasks get their turn all the same.
            await asyncio.sleep(operation if isinstance(operation, float) else 0)
            if isinstance(operation, Handle) and not library().lockstep_wait(operation, 0, result):
                await _Tasks.of(loop).wait(operation, loop)
                library().lockstep_wait(operation, 0, result)
            operation = steps.send(result)
    except StopIteration as end:
        return end.value  # type: ignore[no-any-return]
    except BaseException:
        if isinstance(operation, Handle):
            operation.free()
        steps.close()
        raise


def new_event() -> Any:
    """Returns a `threading.Event`, or an event whose wait lets the other greenlets run."""
    greenlets = _Greenlets.of_caller()
    return greenlets.gevent.event.Event() if greenlets else threading.Event()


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


class _Queue:
    """A completion queue, whose `descriptor` is readable when operations have ended."""

    def __init__(self) -> None:
        self._handle = library().lockstep_queue()
        library().lockstep_wait(self._handle, -1, result := Result())
        self.descriptor: int = check(result).number

    def add(self, operation: Handle) -> None:
        library().lockstep_notify(operation, self._handle)

    def take_all(self) -> Iterator[int]:
        return iter(functools.partial(library().lockstep_take, self._handle), 0)


class _Tasks:
    """The waiting tasks of one event loop. Only the loop's reader keeps them, so closing the loop ends their operations."""

    _of_loop: ClassVar[weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, weakref.ref[_Tasks]]] = weakref.WeakKeyDictionary()

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._queue = _Queue()
        self._futures: dict[int, asyncio.Future[None]] = {}
        loop.add_reader(self._queue.descriptor, self._wake)

    @classmethod
    def of(cls, loop: asyncio.AbstractEventLoop) -> _Tasks:
        if not (tasks := (known := cls._of_loop.get(loop)) and known()):
            cls._of_loop[loop] = weakref.ref(tasks := cls(loop))
        return tasks

    async def wait(self, operation: Handle, loop: asyncio.AbstractEventLoop) -> None:
        self._futures[operation.value] = loop.create_future()
        try:
            self._queue.add(operation)
            await self._futures[operation.value]
        finally:
            del self._futures[operation.value]

    def _wake(self) -> None:
        for number in self._queue.take_all():
            if (future := self._futures.get(number)) and not future.done():
                future.set_result(None)


class _Greenlets:
    """The waiting greenlets of one hub of gevent."""

    _of_hub: ClassVar[weakref.WeakKeyDictionary[Any, _Greenlets]] = weakref.WeakKeyDictionary()

    def __init__(self, gevent: Any) -> None:
        self.gevent = gevent
        self._queue = _Queue()
        self._events: dict[int, Any] = {}
        self._reader = gevent.get_hub().loop.io(self._queue.descriptor, 1)

    @classmethod
    def of_caller(cls) -> _Greenlets | None:
        """Returns None if the caller may block its thread, as it would in a lock of Python. The hub itself cannot yield."""
        if "gevent" not in sys.modules:
            return None
        import gevent.event
        import gevent.monkey

        caller = gevent.getcurrent()
        if not (isinstance(caller, gevent.Greenlet) or gevent.monkey.is_anything_patched()) or caller is (hub := gevent.get_hub()):
            return None
        return cls._of_hub.get(hub) or cls._of_hub.setdefault(hub, cls(gevent))

    def wait(self, operation: Handle, timeout: float, result: Result) -> bool:
        """Does the same as `lockstep_wait`, while the other greenlets run."""
        event = self._events[operation.value] = self.gevent.event.Event()
        try:
            self._queue.add(operation)
            self._reader.start(self._wake)
            event.wait(timeout)
        finally:
            del self._events[operation.value]
            # An active reader would keep `gevent.wait()` from returning.
            if not self._events:
                self._reader.stop()
        return bool(library().lockstep_wait(operation, 0, result))

    def _wake(self) -> None:
        for number in self._queue.take_all():
            if event := self._events.get(number):
                event.set()


# The queues of a parent do not work in its child.
os.register_at_fork(after_in_child=_Tasks._of_loop.clear)
os.register_at_fork(after_in_child=_Greenlets._of_hub.clear)
