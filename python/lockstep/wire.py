"""Lockstep's encoding of values, driven by type annotations. Modules that `lockstep schema --python` writes build on this one.

    >>> encode({"b": 1, "a": 2}, dict[str, Int])
    b'\\xce\\x02\\x81a\\x02\\x81b\\x01'

`docs/internals/encoding.md` specifies the bytes.
"""

from __future__ import annotations

import dataclasses
import datetime
import decimal
import enum
import functools
import operator
import struct
import types
import typing
import uuid
from collections.abc import Callable, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Annotated, Any, ClassVar, NamedTuple, NewType, TypeVar, dataclass_transform

T = TypeVar("T")


class _Integer(NamedTuple):
    least: int
    greatest: int


Int8 = Annotated[int, _Integer(-(2**7), 2**7 - 1)]
Int16 = Annotated[int, _Integer(-(2**15), 2**15 - 1)]
Int32 = Annotated[int, _Integer(-(2**31), 2**31 - 1)]
Int64 = Annotated[int, _Integer(-(2**63), 2**63 - 1)]
Int128 = Annotated[int, _Integer(-(2**127), 2**127 - 1)]
UInt8 = Annotated[int, _Integer(0, 2**8 - 1)]
UInt16 = Annotated[int, _Integer(0, 2**16 - 1)]
UInt32 = Annotated[int, _Integer(0, 2**32 - 1)]
UInt64 = Annotated[int, _Integer(0, 2**64 - 1)]
UInt128 = Annotated[int, _Integer(0, 2**128 - 1)]
Int = Int64
UInt = UInt64
Float = Annotated[float, 32]
Date = datetime.datetime
Decimal = decimal.Decimal
Duration = datetime.timedelta
UUID = uuid.UUID


class Name(NamedTuple):
    """The annotation of a field whose name in Swift differs: `unit_price: Annotated[Int, Name("unitPrice")]`."""

    text: str


@dataclass_transform(frozen_default=True)
def value(cls: type[T]) -> type[T]:
    """Makes a frozen dataclass for a Swift struct or case. It can be in a set, even if it has lists."""
    if issubclass(cls, BaseException):
        return dataclasses.dataclass(eq=False)(cls)
    cls = dataclasses.dataclass(frozen=True)(cls)
    cls.__hash__ = lambda self: hash(encode(self, cls))  # type: ignore[method-assign]
    return cls


class Cases:
    """The base of a Swift enum with associated values, or of one that is thrown. Each case is a subclass of the enum's class."""

    _cases: ClassVar[dict[object, type]]
    # The case's name, or the raw value in a tuple.
    _case: ClassVar[str | tuple[str | int]]

    def __init_subclass__(cls, case: str | None = None, raw: str | int | None = None) -> None:
        if Cases in cls.__bases__:
            cls._cases = {}
        elif (key := case if raw is None else (raw,)) is not None:
            cls._case, cls._cases[key] = key, cls


class PlainCases(enum.Enum):
    """The base of a Swift enum that has neither associated nor raw values. Its values are the names of the cases."""


@dataclasses.dataclass(frozen=True)
class Some:
    """A nil inside an optional that is not nil itself. For Swift's `Int??`, `None` is `nil`, and `Some(None)` is `.some(nil)`."""

    wrapped: Some | None


# The types of the nils of optionals, at any depth.
_NILS = (Some, type(None))


class DecodingError(ValueError):
    """Some bytes are not the encoding of a value of the expected type."""


def encode(value: object, annotation: object) -> bytes:
    """Returns the encoding of a value.

    Raises:
        TypeError: A part of the value has another type than its annotation.
        OverflowError: A number is out of the range of its Swift type.
        ValueError: The value has no encoding for another reason.
    """
    output = bytearray()
    write(output, value, codec(annotation), "The value")
    return bytes(output)


def decode(data: bytes, annotation: object = Any) -> Any:
    """Returns the value of an encoding. Without an annotation, a struct becomes a dictionary.

    Raises:
        DecodingError: The bytes are malformed, or have another type.
    """
    reader = _Reader(data)
    try:
        plain = reader.read(0)
    except (IndexError, struct.error, UnicodeDecodeError):
        raise DecodingError("The bytes end too early, or have a text that is not UTF-8.") from None
    if reader.offset != len(data):
        raise DecodingError("There are bytes after the value.")
    return codec(annotation).build(plain)


