"""The batches of a worker, and their streams."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import contextvars
import os
import sys
import time
import traceback
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .. import _forking as forking
from .._forking import Failure
from .._library import Handle, library
from .._operations import SLICE_SECONDS
from .._values import CONSUMED, FOR_PLAIN_RESULT, WITHDRAWN, EndOfStream, Endpoint, Item, Pieces, decode
from ..errors import BadInput
from ..pipelines import Stage, is_stream
from .plan import Files
from .results import plain_result
from .sources import check_files

# A stream pauses while its caller has not consumed this many pieces, or this many bytes.
_WINDOW_PIECES = 64
_WINDOW_BYTES = 1 << 20
# These errors come from a request, so they must not get the worker replaced.
_ERRORS_OF_INPUT = (TypeError, ValueError, LookupError, AttributeError)
# The time for which a worker with a changed model file waits for its fork server, which checks the files 20 times a second.
_STOP_SECONDS = 1


class _Request:
    """A request whose batch runs in the event loop."""

    def __init__(self, batch: list[_Request]) -> None:
        self.batch = batch
        self.is_withdrawn = False
        # The call of the stage, and later the request's stream.
        self.call: asyncio.Future[Any] | None = None
        self.stream: asyncio.Task[None] | None = None
        self.unconsumed: collections.deque[int] = collections.deque()
        self.has_consumed = asyncio.Event()

    def withdraw(self) -> None:
        self.is_withdrawn = True
        if self.stream:
            self.stream.cancel()
        elif self.call and all(each.is_withdrawn for each in self.batch):
            self.call.cancel()

    async def wait_for_room(self) -> None:
        # The other streams get their turn, and the loop reads the notices.
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        while len(self.unconsumed) >= _WINDOW_PIECES or sum(self.unconsumed) >= _WINDOW_BYTES:
            self.has_consumed.clear()
            await self.has_consumed.wait()


class _OnThread(AsyncIterator[Any]):
    """A plain iterator, which may wait for its pieces. It keeps one thread, so that `with torch.no_grad()` works in a generator."""

    def __init__(self, source: Iterator[Any]) -> None:
        self._source = source
        self._context = contextvars.copy_context()
        self._thread = ThreadPoolExecutor(1)
        # A stage often turns gradients off for its whole thread.
        if torch := sys.modules.get("torch"):
            self._thread.submit(torch.set_grad_enabled, torch.is_grad_enabled())

    async def __anext__(self) -> Any:
        return await asyncio.wrap_future(self._thread.submit(self._context.run, lambda: next(self._source, EndOfStream)))

    async def aclose(self) -> None:
        closing = self._thread.submit(self._context.run, getattr(self._source, "close", lambda: None))
        self._thread.shutdown(wait=False)
        await asyncio.wrap_future(closing)


class Worker:
    """Runs the batches of one stage. A plain function runs outside the event loop, which serves its streams and any `async` stage."""

    def __init__(
        self, stage: Stage, input_count: int, handle: Handle, descriptor: int, version: str, files: Files, *, is_last: bool
    ) -> None:
        self._stage = stage
        self._input_count = input_count
        self._version = version
        self._files = files
        self._is_last = is_last
        self._handle = handle
        self._endpoint = Endpoint(handle, 0)
        self._requests: dict[int, _Request] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._arrived: collections.deque[list[Item]] = collections.deque()
        self._failure: Exception | None = None
        self._loop = asyncio.new_event_loop()
        self._loop.add_reader(descriptor, self._read)

    def run(self, is_leaving: Callable[[], bool]) -> None:
        """Runs batches until `is_leaving` returns True, and then until the batches that were on their way have ended."""
        waiting = Endpoint(self._handle, 4 * SLICE_SECONDS)
        needs_loop = self._stage._is_async
        end = None
        while end is None or self._tasks or self._arrived or time.monotonic() < end:
            if end is None and is_leaving():
                library().lockstep_drain(self._handle)
                end = time.monotonic() + 2 * SLICE_SECONDS
            if self._arrived:
                self._run_batch(self._arrived.popleft())
            elif self._tasks or needs_loop:
                timer = self._loop.call_later(4 * SLICE_SECONDS, self._loop.stop)
                self._loop.run_forever()
                timer.cancel()
                if self._failure:
                    raise self._failure
            elif (items := waiting.collect()) and items[0][2] < CONSUMED:
                self._run_batch(items)

    def _read(self) -> None:
        try:
            items = self._endpoint.collect()
        except Exception as error:
            self._failure = error
            self._loop.stop()
            return
        if items and items[0][2] < CONSUMED:
            if self._stage._is_async:
                self._spawn(items, self._run_async_batch(items))
            else:
                self._arrived.append(items)
                self._loop.stop()
            return
        for ticket, _, kind in items:
            if not (request := self._requests.get(ticket)):
                continue
            if kind == WITHDRAWN:
                request.withdraw()
            else:
                request.unconsumed.popleft()
                request.has_consumed.set()

    def _spawn(self, items: list[Item], body: Coroutine[Any, Any, None]) -> None:
        batch: list[_Request] = []
        requests = {ticket: _Request(batch) for ticket, _, _ in items}
        batch += requests.values()
        self._requests |= requests

        def forget(task: asyncio.Task[None]) -> None:
            self._tasks.remove(task)
            for ticket in requests:
                del self._requests[ticket]

        self._tasks.add(task := self._loop.create_task(body))
        task.add_done_callback(forget)
        # A stage that computes instead of awaiting delays this call, so that its next requests form a batch or go to another worker.
        self._loop.call_soon(self._loop.call_soon, library().lockstep_ask, self._handle)

    def _inputs(self, items: list[Item]) -> list[list[Any]]:
        values = [decode(content) for _, content, _ in items]  # type: ignore[arg-type]
        return [values] if self._input_count == 1 else [values[first :: self._input_count] for first in range(self._input_count)]

    def _run_batch(self, items: list[Item]) -> None:
        try:
            inputs = self._inputs(items)
            results = self._stage._listed(self._stage._instance(*inputs), len(inputs[0]))
        except Exception as error:
            self._fail(items, error)
            return
        if self._is_last and any(map(is_stream, results)):
            self._spawn(items, self._finish_streams(items, results))
        else:
            self._reply(items, results)

    async def _run_async_batch(self, items: list[Item]) -> None:
        try:
            inputs = self._inputs(items)
            call = asyncio.ensure_future(self._stage._instance(*inputs))
            for ticket, _, _ in items:
                self._requests[ticket].call = call
            results = self._stage._listed(await call, len(inputs[0]))
        except asyncio.CancelledError:
            self._reply(items, [RuntimeError("The stage was cancelled.")] * (len(items) // self._input_count))
        except Exception as error:
            self._fail(items, error)
        else:
            if self._is_last and any(map(is_stream, results)):
                await self._finish_streams(items, results)
            else:
                self._reply(items, results)

    def _fail(self, items: list[Item], error: Exception) -> None:
        if len(items) == self._input_count and isinstance(error, _ERRORS_OF_INPUT):
            self._reply(items, [error])
        else:
            description = _describe(error)
            self._end_if_files_changed()
            library().lockstep_fail(self._handle, items[0][0], description)

    def _reply(self, items: list[Item], results: list[Any]) -> None:
        pieces = self._new_pieces()
        for (_, _, kind), result in zip(items[:: self._input_count], results, strict=True):
            self._add(result, kind, pieces)
        self._end_if_files_changed()
        self._endpoint.reply(items[0][0], pieces)

    def _send(self, ticket: int, kind: int, result: Any, *, is_last: bool, is_piece: bool = False) -> int:
        """Sends the result of one request, or a piece of its stream. Returns the number of bytes."""
        encoded = self._add(result, kind, self._new_pieces(), is_piece=is_piece)
        self._end_if_files_changed()
        self._endpoint.send(ticket, encoded, is_last=is_last)
        return encoded.size

    def _new_pieces(self) -> Pieces:
        # A result may be a view of a mapped model file, which must not be read after the check of the files.
        return Pieces(copies_buffers=bool(self._files))

    def _end_if_files_changed(self) -> None:
        """Ends this process if a model file has changed. A write sets the time of a file before it changes the contents."""
        try:
            check_files(self._files)
        except Failure as failure:
            forking.say(f"Error: {failure}")
            # The fork server ends all workers at once. If they ended in turn, the request would use up its attempts.
            time.sleep(_STOP_SECONDS)
            os._exit(os.EX_CONFIG)

    def _add(self, result: Any, kind: int, pieces: Pieces, *, is_piece: bool = False) -> Pieces:
        if not isinstance(result, Exception):
            try:
                is_plain = kind == FOR_PLAIN_RESULT and result is not EndOfStream
                pieces.add(plain_result(result, self._version, is_piece=is_piece) if is_plain else result)
                return pieces
            except Exception as error:
                result = TypeError("Only the last stage can stream. Return a list here.") if is_stream(result) else error
        is_bad_input = isinstance(result, BadInput)
        pieces.add_failure(str(result).encode(errors="replace") if is_bad_input else _describe(result), is_bad_input=is_bad_input)
        return pieces

    async def _finish_streams(self, items: list[Item], results: list[Any]) -> None:
        requests = items[:: self._input_count]
        streams = []
        for (ticket, _, kind), result in zip(requests, results, strict=True):
            if is_stream(result):
                streams.append(self._stream(ticket, kind, result if isinstance(result, AsyncIterator) else _OnThread(result)))
            else:
                self._send(ticket, kind, result, is_last=True)
        failures = [each for each in await asyncio.gather(*streams, return_exceptions=True) if isinstance(each, Exception)]
        if failures:
            # Each request has its answer. This only counts against the worker, which may be broken.
            self._fail(items, failures[0])
        else:
            self._reply(items, [RuntimeError("The stream was cancelled.")] * len(requests))

    async def _stream(self, ticket: int, kind: int, source: AsyncIterator[Any]) -> None:
        request = self._requests[ticket]
        request.stream = asyncio.current_task()
        try:
            while not request.is_withdrawn:
                piece = await anext(source, EndOfStream)
                size = self._send(ticket, kind, piece, is_last=piece is EndOfStream, is_piece=True)
                if piece is EndOfStream:
                    return
                request.unconsumed.append(size)
                await request.wait_for_room()
        except Exception as error:
            self._send(ticket, kind, error, is_last=True)
            raise
        finally:
            request.stream = None
            if hasattr(source, "aclose"):
                await source.aclose()


def _describe(error: Exception) -> bytes:
    """Returns one paragraph for the error, and the traceback as a second."""
    sentence = type(error).__name__
    # If the `__str__` of the exception raises, its type and its traceback must do.
    with contextlib.suppress(Exception):
        sentence = " ".join(f"{sentence}: {error}"[:2000].split())
    trace = "".join(traceback.format_exception(error))[-5000:].rstrip()
    return f"{sentence}\n\nIn process {os.getpid()}:\n{trace}".replace("\0", " ").encode(errors="replace")
