"""How the fields of an HTTP request become the arguments of a pipeline."""

import dataclasses
import json
import re
from collections.abc import Iterable
from typing import Literal

import lockstep
import numpy as np
import pytest
from lockstep.serving.parameters import Parameters


@dataclasses.dataclass
class Point:
    x: int


def parameters(annotation):
    def app(value: annotation):
        return lockstep.stage(name="echo")(lambda values: values)(value)

    return Parameters(lockstep.pipeline(app))


@pytest.mark.parametrize(
    ("annotation", "sent", "argument"),
    [
        (float, 1, 1),
        (bytes | str, "aGk=", "aGk="),
        (int | bytes, "aGk=", b"hi"),
        (Iterable[bytes], ["aGk="], [b"hi"]),
        (tuple[int, ...], [1, 2], (1, 2)),
        (frozenset[str], ["a"], frozenset("a")),
        (dict[int, bool], {"1": True}, {1: True}),
        (Point, {"x": "any"}, {"x": "any"}),
        (np.ndarray, [1], [1]),
    ],
)
def test_json_is_converted_as_the_annotation_says(annotation, sent, argument):
    assert repr(parameters(annotation).from_json(json.dumps({"value": sent}))["value"]) == repr(argument)


@pytest.mark.parametrize(
    ("annotation", "sent", "place"),
    [
        (int, "1", "value"),
        (int, True, "value"),
        (bytes, "?", "value"),
        (Literal["a"], "b", "value"),
        (list[int] | None, [1, 1.5], "value[1]"),
        (dict[str, float], {"key": "1"}, "value['key']"),
        (dict[int, int], {"1": 1, " 1": 2}, "value"),
    ],
)
def test_json_that_does_not_fit_is_refused_with_its_place(annotation, sent, place):
    with pytest.raises(ValueError, match=re.escape(f'"{place}": ')):
        parameters(annotation).from_json(json.dumps({"value": sent}))


@pytest.mark.parametrize(
    ("annotation", "fields", "argument"),
    [
        (bool, ["true"], True),
        (str, [b"file"], "file"),
        (bytes | str, ["text"], "text"),
        (str | bytes, [b"file"], b"file"),
        (Literal["a", 2], ["2"], 2),
        (list[int] | None, ["1", "2"], [1, 2]),
        (dict[str, bytes], ['{"a": "aGk="}'], {"a": b"hi"}),
    ],
)
def test_a_form_is_converted_as_the_annotation_says(annotation, fields, argument):
    assert repr(parameters(annotation).from_form({"value": fields})["value"]) == repr(argument)