def write(output: bytearray, value: object, codec: Codec, subject: str) -> None:
    """Appends the encoding of a value. An error names the subject, and the wrong part of it."""
    try:
        codec.write(output, value)
    except _Refusal as refusal:
        raise refusal.kind(f"{subject}{refusal.path} {refusal.reason}.") from None
    except RecursionError:
        raise ValueError(f"{subject} is nested too deeply, or contains itself.") from None


# Bytes.

_NIL, _SOME, _FALSE, _TRUE, _UNSIGNED, _NEGATIVE, _WIDE, _WIDE_NEGATIVE = range(0xC0, 0xC8)
_FLOAT, _DOUBLE, _STRING, _BYTES, _ARRAY, _SET, _MAP = range(0xC8, 0xCF)
_DEPTH_MAX = 64


def _write_head(output: bytearray, tag: int, number: int) -> None:
    output.append(tag)
    while number > 0x7F:
        output.append(number & 0x7F | 0x80)
        number >>= 7
    output.append(number)


def _write_integer(output: bytearray, number: int) -> None:
    magnitude = ~number if number < 0 else number
    if 0 <= number < 0x80:
        output.append(number)
    elif magnitude < 1 << 64:
        _write_head(output, _NEGATIVE if number < 0 else _UNSIGNED, magnitude)
    else:
        output.append(_WIDE_NEGATIVE if number < 0 else _WIDE)
        output += magnitude.to_bytes(16, "little")


def _write_sorted(output: bytearray, tag: int, entries: list[tuple[bytearray, bytearray]]) -> None:
    _write_head(output, tag, len(entries))
    entries.sort()
    for index, (key, rest) in enumerate(entries):
        if index and key == entries[index - 1][0]:
            raise _Refusal(ValueError, "has two keys or members that are equal in Swift")
        output += key
        output += rest


class _Map(list[tuple[Any, Any]]):
    """The pairs of a map, whose keys may not be hashable yet."""


class _Reader:
    """Reads a value without knowing its type."""

    __slots__ = ("data", "offset")

    def __init__(self, data: bytes) -> None:
        self.data, self.offset = data, 0

    def read(self, depth: int) -> Any:
        tag = self.data[self.offset]
        self.offset += 1
        if tag < _NIL:
            return tag if tag < 0x80 else self._take(tag - 0x80).decode()
        if tag in (_UNSIGNED, _STRING):
            number = self._varint(least=0x80 if tag == _UNSIGNED else 64)
            return number if tag == _UNSIGNED else self._take(number).decode()
        if tag in (_NIL, _FALSE, _TRUE):
            return None if tag == _NIL else tag == _TRUE
        if tag in (_FLOAT, _DOUBLE):
            return struct.unpack("<f", self._take(4))[0] if tag == _FLOAT else struct.unpack("<d", self._take(8))[0]
        if tag in (_NEGATIVE, _BYTES):
            return ~self._varint() if tag == _NEGATIVE else self._take(self._varint())
        if tag in (_WIDE, _WIDE_NEGATIVE) and (number := int.from_bytes(self._take(16), "little")) >= 1 << 64:
            return number if tag == _WIDE else ~number
        if tag not in (_SOME, _ARRAY, _SET, _MAP) or depth > _DEPTH_MAX:
            raise DecodingError(f"No value begins with {tag:#x} here.")
        if tag == _SOME:
            wrapped = self.read(depth + 1)
            return Some(wrapped) if isinstance(wrapped, _NILS) else wrapped
        if tag == _ARRAY:
            return [self.read(depth + 1) for _ in range(self._varint())]
        entries, last = [], b""
        for _ in range(self._varint()):
            start, key = self.offset, self.read(depth + 1)
            if last >= (last := self.data[start : self.offset]):
                raise DecodingError("The keys of a map or a set do not ascend.")
            entries.append((key, self.read(depth + 1)) if tag == _MAP else key)
        return _Map(entries) if tag == _MAP else entries

    def _take(self, count: int) -> bytes:
        start, self.offset = self.offset, self.offset + count
        if self.offset > len(self.data):
            raise IndexError
        return self.data[start : self.offset]

    def _varint(self, least: int = 0) -> int:
        number = 0
        for shift in range(0, 70, 7):
            byte = self.data[self.offset]
            self.offset += 1
            number |= (byte & 0x7F) << shift
            if byte < 0x80:
                if (byte or not shift) and least <= number < 1 << 64:
                    return number
                break
        raise DecodingError("A number is not in its shortest form.")


