"""Replicated classes. A method runs in its caller, and the cluster keeps the state. `docs/internals/objects.md` has the rules."""

from __future__ import annotations

import asyncio
import collections
import contextvars
import copy
import dataclasses
import enum
import functools
import inspect
import itertools
import os
import struct
import threading
import time
import traceback
import uuid
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, Generic, NamedTuple, ParamSpec, TypeVar, cast, dataclass_transform, overload

from . import errors
from ._library import Bytes, Handle, library
from ._operations import Steps, finish, new_event, run, run_async

__all__ = ["AsyncObjects", "Objects", "replicated"]

C = TypeVar("C")
T = TypeVar("T")
P = ParamSpec("P")
Key = str | int | uuid.UUID

_KEY_BYTES_MAX = 1024
# The bound of the cache of one class. A miss costs one more round.
_CACHE_BYTES = 64 << 20
_CACHE_BYTES_PER_OBJECT = 400
# The bounds of the time for which other processes wait for this one, which may have died. The time doubles after a missed turn.
_TURN_SECONDS_MIN = 0.5
_TURN_SECONDS_MAX = 60
_COMMITS_MAX = 8
SCALARS = frozenset([type(None), bool, int, float, str, bytes])
# A `lockstep_frame`.
_FRAME = struct.Struct("=QQIIII")
# A version that no object has.
_UNKNOWN = (1 << 64) - 1

_is_in_method = contextvars.ContextVar("lockstep.is_in_method", default=False)


@overload
def replicated(kind: type[C], /) -> type[C]: ...
@overload
def replicated(*, name: str) -> Callable[[type[C]], type[C]]: ...
@dataclass_transform(field_specifiers=(dataclasses.field,))
def replicated(kind: type[C] | None = None, /, *, name: str | None = None) -> Any:
    """Declares a class whose objects a cluster keeps, by key. The class becomes a dataclass, and its fields are the whole state.

        @lockstep.replicated
        class Cart:
            lines: dict[str, int] = {}

            def add(self, item: str, count: int) -> None:
                self.lines[item] = self.lines.get(item, 0) + count

        client.objects(Cart)["ann"].add("tea", 2)

    A method may run more than once, and only one run counts. So it must change nothing but `self`.

    Args:
        name: The name under which the objects are stored. The default is the name of the class.

    Raises:
        TypeError: A field has no constant default, a mutable attribute is no field, or the class has an `__init__` or slots.
    """
    if kind is None:
        return functools.partial(replicated, name=name)
    stored_name = kind.__name__ if name is None else name
    if not stored_name or "/" in stored_name:
        raise ValueError(f"`name` is {name!r}; it must not be empty, and must have no slash.")
    is_dataclass = "__dataclass_fields__" in vars(kind)
    if "__slots__" in vars(kind) or ("__init__" in vars(kind) and not is_dataclass):
        raise TypeError(f"{kind.__name__} has an `__init__` or slots. Annotate its fields in the class, and give each field a default.")
    for owner in kind.__mro__:
        annotations = inspect.get_annotations(owner)
        for field, default in list(vars(owner).items()):
            if default.__hash__ is not None or field.startswith("__") or "ClassVar" in str(annotations.get(field)):
                continue
            if owner is not kind or field not in annotations:
                raise TypeError(f'Changes to "{field}" of {owner.__name__} would not be stored. Annotate it as a field or a `ClassVar`.')
            setattr(kind, field, dataclasses.field(default_factory=functools.partial(copy.deepcopy, default)))
    if not is_dataclass:
        dataclasses.dataclass(kind)
    for each in dataclasses.fields(kind):  # type: ignore[arg-type]
        factory = each.default_factory
        if each.default is dataclasses.MISSING and (factory is dataclasses.MISSING or factory() != factory()):
            raise TypeError(f'The field "{each.name}" of {kind.__name__} has no default, or one that changes. Give it a constant default.')
    kind._lockstep_name = stored_name  # type: ignore[attr-defined]
    return kind


