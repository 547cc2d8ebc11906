"""The backend "lockstep" for `torch.distributed`, and data-parallel training that survives the death of a rank.

    import lockstep.torch

    torch.distributed.init_process_group("lockstep", init_method="lockstep://digits")
    model = lockstep.torch.ElasticDDP(network, optimizer)

Importing this module registers the backend.
"""

from __future__ import annotations

import contextlib
import datetime
import hashlib
import inspect
import io
import os
import threading
import uuid
import warnings
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple, NoReturn, Protocol
from urllib.parse import parse_qsl, urlparse

import torch
import torch.distributed as dist
from torch import Tensor
from torch._C._distributed_c10d import Backend, GradBucket, HashStore, Store
from torch.distributed.rendezvous import register_rendezvous_handler
from torch.futures import Future
from torch.nn.parallel import DistributedDataParallel

from . import _checksums, errors
from .processes import Member, _given_settings, join
from .teams import Reduction, Team

__all__ = ["ElasticDDP", "Stateful"]

if torch.__version__ < "2.14":
    raise ImportError(f"lockstep.torch needs PyTorch 2.14 or later, and this is {torch.__version__}. Upgrade PyTorch.")

_CLUSTER_KEY = "lockstep-cluster"
# The variables by which torchrun, Slurm and similar launchers tell one run of a program from another.
_RUN_VARIABLES = ("TORCHELASTIC_RUN_ID", "MASTER_PORT", "SLURM_JOB_ID")
# The options of DDP that `ElasticDDP` has. A test compares each of them with DDP over gloo.
_OPTIONS = ("broadcast_buffers", "bucket_cap_mb", "find_unused_parameters", "forward_sync_buffers", "gradient_as_bucket_view")
# Stands for the checksum of an object that a rank does not compare at this step.
_NOT_COMPARED = -1
# Larger tensors travel in pieces, because the size of a call is limited.
_PIECE_BYTES = 64 << 20
_REDUCTIONS: dict[Any, Reduction] = {
    dist.ReduceOp.SUM: "sum",
    dist.ReduceOp.AVG: "average",
    dist.ReduceOp.PRODUCT: "product",
    dist.ReduceOp.MIN: "minimum",
    dist.ReduceOp.MAX: "maximum",
}


class _Address(NamedTuple):
    """The parts of `lockstep://NAME?run=RUN`."""

    name: str | None = None
    run: str | None = None


class _Job:
    """This process as a member of its job's cluster, from `init_process_group` until `destroy_process_group`."""

    present: _Job | None = None
    # The address, between the rendezvous and the backend's creation.
    address = _Address()
    count = 0

    def __init__(self, store: Store, rank: int, size: int, timeout: float) -> None:
        name, run = _Job.address
        _Job.address = _Address()
        run = run or " ".join(f"{variable}={os.environ[variable]}" for variable in _RUN_VARIABLES if os.environ.get(variable))
        # The names of the teams have the identity too, because a setting may give two runs the same cluster.
        self.identity = hashlib.sha256(repr((name, run)).encode()).hexdigest()[:12]
        if given := _given_settings().get("LOCKSTEP_CLUSTER"):
            cluster = given
        elif name:
            # The name of a cluster has at most 64 bytes.
            cluster = f"{name[:44]}-{self.identity}" if run else name
        else:
            # The store belongs to one run, and the first rank that comes names that run.
            self.identity = store.compare_set(_CLUSTER_KEY, "", uuid.uuid4().hex[:12]).decode()
            cluster = f"torch-{self.identity}"
        self.run = run
        self.elastic_team_name = f"elastic-{self.identity}"
        # A rank that initializes again must not find the cluster that a slower rank has not left yet.
        cluster, _Job.count = f"{cluster}-{_Job.count + 1}" if _Job.count else cluster, _Job.count + 1
        with _warning_of_wait(rank, run):
            # The zeros let the names sort as the ranks do.
            self.member: Member = join(cluster, f"rank-{rank:03}", size, join_timeout=timeout)
        self.rank, self.size, self.timeout, self.has_model = rank, size, timeout, False
        self.last_backend: _Backend | None = None


@contextlib.contextmanager
def _warning_of_wait(rank: int, run: str) -> Iterator[None]:
    text = f"Rank {rank} has waited for the other ranks for 30 seconds. If the training has ended without this rank, end this process."
    text += f' All ranks must belong to the same run, and the run of this rank is "{run}".'
    timer = threading.Timer(30, warnings.warn, [text])
    timer.start()
    try:
        yield
    finally:
        timer.cancel()


