"""The functions of `lockstep.h`. This module, `_arrays` and `_values` are the only ones that touch memory."""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import sys
from collections.abc import Callable
from ctypes import POINTER, c_char_p, c_double, c_int, c_size_t, c_uint32, c_uint64, c_void_p
from pathlib import Path
from typing import NoReturn

from . import _runtime


def binary(name: str) -> Path:
    """Returns the path of the library or the command. The project's own tests take them from a build folder."""
    return Path(os.environ.get("LOCKSTEP_TEST_BINARIES") or Path(__file__).with_name("_binaries"), name)


class Handle(c_uint64):
    """A `lockstep_handle`, which is freed with the object. An interrupt cannot lose it, because no Python code creates or frees it."""

    # The memory that the operation uses. It is released after the handle.
    borrowed: object = None
    free: Callable[[], None]

    def __reduce__(self) -> NoReturn:
        # The end of a copy would free the original.
        raise TypeError("a client of Lockstep, or an object that belongs to one, cannot be copied or pickled")


class Bytes(ctypes.Structure):
    """A `lockstep_bytes` for arguments. It keeps the Python object alive."""

    _fields_ = (("data", c_char_p), ("size", c_size_t))


class RawCursor(ctypes.Structure):
    """A `lockstep_cursor`."""

    _fields_ = (("version", c_uint64), ("index", c_uint64), ("history", c_uint64))


class Result(ctypes.Structure):
    """A `lockstep_result`."""

    _fields_ = (
        ("error_code", c_char_p),
        ("error_message", c_char_p),
        ("error_type", c_char_p),
        ("value_data", c_void_p),
        ("value_size", c_size_t),
        ("payload_data", c_void_p),
        ("payload_size", c_size_t),
        ("number", c_uint64),
        ("cursor", RawCursor),
    )

    @property
    def value(self) -> bytes:
        return ctypes.string_at(self.value_data, self.value_size) if self.value_size else b""

    def payload(self, owner: Handle) -> memoryview:
        """Returns the payload without a copy. The view keeps the operation alive."""
        if not self.payload_size:
            return memoryview(bytearray())
        memory = (ctypes.c_ubyte * self.payload_size).from_address(self.payload_data)
        vars(memory)["owner"] = owner
        return memoryview(memory).cast("B")


class Call(ctypes.Structure):
    """A `lockstep_call`."""

    _fields_ = (
        ("method", c_uint32),
        ("consistency", c_int),
        ("timeout", c_double),
        ("arguments_data", c_char_p),
        ("arguments_size", c_size_t),
        ("keys_data", c_char_p),
        ("keys_size", c_size_t),
    )


class TeamOptions(ctypes.Structure):
    """A `lockstep_team_options`."""

    _fields_ = (("name", c_char_p), ("size", c_size_t), ("minimum_size", c_size_t), ("fails_on_loss", c_int), ("timeout", c_double))


class Array(ctypes.Structure):
    """A `lockstep_array`."""

    _fields_ = (("elements", c_void_p), ("type", c_int), ("dimensions", c_size_t), ("shape", POINTER(c_size_t)))


class StageFields(ctypes.Structure):
    """A `lockstep_stage`."""

    _fields_ = (
        ("name", c_char_p),
        ("inputs", POINTER(c_size_t)),
        *((name, c_size_t) for name in ("input_count", "batch", "workers_min", "workers_max", "standby", "attempts", "concurrency")),
        *((name, c_double) for name in ("target_wait", "shrink_after", "timeout")),
    )


class Graph(ctypes.Structure):
    """A `lockstep_graph`."""

    _fields_ = (
        ("name", c_char_p),
        ("version", c_char_p),
        ("encoding", c_char_p),
        ("argument_count", c_size_t),
        ("stages", POINTER(StageFields)),
        ("stage_count", c_size_t),
        ("signature", c_char_p),
        ("release_time", ctypes.c_int64),
    )


class Demand(ctypes.Structure):
    """A `lockstep_demand`."""

    _fields_ = (("pipeline", c_char_p), ("encoding", c_char_p), ("signature", c_char_p), ("wants_plain_results", c_int))


class Items(ctypes.Structure):
    """A `lockstep_items`."""

    _fields_ = (("items", c_void_p), ("count", c_size_t), ("error_code", c_char_p), ("error_message", c_char_p))