class _Request(enum.IntEnum):
    """A `lockstep_request`."""

    READ = 0
    COMMIT = 1
    AWAIT_TURN = 2
    LEAVE_QUEUE = 3


class _Verdict(enum.IntEnum):
    """A `lockstep_verdict`."""

    CURRENT = 0
    STALE = 1
    QUEUED = 2
    FAILED = 3


class _Revision(NamedTuple):
    version: int
    state: bytes


class _Cache(dict[bytes, _Revision]):
    """The revisions that this process has seen last, any of which may be out of date. A full cache begins empty again."""

    # Threads may miss each other's changes of this estimate.
    _size = 0

    def put(self, key: bytes, revision: _Revision) -> None:
        previous = self.get(key)
        self._size += len(revision.state) + (-len(previous.state) if previous else len(key) + _CACHE_BYTES_PER_OBJECT)
        if self._size > _CACHE_BYTES:
            self.clear()
            self._size = 0
        else:
            self[key] = revision


def _is_interruption(error: BaseException) -> bool:
    """Returns True if an exception does not depend on the state. A signal's handler has the interrupted frame among its arguments."""
    for outer, inner in itertools.pairwise(frame for frame, _ in traceback.walk_tb(error.__traceback__)):
        if any(each is outer for value in inner.f_locals.values() for each in (value if type(value) is tuple else [value])):
            return True
    return not isinstance(error, Exception)


class _Call:
    """A step from one state to the next, and the outcome of its last run."""

    def __init__(self, step: Callable[[bytes], tuple[Any, bytes]], future: asyncio.Future[None] | None = None) -> None:
        if _is_in_method.get():
            raise RuntimeError("A method may run more than once, so it cannot call a replicated object. Make both calls from outside.")
        self.future = future
        self.error: BaseException | None = None
        # Set when a thread that waits for other threads may go on.
        self.event: Any = None
        self._step = step
        self._value: Any = None
        self._is_interrupted = False
        self._context = contextvars.copy_context()
        self._context.run(_is_in_method.set, True)

    def run(self, state: bytes) -> bytes:
        """Returns the next state, which is `state` if the call raises or its task was cancelled."""
        if not (self._is_interrupted or (self.future and self.future.cancelled())):
            self.error = None
            try:
                self._value, state = self._context.run(self._step, state)
            except BaseException as error:
                self._is_interrupted = _is_interruption(error)
                # In an event loop, only the calling task may get the exception.
                if self._is_interrupted and not self.future:
                    raise
                self.error = error
        return state

    def result(self) -> Any:
        if self.error is not None:
            raise self.error
        return self._value


