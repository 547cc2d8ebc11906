"""The values of pipelines: pickles whose large buffers are copied once, into shared memory, and are read where they are."""

from __future__ import annotations

import ctypes
import functools
import io
import pickle
import struct
import sys
from collections.abc import Iterable
from typing import Any

from . import errors
from ._library import Handle, Items, library

ENCODING = b"pickle"

_VALUE, _MORE, _FAILURE, _BAD_INPUT = range(4)
# The values of `lockstep_item_kind`.
WHOLE, YIELDED, FOR_PLAIN_RESULT, CONSUMED, WITHDRAWN = range(5)
# A `lockstep_piece` and a `lockstep_item`.
_PIECE, _ITEM = struct.Struct("PNi0P"), struct.Struct("QPPNQi0P")
# A smaller buffer stays inside the pickle. A larger one makes its value large enough for shared memory.
_INLINE_BYTES_MAX = 32 << 10
_ALIGNMENT = 64
# A value begins with a pickle, with this byte, or with the zero of a table of buffers.
_ARRAY = 1
_PADDING = bytes(_ALIGNMENT)


class EndOfStream:
    """This class is the answer to a request whose result was a stream."""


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


# The distance from a `bytes` object to its first byte.
_BYTES_OFFSET = _address(memoryview(_PADDING)) - id(_PADDING)
# The address space of this process. A slice takes a tenth of the time of `ctypes.string_at`.
_MEMORY = memoryview((ctypes.c_ubyte * sys.maxsize).from_address(0)).cast("B")


@functools.lru_cache(1024)
def _array_header(shape: tuple[int, ...], dtype: Any) -> bytes:
    """Returns the bytes before the elements of a small array. The second byte is their count, in units of 16."""
    layout = pickle.dumps((shape, dtype.str))
    units = (2 + len(layout) + 15) // 16
    return (bytes([_ARRAY, units]) + layout).ljust(16 * units)


@functools.lru_cache(1024)
def _array_maker(header: bytes) -> Any:
    """Returns a function that makes an array of a buffer and an offset."""
    import numpy as np

    shape, dtype = pickle.loads(header[2:])
    return functools.partial(np.ndarray, shape, np.dtype(dtype))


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

    __slots__ = ("_buffers", "_copies_buffers", "_kept", "entries")

    def __init__(self, values: Iterable[object] = (), *, copies_buffers: bool = False) -> None:
        """With `copies_buffers`, a large array is read when it is added, and not when the library is called."""
        self._copies_buffers = copies_buffers
        self.entries: list[bytes] = []
        self._kept: list[bytes] = []
        self._buffers: list[memoryview] = []
        for value in values:
            self.add(value)

    def _is_inline(self, buffer: pickle.PickleBuffer) -> bool:
        if (memory := buffer.raw()).nbytes <= _INLINE_BYTES_MAX:
            return True
        self._buffers.append(memoryview(bytes(memory)) if self._copies_buffers else memory)
        return False

    def _append(self, data: bytes, kind: int) -> None:
        self._kept.append(data)
        self.entries.append(_PIECE.pack(id(data) + _BYTES_OFFSET, len(data), kind))

    def add(self, value: Any) -> None:
        """Adds a value. With large buffers it has a table of sizes, the pickle and the buffers, each at a multiple of 64 bytes."""
        numpy = sys.modules.get("numpy")
        is_small = numpy and type(value) is numpy.ndarray and value.nbytes <= _INLINE_BYTES_MAX
        if is_small and value.flags.writeable and (dtype := value.dtype).isbuiltin == 1 and not dtype.hasobject:
            # A small array, such as an embedding, is the usual value. Its own pickle would take several times as long.
            self._append(_array_header(value.shape, dtype) + value.tobytes(), _VALUE)
            return
        first = len(self._buffers)
        if numpy and "torch" in sys.modules:
            _TensorPickler(file := io.BytesIO(), 5, buffer_callback=self._is_inline).dump(value)
            data = file.getvalue()
        else:
            data = pickle.dumps(value, 5, buffer_callback=self._is_inline)
        if len(self._buffers) == first:
            self._append(data, _VALUE)
            return
        self._buffers.insert(first, memoryview(data))
        parts = self._buffers[first:]
        self._append(table := struct.pack(f"<xxxxI{len(parts)}Q", len(parts), *map(len, parts)), _VALUE)
        last = len(table)
        for part in parts:
            self._append(_PADDING[: -last % _ALIGNMENT], _MORE)
            self.entries.append(_PIECE.pack(_address(part), last := len(part), _MORE))

    def add_failure(self, text: bytes, *, is_bad_input: bool) -> None:
        self._append(text, _BAD_INPUT if is_bad_input else _FAILURE)

    @property
    def size(self) -> int:
        return sum(map(len, self._kept)) + sum(map(len, self._buffers))