# Types.


class Codec(NamedTuple):
    """The two directions of one type: `write` appends a value's bytes, and `build` makes a value of the result of a `_Reader`."""

    write: Callable[[bytearray, Any], None]
    build: Callable[[Any], Any]


class _Refusal(Exception):
    """A value that cannot be encoded. The containers around the value add their part of the path."""

    def __init__(self, kind: type[Exception], reason: str) -> None:
        self.kind, self.reason, self.path = kind, reason, ""


def _refuse(value: object, expected: str) -> _Refusal:
    return _Refusal(TypeError, f"is of type {type(value).__name__}; it must be {expected}")


def _write_part(output: bytearray, value: object, codec: Codec, step: str, key: object) -> bytearray:
    try:
        codec.write(output, value)
    except _Refusal as refusal:
        refusal.path = step.format(key) + refusal.path
        raise
    return output


def _expect(plain: Any, kind: type) -> Any:
    if type(plain) is not kind:
        raise DecodingError(f"A value is of type {type(plain).__name__}, and not {kind.__name__}.")
    return plain


def _elements(plain: Any) -> Iterable[Any]:
    return plain if type(plain) is bytes else _expect(plain, list)


@functools.cache
def codec(annotation: Any) -> Codec:
    """Returns the codec of a type annotation."""
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is Annotated:
        detail = arguments[1]
        return _integer(detail) if isinstance(detail, _Integer) else _float(32) if detail == 32 else codec(arguments[0])
    if origin in (typing.Union, types.UnionType):
        wrapped = codec(next(each for each in arguments if each not in (types.NoneType, Some)))
        return _nested_optional(wrapped) if Some in arguments else _optional(wrapped)
    if origin in (list, tuple):
        return _array(codec(arguments[0]), origin)
    if origin in (set, frozenset):
        return _set(codec(arguments[0]), origin)
    if origin is dict:
        return _dictionary(codec(arguments[0]), codec(arguments[1]))
    if isinstance(annotation, NewType):
        return codec(annotation.__supertype__)
    if annotation in _SIMPLE:
        return _SIMPLE[annotation]
    if issubclass(annotation, enum.Enum):
        return _enum(annotation)
    return _cases(annotation) if issubclass(annotation, Cases) else _fields(annotation)


def _integer(bounds: _Integer) -> Codec:
    least, greatest = bounds

    def write(output: bytearray, value: Any) -> None:
        if type(value) is not int:
            if isinstance(value, bool) or not isinstance(value, typing.SupportsIndex):
                raise _refuse(value, "an int")
            value = operator.index(value)
        if not least <= value <= greatest:
            shown = value if value.bit_length() < 200 else "huge"
            raise _Refusal(OverflowError, f"is {shown}; it must be from {least} to {greatest}")
        _write_integer(output, value)

    return Codec(write, lambda plain: _expect(plain, int))


def _float(bits: int) -> Codec:
    tag, pack = (_FLOAT, struct.Struct("<Bf").pack) if bits == 32 else (_DOUBLE, struct.Struct("<Bd").pack)

    def write(output: bytearray, value: Any) -> None:
        if isinstance(value, bool) or not hasattr(value, "__float__"):
            raise _refuse(value, "a float")
        try:
            output += pack(tag, float(value))
        except OverflowError:
            raise _Refusal(OverflowError, f"is too large for a float of {bits} bits") from None

    return Codec(write, lambda plain: _expect(plain, float))


def _write_bool(output: bytearray, value: Any) -> None:
    if not isinstance(value, bool):
        raise _refuse(value, "a bool")
    output.append(_TRUE if value else _FALSE)


def _write_string(output: bytearray, value: Any) -> None:
    if not isinstance(value, str):
        raise _refuse(value, "a str")
    try:
        data = value.encode()
    except UnicodeEncodeError:
        raise _Refusal(ValueError, "has a lone surrogate; it must be valid Unicode") from None
    if len(data) < 64:
        output.append(0x80 + len(data))
    else:
        _write_head(output, _STRING, len(data))
    output += data


