"""The arguments of a pipeline from JSON or from a form, converted as the annotations of its parameters say."""

from __future__ import annotations

import base64
import collections
import inspect
import json
import types
import typing
from collections.abc import Collection, Iterable, Mapping, MutableMapping, MutableSequence, Sequence
from typing import Any

from ..pipelines import Pipeline

# The types that a value of JSON may have for each annotation.
_SCALARS: dict[Any, tuple[type, ...]] = {
    str: (str,),
    bytes: (str,),
    int: (int,),
    float: (int, float),
    bool: (bool,),
    types.NoneType: (types.NoneType,),
}
_LISTS = (list, Sequence, MutableSequence, Collection, Iterable)
_COLLECTIONS = (*_LISTS, tuple, set, frozenset)
_MAPPINGS = (dict, Mapping, MutableMapping)


class Parameters:
    """The parameters of a pipeline. The methods raise `TypeError` or `ValueError` for a request that does not fit."""

    def __init__(self, pipeline: Pipeline[...]) -> None:
        scope = getattr(inspect.unwrap(pipeline.function), "__globals__", {})
        self.annotations = {name: _annotation(parameter, scope) for name, parameter in pipeline.signature.parameters.items()}

    def from_json(self, body: bytes) -> dict[str, Any]:
        fields = _parse(body)
        if not isinstance(fields, dict):
            raise TypeError("the JSON must be an object with a key for each parameter")
        return {name: _from_json(name, value, self.annotations.get(name, Any)) for name, value in fields.items()}

    def from_form(self, fields: Mapping[str, list[str | bytes]]) -> dict[str, Any]:
        """`fields` has all texts and files that the form has under each name."""
        return {name: _from_form(name, values, self.annotations.get(name, Any)) for name, values in fields.items()}


def _annotation(parameter: inspect.Parameter, scope: dict[str, Any]) -> Any:
    if parameter.annotation is parameter.empty:
        return Any
    holder = types.SimpleNamespace(__annotations__={"value": parameter.annotation})
    try:
        annotation = typing.get_type_hints(holder, scope)["value"]
    except NameError as error:
        raise TypeError(f'The annotation of "{parameter.name}" cannot be read: {error}. Import that name at run time.') from None
    return annotation | None if parameter.default is None else annotation


def _parts(annotation: Any) -> tuple[Any, tuple[Any, ...]]:
    """Returns `(list, (int,))` for `list[int]`, and for an alias or a `NewType` of it."""
    for attribute in ("__value__", "__supertype__"):
        if hasattr(annotation, attribute):
            return _parts(getattr(annotation, attribute))
    origin = typing.get_origin(annotation) or annotation
    return types.UnionType if origin is typing.Union else origin, typing.get_args(annotation)


def _parse(text: str | bytes) -> Any:
    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        if len(fields := dict(pairs)) != len(pairs):
            ((key, count),) = collections.Counter(key for key, _ in pairs).most_common(1)
            raise ValueError(f'an object has the key "{key}" {count} times')
        return fields

    return json.loads(text, object_pairs_hook=unique)


def _first_fit(convert: Any, name: str, value: Any, alternatives: Iterable[Any]) -> Any:
    errors = []
    for alternative in alternatives:
        try:
            return convert(name, value, alternative)
        except (TypeError, ValueError) as error:
            errors.append(error)
    raise errors[0]


def _collection(convert: Any, name: str, values: list[Any], annotation: Any) -> Any:
    origin, arguments = _parts(annotation)
    has_fixed_length = origin is tuple and arguments and arguments[-1] is not ...
    kinds = arguments if has_fixed_length else (arguments[:1] or (Any,)) * len(values)
    if len(kinds) != len(values):
        raise TypeError(f'"{name}" must have {len(kinds)} elements, and has {len(values)}')
    elements = [convert(f"{name}[{index}]", value, kinds[index]) for index, value in enumerate(values)]
    return elements if origin in _LISTS else origin(elements)


def _from_json(name: str, value: Any, annotation: Any) -> Any:
    if type(value) is annotation:
        return value
    origin, arguments = _parts(annotation)
    if origin is types.UnionType:
        # For `bytes | str`, a text stays a text although it may look like Base64.
        return value if type(value) in arguments else _first_fit(_from_json, name, value, arguments)
    if origin is typing.Literal and value not in arguments:
        raise ValueError(f'"{name}" must be one of {list(arguments)}')
    expected = (list,) if origin in _COLLECTIONS else (dict,) if origin in _MAPPINGS else _SCALARS.get(origin)
    if expected and type(value) not in expected:
        raise TypeError(f'"{name}" must be of the type {origin.__name__}, and is of the type {type(value).__name__}')
    if origin in _LISTS and arguments == (float,) and set(map(type, value)) <= {int, float}:
        # This is many times faster for a long vector.
        return value
    if origin in _COLLECTIONS:
        return _collection(_from_json, name, value, annotation)
    if origin in _MAPPINGS and arguments:
        keys = [_from_form(f"a key of {name}", [key], arguments[0]) for key in value]
        if len(set(keys)) != len(keys):
            raise ValueError(f'"{name}" has two keys with the same meaning')
        return {key: _from_json(f"{name}[{key!r}]", entry, arguments[1]) for key, entry in zip(keys, value.values(), strict=True)}
    return base64.b64decode(value, validate=True) if origin is bytes else value


def _from_form(name: str, fields: list[str | bytes], annotation: Any) -> Any:
    origin, arguments = _parts(annotation)
    if origin is types.UnionType:
        fits_as_it_is = len(fields) == 1 and type(fields[0]) in arguments
        return fields[0] if fits_as_it_is else _first_fit(_from_form, name, fields, arguments)
    if origin in _COLLECTIONS:
        return _collection(_from_form, name, [[field] for field in fields], annotation)
    if len(fields) > 1:
        raise TypeError(f'the form has "{name}" {len(fields)} times, and that parameter is not annotated as a list')
    field = fields[0]
    if origin is bytes:
        return field.encode() if isinstance(field, str) else field
    if origin is str:
        return field if isinstance(field, str) else field.decode()
    if origin is typing.Literal:
        return _from_json(name, next((each for each in arguments if str(each) == field), field), annotation)
    if origin in _SCALARS or origin in _MAPPINGS:
        try:
            return _from_json(name, _parse(field), annotation)
        except json.JSONDecodeError:
            raise ValueError(f'"{name}" must be of the type {origin.__name__}, written as in JSON') from None
    return field
