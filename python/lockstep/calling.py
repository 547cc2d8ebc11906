"""Calling a pipeline that runs on workers."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import copy
import itertools
import weakref
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from typing import Any, Generic, ParamSpec, Self

from ._library import Demand, Handle, library, seconds, text
from ._operations import SLICE_SECONDS, finish, run
from ._values import ENCODING, YIELDED, EndOfStream, Endpoint, Item, Pieces, decode
from .errors import LockstepError
from .pipelines import Pipeline

__all__ = ["AsyncRemotePipeline", "AsyncStream", "RemotePipeline", "Stream"]

P = ParamSpec("P")

_numbers = itertools.count(1)
# Each connection takes four descriptors.
_IDLE_CALLERS_MAX = 64


def _value(item: Item) -> Any:
    if isinstance(content := item[1], LockstepError):
        raise content
    return decode(content)


class Stream(Iterator[Any], contextlib.AbstractContextManager["Stream"]):
    """The pieces that the last stage yields for one request. Closing or dropping the iterator frees the worker.

    The time limit applies to each piece. `next` raises as the call does, and `Interrupted` if the worker or the dispatcher has died.
    """

    def __init__(self, caller: Endpoint | None, items: list[Item], reuse: Callable[[Endpoint], None]) -> None:
        self._caller = caller
        self._items = collections.deque(items)
        self._reuse = reuse

    def __next__(self) -> Any:
        if not (caller := self._caller):
            raise StopIteration
        while not self._items:
            self._items += caller.collect()
        if (item := self._items.popleft())[2] == YIELDED:
            library().lockstep_consume(caller.handle, item[0])
            return _value(item)
        self._caller = None
        self._reuse(caller)
        _value(item)
        raise StopIteration

    def close(self) -> None:
        """Withdraws the request, unless it has ended."""
        if caller := self._caller:
            self._caller = None
            caller.handle.free()

    __del__ = close

    def __exit__(self, *exception: object) -> None:
        self.close()


class AsyncStream(AsyncIterator[Any], contextlib.AbstractAsyncContextManager["AsyncStream"]):
    """A `Stream` for asyncio."""

    def __init__(self, answers: _Answers, request: int) -> None:
        self._answers = answers
        self._items = answers.streams.get(request, asyncio.Queue())
        self._withdraw = weakref.finalize(self, answers.withdraw, request)
        if self._items.empty():
            self._withdraw()

    async def __anext__(self) -> Any:
        if not self._withdraw.alive:
            raise StopAsyncIteration
        if (item := await self._items.get())[2] == YIELDED:
            library().lockstep_consume(self._answers.caller.handle, item[0])
            return _value(item)
        self._withdraw()
        _value(item)
        raise StopAsyncIteration

    async def aclose(self) -> None:
        """Withdraws the request, unless it has ended."""
        self._withdraw()
        self._items.put_nowait((0, LockstepError("cancelled", "Another task has closed the stream."), 0))

    async def __aexit__(self, *exception: object) -> None:
        await self.aclose()


class _Remote(Generic[P]):
    def __init__(self, client: Handle, pipeline: Pipeline[P] | str) -> None:
        self._client, self._timeout = client, seconds(None)
        self._pipeline = pipeline if isinstance(pipeline, Pipeline) else None
        name = text(pipeline.name if isinstance(pipeline, Pipeline) else pipeline, "pipeline")
        self._demand = Demand(name, ENCODING, self._pipeline._parameter_names if self._pipeline else b"")
        self._count = len(self._pipeline.signature.parameters) if self._pipeline else None

    def within(self, timeout: float) -> Self:
        """Returns this pipeline with a time limit of `timeout` seconds for each request, in place of the client's `call_timeout`."""
        other = copy.copy(self)
        other._timeout = seconds(timeout)
        return other

    def _connect(self, wait: float = SLICE_SECONDS) -> tuple[Endpoint, int]:
        """Returns a new caller, and its descriptor."""
        caller = library().lockstep_caller(self._client, self._demand)
        return Endpoint(caller, wait), run(finish(caller)).number

    def _submit(self, caller: Endpoint, request: int, arguments: Sequence[Any], keywords: dict[str, Any]) -> None:
        if self._pipeline and (keywords or len(arguments) != self._count):
            arguments = self._pipeline.arguments(*arguments, **keywords)
        elif keywords:
            raise TypeError("A pipeline that is known only by its name takes positional arguments.")
        caller.submit(request, Pieces(arguments), self._timeout)