def _write_bytes(output: bytearray, value: Any) -> None:
    if not isinstance(value, bytes | bytearray | memoryview):
        raise _refuse(value, "bytes")
    data = value.tobytes() if isinstance(value, memoryview) else value
    _write_head(output, _BYTES, len(data))
    output += data


def _build_bytes(plain: Any) -> bytes:
    try:
        return bytes(_elements(plain))
    except (TypeError, ValueError):
        raise DecodingError("A value is not an array of bytes.") from None


def _optional(wrapped: Codec) -> Codec:
    return Codec(
        lambda output, value: output.append(_NIL) if value is None else wrapped.write(output, value),
        lambda plain: None if plain is None else wrapped.build(plain),
    )


def _nested_optional(wrapped: Codec) -> Codec:
    return Codec(
        lambda output, value: _write_nil(output, value) if isinstance(value, _NILS) else wrapped.write(output, value),
        lambda plain: plain if isinstance(plain, _NILS) else wrapped.build(plain),
    )


def _write_nil(output: bytearray, value: Any) -> None:
    while isinstance(value, Some):
        output.append(_SOME)
        value = value.wrapped
    if value is not None:
        raise _Refusal(TypeError, "has a value inside Some; pass the value itself")
    output.append(_NIL)


def _array(element: Codec, kind: Any) -> Codec:
    def write(output: bytearray, value: Any) -> None:
        value = value.tolist() if hasattr(value, "tolist") else value
        if not isinstance(value, Sequence) or isinstance(value, str | bytes | bytearray):
            raise _refuse(value, "a list or a tuple")
        _write_head(output, _ARRAY, len(value))
        for index, each in enumerate(value):
            _write_part(output, each, element, "[{}]", index)

    return Codec(write, lambda plain: kind(map(element.build, _elements(plain))))


def _complete(built: Any, entries: Sequence[Any]) -> Any:
    """Returns a set or a dictionary, unless it has merged some of its entries."""
    if len(built) != len(entries):
        raise DecodingError("Two keys of a set or a dictionary are equal in Python, such as two times within one microsecond.")
    return built


def _set(element: Codec, kind: Any) -> Codec:
    def write(output: bytearray, value: Any) -> None:
        if not isinstance(value, AbstractSet):
            raise _refuse(value, "a set")
        _write_sorted(output, _SET, [(_write_part(bytearray(), each, element, "{{{!r:.40}}}", each), bytearray()) for each in value])

    def build(plain: Any) -> Any:
        elements = list(_elements(plain))
        return _complete(kind(_hashable(element.build(each)) for each in elements), elements)

    return Codec(write, build)


def _dictionary(keys: Codec, values: Codec) -> Codec:
    def write(output: bytearray, value: Any) -> None:
        if not isinstance(value, Mapping):
            raise _refuse(value, "a dict")
        entries = [
            (_write_part(bytearray(), key, keys, "{{{!r:.40}}}", key), _write_part(bytearray(), each, values, "[{!r:.40}]", key))
            for key, each in value.items()
        ]
        _write_sorted(output, _MAP, entries)

    def build(plain: Any) -> Any:
        entries = _expect(plain, _Map)
        return _complete({_hashable(keys.build(key)): values.build(each) for key, each in entries}, entries)

    return Codec(write, build)


class _FrozenDict(dict[Any, Any]):
    """A dictionary that is a key, or a member of a set."""

    def __hash__(self) -> int:  # type: ignore[override]
        return hash(frozenset(self))


def _hashable(value: Any) -> Any:
    return tuple(map(_hashable, value)) if type(value) is list else _FrozenDict(value) if type(value) is dict else value


