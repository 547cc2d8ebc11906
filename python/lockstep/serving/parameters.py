"""The arguments of a pipeline from JSON or from a form, which pydantic checks and converts as the annotations of the parameters say.

Each annotation is first translated to a type of pydantic. Given the annotation itself, pydantic would also build dataclasses and refuse
arrays, whereas a stage gets the plain value for both.
"""

from __future__ import annotations

import base64
import collections
import functools
import inspect
import json
import math
import operator
import types
import typing
from collections.abc import Callable, Collection, Iterable, Mapping, MutableMapping, MutableSequence, Sequence
from typing import Annotated, Any

import pydantic
from pydantic import AfterValidator, BeforeValidator, Field, PlainValidator, Strict, Tag, WrapValidator

from ..pipelines import Pipeline

_LISTS = (list, Sequence, MutableSequence, Collection, Iterable)
_COLLECTIONS = (*_LISTS, tuple, set, frozenset)
_MAPPINGS = (dict, Mapping, MutableMapping)
# Pydantic puts this label into the location of an error within a union.
_ALTERNATIVE = Tag("an alternative")
# Without this, a large body could cause millions of errors.
_FAIL_FAST = Field(fail_fast=True)
_JSON_SCALARS: dict[Any, Any] = {
    str: pydantic.StrictStr,
    bytes: Annotated[
        pydantic.StrictStr,
        AfterValidator(lambda text: base64.b64decode(text, validate=True)),
        Field(json_schema_extra={"contentEncoding": "base64"}),
    ],
    int: pydantic.StrictInt,
    # A whole number stays an `int`, as it would in a call from Python.
    float: Annotated[pydantic.StrictFloat, _ALTERNATIVE] | Annotated[pydantic.StrictInt, _ALTERNATIVE],
    bool: pydantic.StrictBool,
    types.NoneType: None,
}

_Translation = Callable[[Any], Any]


class Parameters:
    """The parameters of a pipeline. The methods raise `TypeError` or `ValueError` for a request that does not fit."""

    def __init__(self, pipeline: Pipeline[...]) -> None:
        self._signature = pipeline.signature
        scope = getattr(inspect.unwrap(pipeline.function), "__globals__", {})
        self.annotations = {name: _annotation(parameter, scope) for name, parameter in pipeline.signature.parameters.items()}
        self._json = {name: pydantic.TypeAdapter(_json_type(annotation)) for name, annotation in self.annotations.items()}
        self._form = {name: pydantic.TypeAdapter(_form_type(annotation)) for name, annotation in self.annotations.items()}

    def schema(self) -> dict[str, Any]:
        """Returns the JSON Schema of a request."""
        fields = {name: adapter.json_schema() for name, adapter in self._json.items()}
        defaults = {name: each.default for name, each in self._signature.parameters.items() if each.default is not each.empty}
        for name, default in defaults.items():
            if isinstance(default, str | int) or (isinstance(default, float) and math.isfinite(default)):
                fields[name]["default"] = default
        required = [name for name in fields if name not in defaults]
        return {"type": "object", "properties": fields, "required": required, "additionalProperties": False}

    def from_json(self, body: bytes) -> dict[str, Any]:
        fields = _parse(body)
        if not isinstance(fields, dict):
            raise TypeError("the JSON must be an object with a key for each parameter")
        return {name: _validate(name, value, self._json) for name, value in fields.items()}

    def from_form(self, fields: Mapping[str, list[str | bytes]]) -> dict[str, Any]:
        """`fields` has all texts and files that the form has under each name."""
        return {name: _validate(name, values, self._form) for name, values in fields.items()}


def _validate(name: str, value: Any, adapters: Mapping[str, pydantic.TypeAdapter[Any]]) -> Any:
    if name not in adapters:
        raise TypeError(f'"{name}" is not a parameter')
    try:
        return adapters[name].validate_python(value)
    except pydantic.ValidationError as error:
        first = error.errors()[0]
        location = "".join(f"[{step!r}]" for step in first["loc"] if step != _ALTERNATIVE.tag)
        raise ValueError(f'"{name}{location}": {first["msg"].removeprefix("Value error, ")}') from None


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
    """Returns `(list, (int,))` for `list[int]`, and for a `NewType` of it."""
    if hasattr(annotation, "__supertype__"):
        return _parts(annotation.__supertype__)
    origin = typing.get_origin(annotation) or annotation
    return types.UnionType if origin is typing.Union else origin, typing.get_args(annotation)


