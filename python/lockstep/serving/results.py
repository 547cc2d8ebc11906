"""Results as the bodies of HTTP responses. The last worker makes them, because the front may have another version of their classes."""

from __future__ import annotations

import base64
import dataclasses
import decimal
import enum
import json
import math
import os
import uuid
from collections.abc import Collection, Mapping
from typing import Any


def plain_result(result: Any, version: str, *, is_piece: bool) -> tuple[str, str, bytes]:
    """Returns the version, the media type and the bytes of a result, or of a piece of a stream."""
    if isinstance(result, bytes | bytearray) and not is_piece:
        return version, "application/octet-stream", bytes(result)
    try:
        return version, "application/json", json.dumps(_plain(result)).encode() + b"\n"
    except (TypeError, RecursionError) as error:
        raise TypeError(f"The result cannot be sent: {error}. Return plain data from the last stage.") from None


def _plain(value: Any) -> Any:
    """Returns a result with only the types that JSON has."""
    if isinstance(value, enum.Enum):
        return _plain(value.value)
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    if value is None or isinstance(value, str | int):
        return value
    if isinstance(value, bytes | bytearray):
        return base64.b64encode(value).decode()
    if dataclasses.is_dataclass(value):
        return {field.name: _plain(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if hasattr(value, "to_dict"):
        if not all(getattr(axis, "is_unique", True) for axis in getattr(value, "axes", ())):
            raise TypeError("a table has the same label twice, and JSON would keep only one of the entries")
        # The tables of pandas would lose their labels as lists.
        return _plain(value.to_dict())
    if hasattr(value, "tolist"):
        return _plain(value.tolist())
    if hasattr(value, "model_dump"):
        return _plain(value.model_dump(mode="json"))
    if isinstance(value, Mapping):
        entries = {_key(key): _plain(entry) for key, entry in value.items()}
        if len(entries) != len(value):
            raise TypeError("two keys of a dictionary are the same text in JSON")
        return entries
    if isinstance(value, list) and set(map(type, value)) == {float} and math.isfinite(sum(value)):
        # This is many times faster for the long rows of an array.
        return value
    if isinstance(value, Collection):
        return [_plain(element) for element in value]
    if hasattr(value, "isoformat"):
        return value.isoformat()
    if isinstance(value, uuid.UUID | decimal.Decimal | os.PathLike):
        return str(value)
    raise TypeError(f"JSON has no form for a {type(value).__name__}")


def _key(key: Any) -> str:
    plain = _plain(key)
    if isinstance(plain, list | dict):
        raise TypeError(f"a key in JSON cannot be a {type(key).__name__}")
    return plain if isinstance(plain, str) else json.dumps(plain)