def _fields(cls: Any) -> Codec:
    # A generic Swift type needs each field, even if its type argument is an optional.
    omits_nil = not getattr(cls, "_writes_nil", False)

    # Looked up at the first use, because a type may contain itself.
    @functools.cache
    def fields() -> list[tuple[bytes, str, str, Codec]]:
        annotations, found = typing.get_type_hints(cls, localns={}, include_extras=True), []
        for field in dataclasses.fields(cls):
            annotation = annotations[field.name]
            name = next((each.text for each in getattr(annotation, "__metadata__", ()) if isinstance(each, Name)), field.name)
            found.append((encode(name, str), name, field.name, codec(annotation)))
        return sorted(found)

    def write(output: bytearray, value: Any) -> None:
        if not isinstance(value, cls):
            raise _refuse(value, f"of type {cls.__name__}")
        start, count = len(output), 0
        for key, _, attribute, field in fields():
            offset = len(output)
            output += key
            _write_part(output, getattr(value, attribute), field, ".{}", attribute)
            if omits_nil and len(output) == offset + len(key) + 1 and output[-1] == _NIL:
                del output[offset:]
            else:
                count += 1
        _write_head(head := bytearray(), _MAP, count)
        output[start:start] = head

    def build(plain: Any) -> Any:
        # A field that the class lacks is left out, as in Swift, so that a newer actor may add fields.
        given = {key: each for key, each in _expect(plain, _Map) if isinstance(key, str)}
        return cls(**{attribute: field.build(given.get(name)) for _, name, attribute, field in fields()})

    return Codec(write, build)


def _write_case(output: bytearray, name: str) -> None:
    _write_head(output, _MAP, 1)
    _write_string(output, name)


def _read_case(plain: Any, cls: type, cases: Mapping[Any, T]) -> tuple[T, Any]:
    key, payload = plain[0] if type(plain) is _Map and len(plain) == 1 else ((plain,), _Map())
    for known, case in cases.items():
        if known == key:
            return case, payload
    raise DecodingError(f"{cls.__name__} has no case {key!r:.80}.")


def _cases(cls: Any) -> Codec:
    fields = functools.cache(_fields)

    def write(output: bytearray, value: Any) -> None:
        if not isinstance(value, cls) or not hasattr(value, "_case"):
            raise _refuse(value, f"a case of {cls.__name__}")
        if isinstance(value._case, tuple):
            return _write_any(output, value._case[0])
        _write_case(output, value._case)
        fields(cls._cases[value._case]).write(output, value)

    def build(plain: Any) -> Any:
        case, payload = _read_case(plain, cls, cls._cases)
        return fields(case).build(payload)

    return Codec(write, build)


def _enum(cls: type[enum.Enum]) -> Codec:
    is_plain = issubclass(cls, PlainCases)
    cases = {each.value if is_plain else (each.value,): each for each in cls}

    def write(output: bytearray, value: Any) -> None:
        if not isinstance(value, cls):
            raise _refuse(value, f"a member of {cls.__name__}")
        if not is_plain:
            return _write_any(output, value.value)
        _write_case(output, value.value)
        _write_head(output, _MAP, 0)

    return Codec(write, lambda plain: _read_case(plain, cls, cases)[0])


def _converted(kind: type, annotation: object, to_plain: Callable[[Any], object], from_plain: Callable[[Any], object]) -> Codec:
    def write(output: bytearray, value: Any) -> None:
        if not isinstance(value, kind):
            raise _refuse(value, f"of type {kind.__name__}")
        codec(annotation).write(output, to_plain(value))

    def build(plain: Any) -> Any:
        try:
            return from_plain(codec(annotation).build(plain))
        except ValueError as error:
            raise DecodingError(f"A value does not fit into a {kind.__name__}: {error}.") from None

    return Codec(write, build)


_DATE_ORIGIN = datetime.datetime(2001, 1, 1, tzinfo=datetime.UTC)
_MICROSECOND = datetime.timedelta(microseconds=1)


def _seconds_of_date(date: datetime.datetime) -> float:
    if date.utcoffset() is None:
        raise _Refusal(ValueError, "has no time zone; give it one, as `datetime.now(UTC)` does")
    return (date - _DATE_ORIGIN).total_seconds()


def _date(seconds: float) -> datetime.datetime:
    try:
        return _DATE_ORIGIN + datetime.timedelta(seconds=seconds)
    except OverflowError:
        # Such a date stands for "never" or "always", as Swift's `distantPast` does, and the limit keeps that meaning.
        return (datetime.datetime.min if seconds < 0 else datetime.datetime.max).replace(tzinfo=datetime.UTC)


def _duration(words: list[int]) -> datetime.timedelta:
    high, low = words
    try:
        return ((high << 64) + low) // 10**12 * _MICROSECOND
    except OverflowError:
        # A duration of millions of years stands for "no limit", and the limit of Python keeps that meaning.
        return datetime.timedelta.min if high < 0 else datetime.timedelta.max


