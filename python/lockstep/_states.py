"""The state of a replicated object as JSON, and one run of a method on that state."""

from __future__ import annotations

import dataclasses
import datetime
import types
import typing
from collections.abc import Callable, Iterator
from typing import Any, Generic, TypeVar

import msgspec

from . import errors
from .objects import SCALARS

C = TypeVar("C")

# Each commit sends the whole state, and each call decodes it.
STATE_BYTES_MAX = 1 << 20
# The code of such a result would run after the call, and its changes would be lost.
_LAZY_RESULTS = (types.CoroutineType, types.GeneratorType, types.AsyncGeneratorType)

_encode = msgspec.json.Encoder().encode
_split = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class States(Generic[C]):
    """Turns the states of one class into instances, and back. An object that does not exist has an empty state."""

    def __init__(self, kind: type[C]) -> None:
        self._kind = kind
        self._name = kind.__name__
        hints = typing.get_type_hints(kind, include_extras=True)
        fields = {field.name: hints[field.name] for field in dataclasses.fields(kind)}  # type: ignore[arg-type]
        self._fields = fields.keys()
        self._decode = msgspec.json.Decoder(typing.TypedDict(self._name, fields, total=False)).decode  # type: ignore[operator]

    def run(self, state: bytes, function: Callable[[C], Any]) -> tuple[Any, bytes]:
        """Calls a function with a new instance. Returns its result, and the next state, which is `state` unless the call changes it."""
        instance = self._load(state)
        before = self._dump(instance)
        result = function(instance)
        if isinstance(result, _LAZY_RESULTS):
            if isinstance(result, types.CoroutineType):
                result.close()
            raise TypeError(f"A method of {self._name} has returned a {type(result).__name__}. Write a plain `def` without `yield`.")
        decoded = self._round_trip(instance, after := self._dump(instance))
        if after == before:
            return result, state
        # The next call must encode the same names, although the key 10 of a `dict[float, int]` comes back as 10.0.
        after = _encode(decoded)
        if state and state != before:
            after = self._with_unknown_fields(after, state, before)
        if len(after) > STATE_BYTES_MAX:
            raise ValueError(f"The state of {self._name} would have {len(after)} bytes, and the limit is 1 MiB. Divide it among more keys.")
        return result, after

    def _load(self, state: bytes) -> C:
        try:
            values = self._decode(state) if state else {}
        except msgspec.DecodeError as error:
            message = f"The stored state does not fit {self._name}: {error}. Keep the type of a field, and add a new field instead."
            raise errors.SchemaMismatch("schemaMismatch", message) from None
        instance = object.__new__(self._kind) if len(values) == len(self._fields) else self._kind()
        vars(instance).update(values)
        return instance

    def _dump(self, instance: C) -> bytes:
        if others := vars(instance).keys() ^ self._fields:
            raise AttributeError(f"A method of {self._name} has added or deleted {sorted(others)}. Annotate each field in the class.")
        try:
            return _encode(vars(instance))
        except (TypeError, ValueError, RecursionError) as error:
            raise TypeError(f"The state of {self._name} cannot be encoded: {error}. Use the types that the guide lists.") from None

    def _round_trip(self, instance: C, state: bytes) -> Any:
        """Returns the decoded fields of a state, or raises if they would not behave as those of the instance do."""
        try:
            decoded = self._decode(state)
        except msgspec.DecodeError as error:
            raise TypeError(f"The state of {self._name} does not fit its annotations: {error}. Correct the value or the type.") from None
        for name, value in vars(instance).items():
            if decoded[name] != value or _loses_behavior(value):
                raise TypeError(
                    f'The field "{name}" of {self._name} would come back from JSON with another value, as a tuple in a list, a NaN, a '
                    "`defaultdict` or a time with a named zone does. Annotate the exact type, use a plain `dict`, and store times in UTC."
                )
        return decoded

    def _with_unknown_fields(self, changed: bytes, stored: bytes, understood: bytes) -> bytes:
        """Adds the fields that another release has stored. `understood` is the part of `stored` that this release has decoded."""
        unknown = {name: value for name, value in _split(stored).items() if name not in self._fields}
        lost = set(_paths(msgspec.json.decode(stored))).difference(_paths(msgspec.json.decode(understood)))
        if inner := sorted(".".join(path) for path in lost if path[0] not in unknown):
            message = f'A newer release has stored "{inner[0]}" in this {self._name}, and this release would drop it. Upgrade this process.'
            raise errors.SchemaMismatch("schemaMismatch", message)
        return _encode(_split(changed) | unknown)


def _loses_behavior(value: Any) -> bool:
    """Returns True if a value would come back equal and yet behave differently: a subclass of `dict`, or a time with a named zone."""
    if isinstance(value, dict):
        return type(value) is not dict or _loses_behavior([*value, *value.values()])
    if isinstance(value, list | tuple | set | frozenset):
        return not SCALARS.issuperset(map(type, value)) and any(map(_loses_behavior, value))
    if isinstance(value, datetime.datetime | datetime.time):
        return not isinstance(value.tzinfo, datetime.timezone | None)
    return dataclasses.is_dataclass(value) and _loses_behavior([getattr(value, each.name) for each in dataclasses.fields(value)])


def _paths(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Yields the path of each name in a JSON value. It leaves out the places in arrays, because a set changes its order."""
    if isinstance(value, dict):
        for name, each in value.items():
            yield (*path, name)
            yield from _paths(each, (*path, name))
    elif isinstance(value, list):
        for each in value:
            yield from _paths(each, path)
