"""Checksums with which the ranks of a training compare their state."""

from __future__ import annotations

import copyreg
import gc
import inspect
import math
import zlib
from collections.abc import Iterable
from typing import Any

import torch
from torch import Tensor

from ._tensors import bytes_of

# Every weight is compared within this number of steps.
_WINDOWS = 16
# A smaller window would save no time.
_WINDOW_ELEMENTS_MIN = 1024
_SKETCH_SIZE = 64
# Stands for a NaN or an infinity in a sketch, which could otherwise not be compared.
_NOT_FINITE = 1e100


def of_window(tensors: Iterable[Tensor], step: int) -> int:
    """Returns a checksum of a part of each tensor. The part moves with the step."""
    checksum = 0
    for tensor in tensors:
        flat = tensor.detach().reshape(-1)
        if (count := flat.numel()) > _WINDOW_ELEMENTS_MIN:
            size = max(math.ceil(count / _WINDOWS), _WINDOW_ELEMENTS_MIN)
            start = step % math.ceil(count / size) * size
            flat = flat[start : start + size]
        checksum = zlib.crc32(bytes_of(flat).numpy().data, checksum)
    return checksum


def of_all_parameters() -> set[int]:
    """Returns a checksum of a part of each dense parameter in this process, whichever module has it."""
    gc.collect()
    parameters = [each for each in gc.get_objects() if type(each) is torch.nn.Parameter]
    return {of_window([each], 0) for each in parameters if each.is_cpu and each.layout == torch.strided and not each.is_quantized}


def sketch(tensors: Iterable[Tensor | None]) -> list[float]:
    """Returns a few sums of the elements with random signs. The distance of two sketches estimates the distance of their tensors."""
    sums = torch.zeros(_SKETCH_SIZE, dtype=torch.float64)
    for place, tensor in enumerate(tensors):
        if tensor is not None:
            flat = (torch.view_as_real(tensor) if tensor.is_complex() else tensor).reshape(-1)
            generator = torch.Generator().manual_seed(place)
            for number, part in enumerate(flat.tensor_split(_SKETCH_SIZE), place):
                signs = 2 * torch.randint(2, part.shape, generator=generator) - 1
                sums[number % _SKETCH_SIZE] += (part.double().nan_to_num(_NOT_FINITE, _NOT_FINITE, -_NOT_FINITE) * signs).sum()
    return sums.tolist()


def of_state(state: Any, ancestors: tuple[int, ...] = ()) -> int:
    """Returns a checksum of any value that can be pickled. The pickles themselves differ by addresses and by the order of sets."""
    if id(state) in ancestors:
        return ancestors.index(id(state))
    ancestors = (*ancestors, id(state))
    summary: object
    if state is None or isinstance(state, int | float | str):
        summary = state
    elif isinstance(state, bytes | bytearray):
        summary = zlib.crc32(state)
    elif isinstance(state, Tensor):
        dense = state.dequantize() if state.is_quantized else state.detach().to_dense()
        summary = (state.dtype, state.shape, zlib.crc32(bytes_of(dense).numpy().data))
    elif isinstance(state, list | tuple):
        summary = [of_state(each, ancestors) for each in state]
    elif isinstance(state, dict | set | frozenset):
        summary = sorted(of_state(each, ancestors) for each in (state.items() if isinstance(state, dict) else state))
    elif inspect.isclass(state) or inspect.isroutine(state):
        summary = state.__qualname__
    else:
        summary = of_state(_contents(state), ancestors)
    return zlib.crc32(repr(summary).encode())


def _contents(value: Any) -> Any:
    """Returns the parts of an object that its pickle would have."""
    reducer = copyreg.dispatch_table.get(type(value))
    # With a later protocol, an array would return a buffer in place of its bytes.
    parts: Any = reducer(value) if reducer else value.__reduce_ex__(4)
    if isinstance(parts, str):
        return parts
    return [*parts[:3], *(list(items or ()) for items in parts[3:5])]
