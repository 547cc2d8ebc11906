"""The bases of the classes that `lockstep schema --python` writes."""

from __future__ import annotations

import base64
import copy
import dataclasses
import operator
import typing
from collections.abc import Coroutine, Iterable
from typing import Any, ClassVar, Generic, Literal, Self, TypeVar

from . import errors, wire
from ._library import Bytes, Call, Handle, RawCursor, Result, count, library, seconds, text
from ._operations import Steps, awaitable, blocking, check, finish, run, run_async
from .watches import AsyncWatch, Watch

__all__ = ["AsyncGroup", "Change", "Cursor", "Group", "Lagged"]

T = TypeVar("T")
C = TypeVar("C")

Consistency = Literal["linearizable", "leased", "local"]
Outcome = Literal["executed", "pending", "notExecuted", "unknown"]


@dataclasses.dataclass(frozen=True)
class Actor:
    """The description of an actor in a generated module.

    Attributes:
        group: The group that is opened unless the caller names another one.
        schema: The encoded schema, in base64.
        change: The annotation of the published changes.
        is_sharded: True if the actor is hosted in shards.
    """

    group: str
    schema: str
    change: object = Any
    is_sharded: bool = False


class Method(Generic[T]):
    """The description of a method in a generated module. `keys` has the names of the parameters that choose the shard."""

    def __init__(
        self, name: str, number: int, parameters: dict[str, object], result: object, error: object = None, keys: Iterable[str] = ()
    ) -> None:
        self.name, self.number, self._result, self._error = name, number, result, error
        self._parameters = [(wire.codec(annotation), f"In {name}, {parameter}") for parameter, annotation in parameters.items()]
        self._keys = [(list(parameters).index(key), parameters[key]) for key in keys]

    def encode(self, arguments: tuple[object, ...]) -> tuple[bytes, bytes]:
        """Returns the encoded arguments and keys."""
        output = bytearray()
        for argument, (codec, subject) in zip(arguments, self._parameters, strict=True):
            wire.write(output, argument, codec, subject)
        if not self._keys:
            return bytes(output), b""
        keys = [key for index, annotation in self._keys for key in _key_bytes(arguments[index], annotation)]
        return bytes(output), wire.encode(keys, list[bytes])

    def decode(self, data: bytes) -> T:
        """Returns the result."""
        return None if self._result is None else _decode(data, self._result, f"{self.name} has run, but its result")  # type: ignore[return-value]

    def error(self, data: bytes, message: str) -> errors.MethodError:
        """Returns the exception for an error that the method has thrown."""
        error = _decode(data, self._error or Any, f"The error of {self.name}") if data else None
        return error if isinstance(error, errors.MethodError) else errors.UntypedMethodError(message, error)


def _key_bytes(key: Any, annotation: Any) -> list[bytes]:
    """Returns the bytes that decide the slots of a key, or of several keys, as Swift's `ShardKey.keyBytes` does."""
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    if origin in (list, set):
        return [data for each in key for data in _key_bytes(each, arguments[0])]
    if annotation is str:
        return [key.encode()]
    if annotation is wire.UUID:
        return [str(key).encode()]
    return [b"%d" % operator.index(key) if int in (annotation, *arguments[:1]) else wire.encode(key, annotation)]


def _decode(data: bytes, annotation: object, subject: str) -> Any:
    try:
        return wire.decode(data, annotation)
    except wire.DecodingError as error:
        raise errors.SchemaMismatch("schemaMismatch", f"{subject} cannot be read. {error} {errors.GENERATE_AGAIN}") from None


@dataclasses.dataclass(frozen=True, order=True)
class Cursor:
    """The position of one published change: the version of its update, and its index among the changes of that version.

    `history` tells a cursor from before a restore; 0 stands for the group's present history. Comparisons leave it out.
    """

    version: int
    index: int
    history: int = dataclasses.field(default=0, compare=False)

    @classmethod
    def end_of(cls, version: int) -> Self:
        """Returns the cursor after all changes of a version, such as a version that a query has returned with the state."""
        return cls(version, 2**63 - 1)


@dataclasses.dataclass(frozen=True)
class Change(Generic[C]):
    """A change that an update has published, with the cursor from which a reader resumes after this change."""

    value: C
    cursor: Cursor


@dataclasses.dataclass(frozen=True)
class Lagged:
    """The notice that some changes up to a cursor are missing. A query made now sees their effect."""

    cursor: Cursor