class _Attempt:
    """The calls of one process for one key, which run one after the other and form one commit.

    Attributes:
        request: The next request for the cluster; None when the calls have their outcomes.
        failure: The error that has ended the attempt without an outcome.
    """

    def __init__(self, key: bytes, calls: list[_Call], cache: _Cache) -> None:
        self.key = key
        self.calls = calls
        self.request: _Request | None = _Request.READ
        self.failure: BaseException | None = None
        self._cache = cache
        # The global generator may have the same seed in all processes.
        self._ticket = int.from_bytes(os.urandom(8)) >> 1 | 1
        self._base = _Revision(_UNKNOWN, b"")
        self._next_state = b""
        # The commits that have not succeeded. After one of them, the ticket may be in the object's queue.
        self._commit_count = 0
        self._turn_seconds = 0.0
        if known := cache.get(key):
            self._run(known, is_fresh=False)

    def _run(self, base: _Revision, *, is_fresh: bool) -> None:
        """Runs the calls. A fresh revision was the present one after the calls had begun, so a mere read of it needs no check."""
        start = time.monotonic()
        self._base = base
        state = base.state
        for call in self.calls:
            state = call.run(state)
        if state == base.state:
            self.request = None if is_fresh else _Request.READ
        elif self._commit_count == _COMMITS_MAX:
            message = f'The object "{self.key.decode()}" has not changed, because this process has missed all its turns. Try again.'
            self.fail(errors.NotExecuted("notExecuted", message))
        else:
            self.request = _Request.COMMIT
            self._next_state = state
            self._commit_count += 1
            self._turn_seconds = max(_TURN_SECONDS_MIN, 2 * self._turn_seconds, 4 * (time.monotonic() - start))

    def frame(self) -> bytes:
        state = self._next_state if self.request is _Request.COMMIT else b""
        turn = int(1000 * min(self._turn_seconds, _TURN_SECONDS_MAX))
        return _FRAME.pack(self._base.version, self._ticket, self.request, turn, len(self.key), len(state)) + self.key + state

    def advance(self, verdict: int, version: int, code: bytes, state: bytes) -> None:
        """Takes the answer to `request`."""
        if verdict == _Verdict.CURRENT:
            if self.request is _Request.COMMIT:
                self._commit_count = 0
                self._base = _Revision(self._ticket if self._next_state else 0, self._next_state)
            self._cache.put(self.key, self._base)
            self.request = None
        elif verdict == _Verdict.STALE:
            self._cache.put(self.key, present := _Revision(version, state))
            self._run(present, is_fresh=True)
        elif verdict == _Verdict.QUEUED:
            self.request = _Request.AWAIT_TURN
        else:
            self.fail(errors.from_code(code.decode(), state.decode(errors="replace")))

    def fail(self, error: BaseException) -> None:
        for call in self.calls:
            call.error = copy.copy(error)
        self.failure = error
        self.request = None

    def close(self, process: Handle) -> None:
        """Gives up the place in the queue, without waiting for the cluster. If that fails, the turn ends by its timer."""
        if self._commit_count:
            self.request = _Request.LEAVE_QUEUE
            frame = self.frame()
            library().lockstep_objects(process, Bytes(frame, len(frame)))

    def settle(self, process: Handle) -> Steps[None]:
        try:
            while self.request is not None:
                yield from _exchange(process, [self])
        finally:
            self.close(process)


def _exchange(process: Handle, attempts: list[_Attempt]) -> Steps[None]:
    """Sends the next request of each attempt in one operation, and passes the answers on."""
    frames = b"".join([attempt.frame() for attempt in attempts])
    operation = library().lockstep_objects(process, Bytes(frames, len(frames)))
    answers = (yield from finish(operation)).value
    end = 0
    for attempt in attempts:
        version, _, verdict, _, code_size, state_size = _FRAME.unpack_from(answers, end)
        start = end + _FRAME.size + code_size
        end = start + state_size
        attempt.advance(verdict, version, answers[start - code_size : start], answers[start:end])


class _Objects(Generic[C]):
    # Python would otherwise iterate by `__getitem__`, without an end.
    __iter__ = None

    def __init__(self, process: Handle, kind: type[C]) -> None:
        # A program without replicated classes does not need msgspec.
        from ._states import States

        if not isinstance(kind, type) or "_lockstep_name" not in vars(kind):
            raise TypeError(f"{kind!r} is not a replicated class. Put `@lockstep.replicated` before it.")
        self._process = process
        self._kind = kind
        self._methods = dict(inspect.getmembers_static(kind, inspect.isfunction))
        self._prefix = f"{vars(kind)['_lockstep_name']}/"
        self._states = States(kind)
        self._cache = _Cache()

    def _key(self, key: Key) -> bytes:
        if type(key) is not str and (isinstance(key, bool | enum.Enum) or not isinstance(key, Key)):
            raise TypeError(f"The key is {key!r}; it must be a str, an int or a UUID.")
        if len(data := f"{self._prefix}{key}".encode()) > _KEY_BYTES_MAX:
            raise ValueError(f"The key has {len(data)} bytes with the name of its class, and the limit is {_KEY_BYTES_MAX}. Use its hash.")
        return data

    def _step(self, function: Callable[..., Any], arguments: tuple[Any, ...], keywords: Any) -> Callable[[bytes], tuple[Any, bytes]]:
        def with_copies(instance: C) -> Any:
            # A run that does not count must not change the arguments of the next run.
            if SCALARS.issuperset(map(type, (*arguments, *keywords.values()))):
                return function(instance, *arguments, **keywords)
            try:
                copied, copied_keywords = copy.deepcopy((arguments, keywords))
            except TypeError as error:
                raise TypeError(f"A method may run more than once, so its arguments are copied: {error}. Pass plain data.") from None
            return function(instance, *copied, **copied_keywords)

        return lambda state: self._states.run(state, with_copies)

    def _delete(self, state: bytes) -> tuple[bool, bytes]:
        return bool(state), b""

    def _read(self, key: Key) -> Steps[C]:
        call = _Call(self._step(lambda instance: instance, (), {}))
        yield from _Attempt(self._key(key), [call], self._cache).settle(self._process)
        return cast(C, call.result())