class RemotePipeline(_Remote[P]):
    """A pipeline on the workers of a cluster. Each calling thread uses a connection of its own."""

    def __init__(self, client: Handle, pipeline: Pipeline[P] | str) -> None:
        super().__init__(client, pipeline)
        self._idle = [self._connect()[0]]

    def __call__(self, *arguments: P.args, **keywords: P.kwargs) -> Any:
        """Returns the pipeline's result for one request. The result arrives once, although workers or members die meanwhile.

        If the last stage returns an iterator, the result is a `Stream`, as soon as its first piece has come.

        Raises:
            BadInput: A stage has rejected the request.
            StageFailed: A stage has raised an exception for this request.
            SetAside: The request keeps killing workers.
            Overloaded: The pipeline has refused the request, because it could not answer by the deadline.
            TimedOut: The request had no result at its deadline.
        """
        try:
            caller = self._idle.pop()
        except IndexError:
            caller = self._connect()[0]
        try:
            self._submit(caller, next(_numbers), arguments, keywords)
            while not (answers := caller.collect()):
                pass
        except BaseException:
            # The end of the connection withdraws the request.
            caller.handle.free()
            raise
        if answers[0][2] == YIELDED:
            return Stream(caller, answers, self._reuse)
        self._reuse(caller)
        result = _value(answers[0])
        return Stream(None, [], self._reuse) if result is EndOfStream else result

    def _reuse(self, caller: Endpoint) -> None:
        if len(self._idle) < _IDLE_CALLERS_MAX:
            self._idle.append(caller)


class _Answers:
    """The connection of one event loop, which reads the socket itself."""

    def __init__(self, caller: Endpoint, descriptor: int, loop: asyncio.AbstractEventLoop) -> None:
        self.caller, self.loop, self.has_ended = caller, loop, False
        self.futures: dict[int, asyncio.Future[Item]] = {}
        self.streams: dict[int, asyncio.Queue[Item]] = {}
        # The loop must not keep the connection, and must stop reading before the descriptor is closed.
        reference = weakref.ref(self)
        loop.add_reader(descriptor, lambda: answers._take() if (answers := reference()) else None)
        self._stop = weakref.finalize(self, self._remove_reader, weakref.ref(loop), descriptor, caller.handle)

    @staticmethod
    def _remove_reader(reference: weakref.ref[asyncio.AbstractEventLoop], descriptor: int, caller: Handle) -> None:
        def remove(loop: asyncio.AbstractEventLoop) -> None:
            loop.remove_reader(descriptor)
            caller.free()

        if loop := reference():
            # A closed loop reads nothing any more, and the handle is then freed with its last reference.
            with contextlib.suppress(RuntimeError):
                loop.call_soon_threadsafe(remove, loop)

    def _take(self) -> None:
        try:
            items = self.caller.collect()
        except LockstepError as error:
            self.has_ended = True
            self._stop()
            items = [(request, copy.copy(error), 0) for request in (*self.futures, *self.streams)]
        for item in items:
            request, _, kind = item
            if (future := self.futures.pop(request, None)) and not future.done():
                future.set_result(item)
                if kind == YIELDED:
                    self.streams[request] = asyncio.Queue()
            if stream := self.streams.get(request):
                stream.put_nowait(item)

    def withdraw(self, request: int) -> None:
        self.futures.pop(request, None)
        self.streams.pop(request, None)
        library().lockstep_withdraw(self.caller.handle, request)


class AsyncRemotePipeline(_Remote[P]):
    """A `RemotePipeline` for asyncio. All tasks share one connection."""

    def __init__(self, client: Handle, pipeline: Pipeline[P] | str) -> None:
        super().__init__(client, pipeline)
        # The copies that `within` makes share the connection.
        self._current: list[_Answers | None] = [None]

    async def __call__(self, *arguments: P.args, **keywords: P.kwargs) -> Any:
        """See `RemotePipeline.__call__`. Cancelling the call withdraws the request, so that no further stage begins for it."""
        loop, answers, request = asyncio.get_running_loop(), self._current[0], next(_numbers)
        if answers is None or answers.loop is not loop or answers.has_ended:
            answers = self._current[0] = _Answers(*self._connect(wait=0), loop)
        self._submit(answers.caller, request, arguments, keywords)
        future = answers.futures[request] = loop.create_future()
        try:
            item = await future
        except BaseException:
            answers.withdraw(request)
            raise
        if item[2] == YIELDED or (result := _value(item)) is EndOfStream:
            return AsyncStream(answers, request)
        return result
