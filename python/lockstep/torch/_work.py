"""Operations that run beside the calling thread."""

from __future__ import annotations

import collections
import datetime
import threading
from collections.abc import Callable
from typing import Any

import torch
import torch.distributed as dist
from torch.futures import Future

from .. import errors


class Work(dist.Work):
    """An operation of the backend. The `Work` that torch makes of a future would hide the error."""

    def __init__(self, outputs: list[Any], timeout: float | None = None) -> None:
        """`timeout` is the default limit of `wait` in seconds, for an operation that has no limit of its own."""
        super().__init__()
        self.outputs = outputs
        self.source = -1
        self.on_timeout: Callable[[], None] = lambda: None
        self._seconds = timeout
        self._error: Exception | None = None
        self._is_done = False
        self._futures: list[Future[Any]] = []
        self._lock = threading.Lock()
        # Held until the end. An `Event` would cost a tenth of a small operation.
        self._running = threading.Lock()
        self._running.acquire()

    def run(self, body: Callable[[], object]) -> None:
        try:
            body()
        except Exception as error:
            self.finish(error)
        else:
            self.finish()

    def finish(self, error: Exception | None = None) -> None:
        with self._lock:
            self._error = error
            self._is_done = True
        self._running.release()
        for future in self._futures:
            self._complete(future)

    def _complete(self, future: Future[Any]) -> None:
        if self._error:
            future.set_exception(self._error)
        else:
            future.set_result(self.outputs)

    def wait(self, timeout: datetime.timedelta | None = None) -> bool:
        if not self._is_done:
            seconds = timeout.total_seconds() if timeout else self._seconds
            if not self._running.acquire(timeout=seconds or -1):
                self.on_timeout()
                raise errors.TimedOut("timedOut", f"The operation has not ended within {seconds} seconds. Let the other ranks make it too.")
            self._running.release()
        if self._error:
            raise self._error
        return True

    def is_completed(self) -> bool:
        return self._is_done

    def source_rank(self) -> int:
        return self.source

    def result(self) -> list[Any]:
        self.wait()
        return self.outputs

    def get_future(self) -> Future[Any]:
        future: Future[Any] = Future()
        with self._lock:
            if self._is_done:
                self._complete(future)
            else:
                self._futures.append(future)
        # The C++ code of DDP sees an error only in a future that `then` has made.
        return future.then(lambda done: done.value())


class SerialQueue:
    """Runs operations one at a time, in the order of their calls. Its threads end when they are idle, and never delay an exit."""

    _IDLE_SECONDS = 5

    def __init__(self) -> None:
        self._condition = threading.Condition()
        self._waiting: collections.deque[tuple[Work, Callable[[], object]]] = collections.deque()
        self._is_busy = False
        self._idle_threads = 0

    def submit(self, work: Work, body: Callable[[], object], *, may_block: bool = False) -> Work:
        """Runs `body` for `work`. With `may_block`, an idle queue does so on the calling thread."""
        with self._condition:
            runs_here = may_block and not self._is_busy and not self._waiting
            if runs_here:
                self._is_busy = True
            else:
                # The mode belongs to a thread, and a tensor of inference can be written only in that mode.
                self._waiting.append((work, torch.inference_mode()(body) if torch.is_inference_mode_enabled() else body))
                self._wake()
        if runs_here:
            work.run(lambda: self._run(body))
        return work

    def _run(self, body: Callable[[], object]) -> None:
        # The queue is free before the work ends, because a callback of its future may wait for a further operation.
        try:
            body()
        finally:
            with self._condition:
                self._is_busy = False
                self._wake()

    def _has_work(self) -> bool:
        return bool(self._waiting) and not self._is_busy

    def _wake(self) -> None:
        if not self._has_work():
            return
        if self._idle_threads:
            self._condition.notify()
        else:
            self._idle_threads += 1
            threading.Thread(target=self._serve, name="lockstep-group", daemon=True).start()

    def _serve(self) -> None:
        while self._serve_next():
            with self._condition:
                self._idle_threads += 1

    def _serve_next(self) -> bool:
        with self._condition:
            has_work = self._condition.wait_for(self._has_work, self._IDLE_SECONDS)
            self._idle_threads -= 1
            if not has_work:
                return False
            self._is_busy = True
            work, body = self._waiting.popleft()
        work.run(lambda: self._run(body))
        return True