class _Reference:
    """Stands for the object of one key. It has the methods of the class, and none of its fields."""

    __slots__ = ("_lockstep_key", "_lockstep_objects")

    def __init__(self, objects: Objects[Any] | AsyncObjects[Any], key: Key) -> None:
        self._lockstep_objects = objects
        self._lockstep_key = key

    def __getattr__(self, name: str) -> Any:
        objects = object.__getattribute__(self, "_lockstep_objects")
        if not (method := objects._methods.get(name)):
            raise AttributeError(f'{objects._kind.__name__} has no method "{name}". Read a field with `objects.read(key).{name}`.')
        return functools.partial(objects.call, self._lockstep_key, method)


class Objects(_Objects[C]):
    """The objects of one replicated class, by key. Threads may share it. An unused key has an object with the defaults of the class.

    Each call is linearizable. A method that raises changes nothing, and its exception reaches the caller as it is. A call also raises:

    - `TypeError`, if the new state cannot be encoded, and `ValueError` if it is larger than 1 MiB. The object is unchanged.
    - `SchemaMismatch`, if the stored state does not fit the class. The object is unchanged.
    - `OutcomeUnknown`, if a commit had no answer within the `call_timeout`. After any other `LockstepError`, the object is unchanged.
    """

    def __init__(self, process: Handle, kind: type[C]) -> None:
        super().__init__(process, kind)
        # The calls of each key. They go one after the other, so that each call finds the present revision in the cache.
        self._lines: dict[bytes, collections.deque[_Call]] = {}
        self._lock = threading.Lock()

    def __getitem__(self, key: Key) -> C:
        """Returns a reference whose methods run on the object of a key, as in `carts["ann"].add("tea", 2)`."""
        return cast(C, _Reference(self, key))

    def call(self, key: Key, function: Callable[Concatenate[C, P], T], /, *arguments: P.args, **keywords: P.kwargs) -> T:
        """Runs a method or any other function on the object of a key, as in `carts.call("ann", Cart.add, "tea", 2)`."""
        return cast(T, self._perform(self._key(key), _Call(self._step(function, arguments, keywords))))

    def read(self, key: Key) -> C:
        """Returns a copy of the object of a key, without waiting for any other call. Changes to the copy are not stored."""
        return run(self._read(key))

    def delete(self, key: Key) -> bool:
        """Gives the object of a key its defaults again, and frees its memory. Returns False if no call had changed the object."""
        return bool(self._perform(self._key(key), _Call(self._delete)))

    def _perform(self, key: bytes, call: _Call) -> Any:
        attempt, line = None, collections.deque[_Call]()
        try:
            with self._lock:
                line = self._lines.setdefault(key, line)
                call.event = new_event() if line else None
                line.append(call)
            if call.event:
                call.event.wait()
            if call.error is None:
                run((attempt := _Attempt(key, [call], self._cache)).settle(self._process))
        finally:
            with self._lock:
                if call in line:
                    line.remove(call)
                # In an outage, the waiting calls would otherwise wait for one timeout after the other.
                for other in line if attempt and attempt.failure else ():
                    other.error = errors.NotExecuted("notExecuted", f"The call has not run, because an earlier call failed: {call.error}")
                if not line:
                    self._lines.pop(key, None)
                elif line[0].event:
                    line[0].event.set()
        return call.result()


