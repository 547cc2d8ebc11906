"""The operations of a process group."""

from __future__ import annotations

import datetime
import functools
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any, ClassVar

import torch
import torch.distributed as dist
from torch import Tensor
from torch._C import _distributed_c10d as c10d

from .. import errors
from ..teams import Reduction, Team
from . import _tensors
from ._job import Job, lost
from ._messages import Messages
from ._tensors import bytes_of, in_pieces, write_bytes
from ._work import SerialQueue, Work

# The tags of programs have 32 bits.
_BARRIER_TAG = 1 << 32
_REDUCTIONS: dict[Any, Reduction] = {
    dist.ReduceOp.SUM: "sum",
    dist.ReduceOp.AVG: "average",
    dist.ReduceOp.PRODUCT: "product",
    dist.ReduceOp.MIN: "minimum",
    dist.ReduceOp.MAX: "maximum",
}


_BITWISE_REDUCTIONS: dict[Any, Callable[[Tensor, Tensor], Tensor]] = {
    dist.ReduceOp.BAND: torch.bitwise_and,
    dist.ReduceOp.BOR: torch.bitwise_or,
    dist.ReduceOp.BXOR: torch.bitwise_xor,
}


def _operation(body: Callable[..., None]) -> Callable[..., Work]:
    """Makes a method of a backend. Its first argument has the outputs, and its last argument has the options."""

    def method(self: Backend, outputs: Any, *arguments: Any) -> Work:
        options = arguments[-1]
        # The timeout is negative unless the caller has set it.
        if (timeout := options.timeout.total_seconds()) > 0 and timeout != self.timeout:
            raise ValueError('The backend "lockstep" has no timeout for one operation. Pass `timeout` to the process group.')

        def run() -> None:
            try:
                body(self, outputs, *arguments)
            except errors.ParticipantLost as error:
                raise error if self._job.is_late else lost("A rank of the process group has been lost.") from None

        self._sequence_number += 1
        tensors = outputs if isinstance(outputs, list) else [outputs]
        work = Work(tensors[0] if tensors and isinstance(tensors[0], list) else tensors)
        return self._queue.submit(work, run, may_block=len(self._ranks) == 1 or not options.asyncOp)

    return method


def _reduction(options: Any) -> Reduction:
    if (known := _REDUCTIONS.get(options.reduceOp.op)) is None:
        raise ValueError(f'The backend "lockstep" has no {options.reduceOp.op} here. Use SUM, AVG, PRODUCT, MIN or MAX.')
    return known


def _fill(outputs: list[Tensor], parts: list[Tensor], dtype: torch.dtype) -> None:
    """Writes some bytes to each output."""
    for output in outputs:
        if output.dtype != dtype:
            raise TypeError(f"An output has the type {output.dtype}, and the input has {dtype}. Give the output that type.")
    if (sizes := [each.nbytes for each in outputs]) != (given := [len(each) for each in parts]):
        raise errors.Mismatch("mismatch", f"The outputs have {sizes} bytes, and the ranks have sent {given}. Give them these sizes.")
    for output, part in zip(outputs, parts, strict=True):
        write_bytes(output, part)


def _for_transport(tensor: Tensor) -> Tensor:
    """Returns the elements in one dimension. A type that teams know is kept, so that they notice ranks with different types."""
    data = bytes_of(tensor)
    is_known = not tensor.is_complex() and tensor.itemsize > 1
    return data.view(tensor.dtype) if is_known else data


def _only(tensors: list[Tensor]) -> Tensor:
    if len(tensors) != 1:
        raise ValueError(f'The backend "lockstep" takes one tensor from each rank, and has got {len(tensors)}. Make one call for each.')
    return tensors[0]


