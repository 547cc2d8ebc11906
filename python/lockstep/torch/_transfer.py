"""Sends the state of a training from one rank to others, in pieces that are read where they are."""

from __future__ import annotations

import io
import pickle
from collections.abc import Callable, Collection
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ..teams import Team
from . import _tensors
from ._job import ranks_of

# A smaller tensor stays inside the pickle, which saves an operation.
_INLINE_BYTES_MAX = 16 << 10


class SourceLost(Exception):
    """The rank that has sent the state has died."""


def _tensor(data: Any, dtype: torch.dtype, shape: tuple[int, ...], strides: tuple[int, ...]) -> Tensor:
    return torch.from_numpy(data).view(dtype).as_strided(shape, strides)


class _Pickler(pickle.Pickler):
    """Pickles a tensor as a view of its memory, with its strides. A fused optimizer relies on these strides."""

    def reducer_override(self, value: Any) -> Any:
        is_plain = type(value) is Tensor and value.layout == torch.strided and not (value.is_quantized or value.requires_grad)
        if not is_plain or not value.numel():
            return NotImplemented
        in_memory_order = value.permute(sorted(range(value.dim()), key=value.stride, reverse=True))
        if not in_memory_order.is_contiguous():
            return self.reducer_override(value.contiguous())
        return _tensor, (_tensors.bytes_of(in_memory_order).numpy(), value.dtype, tuple(value.shape), value.stride())


def transfer(team: Team, source: int, targets: Collection[int], state: Callable[[], Any]) -> Any:
    """Returns the source's state on the targets, and None on the other ranks. All ranks of the team call this function.

    Raises:
        SourceLost: On all ranks.
    """
    rank = ranks_of(team.participants)[team.rank]
    nothing = np.empty(0, np.uint8)
    buffers: list[Any] = []

    def is_inline(buffer: pickle.PickleBuffer) -> bool:
        if buffer.raw().nbytes <= _INLINE_BYTES_MAX:
            return True
        buffers.append(np.frombuffer(buffer.raw(), np.uint8))
        return False

    def from_source(piece: Any, *, is_for_all: bool) -> Any:
        if is_for_all:
            sent = team.all_gather(piece)
        else:
            rows = [len(piece) if each in targets else 0 for each in ranks_of(team.participants)]
            sent = team.all_to_all(piece[: sum(rows)], rows)
        if source not in (contributors := ranks_of(sent.contributors)):
            raise SourceLost
        return sent.value[contributors.index(source)]

    if rank == source:
        _Pickler(file := io.BytesIO(), 5, buffer_callback=is_inline).dump(state())
        buffers.insert(0, np.frombuffer(file.getbuffer(), np.uint8))
    sizes = from_source(np.array([len(each) for each in buffers], np.int64), is_for_all=True).tolist()
    if rank != source:
        buffers = [np.empty(size, np.uint8) if rank in targets else nothing for size in sizes]
    for buffer, size in zip(buffers, sizes, strict=True):
        for start in range(0, size, _tensors.PIECE_BYTES):
            piece = buffer[start : start + _tensors.PIECE_BYTES]
            received = from_source(piece if rank == source else nothing, is_for_all=len(targets) > 1)
            if rank in targets:
                piece[:] = received
    return pickle.loads(buffers[0], buffers=buffers[1:]) if rank in targets else None