class AsyncObjects(_Objects[C]):
    """`Objects` for asyncio. The calls of many tasks travel together. A call whose task is cancelled may still take effect."""

    def __init__(self, process: Handle, kind: type[C]) -> None:
        super().__init__(process, kind)
        self._rounds: dict[asyncio.AbstractEventLoop, _Rounds] = {}

    def __getitem__(self, key: Key) -> Any:
        """Returns a reference whose methods are awaited, as in `await carts["ann"].add("tea", 2)`. Only `call` has their types."""
        return _Reference(self, key)

    def call(
        self, key: Key, function: Callable[Concatenate[C, P], T], /, *arguments: P.args, **keywords: P.kwargs
    ) -> Coroutine[Any, Any, T]:
        """See `Objects.call`."""
        return self._perform(self._key(key), self._step(function, arguments, keywords))

    async def read(self, key: Key) -> C:
        """See `Objects.read`."""
        return await run_async(self._read(key))

    async def delete(self, key: Key) -> bool:
        """See `Objects.delete`."""
        return bool(await self._perform(self._key(key), self._delete))

    async def _perform(self, key: bytes, step: Callable[[bytes], tuple[Any, bytes]]) -> Any:
        loop = asyncio.get_running_loop()
        call = _Call(step, future := loop.create_future())
        if not (rounds := self._rounds.get(loop)):
            rounds = _Rounds(loop, self._process, self._cache)
            self._rounds = {each: other for each, other in self._rounds.items() if not each.is_closed()} | {loop: rounds}
        rounds.add(key, call)
        await future
        return call.result()


class _Rounds:
    """The calls of one event loop. A key has one attempt at a time, and the attempts that begin together share their first request."""

    def __init__(self, loop: asyncio.AbstractEventLoop, process: Handle, cache: _Cache) -> None:
        self._loop = loop
        self._process = process
        self._cache = cache
        # The calls that wait for the next attempt, of each key that is ready or has an attempt.
        self._waiting: dict[bytes, list[_Call]] = {}
        self._ready: list[bytes] = []
        self._tasks: set[asyncio.Task[None]] = set()

    def add(self, key: bytes, call: _Call) -> None:
        if key not in self._waiting:
            self._make_ready(key)
        self._waiting.setdefault(key, []).append(call)

    def _make_ready(self, key: bytes) -> None:
        if not self._ready:
            self._loop.call_soon(self._begin_attempts)
        self._ready.append(key)

    def _begin_attempts(self) -> None:
        keys, self._ready = self._ready, []
        self._send([_Attempt(key, self._waiting[key], self._cache) for key in keys])
        self._waiting.update({key: [] for key in keys})

    def _send(self, attempts: list[_Attempt]) -> None:
        task = self._loop.create_task(run_async(_exchange(self._process, attempts)))
        self._tasks.add(task)
        task.add_done_callback(functools.partial(self._continue, attempts))

    def _continue(self, attempts: list[_Attempt], task: asyncio.Task[None]) -> None:
        self._tasks.remove(task)
        error = errors.OutcomeUnknown("outcomeUnknown", "The event loop has cancelled the call.") if task.cancelled() else task.exception()
        others = []
        for attempt in attempts:
            if error:
                attempt.fail(error)
            if attempt.request is None:
                self._end(attempt)
            elif attempt.request is _Request.AWAIT_TURN:
                # A wait for a turn must not hold up other keys.
                self._send([attempt])
            else:
                others.append(attempt)
        if others:
            self._send(others)

    def _end(self, attempt: _Attempt) -> None:
        attempt.close(self._process)
        for call in attempt.calls:
            if call.future and not call.future.done():
                call.future.set_result(None)
        if self._waiting[attempt.key]:
            self._make_ready(attempt.key)
        else:
            del self._waiting[attempt.key]
