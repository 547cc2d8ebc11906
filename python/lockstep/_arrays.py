"""NumPy arrays and torch tensors as a `lockstep_array`. Neither library is imported unless the caller has imported it."""

from __future__ import annotations

import ctypes
import functools
import math
import sys
from collections.abc import Callable
from typing import Any

from ._library import Array, Handle

# In the order of `lockstep_element`.
_NAMES = ["int8", "int16", "int32", "int64", "uint8", "uint16", "uint32", "uint64", "float16", "bfloat16", "float32", "float64"]


@functools.cache
def _element(dtype: Any) -> int:
    # The text of a NumPy type with the other byte order is like ">f4", so it is refused.
    name = str(dtype).removeprefix("torch.")
    if name not in (*_NAMES, "bool"):
        raise TypeError(f"The elements are {dtype}; convert them to bool or one of {', '.join(_NAMES)}.")
    return _NAMES.index("uint8" if name == "bool" else name)


@functools.lru_cache(maxsize=1024)
def _lengths(shape: tuple[int, ...]) -> Any:
    return (ctypes.c_size_t * len(shape))(*shape)


class Elements:
    """The elements of an array or a tensor in row-major order: its own memory if that has no gaps, and otherwise a copy."""

    __slots__ = ("_dense", "_given", "_torch", "array")

    def __init__(self, given: Any, *, is_written: bool = False) -> None:
        numpy, torch = sys.modules.get("numpy"), sys.modules.get("torch")
        self._given, self._torch = given, None
        if numpy and isinstance(given, numpy.ndarray):
            if type(given) is not numpy.ndarray and hasattr(given, "mask"):
                raise TypeError("The array is masked; pass the result of its `filled`.")
            flags = given.flags
            is_writable, strides = flags.writeable, given.strides
            dense = given if flags.c_contiguous and flags.aligned else given.copy(order="C")
            address = dense.ctypes.data
        elif torch and isinstance(given, torch.Tensor):
            if not given.is_cpu or given.layout != torch.strided or given.is_nested:
                raise TypeError(f"The tensor is {given.layout} on {given.device}; it must be dense and on the CPU.")
            self._torch, is_writable, strides = torch, True, given.stride()
            # A tensor can also be a negated view of its memory.
            dense = given if given.is_contiguous() and not given.is_neg() else given.detach().resolve_neg().contiguous()
            address = dense.data_ptr()
        else:
            raise TypeError(f"The input is of type {type(given).__name__}; it must be a NumPy array or a torch tensor.")
        shape = dense.shape
        if is_written and (not is_writable or (dense is not given and any(n > 1 and not s for n, s in zip(shape, strides, strict=True)))):
            raise ValueError("The array is read-only, or is a broadcast of fewer elements. Pass a copy.")
        self._dense, self.array = dense, Array(address, _element(dense.dtype), len(shape), _lengths(shape))

    @property
    def is_bool(self) -> bool:
        return self.array.type == _NAMES.index("uint8") and "bool" in str(self._dense.dtype)

    @property
    def row_size(self) -> int:
        return math.prod(self._dense.shape[1:])

    def begin(self, function: Callable[..., Handle], team: Handle, *arguments: object) -> Handle:
        """Begins an operation, which keeps these elements alive."""
        operation = function(team, self.array, *arguments)
        operation.borrowed = self
        return operation

    def write_back(self) -> None:
        """Lets the given array have the elements that the library has written."""
        if self._dense is self._given:
            return
        if self._torch:
            self._given.detach().copy_(self._dense)
        else:
            self._given[...] = self._dense

    def flat(self, memory: memoryview) -> Any:
        """Returns some memory as one dimension of such elements, without a copy."""
        dtype = self._dense.dtype
        if self._torch:
            return self._torch.frombuffer(memory, dtype=dtype) if memory else self._torch.empty(0, dtype=dtype)
        return sys.modules["numpy"].frombuffer(memory, dtype)

    def parts(self, memory: memoryview, sizes: list[int]) -> list[Any]:
        """Returns some memory as arrays of these sizes, whose rows are like those of the given array."""
        flat, start, parts, shape = self.flat(memory), 0, [], self._dense.shape
        for size in sizes:
            rows = size // self.row_size if self.row_size else 0
            parts.append(flat[start : start + size].reshape((rows, *shape[1:]) if shape or size != 1 else ()))
            start += size
        return parts