class Backend(c10d.Backend):
    """A process group of a fixed size. While a rank is missing its operations fail, because callers divide by that size."""

    by_name: ClassVar[weakref.WeakValueDictionary[str, Backend]] = weakref.WeakValueDictionary()

    def __init__(self, job: Job, name: str, ranks: list[int], timeout: float, *, is_default: bool) -> None:
        super().__init__(ranks.index(job.rank), len(ranks))
        self.timeout = timeout
        # True for the group of one rank in which an `ElasticDDP` counts the uses of its parameters.
        self.reduces_over_live_ranks = False
        self._job = job
        self._name = f"group-{name}"
        self._ranks = ranks
        self._is_default = is_default
        self._queue = SerialQueue()
        self._sequence_number = 0
        self._generation = job.generation
        self._formed: Team | None = None
        self._messages = Messages(job, self._name, ranks)
        self._lock = threading.Lock()
        Backend.by_name[name] = self

    def getBackendName(self) -> str:
        return "lockstep"

    def _set_sequence_number_for_group(self) -> None:
        self._sequence_number = 0

    def _get_sequence_number_for_group(self) -> int:
        return self._sequence_number

    def shutdown(self) -> None:
        """Leaves the group after the operations that have begun."""
        self._queue.submit(Work([]), self.abort, may_block=True).wait()

    def abort(self) -> None:
        self._leave()
        if self._is_default:
            self._job.close()

    def _leave(self) -> None:
        self._messages.close()
        if self._formed:
            self._formed.leave()

    def _renew(self) -> None:
        """Gives up the teams from before the last admission of a rank."""
        with self._lock:
            if self._generation != self._job.generation:
                self._leave()
                self._formed = None
                self._messages = Messages(self._job, self._name, self._ranks)
                self._generation = self._job.generation

    def _team(self) -> Team | None:
        """Returns the team of the group, which forms at its first operation; None for a group of one rank."""
        self._renew()
        if not self._formed and len(self._ranks) > 1:
            self._formed = self._job.form(self._name, self._ranks, self.timeout)
        if self._formed and len(self._formed.participants) < len(self._ranks):
            raise lost("A rank of the process group has been lost.")
        return self._formed

    def _live_team(self, options: Any) -> Team | None:
        """Returns the team of the live ranks for a blocking call of the default group in an elastic training."""
        is_in_order = not options.asyncOp and threading.current_thread() is self._job.training_thread
        return self._job.live_team if self._is_default and is_in_order else None

    def _reduced(self, tensor: Tensor, options: Any, team: Team | None = None) -> Tensor:
        if combine := _BITWISE_REDUCTIONS.get(options.reduceOp.op):
            write_bytes(tensor, functools.reduce(combine, self._gathered(tensor)))
            return tensor
        reduction = _reduction(options)
        if tensor.is_sparse and reduction == "sum":
            return tensor.copy_(self._sparse_sum(tensor.coalesce()))
        if team := team or self._team():
            is_linear = tensor.is_complex() and reduction in ("sum", "average")
            in_pieces(torch.view_as_real(tensor) if is_linear else tensor, lambda piece: team.all_reduce(piece, reduction))
        return tensor

    def _sparse_sum(self, own: Tensor) -> Tensor:
        indices = torch.cat(self._gathered(own.indices().T)).view(torch.int64).view(-1, own.sparse_dim()).T
        values = torch.cat(self._gathered(own.values())).view(own.dtype).view(-1, *own.values().shape[1:])
        return torch.sparse_coo_tensor(indices, values, own.shape, check_invariants=True).coalesce()

    def _gathered(self, tensor: Tensor) -> list[Tensor]:
        """Returns the bytes of each rank's tensor."""
        if not (team := self._team()):
            return [bytes_of(tensor)]
        own = _for_transport(tensor)
        size = _tensors.PIECE_BYTES // own.itemsize
        rounds = [team.all_gather(own[:size]).value]
        while any(len(piece) == size for piece in rounds[-1]):
            rounds.append(team.all_gather(own[len(rounds) * size :][:size]).value)
        return [bytes_of(torch.cat(pieces) if len(pieces) > 1 else pieces[0]) for pieces in zip(*rounds, strict=True)]

    def _exchanged(self, tensors: list[Tensor]) -> list[Tensor]:
        """Sends a tensor to each rank, and returns the bytes from each rank."""
        parts = [_for_transport(each) for each in tensors]
        if team := self._team():
            parts = team.all_to_all(torch.cat(parts), [len(each) for each in parts]).value
        return [bytes_of(each) for each in parts]

    def allreduce(self, tensors: list[Tensor], options: Any) -> Work:
        # An average over the live ranks still is an average, and a sum would be too small.
        team = self._job.live_team if self.reduces_over_live_ranks else None
        if self._job.live_team and options.reduceOp.op == dist.ReduceOp.AVG:
            team = self._live_team(options)
        return self._allreduce([_only(tensors)], team, options)

    def allreduce_coalesced(self, tensors: list[Tensor], options: Any) -> Work:
        return self._allreduce(tensors, None, options)

    @_operation
    def _allreduce(self, tensors: list[Tensor], team: Team | None, options: Any) -> None:
        for tensor in tensors:
            self._reduced(tensor, options, team)

    @_operation
    def reduce(self, tensors: list[Tensor], options: Any) -> None:
        tensor = _only(tensors)
        self._reduced(tensor if self.rank() == options.rootRank else tensor.clone(), options)

    @_operation
    def broadcast(self, tensors: list[Tensor], options: Any) -> None:
        if team := self._team():
            elements = _for_transport(_only(tensors))
            in_pieces(elements, lambda piece: team.broadcast(piece, options.rootRank))
            if self.rank() != options.rootRank:
                write_bytes(tensors[0], bytes_of(elements))

    @_operation
    def allgather(self, outputs: list[list[Tensor]], inputs: list[Tensor], options: Any) -> None:
        _fill(outputs[0], self._gathered(_only(inputs)), inputs[0].dtype)

    @_operation
    def allgather_coalesced(self, outputs: list[list[Tensor]], inputs: list[Tensor], options: Any) -> None:
        for place, tensor in enumerate(inputs):
            _fill([of_rank[place] for of_rank in outputs], self._gathered(tensor), tensor.dtype)

    @_operation
    def all_gather_single_coalesced(self, outputs: list[Tensor], inputs: list[Tensor], options: Any) -> None:
        for output, tensor in zip(outputs, inputs, strict=True):
            _fill([output], [torch.cat(self._gathered(tensor))], tensor.dtype)

    def all_gather_single(self, output: Tensor, tensor: Tensor, options: Any) -> Work:
        return self.all_gather_single_coalesced([output], [tensor], options)

    def _gathered_at(self, root: int, tensor: Tensor) -> list[Tensor]:
        return self._exchanged([tensor if rank == root else tensor.new_empty(0) for rank in range(self.size())])

    @_operation
    def gather(self, outputs: list[list[Tensor]], inputs: list[Tensor], options: Any) -> None:
        parts = self._gathered_at(options.rootRank, _only(inputs))
        if self.rank() == options.rootRank:
            _fill(outputs[0], parts, inputs[0].dtype)

    @_operation
    def gather_single(self, output: Tensor, tensor: Tensor, options: Any) -> None:
        parts = self._gathered_at(options.rootRank, tensor)
        if self.rank() == options.rootRank:
            _fill([output], [torch.cat(parts)], tensor.dtype)

    @_operation
    def scatter(self, outputs: list[Tensor], inputs: list[list[Tensor]], options: Any) -> None:
        given = inputs[0] if self.rank() == options.rootRank else [outputs[0].new_empty(0)] * self.size()
        _fill(outputs, [self._exchanged(given)[options.rootRank]], given[0].dtype)

    @_operation
    def reduce_scatter_single_coalesced(self, outputs: list[Tensor], inputs: list[Tensor], options: Any) -> None:
        reduction = _reduction(options)
        team = self._team()
        for output, tensor in zip(outputs, inputs, strict=True):
            columns = torch.split(tensor.detach().reshape(self.size(), output.numel()), _tensors.PIECE_BYTES // tensor.itemsize, dim=1)
            chunks = [team.reduce_scatter(each, reduction).value[1] if team else each[0] for each in columns]
            _fill([output], [bytes_of(torch.cat(chunks))], tensor.dtype)

    def reduce_scatter_single(self, output: Tensor, tensor: Tensor, options: Any) -> Work:
        return self.reduce_scatter_single_coalesced([output], [tensor], options)

    @_operation
    def reduce_scatter(self, outputs: list[Tensor], inputs: list[list[Tensor]], options: Any) -> None:
        # The parts may differ in size, unlike the chunks of a team.
        whole = self._reduced(torch.cat([each.reshape(-1) for each in inputs[0]]), options)
        _fill(outputs, [bytes_of(whole.split_with_sizes([each.numel() for each in inputs[0]])[self.rank()])], whole.dtype)

    @_operation
    def alltoall(self, outputs: list[Tensor], inputs: list[Tensor], options: Any) -> None:
        _fill(outputs, self._exchanged(inputs), inputs[0].dtype)

    @_operation
    def all_to_all_single(self, output: Tensor, tensor: Tensor, output_rows: list[int], rows: list[int], options: Any) -> None:
        def split(whole: Tensor, sizes: list[int]) -> list[Tensor]:
            return list(whole.split_with_sizes(sizes or [len(whole) // self.size()] * self.size()))

        _fill(split(output, output_rows), self._exchanged(split(tensor, rows)), tensor.dtype)

    def barrier(self, options: Any) -> Work:
        return self._barrier([], self._live_team(options), options)

    @_operation
    def _barrier(self, outputs: list[Tensor], team: Team | None, options: Any) -> None:
        # The other ranks have passed the barriers at the start of the program long before a restarted rank.
        if not self._job.is_late and (team := team or self._team()):
            team.barrier()

    def monitored_barrier(self, options: Any, wait_all_ranks: bool) -> None:
        """Lets each rank report to rank 0, which names the ranks that have not come in time."""
        self._renew()
        seconds = options.timeout.total_seconds()
        deadline = time.monotonic() + seconds
        if self.rank():
            self._messages.send(torch.zeros(1), 0, _BARRIER_TAG, self.timeout).wait()
            self._messages.receive(missing := torch.zeros(self.size()), 0, _BARRIER_TAG, self.timeout + seconds).wait()
        else:
            missing = torch.zeros(self.size())
            reports = {rank: self._messages.receive(torch.zeros(1), rank, _BARRIER_TAG, seconds) for rank in range(1, self.size())}
            for rank, report in reports.items():
                try:
                    report.wait(datetime.timedelta(seconds=max(deadline - time.monotonic(), 0.001)))
                except (errors.TimedOut, errors.ParticipantLost):
                    missing[rank] = 1
            for rank in reports:
                if not missing[rank]:
                    self._messages.send(missing, rank, _BARRIER_TAG, self.timeout).wait()
        if late := missing.nonzero().flatten().tolist():
            raise errors.TimedOut("timedOut", f"The ranks {late} have not reached the barrier within {seconds} seconds. Read their output.")

    def send(self, tensors: list[Tensor], target: int, tag: int) -> Work:
        self._renew()
        return self._messages.send(_only(tensors), target, tag, self.timeout)

    def recv(self, tensors: list[Tensor], source: int | None, tag: int) -> Work:
        self._renew()
        return self._messages.receive(_only(tensors), source, tag, self.timeout)

    def recv_anysource(self, tensors: list[Tensor], tag: int) -> Work:
        return self.recv(tensors, None, tag)
