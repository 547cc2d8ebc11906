import contextlib
import datetime
import enum
import re
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from lockstep import wire


@wire.value
class Point:
    x: wire.Int
    y: float


class Shape(wire.Cases): ...


@wire.value
class Circle(Shape, case="circle"):
    radius: float


class Level(enum.Enum):
    HIGH = 200


# The Swift tests read the same tables.
EXAMPLES, _, INVALID = (
    (Path(__file__).parents[3] / "docs/internals/encoding.md").read_text().partition("## Examples")[2].partition("Bytes that")
)
VECTORS = re.findall(r"^\| `(.*)` \| `(.*)` \|$", EXAMPLES, re.M)
VALUES = {
    "Int.max": (2**63 - 1, wire.Int),
    "Int.min": (-(2**63), wire.Int),
    "UInt64.max": (2**64 - 1, wire.UInt64),
    "UInt128(1) << 64": (1 << 64, wire.UInt128),
    "true": (True, bool),
    "1.5": (1.5, float),
    "Float(1.5)": (1.5, wire.Float),
    '""': ("", str),
    '"é"': ("é", str),
    "[UInt8]([1, 255])": (b"\x01\xff", bytes),
    "[1, 300]": ([1, 300], list[int]),
    "Set([300, 1, -1])": ({300, 1, -1}, set[int]),
    '["b": 1, "a": 2, "": 3]': ({"b": 1, "a": 2, "": 3}, dict[str, int]),
    "Int?.none": (None, int | None),
    "Int?.some(5)": (5, int | None),
    "Int??.some(nil)": (wire.Some(None), int | wire.Some | None),
    "Point(x: 3, y: 0.5)": (Point(3, 0.5), Point),
    "Shape.circle(radius: 1)": (Circle(1), Shape),
    "Level.high": (Level.HIGH, Level),
}


@pytest.mark.parametrize(("swift", "digits"), VECTORS)
def test_a_value_has_the_bytes_that_it_has_in_swift(swift, digits):
    value, annotation = VALUES.get(swift) or (int(swift), int)
    assert wire.encode(value, annotation) == bytes.fromhex(digits)
    assert wire.decode(bytes.fromhex(digits), annotation) == value


@pytest.mark.parametrize(("value", "annotation"), [(wire.Some(None), int | None), (wire.Some(5), int | wire.Some | None)])
def test_some_is_only_for_the_inner_nil_of_nested_optionals(value, annotation):
    with pytest.raises(TypeError, match="Some"):
        wire.encode(value, annotation)


def test_the_bytes_that_swift_refuses_are_refused():
    invalid = re.findall(r"^\| (?:`([0-9A-F ]*)` )?\|", INVALID, re.M)
    assert len(invalid) > 10 and len(VECTORS) > 20
    for digits in invalid:
        with pytest.raises(wire.DecodingError):
            wire.decode(bytes.fromhex(digits))


@pytest.mark.parametrize(
    ("value", "annotation", "error", "message"),
    [
        (256, wire.UInt8, OverflowError, "is 256; it must be from 0 to 255"),
        (True, int, TypeError, "is of type bool; it must be an int"),
        (1e39, wire.Float, OverflowError, "32 bits"),
        ("abc", list[str], TypeError, "must be a list"),
        ({"a": [Point(1, 2), Point(1, "2")]}, dict[str, list[Point]], TypeError, r"value\['a'\]\[1\].y is of type str"),
        ({1.0, 1.00000001}, set[wire.Float], ValueError, "equal in Swift"),
        (wire.Date(2026, 1, 1), wire.Date, ValueError, "no time zone"),
        (Shape(), Shape, TypeError, "a case of Shape"),
    ],
)
def test_a_wrong_value_is_named(value, annotation, error, message):
    with pytest.raises(error, match=message):
        wire.encode(value, annotation)


def test_the_distant_past_becomes_the_first_date():
    assert wire.decode(wire.encode(-63114076800.0, float), wire.Date).year == 1


SCALARS = st.none() | st.booleans() | st.integers(-(2**127), 2**128 - 1) | st.floats(allow_nan=False) | st.text() | st.binary()


@given(st.recursive(SCALARS, lambda inner: st.lists(inner) | st.dictionaries(st.text(), inner)))
def test_every_plain_value_comes_back(value):
    assert wire.decode(wire.encode(value, Any)) == value


@given(st.lists(st.sampled_from([*range(4), 0x81, *range(0xC0, 0xD0)])), st.sampled_from([Any, Point, Shape, Level, bytes, wire.Duration]))
def test_damaged_bytes_give_a_value_or_a_decoding_error(data, annotation):
    with contextlib.suppress(wire.DecodingError):
        wire.decode(bytes(data), annotation)


def test_keys_that_python_cannot_tell_apart_are_refused_and_not_merged():
    with pytest.raises(wire.DecodingError, match="Two keys"):
        wire.decode(wire.encode({1.0: 1, 1.0000001: 2}, dict[float, int]), dict[datetime.datetime, int])
    with pytest.raises(wire.DecodingError, match="Two keys"):
        wire.decode(wire.encode({1.0, 1.0000001}, set[float]), set[datetime.datetime])


@given(st.integers(-(2**128) + 1, 2**128 - 1), st.integers(-128, 127))
def test_equal_decimals_have_one_encoding_and_keep_their_value(mantissa, exponent):
    number = wire.Decimal(f"{mantissa}e{exponent}")
    data = wire.encode(number, wire.Decimal)
    assert wire.decode(data, wire.Decimal) == number
    assert wire.encode(wire.Decimal(f"{mantissa}.00e{exponent}"), wire.Decimal) == data


@pytest.mark.parametrize(
    ("text", "length", "exponent", "word", "is_negative"), [("-19.90", 1, -1, 199, True), ("-0.00", 0, 0, 0, False), ("NaN", 0, 0, 0, True)]
)
def test_a_decimal_has_the_fields_of_swift(text, length, exponent, word, is_negative):
    fields = {"length": length, "exponent": exponent, "mantissa": [word] + [0] * 7, "isCompact": length > 0, "isNegative": is_negative}
    assert wire.decode(wire.encode(wire.Decimal(text), wire.Decimal)) == fields


@pytest.mark.parametrize("text", ["Infinity", "1e-129", "1e166", "1e999999999", str(2**128)])
def test_a_decimal_that_swift_cannot_hold_is_refused(text):
    with pytest.raises(OverflowError, match="Decimal of Swift"):
        wire.encode(wire.Decimal(text), wire.Decimal)