class _Group(Generic[C]):
    _actor: ClassVar[Actor]

    def __init__(self, handle: Handle, client: object) -> None:
        if not isinstance(handle, Handle):
            raise TypeError(f"Open the group with `client.group({type(self).__name__})`.")
        self._handle, self._client = handle, client
        self._timeout = -1.0
        self._consistency = typing.get_args(Consistency).index("leased" if self._actor.is_sharded else "linearizable")

    @classmethod
    def _open(cls, client: Handle, owner: object, name: str | None) -> Steps[Self]:
        schema, group = base64.b64decode(cls._actor.schema), text(cls._actor.group if name is None else name, "name")
        handle = library().lockstep_open(client, group, Bytes(schema, len(schema)), cls._actor.is_sharded)
        yield from finish(handle)
        return cls(handle, owner)

    def within(self, timeout: float) -> Self:
        """Returns a handle whose calls have a time limit of `timeout` seconds, in place of the client's `call_timeout`."""
        other = copy.copy(self)
        other._timeout = seconds(timeout)
        return other

    def reading(self, consistency: Consistency) -> Self:
        """Returns a handle whose queries have another consistency than "linearizable", or than "leased" for a sharded actor."""
        if consistency not in (known := typing.get_args(Consistency)):
            raise ValueError(f"The consistency is {consistency!r}; it must be one of {known}.")
        other = copy.copy(self)
        other._consistency = known.index(consistency)
        return other

    def _invoke(self, method: Method[T], arguments: tuple[object, ...]) -> Steps[T]:
        data, keys = method.encode(arguments)
        call = Call(method.number, self._consistency, self._timeout, data, len(data), keys, len(keys))
        operation = library().lockstep_invoke(self._handle, call)
        result = yield operation
        if result.error_code == b"methodThrew":
            raise method.error(result.value, result.error_message.decode(errors="replace"))
        return method.decode(check(result).value)

    def _outcome(self, error: errors.OutcomeUnknown) -> Steps[Outcome]:
        """Returns whether the update of an error has run. After "notExecuted" the update never runs, so it is safe to repeat it."""
        if not error.call_id:
            return "unknown"
        operation = library().lockstep_outcome(self._handle, Bytes(error.call_id, len(error.call_id)), self._timeout)
        return typing.cast(Outcome, wire.decode((yield from finish(operation)).value))

    def _watch(self, after: Cursor | None, shard: int | None) -> Steps[Handle]:
        if not isinstance(after, Cursor | None):
            raise TypeError(f"`after` is {after!r}. Give the cursor of a change, or `Cursor.end_of(version)`.")
        if (shard is not None) != self._actor.is_sharded:
            raise ValueError("Give `shard` if the actor has shards, and only then. Each shard has its own changes.")
        group = self._handle
        if shard is not None:
            group = library().lockstep_open_shard(group, count(shard, "shard"))
            yield from finish(group)
        start = None if after is None else RawCursor(count(after.version, "version"), count(after.index, "index"), after.history)
        watch = library().lockstep_watch(group, start)
        yield from finish(watch)
        return watch  # type: ignore[no-any-return]

    def _change_in(self, result: Result) -> Change[C] | Lagged:
        cursor = Cursor(result.cursor.version, result.cursor.index, result.cursor.history)
        return Change(_decode(result.value, self._actor.change, "A change"), cursor) if result.value_size else Lagged(cursor)


class Group(_Group[C]):
    """A client's session with a group. Threads may share it. The session ends when the object is no longer referenced."""

    def _call(self, method: Method[T], *arguments: object) -> T:
        return run(self._invoke(method, arguments))

    outcome = blocking(_Group._outcome)

    def changes(self, *, after: Cursor | None = None, shard: int | None = None) -> Watch[Change[C] | Lagged]:
        """Returns the changes that the group publishes from now on, or after a cursor, each once and in order."""
        return Watch(run(self._watch(after, shard)), self, self._change_in)


class AsyncGroup(_Group[C]):
    """A `Group` for asyncio. The updates of many tasks are on their way together. An update whose task is cancelled may still run."""

    def _call(self, method: Method[T], *arguments: object) -> Coroutine[Any, Any, T]:
        return run_async(self._invoke(method, arguments))

    outcome = awaitable(_Group._outcome)

    async def changes(self, *, after: Cursor | None = None, shard: int | None = None) -> AsyncWatch[Change[C] | Lagged]:
        """Returns the changes that the group publishes from now on, or after a cursor, each once and in order."""
        return AsyncWatch(await run_async(self._watch(after, shard)), self, self._change_in)