SIGNATURES: dict[str, tuple[type | None, *tuple[type, ...]]] = {
    "wait": (c_int, c_uint64, c_double, POINTER(Result)),
    "cancel": (None, c_uint64),
    "close": (Handle, c_uint64),
    "free": (None, c_uint64),
    "queue": (Handle,),
    "notify": (None, c_uint64, c_uint64),
    "take": (c_uint64, c_uint64),
    "client": (Handle, POINTER(c_char_p), c_double),
    "member": (Handle, POINTER(c_char_p)),
    "open": (Handle, c_uint64, c_char_p, Bytes, c_int),
    "open_shard": (Handle, c_uint64, c_size_t),
    "invoke": (Handle, c_uint64, POINTER(Call)),
    "outcome": (Handle, c_uint64, Bytes, c_double),
    "watch": (Handle, c_uint64, POINTER(RawCursor)),
    "next": (Handle, c_uint64, c_double),
    "lock": (Handle, c_uint64, c_char_p, c_double),
    "campaign": (Handle, c_uint64, c_char_p, c_char_p, c_double),
    "is_held": (c_int, c_uint64),
    "until_ended": (Handle, c_uint64),
    "leader": (Handle, c_uint64, c_char_p),
    "watch_leaders": (Handle, c_uint64, c_char_p),
    "objects": (Handle, c_uint64, Bytes),
    "barrier": (Handle, c_uint64, c_char_p, c_size_t, c_double),
    "team": (Handle, c_uint64, c_char_p, POINTER(TeamOptions)),
    "census": (Handle, c_uint64, c_char_p),
    "all_reduce": (Handle, c_uint64, POINTER(Array), c_int),
    "reduce_scatter": (Handle, c_uint64, POINTER(Array), c_int),
    "broadcast": (Handle, c_uint64, POINTER(Array), c_size_t),
    "all_gather": (Handle, c_uint64, POINTER(Array)),
    "all_to_all": (Handle, c_uint64, POINTER(Array), POINTER(c_size_t), c_size_t),
    "team_barrier": (Handle, c_uint64),
    "admit": (Handle, c_uint64),
    "transfer_state": (Handle, c_uint64, Bytes),
    "caller": (Handle, c_uint64, POINTER(Demand)),
    "consume": (None, c_uint64, c_uint64),
    "submit": (None, c_uint64, c_uint64, c_void_p, c_size_t, c_double),
    "withdraw": (None, c_uint64, c_uint64),
    "worker": (Handle, c_uint64, POINTER(Graph), c_size_t, c_uint64, c_char_p),
    "collect": (None, c_uint64, c_double, POINTER(Items)),
    "reply": (None, c_uint64, c_uint64, c_void_p, c_size_t),
    "fail": (None, c_uint64, c_uint64, c_char_p),
    "yield": (None, c_uint64, c_uint64, c_char_p, c_size_t, c_int),
    "ask": (None, c_uint64),
    "drain": (None, c_uint64),
    "launcher": (Handle, c_uint64, POINTER(Graph), POINTER(c_size_t), c_size_t, c_uint64),
    "orders": (Handle, c_uint64),
}


@functools.cache
def library() -> ctypes.CDLL:
    """Loads the library at its first use in each process. ctypes releases the GIL during each call."""
    # A process has one C++ runtime. If that were the system's, a later import of a conda package might find it too old.
    # A Python without a runtime of its own uses the system's.
    with contextlib.suppress(OSError):
        ctypes.CDLL(str(Path(sys.base_prefix, "lib/libstdc++.so.6")))
    loaded = _runtime.load(binary("libLockstepLibrary.so"))
    for name, (result, *parameters) in SIGNATURES.items():
        function = getattr(loaded, f"lockstep_{name}")
        function.restype = result
        # An `Endpoint` passes these functions arguments that need no conversion.
        if name not in {"submit", "collect", "reply"}:
            function.argtypes = parameters
    make_method = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.py_object)(("PyInstanceMethod_New", ctypes.pythonapi))
    Handle.free = Handle.__del__ = make_method(loaded.lockstep_free)  # type: ignore[attr-defined]
    return loaded


os.register_at_fork(after_in_child=library.cache_clear)


def text(value: str, what: str) -> bytes:
    """Returns a text for C, which would end it at a zero."""
    if not isinstance(value, str):
        raise TypeError(f"`{what}` is {value!r}; it must be a str.")
    if "\0" in value:
        raise ValueError(f"`{what}` is {value!r}; it must not contain a zero character.")
    return value.encode()


def count(value: int, what: str) -> int:
    """Returns a number for a `size_t` or a `uint64_t`. ctypes would wrap a negative or larger number around."""
    if isinstance(value, bool) or not hasattr(value, "__index__"):
        raise TypeError(f"`{what}` is {value!r}; it must be an int.")
    if not 0 <= value < 1 << 63:
        raise ValueError(f"`{what}` is {value}; it must be from 0 to 2**63 - 1.")
    return int(value)


def seconds(value: float | None, what: str = "timeout") -> float:
    """Returns a timeout for C, where a negative number stands for None."""
    if value is None:
        return -1
    if not hasattr(value, "__float__"):
        raise TypeError(f"`{what}` is {value!r}; it must be a number of seconds.")
    if not value >= 0:
        raise ValueError(f"`{what}` is {value}; it must not be negative.")
    return float(value)
