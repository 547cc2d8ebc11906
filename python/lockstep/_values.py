"""The values of pipelines: pickles whose large buffers are copied once, into shared memory, and are read where they are."""

from __future__ import annotations

import ctypes
import importlib
import io
import pickle
import struct
import sys
from collections.abc import Iterable
from typing import Any

from . import errors
from ._library import Handle, Items, Piece, library

ENCODING = b"pickle"

_VALUE, _MORE, _FAILURE = range(3)
_ITEM = struct.Struct("QPPNQ")
# A smaller buffer stays inside the pickle. A larger one makes its value large enough for shared memory.
_INLINE_BYTES_MAX = 32 << 10
_ALIGNMENT = 64
# A value begins with a pickle, with this byte, or with the zero of a table of buffers.
_ARRAY = b"\1"
_PADDING = bytes(_ALIGNMENT)


class _View(ctypes.Structure):
    """The beginning of a `Py_buffer`, with room for the rest."""

    _fields_ = (("address", ctypes.c_void_p), ("rest", ctypes.c_void_p * 16))


_get_view = ctypes.PYFUNCTYPE(ctypes.c_int, ctypes.py_object, ctypes.POINTER(_View), ctypes.c_int)(("PyObject_GetBuffer", ctypes.pythonapi))
_release_view = ctypes.PYFUNCTYPE(None, ctypes.POINTER(_View))(("PyBuffer_Release", ctypes.pythonapi))


def _address(memory: memoryview) -> int:
    _get_view(memory, view := _View(), 0)
    address: int = view.address
    _release_view(view)
    return address


def _tensor(memory: Any, dtype: Any, shape: tuple[int, ...]) -> Any:
    import torch

    return torch.from_numpy(memory).view(dtype).reshape(shape)


class _TensorPickler(pickle.Pickler):
    """Pickles a plain CPU tensor as its elements. PyTorch would write all the storage of which the tensor is a view, such as a batch."""

    def reducer_override(self, value: Any) -> Any:
        torch = sys.modules["torch"]
        if type(value) is not torch.Tensor or not value.is_cpu or value.layout != torch.strided or value.is_quantized or value.is_nested:
            return NotImplemented
        if not value.numel():
            return NotImplemented
        elements = value.detach().resolve_conj().resolve_neg().contiguous()
        flat = elements.as_strided((elements.numel(),), (1,))
        return _tensor, (flat.view(torch.uint8).numpy(), value.dtype, tuple(value.shape))


class Pieces:
    """The encoded values for one call of the library. The object keeps their memory alive."""

    __slots__ = ("_kept", "_pieces")

    def __init__(self) -> None:
        self._pieces: list[tuple[bytes | int, int, int]] = []
        self._kept: list[memoryview] = []

    def _is_inline(self, buffer: pickle.PickleBuffer) -> bool:
        if (memory := buffer.raw()).nbytes <= _INLINE_BYTES_MAX:
            return True
        self._kept.append(memory)
        return False

    def add(self, value: Any) -> None:
        """Adds a value. With large buffers it has a table of sizes, the pickle and the buffers, each at a multiple of 64 bytes."""
        first, numpy = len(self._kept), sys.modules.get("numpy")
        is_small = numpy and type(value) is numpy.ndarray and value.nbytes <= _INLINE_BYTES_MAX
        if is_small and value.flags.writeable and value.dtype.isbuiltin == 1 and value.dtype != "O":
            # A small array, such as an embedding, is the usual value. Its own pickle would take several times as long.
            data = _ARRAY + pickle.dumps((value.shape, value.dtype.str, bytearray(value.tobytes())), 5)
        elif numpy and "torch" in sys.modules:
            _TensorPickler(file := io.BytesIO(), 5, buffer_callback=self._is_inline).dump(value)
            data = file.getvalue()
        else:
            data = pickle.dumps(value, 5, buffer_callback=self._is_inline)
        if not (buffers := self._kept[first:]):
            self._pieces.append((data, len(data), _VALUE))
            return
        parts: list[tuple[bytes | int, int]] = [(data, len(data)), *((_address(memory), memory.nbytes) for memory in buffers)]
        table = struct.pack(f"<xxxxI{len(parts)}Q", len(parts), *(size for _, size in parts))
        self._pieces.append((table, last := len(table), _VALUE))
        for part, size in parts:
            self._pieces += [(_PADDING, -last % _ALIGNMENT, _MORE), (part, size, _MORE)]
            last = size

    def add_failure(self, text: bytes) -> None:
        self._pieces.append((text, len(text), _FAILURE))

    def array(self) -> tuple[Any, int]:
        """Returns the `lockstep_piece` array and its length."""
        return (Piece * len(self._pieces))(*self._pieces), len(self._pieces)  # type: ignore[misc]


def encode(values: Iterable[object]) -> Pieces:
    pieces = Pieces()
    for value in values:
        pieces.add(value)
    return pieces


def decode(data: bytes | memoryview) -> Any:
    """Returns a value. Its large arrays use the memory of `data`."""
    if data[0] == _ARRAY[0]:
        return (sys.modules.get("numpy") or importlib.import_module("numpy")).ndarray(*pickle.loads(data[1:]))
    if data[0]:
        return pickle.loads(data)
    (count,) = struct.unpack_from("<xxxxI", data)
    parts, end = [], 8 + 8 * count
    for size in struct.unpack_from(f"<{count}Q", data, 8):
        start = end + -end % _ALIGNMENT
        parts.append(data[start : (end := start + size)])
    return pickle.loads(parts[0], buffers=parts[1:])


# The number of a request, and its encoded value or its error.
Item = tuple[int, bytes | memoryview | errors.LockstepError]


def _error(code: bytes, message: bytes) -> errors.LockstepError:
    sentence, _, trace = message.decode(errors="replace").partition("\n\n")
    error = errors.from_code(code.decode(), sentence)
    if trace:
        error.add_note(trace)
    return error


# ctypes keeps each array type for ever, so all sizes share one type.
_Memory = ctypes.c_ubyte * (1 << 30)


def collect(source: Handle, timeout: float) -> list[Item]:
    """Returns the answers for a caller, or the inputs for a worker; none after the timeout. Raises the error that has ended the source."""
    library().lockstep_collect(source, timeout, found := Items())
    if not found.count:
        if found.error_code:
            raise _error(found.error_code, found.error_message)
        return []
    items: list[Item] = []
    read = ctypes.string_at
    for request, code, address, size, owner in _ITEM.iter_unpack(read(found.items, found.count * _ITEM.size)):
        if owner:
            memory = _Memory.from_address(address)
            vars(memory)["owner"] = Handle(owner)
            items.append((request, memoryview(memory).cast("B")[:size]))
        else:
            items.append((request, _error(read(code), read(address, size)) if code else read(address, size)))
    return items