def _rendezvous(url: str, **options: object) -> Iterator[tuple[Store, int, int]]:
    """Handles the address `lockstep://JOB`, with which the ranks need no server for torch's store."""
    address = urlparse(url)
    given = {"rank": os.environ.get("RANK"), "world_size": os.environ.get("WORLD_SIZE"), **dict(parse_qsl(address.query))}
    if not (address.netloc and (rank := given["rank"]) and (size := given["world_size"])):
        raise ValueError("Name the job, as in lockstep://digits, and pass `rank` and `world_size`, or set RANK and WORLD_SIZE.")
    if address.path.strip("/") or address.fragment or given.keys() - {"rank", "world_size", "run"}:
        raise ValueError(f'The address "{url}" has an unknown part. Use lockstep://NAME or lockstep://NAME?run=RUN.')
    _Job.address = _Address(address.netloc, given.get("run"))
    yield HashStore(), int(rank), int(size)


def _make_backend(options: Any, pg_options: object) -> _Backend:
    if pg_options is not None:
        raise ValueError('The backend "lockstep" has no `pg_options`. Leave them out.')
    timeout, is_default = options.timeout.total_seconds(), not dist.is_initialized()
    if is_default:
        _Job.present = _Job(options.store, options.group_rank, options.group_size, timeout)
    if not (job := _Job.present):
        raise ValueError('A group can have the backend "lockstep" only if `init_process_group` has it.')
    name = f"torch-{job.identity}-{options.group_id}"
    job.last_backend = _Backend(job, name, options.group_rank, options.group_size, timeout, is_default)
    return job.last_backend


def _future(value: Any, error: Exception | None) -> Future[Any]:
    future: Future[Any] = Future()
    if not error:
        future.set_result(value)
        return future
    # The C++ code of DDP sees an error only in a future that `then` has made.
    future.set_exception(error)
    return future.then(lambda failed: failed.value())


class _Work(dist.Work):
    """An operation that has ended. The `Work` that torch makes of a future would hide the error."""

    def __init__(self, outputs: list[Any], error: Exception | None = None) -> None:
        super().__init__()
        self._outputs, self._error = outputs, error

    def wait(self, timeout: datetime.timedelta | None = None) -> bool:
        if self._error:
            raise self._error
        return True

    def is_completed(self) -> bool:
        return True

    def result(self) -> list[Any]:
        self.wait()
        return self._outputs

    def get_future(self) -> Future[Any]:
        return _future(self._outputs, self._error)


def _lost(cause: str) -> errors.ParticipantLost:
    advice = "A process group has a fixed size. With `ElasticDDP`, use the collectives of `model.team`, which go on after a death."
    return errors.ParticipantLost("participantLost", f"{cause} {advice}")


def _operation(body: Callable[..., None]) -> Callable[..., _Work]:
    """Makes a method of a backend. Its result is the first argument, which has the outputs."""

    def method(self: _Backend, outputs: Any, *arguments: Any) -> _Work:
        # The last argument has the options. Their timeout is negative unless the caller has set it.
        if (timeout := arguments[-1].timeout.total_seconds()) > 0 and timeout != self.timeout:
            raise ValueError('The backend "lockstep" has no timeout for one operation. Pass `timeout` to the process group.')
        if self.is_late:
            return _Work([], _lost("This rank has been restarted, and so is in no process group."))
        try:
            body(self, outputs, *arguments)
        except errors.ParticipantLost:
            return _Work([], _lost("A rank of the process group has been lost."))
        except Exception as error:
            return _Work([], error)
        return _Work(outputs if isinstance(outputs, list) else [outputs])

    return method


def _reduction(options: Any) -> Reduction:
    if (known := _REDUCTIONS.get(options.reduceOp.op)) is None:
        raise ValueError(f'The backend "lockstep" has no {options.reduceOp.op}. Use SUM, AVG, PRODUCT, MIN or MAX.')
    return known


def _fill(outputs: list[Tensor], parts: list[Tensor]) -> None:
    if (sizes := [each.numel() for each in outputs]) != (given := [each.numel() for each in parts]):
        raise errors.Mismatch("mismatch", f"The outputs have {sizes} elements, and the ranks have sent {given}. Give them these sizes.")
    for output, part in zip(outputs, parts, strict=True):
        if output.dtype != part.dtype:
            raise TypeError(f"An output has the type {output.dtype}, and the ranks have sent {part.dtype}. Give the output that type.")
        output.detach().copy_(part.reshape(output.shape))


