"""Tensors as bytes, and in pieces."""

from __future__ import annotations

from collections.abc import Callable

import torch
from torch import Tensor

# Larger tensors travel in pieces, which bounds the memory of an operation.
PIECE_BYTES = 8 << 20


def bytes_of(tensor: Tensor) -> Tensor:
    """Returns the elements as one dimension of bytes: a view if the tensor has no gaps, and otherwise a copy."""
    if not tensor.is_cpu or tensor.layout != torch.strided:
        raise TypeError(f"The tensor is {tensor.layout} on {tensor.device}; it must be dense and on the CPU.")
    return tensor.data.resolve_conj().resolve_neg().contiguous().as_strided((tensor.numel(),), (1,)).view(torch.uint8)


def write_bytes(tensor: Tensor, data: Tensor) -> None:
    """Gives a tensor the elements of `bytes_of`, unless `data` is a view of that tensor."""
    if tensor.numel() and data.data_ptr() != tensor.data_ptr():
        aligned = data.clone() if data.storage_offset() % tensor.itemsize else data
        tensor.data.copy_(aligned.view(tensor.dtype).reshape(tensor.shape))


def in_pieces(tensor: Tensor, operation: Callable[[Tensor], object]) -> None:
    """Runs an operation that works in place."""
    if tensor.layout != torch.strided or tensor.nbytes <= PIECE_BYTES:
        operation(tensor)
        return
    data = bytes_of(tensor)
    for piece in torch.split(data, PIECE_BYTES):
        operation(piece.view(tensor.dtype))
    write_bytes(tensor, data)