def decode(data: bytes | memoryview) -> Any:
    """Returns a value. Its large arrays use the memory of `data`."""
    if data[0] == _ARRAY:
        start = 16 * data[1]
        return _array_maker(bytes(data[:start]))(bytearray(data), start)
    if data[0]:
        return pickle.loads(data)
    (count,) = struct.unpack_from("<xxxxI", data)
    parts, end = [], 8 + 8 * count
    for size in struct.unpack_from(f"<{count}Q", data, 8):
        start = end + -end % _ALIGNMENT
        parts.append(data[start : (end := start + size)])
    return pickle.loads(parts[0], buffers=parts[1:])


# The number of a request, its encoded value or its error, and the kind of the item.
Item = tuple[int, bytes | memoryview | errors.LockstepError, int]


def _error(code: bytes, message: bytes) -> errors.LockstepError:
    sentence, _, trace = message.decode(errors="replace").partition("\n\n")
    error = errors.from_code(code.decode(), sentence)
    if trace:
        error.add_note(trace)
    return error


# ctypes keeps each array type for ever, so all sizes share one type.
_Memory = ctypes.c_ubyte * (1 << 30)


class Endpoint:
    """A caller or a worker, for one thread at a time.

    It keeps the C arguments of its calls. Converting them for each call would take longer than the calls do.
    """

    def __init__(self, handle: Handle, wait: float) -> None:
        """`wait` is the seconds for which `collect` waits."""
        self.handle, self._found = handle, Items()
        self._request, self._count, self._timeout = ctypes.c_uint64(), ctypes.c_size_t(), ctypes.c_double()
        self._submit, self._reply = library().lockstep_submit, library().lockstep_reply
        self._collect = functools.partial(library().lockstep_collect, handle, ctypes.c_double(wait), ctypes.byref(self._found))

    def submit(self, request: int, arguments: Pieces, timeout: float) -> None:
        self._request.value, self._count.value, self._timeout.value = request, len(arguments.entries), timeout
        self._submit(self.handle, self._request, b"".join(arguments.entries), self._count, self._timeout)

    def reply(self, ticket: int, results: Pieces) -> None:
        self._request.value = ticket
        self._count.value = len(results.entries)
        self._reply(self.handle, self._request, b"".join(results.entries), self._count)

    def send(self, ticket: int, piece: Pieces, *, is_last: bool) -> None:
        library().lockstep_yield(self.handle, ticket, b"".join(piece.entries), len(piece.entries), is_last)

    def collect(self) -> list[Item]:
        """Returns the answers for a caller, or the inputs for a worker, if any arrive. Raises the error that has ended the endpoint."""
        self._collect()
        found = self._found
        if not (count := found.count):
            if found.error_code:
                raise _error(found.error_code, found.error_message)
            return []
        items: list[Item] = []
        start = found.items
        for request, code, address, size, owner, kind in _ITEM.iter_unpack(_MEMORY[start : start + count * _ITEM.size]):
            if owner:
                memory = _Memory.from_address(address)
                vars(memory)["owner"] = Handle(owner)
                items.append((request, memoryview(memory).cast("B")[:size], kind))
            else:
                data = _MEMORY[address : address + size].tobytes()
                items.append((request, _error(ctypes.string_at(code), data) if code else data, kind))
        return items