def _json_type(annotation: Any) -> Any:
    """Returns the type that validates a value of JSON."""
    origin, arguments = _parts(annotation)
    if hasattr(origin, "__value__"):
        return _alias(origin, _json_type)
    if origin is types.UnionType:
        # For `bytes | str`, a text stays a text although it may look like Base64.
        unchanged = [Annotated[kind, Strict()] for kind in (str, list, dict) if kind in arguments]
        return _first_fit([*unchanged, *map(_json_type, arguments)])
    if origin is typing.Literal:
        return typing.Literal[arguments]
    if origin in _COLLECTIONS:
        return _collection(origin, arguments, _json_type)
    if origin in _MAPPINGS:
        return _mapping(*arguments) if arguments else dict
    return _JSON_SCALARS.get(origin, Any)


def _form_type(annotation: Any) -> Any:
    """Returns the type that validates the list of all fields with one name."""
    origin, arguments = _parts(annotation)
    if hasattr(origin, "__value__"):
        return _alias(origin, _form_type)
    if origin is types.UnionType:
        # For `bytes | str`, a text stays a text and a file stays bytes.
        unchanged = [Annotated[kind, Strict(), BeforeValidator(_only_field)] for kind in (str, bytes) if kind in arguments]
        return _first_fit([*unchanged, *map(_form_type, arguments)])
    if origin in _COLLECTIONS:
        return Annotated[_collection(origin, arguments, _form_type), BeforeValidator(lambda fields: [[field] for field in fields])]
    return Annotated[_field_type(annotation), BeforeValidator(_only_field)]


def _field_type(annotation: Any) -> Any:
    """Returns the type that validates one text or one file of a form."""
    origin, arguments = _parts(annotation)
    if origin in (str, bytes):
        return origin
    if origin is typing.Literal:
        choices = {str(choice): choice for choice in reversed(arguments)}
        return Annotated[_json_type(annotation), BeforeValidator(lambda field: choices.get(field, field))]
    if origin in _JSON_SCALARS or origin in _MAPPINGS:
        return Annotated[_json_type(annotation), BeforeValidator(_parse_field)]
    return Any


def _alias(alias: Any, translate: _Translation) -> Any:
    """Translates the alias of a `type` statement at its first use, because the alias may contain itself."""
    adapter = functools.cache(lambda: pydantic.TypeAdapter(translate(alias.__value__)))
    return Annotated[Any, PlainValidator(lambda value: adapter().validate_python(value))]


def _first_fit(alternatives: list[Any]) -> Any:
    labelled: list[Any] = [Annotated[alternative, _ALTERNATIVE] for alternative in alternatives]
    union = functools.reduce(operator.or_, labelled)
    # A union of equal alternatives is no union.
    return Annotated[union, Field(union_mode="left_to_right")] if len(set(labelled)) > 1 else union


def _collection(origin: Any, arguments: tuple[Any, ...], translate: _Translation) -> Any:
    has_fixed_length = origin is tuple and arguments and arguments[-1] is not ...
    if has_fixed_length:
        return types.GenericAlias(tuple, tuple(map(translate, arguments)))
    element = translate(arguments[0] if arguments else Any)
    if origin is tuple:
        return Annotated[types.GenericAlias(tuple, (element, ...)), _FAIL_FAST]
    return Annotated[types.GenericAlias(list if origin in _LISTS else origin, element), _FAIL_FAST]


def _mapping(key: Any, value: Any) -> Any:
    def keep_all_entries(entries: Any, validate: pydantic.ValidatorFunctionWrapHandler) -> Any:
        converted = validate(entries)
        if len(converted) != len(entries):
            raise ValueError("two keys have the same meaning")
        return converted

    # A key in JSON is always a text, like a field of a form.
    key_type: Any = Annotated[_form_type(key), BeforeValidator(lambda text: [text])]
    return Annotated[types.GenericAlias(dict, (key_type, _json_type(value))), _FAIL_FAST, WrapValidator(keep_all_entries)]


def _only_field(fields: list[str | bytes]) -> str | bytes:
    if len(fields) > 1:
        raise ValueError(f"the form has this name {len(fields)} times, and the parameter is not annotated as a list")
    return fields[0]


def _parse_field(field: str | bytes) -> Any:
    try:
        return _parse(field)
    except json.JSONDecodeError:
        raise ValueError("the field must be written as in JSON") from None


def _parse(text: str | bytes) -> Any:
    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        if len(fields := dict(pairs)) != len(pairs):
            ((key, count),) = collections.Counter(key for key, _ in pairs).most_common(1)
            raise ValueError(f'an object has the key "{key}" {count} times')
        return fields

    return json.loads(text, object_pairs_hook=unique)