def _only(tensors: list[Tensor]) -> Tensor:
    if len(tensors) != 1:
        raise ValueError(f'The backend "lockstep" takes one tensor from each rank, and has got {len(tensors)}. Make one call for each.')
    return tensors[0]


def _in_pieces(tensor: Tensor, operation: Callable[[Tensor], object]) -> None:
    """Runs an operation that works in place."""
    if tensor.nbytes <= _PIECE_BYTES:
        operation(tensor)
        return
    dense = tensor.detach().contiguous()
    for piece in torch.split(dense.view(-1), _PIECE_BYTES // dense.itemsize):
        operation(piece)
    tensor.detach().copy_(dense)


class _Backend(Backend):
    """A process group of a fixed size. After the loss of a rank its operations fail, because callers divide by that size."""

    def __init__(self, job: _Job, name: str, rank: int, size: int, timeout: float, is_default: bool) -> None:
        super().__init__(rank, size)
        self._job, self._is_default, self._team = job, is_default, None
        self.timeout = timeout
        # For the group of one rank that an `ElasticDDP` has, the team in which DDP counts the uses of parameters.
        self.elastic_team: Team | None = None
        # A restarted rank still has a place in a group that the other ranks are waiting to form.
        self.is_late = (
            size > 1 and not job.member.is_founder and any([job.member.census(name)[0], *job.member.census(job.elastic_team_name)])
        )
        if size > 1 and not self.is_late:
            self._team = job.member.team(name, size, name=f"rank-{rank:03}", on_loss="fail", minimum_size=size, timeout=timeout)

    def getBackendName(self) -> str:
        return "lockstep"

    def shutdown(self) -> None:
        if self._team:
            self._team.leave()
        if self._is_default:
            _Job.present = None
            self._job.member.close()

    abort = shutdown

    def _reduced(self, tensor: Tensor, options: Any) -> Tensor:
        reduction = _reduction(options)
        if team := self._team or self.elastic_team:
            _in_pieces(tensor, lambda piece: team.all_reduce(piece, reduction))
        return tensor

    def _gathered(self, tensor: Tensor) -> list[Tensor]:
        return self._team.all_gather(tensor).value if self._team else [tensor]

    def _exchanged(self, tensor: Tensor, rows: list[int]) -> list[Tensor]:
        return self._team.all_to_all(tensor, rows).value if self._team else [tensor]

    def _sent(self, tensors: list[Tensor]) -> list[Tensor]:
        return self._exchanged(torch.cat([each.reshape(-1) for each in tensors]), [each.numel() for each in tensors])

    @_operation
    def allreduce(self, tensors: list[Tensor], options: Any) -> None:
        self._reduced(_only(tensors), options)

    @_operation
    def allreduce_coalesced(self, tensors: list[Tensor], options: Any) -> None:
        for tensor in tensors:
            self._reduced(tensor, options)

    @_operation
    def reduce(self, tensors: list[Tensor], options: Any) -> None:
        tensor = _only(tensors)
        self._reduced(tensor if self.rank() == options.rootRank else tensor.clone(), options)

    @_operation
    def broadcast(self, tensors: list[Tensor], options: Any) -> None:
        if team := self._team:
            _in_pieces(_only(tensors), lambda piece: team.broadcast(piece, options.rootRank))

    @_operation
    def allgather(self, outputs: list[list[Tensor]], inputs: list[Tensor], options: Any) -> None:
        _fill(outputs[0], self._gathered(_only(inputs)))

    @_operation
    def all_gather_single_coalesced(self, outputs: list[Tensor], inputs: list[Tensor], options: Any) -> None:
        _fill(outputs, [torch.cat([each.reshape(-1) for each in self._gathered(tensor)]) for tensor in inputs])

    def all_gather_single(self, output: Tensor, tensor: Tensor, options: Any) -> _Work:
        return self.all_gather_single_coalesced([output], [tensor], options)

    @_operation
    def gather(self, outputs: list[list[Tensor]], inputs: list[Tensor], options: Any) -> None:
        parts = self._sent([_only(inputs) if rank == options.rootRank else inputs[0].new_empty(0) for rank in range(self.size())])
        if self.rank() == options.rootRank:
            _fill(outputs[0], parts)

    @_operation
    def scatter(self, outputs: list[Tensor], inputs: list[list[Tensor]], options: Any) -> None:
        given = inputs[0] if self.rank() == options.rootRank else [outputs[0].new_empty(0)] * self.size()
        _fill(outputs, [self._sent(given)[options.rootRank]])

    @_operation
    def reduce_scatter_single_coalesced(self, outputs: list[Tensor], inputs: list[Tensor], options: Any) -> None:
        reduction = _reduction(options)
        _fill(outputs, [self._team.reduce_scatter(each, reduction).value[1] if self._team else each for each in inputs])

    def reduce_scatter_single(self, output: Tensor, tensor: Tensor, options: Any) -> _Work:
        return self.reduce_scatter_single_coalesced([output], [tensor], options)

    @_operation
    def reduce_scatter(self, outputs: list[Tensor], inputs: list[list[Tensor]], options: Any) -> None:
        # The parts may differ in size, unlike the chunks of a team.
        whole = self._reduced(torch.cat([each.reshape(-1) for each in inputs[0]]), options)
        _fill(outputs, [whole.split_with_sizes([each.numel() for each in inputs[0]])[self.rank()]])

    @_operation
    def alltoall(self, outputs: list[Tensor], inputs: list[Tensor], options: Any) -> None:
        _fill(outputs, self._sent(inputs))

    @_operation
    def all_to_all_single(self, output: Tensor, tensor: Tensor, output_rows: list[int], rows: list[int], options: Any) -> None:
        parts = self._exchanged(tensor, rows or [len(tensor) // self.size()] * self.size())
        _fill(list(output.split_with_sizes(output_rows) if output_rows else output.tensor_split(self.size())), parts)

    @_operation
    def _barrier(self, outputs: list[Tensor], options: Any) -> None:
        if self._team:
            self._team.barrier()

    def barrier(self, options: Any) -> _Work:
        # The other ranks have passed the barriers at the start of the program long before a restarted rank.
        return _Work([]) if self.is_late else self._barrier([], options)


class Stateful(Protocol):
    """An object whose state a restarted rank needs, such as a scheduler of the learning rate."""

    def state_dict(self) -> Any: ...

    def load_state_dict(self, state: Any, /) -> Any: ...


def _refuse_unsupported(module: torch.nn.Module, options: dict[str, Any]) -> None:
    """Raises for the features of DDP that would bypass the averaging over the live ranks, or that no test compares with DDP."""
    known = inspect.signature(DistributedDataParallel.__init__).parameters
    for name, value in options.items():
        is_default = name in known and value is known[name].default
        if name not in _OPTIONS and not is_default:
            raise ValueError(f"`ElasticDDP` has no option `{name}`. Leave it out. The options of DDP that work are {', '.join(_OPTIONS)}.")
    if ignored := getattr(module, "_ddp_params_and_buffers_to_ignore", None):
        raise ValueError(f"The module tells DDP to ignore {sorted(ignored)}, which `ElasticDDP` cannot do. Move them out of the module.")
    for name, parameter in module.named_parameters():
        if hasattr(parameter, "_in_backward_optimizers"):
            raise ValueError(f'"{name}" has an optimizer in the backward pass, which `ElasticDDP` cannot run. Call `optimizer.step()`.')
    for name, layer in module.named_modules():
        if isinstance(layer, torch.nn.Embedding | torch.nn.EmbeddingBag) and layer.sparse and layer.weight.requires_grad:
            raise ValueError(f'The embedding "{name}" has sparse gradients, which `ElasticDDP` cannot average. Pass `sparse=False`.')
    if str(torch._dynamo.config.optimize_ddp).startswith("python_reducer"):
        raise ValueError('`ElasticDDP` cannot average with the "python_reducer". Leave `torch._dynamo.config.optimize_ddp` at its default.')


class ElasticDDP(DistributedDataParallel):
    """A `DistributedDataParallel` that goes on when a rank dies, and takes the rank back when it is restarted.

    The gradients are the average over the ranks that have contributed to the step, and are bit-equal on all ranks. At the first forward
    pass of each step, the ranks admit the restarted ranks. The constructor of a restarted rank returns then, with the present state.
    So derive the loop and the batches from `step`:

        model = ElasticDDP(network, optimizer)
        while model.step < 1000:
            optimizer.zero_grad()
            loss(model(batch(model.step, rank))).backward()
            optimizer.step()

    Attributes:
        step: The number of times that the optimizer has stepped. Set it after loading a checkpoint.
        contributors: The ranks whose gradients the last backward pass has averaged.
        team: The team of the live ranks, for further collectives such as an average of the loss.
        process_group: The default group, as in DDP. Its size is fixed, so its collectives raise after the death of a rank.
    """

    def __init__(
        self, module: torch.nn.Module, optimizer: torch.optim.Optimizer, *further: Stateful, minimum_size: int = 1, **options: Any
    ) -> None:
        """Joins the other ranks, and takes the state of the first of them.

        Args:
            module: The model, with dense parameters on the CPU.
            optimizer: The optimizer of the model's parameters. Each of its steps ends a step of the training.
            *further: Other objects whose state is the same on all ranks, from the start. A restarted rank gets that state as a pickle.
            minimum_size: The least number of ranks with which the training goes on. With fewer, `backward` raises.
            **options: `broadcast_buffers`, `bucket_cap_mb`, `find_unused_parameters`, `forward_sync_buffers` and
                `gradient_as_bucket_view`, as in `DistributedDataParallel`.

        Raises:
            Mismatch: The parameters of this rank differ from those of the others in their names, shapes or types, or a further object
                has different states on the ranks.
            ValueError: An option or the module asks for a feature of DDP that `ElasticDDP` does not have.
        """
        if not (job := _Job.present):
            raise ValueError('Call `torch.distributed.init_process_group("lockstep")` before `ElasticDDP`.')
        if job.has_model:
            raise ValueError("A process group can have one `ElasticDDP`. Put all networks into one module, and pass all optimizers.")
        _refuse_unsupported(module, options)
        # DDP itself sees only this rank, because its own collectives could not take a newcomer.
        alone = dist.new_group([job.rank], backend="lockstep", use_local_synchronization=True)
        backend = job.last_backend
        super().__init__(module, **{**options, "process_group": alone})
        # Only the reducer keeps that group. A program that divided by its size would get sums in place of means.
        self.process_group = dist.distributed_c10d._get_default_group()
        self.step, self._is_at_boundary = 0, True
        self.contributors: tuple[int, ...] = ()
        self._optimizer = optimizer
        self._further = further
        self._optimizers = [optimizer, *(each for each in further if isinstance(each, torch.optim.Optimizer))]
        self._places = {id(parameter): place for place, parameter in enumerate(module.parameters())}
        self._buckets: list[tuple[GradBucket, Future[Any]]] = []
        # As in DDP, only the older of the two options also keeps a rank's buffers at the start.
        self._keeps_own_buffers = not self.forward_sync_buffers and options.get("forward_sync_buffers") is None
        # The state that a newcomer has received, and its checksum, until the first forward pass.
        self._received: tuple[memoryview, int] | None = None
        self._steps_begun = 0
        job.has_model = True
        with _warning_of_wait(job.rank, job.run):
            self.team = job.member.team(job.elastic_team_name, job.size, minimum_size=minimum_size, timeout=job.timeout)
        self._is_founder = not self.team.is_newcomer
        try:
            self._begin()
        except BaseException:
            self.team.leave()
            raise
        assert backend
        backend.elastic_team = self.team
        self.register_comm_hook(self, _hold_bucket)
        optimizer.register_step_post_hook(lambda *_: self._end_step())

    def forward(self, *inputs: Any, **keywords: Any) -> Any:
        """Admits the restarted ranks if a step begins, and runs the model."""
        if self._is_at_boundary and torch.is_grad_enabled():
            self._is_at_boundary = False
            self._begin_step()
        return super().forward(*inputs, **keywords)  # type: ignore[no-untyped-call]

    def join(self, *arguments: Any, **keywords: Any) -> NoReturn:
        """Raises, because uneven inputs need no context here."""
        raise TypeError("`ElasticDDP` has no `join`. A rank without further inputs calls `model.team.leave()`, and the others go on.")

    join_hook = join

    def will_sync_module_buffers(self) -> bool:
        """Returns False, because the live ranks share their buffers at the end of a step, and not in the forward pass."""
        return False

    def _refuse_change(self, *arguments: Any, **keywords: Any) -> NoReturn:
        raise TypeError("`ElasticDDP` cannot get a static graph, a hook for buffers or another process group. Leave this call out.")

    _set_static_graph = _register_buffer_comm_hook = _update_process_group = _refuse_change

    def __getstate__(self) -> NoReturn:
        raise TypeError("An `ElasticDDP` cannot be copied or saved. Use its `module` or its `state_dict()`.")

    def _begin(self) -> None:
        if (state := self.team.synchronize(self._save) if self.team.is_newcomer else None) is not None:
            self._load(state)
            self._received = state, self._checksum()
            return
        saved = self._from_first(lambda: torch.frombuffer(bytearray(self._save()), dtype=torch.uint8))
        if self.team.rank:
            self._load(memoryview(saved.numpy()))
        if self._further:
            self._compare(includes_further=True)

    def _begin_step(self) -> None:
        received, self._received = self._received, None
        has_admitted = False

        def save_for_newcomers() -> bytes:
            nonlocal has_admitted
            has_admitted = True
            return self._save()

        if not received:
            self.team.synchronize(save_for_newcomers)
        elif received[1] != self._checksum():
            # The program has loaded a checkpoint, which is older than the state of the other ranks.
            self._load(received[0])
        self._steps_begun += 1
        # The further objects may be large, so they are compared at the steps 1, 2, 4, 8 and so on, and when a newcomer has got them.
        is_due = self._steps_begun.bit_count() == 1 or has_admitted
        # A restarted rank has run the top of the loop once more than the founders, so its objects may be ahead.
        self._compare(includes_further=is_due and self._is_founder)

    def _checksum(self) -> int:
        """Returns a checksum of the step, of all weights and of the optimizers."""
        return _checksums.of_state([self.step, list(self.module.parameters()), [each.state_dict() for each in self._optimizers]])

    def _compare(self, *, includes_further: bool) -> None:
        """Leaves the team and raises if this rank differs from the first rank, or if a further object differs between any ranks."""
        rates = [group.get("lr") for each in self._optimizers for group in each.param_groups]
        own = {
            "step": self.step,
            "learning rates": _checksums.of_state([rate if rate is None else float(rate) for rate in rates]),
            "weights": _checksums.of_window(self.module.parameters(), self.step),
        }
        further = [_checksums.of_state(each.state_dict()) if includes_further else _NOT_COMPARED for each in self._further]
        ranks = [each.tolist() for each in self.team.all_gather(torch.tensor([*own.values(), *further])).value]
        first = ranks[0][: len(own)]
        for (subject, value), expected in zip(own.items(), first, strict=True):
            if value != expected:
                self._leave_with_mismatch(
                    f"This rank at step {self.step} differs in its {subject} from the first rank at step {first[0]}. "
                    "Change the model on all ranks alike, and pass every scheduler and optimizer to `ElasticDDP`."
                )
        remaining = [rank[len(own) :] for rank in ranks if rank[: len(own)] == first]
        for place, each in enumerate(self._further):
            if len({rank[place] for rank in remaining} - {_NOT_COMPARED}) > 1:
                self._leave_with_mismatch(
                    f"The {type(each).__name__} that was passed to `ElasticDDP` has different states on the ranks at step {self.step}. "
                    "Pass only objects that are the same on all ranks, and derive a rank's own data from `model.step` and the rank."
                )

    def _leave_with_mismatch(self, message: str) -> NoReturn:
        self.team.leave()
        raise errors.Mismatch("mismatch", message)

    def _from_first(self, own: Callable[[], Tensor]) -> Tensor:
        """Returns the bytes of the first live rank."""
        while True:
            first, pieces = self.team.participants[0], list[Tensor]()
            data = own() if self.team.rank == 0 else torch.empty(0, dtype=torch.uint8)
            while (gathered := self.team.all_gather(data[len(pieces) * _PIECE_BYTES :][:_PIECE_BYTES])).contributors[0] == first:
                pieces.append(gathered.value[0])
                if len(pieces[-1]) < _PIECE_BYTES:
                    return torch.cat(pieces)

    def _layout(self) -> list[str]:
        named = [*self.module.named_parameters(), *self.module.named_buffers()]
        return [f"{name} {each.dtype} {list(each.shape)}{'' if each.requires_grad else ' without gradients'}" for name, each in named]

    def _save(self) -> bytes:
        state = {
            "layout": self._layout(),
            "step": self.step,
            "module": self.module.state_dict(),
            # The module's state lacks the buffers that are not persistent.
            "buffers": list(self.module.buffers()),
            "optimizer": self._optimizer.state_dict(),
            "further": [each.state_dict() for each in self._further],
        }
        torch.save(state, saved := io.BytesIO())
        return saved.getvalue()

    def _load(self, saved: memoryview) -> None:
        # The ranks have proved the cluster's key to each other, and a state may have any object, such as a number of NumPy.
        state = torch.load(io.BytesIO(saved), weights_only=False)
        for own, other in zip([*self._layout(), "nothing more"], [*state["layout"], "nothing more"], strict=False):
            if own != other:
                raise errors.Mismatch("mismatch", f"The model has {own} here, and {other} on the other ranks. Give all ranks one model.")
        if len(state["further"]) != len(self._further):
            raise errors.Mismatch("mismatch", "The ranks pass different numbers of objects to `ElasticDDP`. Run one program on all ranks.")
        self.step = state["step"]
        buffers = [each.clone() for each in self.module.buffers()] if self._keeps_own_buffers else state["buffers"]
        self.module.load_state_dict(state["module"])
        _fill_buffers(self.module, buffers)
        self._optimizer.load_state_dict(state["optimizer"])
        # The founders compare their further objects instead, so that the state of one rank never replaces that of another unnoticed.
        if not self._is_founder:
            for each, further in zip(self._further, state["further"], strict=True):
                each.load_state_dict(further)

    def _average(self) -> None:
        pairs = [pair for bucket, _ in self._buckets for pair in zip(bucket.parameters(), bucket.gradients(), strict=True)]
        # A newcomer's buckets differ from those of the other ranks, so the order is that of the model's parameters.
        gradients = [gradient for _, gradient in sorted(pairs, key=lambda pair: self._places[id(pair[0])])]
        groups = [[each for each in gradients if each.dtype == dtype] for dtype in dict.fromkeys(each.dtype for each in gradients)]
        # If a rank dies between two pieces, the survivors begin again, so that all gradients have the same contributors.
        contributors: set[tuple[str, ...]] = set()
        while len(contributors) != 1:
            contributors.clear()
            averages = [torch.cat([each.reshape(-1) for each in parts]) for parts in groups]
            for flat in averages:
                _in_pieces(flat, lambda piece: contributors.add(self.team.all_reduce(piece, "average")))
        self.contributors = tuple(int(name.removeprefix("rank-")) for name in contributors.pop())
        for parts, flat in zip(groups, averages, strict=True):
            _fill(parts, list(flat.split_with_sizes([each.numel() for each in parts])))

    def _end_step(self) -> None:
        self.step, self._is_at_boundary = self.step + 1, True
        # As in DDP, all ranks take the first rank's buffers, such as the statistics of a batch norm.
        if self.forward_sync_buffers and (buffers := list(self.module.buffers())):
            parts = [each.detach().contiguous().reshape(-1).view(torch.uint8) for each in buffers]
            shared = self._from_first(lambda: torch.cat(parts)).split_with_sizes([len(each) for each in parts])
            _fill_buffers(self.module, [part.clone().view(each.dtype) for each, part in zip(buffers, shared, strict=True)])


def _fill_buffers(module: torch.nn.Module, values: list[Tensor]) -> None:
    for buffer, value in zip(module.buffers(), values, strict=True):
        if buffer.layout != torch.strided:
            buffer.detach().copy_(value)
        # A constant buffer may be a view that cannot be written, such as an expanded tensor.
        elif buffer.is_contiguous() or not torch.equal(buffer, value.reshape(buffer.shape)):
            _fill([buffer], [value])


def _hold_bucket(model: ElasticDDP, bucket):  # type: ignore[no-untyped-def]
    """Holds DDP's buckets until the last one, and then averages all gradients at once. DDP checks the name `bucket` and the annotations."""
    held: Future[Any] = Future()
    model._buckets.append((bucket, held))
    result = held.then(lambda done: done.value())
    if bucket.is_last():
        buckets, error = model._buckets, None
        try:
            model._average()
        except Exception as raised:
            error = raised
        model._buckets = []
        for each, future in buckets:
            future.set_exception(error) if error else future.set_result(each.buffer())
    return result


register_rendezvous_handler("lockstep", _rendezvous)  # type: ignore[no-untyped-call]
dist.Backend.register_backend("lockstep", _make_backend, extended_api=True, devices=["cpu"])