@value
class _DecimalFields:
    """A `Decimal` of Swift. The mantissa has words of 16 bits, the lowest first, of which `length` count. A negative zero is NaN."""

    length: UInt8
    exponent: Int8
    mantissa: list[UInt16]
    is_compact: Annotated[bool, Name("isCompact")]
    is_negative: Annotated[bool, Name("isNegative")]


_DECIMAL_WORDS = 8
_DECIMAL_DIGITS_MAX = len(str(2**128))
_DECIMAL_EXPONENTS = range(-128, 128)


def _fields_of_decimal(number: Decimal) -> _DecimalFields:
    """Returns the one form that Swift writes for all equal numbers."""
    if number.is_nan() or number.is_zero():
        return _DecimalFields(0, 0, [0] * _DECIMAL_WORDS, is_compact=False, is_negative=number.is_nan())
    refusal = _Refusal(OverflowError, "does not fit into a Decimal of Swift; it must have at most 38 digits, from 1e-128 to 1e165")
    digits = "".join(map(str, number.as_tuple().digits)).rstrip("0")
    exponent = number.adjusted() + 1 - len(digits)
    zeros = max(0, exponent - _DECIMAL_EXPONENTS[-1])
    if number.is_infinite() or exponent < _DECIMAL_EXPONENTS[0] or len(digits) + zeros > _DECIMAL_DIGITS_MAX:
        raise refusal
    mantissa = int(digits + "0" * zeros)
    length = (mantissa.bit_length() + 15) // 16
    if length > _DECIMAL_WORDS:
        raise refusal
    words = [mantissa >> 16 * index & 0xFFFF for index in range(_DECIMAL_WORDS)]
    return _DecimalFields(length, exponent - zeros, words, is_compact=True, is_negative=number.is_signed())


def _decimal(fields: _DecimalFields) -> Decimal:
    if len(fields.mantissa) != _DECIMAL_WORDS or fields.exponent not in _DECIMAL_EXPONENTS:
        raise ValueError("its mantissa or its exponent is out of range")
    mantissa = sum(word << 16 * index for index, word in enumerate(fields.mantissa[: fields.length]))
    if mantissa == 0:
        return Decimal("NaN" if fields.is_negative else 0)
    signed = -mantissa if fields.is_negative else mantissa
    # A whole number prints as 100 instead of 1E+2. Unlike arithmetic, the constructor never rounds.
    return Decimal(signed * 10**fields.exponent if fields.exponent >= 0 else f"{signed}e{fields.exponent}")


def _write_any(output: bytearray, value: Any) -> None:
    if isinstance(value, _NILS):
        return _write_nil(output, value)
    for kind, annotation in _BY_VALUE:
        if isinstance(value, kind):
            return codec(annotation).write(output, value)
    raise _refuse(value, "made of None, bool, int, float, str, bytes, list, set and dict")


def _build_any(plain: Any) -> Any:
    kind = type(plain)
    return codec(dict[Any, Any]).build(plain) if kind is _Map else [_build_any(each) for each in plain] if kind is list else plain


_BY_VALUE: list[tuple[Any, object]] = [
    (bool, bool),
    (int, Annotated[int, _Integer(-(2**127), 2**128 - 1)]),
    (float, float),
    (str, str),
    (bytes | bytearray | memoryview, bytes),
    (Sequence, list[Any]),
    (AbstractSet, set[Any]),
    (Mapping, dict[Any, Any]),
]

_SIMPLE: dict[object, Codec] = {
    Any: Codec(_write_any, _build_any),
    bool: Codec(_write_bool, lambda plain: _expect(plain, bool)),
    int: _integer(_Integer(-(2**63), 2**63 - 1)),
    float: _float(64),
    str: Codec(_write_string, lambda plain: _expect(plain, str)),
    bytes: Codec(_write_bytes, _build_bytes),
    UUID: _converted(UUID, str, lambda value: str(value).upper(), UUID),
    Date: _converted(Date, float, _seconds_of_date, _date),
    Decimal: _converted(Decimal, _DecimalFields, _fields_of_decimal, _decimal),
    # Swift writes the attoseconds as their upper and lower 64 bits.
    Duration: _converted(Duration, list[Int128], lambda value: divmod(value // _MICROSECOND * 10**12, 1 << 64), _duration),
}
