"""The sum of the gradients of the live ranks."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

import torch
from torch import Tensor

from ..teams import Team
from . import _ranks, _tensors
from ._job import Job, ranks_of


class Gradients:
    """Combines the gradients of a module. A rank keeps its own gradients until all pieces have the same contributors.

    Attributes:
        contributors: The ranks whose gradients were last combined.
    """

    def __init__(self, job: Job, module: torch.nn.Module, *, shares_buffers: bool) -> None:
        for name, layer in module.named_modules():
            if isinstance(layer, torch.nn.Embedding | torch.nn.EmbeddingBag) and layer.sparse and layer.weight.requires_grad:
                raise ValueError(f'The embedding "{name}" has sparse gradients, which Lockstep cannot average. Pass `sparse=False`.')
        self.contributors: tuple[int, ...] = ()
        self._job = job
        self._module = module
        self._shares_buffers = shares_buffers
        # New memory for each step would cost more than the sum.
        self._memory: dict[torch.dtype, Tensor] = {}

    @property
    def team(self) -> Team:
        if not self._job.live_team:
            raise ValueError("This rank has been restarted, and has no state before its first step. Train in `for step in model.steps(…)`.")
        return self._job.live_team

    def accumulate(self, count: int, scale: float, totals: Sequence[Tensor] = ()) -> Iterator[int]:
        """Yields the numbers of the batches whose gradients this rank has to add, also those of ranks that die meanwhile.

        In the end each gradient, and each tensor of `totals`, is `scale` times the sum over all `count` batches.
        """
        owners: dict[int, int] = {}
        while True:
            live = ranks_of(self.team.participants)
            assigned = _ranks.assign(self._job, [batch for batch in range(count) if owners.get(batch) not in live])
            yield from (batch for batch, rank in assigned.items() if rank == self._job.rank)
            owners |= assigned
            gradients, contributors = self._used_gradients()
            if set(owners.values()) <= set(contributors) and self._combine([*gradients, *totals], contributors, scale * len(contributors)):
                return

    def average(self, gradients: Sequence[Tensor]) -> None:
        """Replaces some gradients by their averages over the live ranks."""
        while not self._combine(gradients, ranks_of(self.team.participants), 1):
            pass

    def _used_gradients(self) -> tuple[list[Tensor], list[int]]:
        """Returns the gradients of the parameters that any rank has used, and the live ranks."""
        parameters = list(self._module.parameters())
        are_used = torch.tensor([each.grad is not None for each in parameters])
        contributors = self.team.all_reduce(are_used, "maximum")
        for parameter, is_used in zip(parameters, are_used.tolist(), strict=True):
            if is_used and parameter.grad is None:
                parameter.grad = torch.zeros_like(parameter)
        return [each.grad for each in parameters if each.grad is not None], ranks_of(contributors)

    @torch.no_grad()
    def _combine(self, tensors: Sequence[Tensor], ranks: Collection[int], factor: float) -> bool:
        """Replaces tensors by their averages times `factor`. Returns False, and changes nothing, if one of the ranks dies."""
        tensors = [torch.view_as_real(each) if each.is_complex() else each for each in tensors]
        averages: list[tuple[Tensor, Tensor]] = []
        for dtype in dict.fromkeys(each.dtype for each in tensors):
            parts = [each for each in tensors if each.dtype == dtype]
            sizes = [each.numel() for each in parts]
            flat = self._memory.setdefault(dtype, torch.empty(0, dtype=dtype)).resize_(sum(sizes))
            torch.cat([each.reshape(-1) for each in parts], out=flat)
            for piece in torch.split(flat, _tensors.PIECE_BYTES // flat.itemsize):
                # A sum could overflow 16 bits.
                if len(self.team.all_reduce(piece, "average")) != len(ranks):
                    return False
            averages += zip(parts, flat.split_with_sizes(sizes), strict=True)
        for tensor, average in averages:
            torch.mul(average.view_as(tensor), factor, out=tensor)
        self.contributors = tuple(sorted(ranks))
        self._share_buffers()
        return True

    def _share_buffers(self) -> None:
        """Gives all ranks the buffers of the first rank, such as the statistics of a batch norm, as DDP does."""
        if not self._shares_buffers or not (buffers := [each for each in self._module.buffers() if each.layout == torch.strided]):
            return
        own = [_tensors.bytes_of(each) for each in buffers]
        shared = torch.from_numpy(_ranks.from_first(self._job, lambda: torch.cat(own).numpy()))
        for buffer, former, data in zip(buffers, own, shared.split_with_sizes([len(each) for each in own]), strict=True):
            # A constant buffer may be a view that cannot be written, such as an expanded tensor.
            if buffer.is_contiguous() or not torch.equal(former, data):
                _tensors.write_bytes(buffer, data)
