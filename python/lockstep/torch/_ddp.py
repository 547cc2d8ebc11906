"""Data-parallel training in a loop of the user's own."""

from __future__ import annotations

import copy
import dataclasses
import inspect
import warnings
from collections.abc import Callable, Iterator
from typing import Any, NoReturn, TypeVar

import torch
import torch.distributed as dist
from torch._C._distributed_c10d import GradBucket
from torch.futures import Future
from torch.nn.parallel import DistributedDataParallel

from ..launching import progress
from ..teams import Team
from . import _ranks
from ._backend import Backend
from ._gradients import Gradients
from ._job import Job
from ._replica import DECLARING_STATE, Replica, Stateful
from ._sampler import Batch, ElasticSampler, checksum_of

T = TypeVar("T")
# The options of DDP that `ElasticDDP` has. A test compares each of them with DDP over gloo.
OPTIONS = ("broadcast_buffers", "bucket_cap_mb", "find_unused_parameters", "forward_sync_buffers", "gradient_as_bucket_view")


@dataclasses.dataclass
class _Counters:
    """The step, and the gradients that a loop may be accumulating over several steps."""

    module: torch.nn.Module
    next_step: int = 0

    def state_dict(self) -> tuple[int, list[Any]]:
        return self.next_step, [each.grad for each in self.module.parameters()]

    def load_state_dict(self, state: tuple[int, list[Any]]) -> None:
        self.next_step, gradients = state
        for parameter, gradient in zip(self.module.parameters(), gradients, strict=True):
            parameter.grad = gradient


class ElasticDDP(DistributedDataParallel):
    """A `DistributedDataParallel` that goes on when a rank dies, and takes the rank back when it is restarted.

        model = ElasticDDP(network, optimizer, sampler=ElasticSampler(loader))
        for step in model.steps(1000):
            optimizer.zero_grad()
            for inputs, targets in model.batches():
                loss_of(model(inputs), targets).backward()
            optimizer.step()

    Outside `batches`, a backward pass averages over the live ranks. In both cases the gradients are bit-equal on all ranks.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        optimizer: torch.optim.Optimizer,
        *shared: Stateful,
        sampler: ElasticSampler | None = None,
        minimum_size: int = 1,
        **options: Any,
    ) -> None:
        """Joins the other ranks, and takes the state of the first of them. A restarted rank does so at its first step.

        Args:
            module: The model, with dense parameters on the CPU.
            optimizer: The optimizer of the model's parameters.
            *shared: Other objects whose state is the same on all ranks, from the start. A restarted rank gets that state as a pickle.
            sampler: The source of `batches`.
            minimum_size: The least number of ranks with which the training goes on. With fewer, all ranks raise.
            **options: `broadcast_buffers`, `bucket_cap_mb`, `find_unused_parameters`, `forward_sync_buffers` and
                `gradient_as_bucket_view`, as in `DistributedDataParallel`.

        Raises:
            Mismatch: This rank has another model, other data or other options than the other ranks, or a shared object differs.
            ValueError: An option or the module asks for a feature of DDP that `ElasticDDP` does not have.
        """
        if not (job := Job.present) or not dist.is_initialized():
            raise ValueError('Call `torch.distributed.init_process_group("lockstep")` before `ElasticDDP`.')
        if job.training_count:
            raise ValueError("A process group can have one `ElasticDDP`. Put all networks into one module, and pass all optimizers.")
        if sampler is not None and not len(sampler):
            raise ValueError("The loader of the sampler has no batches. Give it some data.")
        _refuse_unsupported(module, options)
        # DDP itself sees only this rank, because its own collectives could not take a newcomer.
        alone: Any = dist.new_group([job.rank], backend="lockstep", use_local_synchronization=True)
        backend = Backend.by_name[alone.group_name]
        super().__init__(module, **{**options, "process_group": alone})
        backend.reduces_over_live_ranks = True
        # Only the reducer keeps that group. A program that divided by its size would get sums in place of means.
        self.process_group = dist.distributed_c10d._get_default_group()
        self._job = job
        self._sampler = sampler
        self._batches: list[Batch] = []
        self._counters = _Counters(module)
        self._places = {id(parameter): place for place, parameter in enumerate(module.parameters())}
        self._buckets: list[tuple[GradBucket, Future[Any]]] = []
        self._gradients = Gradients(job, module, shares_buffers=self.forward_sync_buffers)
        compared = {f"option {name}": getattr(self, name) for name in ("find_unused_parameters", "forward_sync_buffers")}
        self._replica = Replica(
            job,
            module,
            [optimizer, *(each for each in shared if isinstance(each, torch.optim.Optimizer))],
            counters=self._counters,
            options=compared | (sampler._description() if sampler else {}),
            seek=lambda seconds: not sampler or sampler._seek(*divmod(self._counters.next_step, len(sampler)), seconds),
            shared=[each for each in shared if not isinstance(each, torch.optim.Optimizer)],
            minimum_size=minimum_size,
            # As in DDP, only the older of the two options also keeps a rank's buffers at the start.
            keeps_own_buffers=not self.forward_sync_buffers and options.get("forward_sync_buffers") is None,
        )
        self.register_comm_hook(self, _hold_bucket)
        if not job.has_live_ranks:
            self._replica.join()

    @property
    def contributors(self) -> tuple[int, ...]:
        """The ranks whose gradients were last combined, in ascending order."""
        return self._gradients.contributors

    @property
    def team(self) -> Team:
        """The team of the live ranks, for further collectives within a step. The participant with `team.rank == 0` is the oldest."""
        return self._gradients.team

    def steps(self, stop: int, *, start: int = 0) -> Iterator[int]:
        """Calls `begin_step` for each step below `stop`, and yields its number. A later loop goes on where this loop has ended.

        Args:
            stop: The number of steps of the whole training.
            start: The number of the first step, after the program has loaded a checkpoint.
        """
        self._catch_up(start)
        progress.report(f"{progress.GOAL}{stop}")
        try:
            while self._counters.next_step < stop:
                yield self.begin_step()
        except GeneratorExit:
            self._replica.finish(is_complete=False)
            raise
        self._replica.finish(is_complete=True)

    def on_one_rank(self, function: Callable[..., T], *arguments: Any) -> T:
        """Calls a function on the oldest rank, and on the next rank if that rank dies meanwhile. All ranks must call this method."""
        return _ranks.from_first(self._job, lambda: function(*arguments))

    def begin_step(self, *, start: int = 0) -> int:
        """Admits the restarted ranks, compares all ranks, and returns the number of the step that begins.

        On a restarted rank, the first call waits for the next step of the other ranks, and takes their state.

        Raises:
            Mismatch: This rank differs from the other ranks, which go on.
        """
        self._catch_up(start)
        step = self._counters.next_step
        self._batches = self._sampler._round(*divmod(step, len(self._sampler))) if self._sampler else []
        self._replica.begin_step(step, checksum_of(self._batches))
        self._counters.next_step += 1
        return step

    def _catch_up(self, start: int) -> None:
        self._counters.next_step = max(self._counters.next_step, start)
        if self._job.live_team:
            return
        self._replica.join()
        if not self._sampler:
            warnings.warn(
                f"Rank {self._job.rank} has joined a running training. Without a `sampler`, Lockstep cannot check that this rank has all "
                f"state. {DECLARING_STATE}",
                stacklevel=3,
            )

    def batches(self) -> Iterator[Any]:
        """Yields the batches of this step that this rank has to train on: its own batch, and those of dead ranks.

        Run a forward and a backward pass for each batch, and no collective. After the loop, the gradients are the average over all
        batches of the step. In the steps 1, 2, 4, 8 and so on after an admission, the loop has one more batch, whose gradients the
        ranks only compare.

        Raises:
            Mismatch: This rank was restarted, and lacks some state on which the gradients depend. The other ranks go on.
        """
        if not self._batches:
            raise ValueError("`batches` needs a step and a sampler. Pass `sampler` to `ElasticDDP`, and loop over `model.steps(…)`.")
        count = len(self._batches)
        # The gradients of earlier steps are on all ranks, so they must stay out of the sum.
        earlier = {each: each.grad for each in self.module.parameters() if each.grad is not None}
        self.module.zero_grad()
        with self.no_sync():
            if self._replica.is_comparison_due:
                with self._replica.comparing_gradients(), self._batches[0].seeded():
                    yield copy.deepcopy(self._batches[0].load())
            for number in self._gradients.accumulate(count, 1 / count):
                with self._batches[number].seeded():
                    yield self._batches[number].load()
        for parameter, gradient in earlier.items():
            parameter.grad = gradient if parameter.grad is None else gradient.add_(parameter.grad)

    def join(self, *arguments: Any, **keywords: Any) -> NoReturn:
        """Raises, because uneven inputs need no context here."""
        raise TypeError("`ElasticDDP` has no `join`. A rank without further inputs calls `model.team.leave()`, and the others go on.")

    join_hook = join

    def will_sync_module_buffers(self) -> bool:
        """Returns False, because the live ranks share their buffers with their gradients, and not in the forward pass."""
        return False

    def _refuse_change(self, *arguments: Any, **keywords: Any) -> NoReturn:
        raise TypeError("`ElasticDDP` cannot get a static graph, a hook for buffers or another process group. Leave this call out.")

    _set_static_graph = _register_buffer_comm_hook = _update_process_group = _refuse_change

    def __getstate__(self) -> NoReturn:
        raise TypeError("An `ElasticDDP` cannot be copied or saved. Use its `module` or its `state_dict()`.")

    def _average(self) -> None:
        pairs = [pair for bucket, _ in self._buckets for pair in zip(bucket.parameters(), bucket.gradients(), strict=True)]
        # A newcomer's buckets differ from those of the other ranks, so the order is that of the model's parameters.
        self._gradients.average([gradient for _, gradient in sorted(pairs, key=lambda pair: self._places[id(pair[0])])])


def _refuse_unsupported(module: torch.nn.Module, options: dict[str, Any]) -> None:
    """Raises for the features of DDP that would bypass the averaging over the live ranks, or that no test compares with DDP."""
    known = inspect.signature(DistributedDataParallel.__init__).parameters
    for name, value in options.items():
        is_default = name in known and value is known[name].default
        if name not in OPTIONS and not is_default:
            raise ValueError(f"`ElasticDDP` has no option `{name}`. Leave it out. The options of DDP that work are {', '.join(OPTIONS)}.")
    if ignored := getattr(module, "_ddp_params_and_buffers_to_ignore", None):
        raise ValueError(f"The module tells DDP to ignore {sorted(ignored)}, which `ElasticDDP` cannot do. Move them out of the module.")
    for name, parameter in module.named_parameters():
        if hasattr(parameter, "_in_backward_optimizers"):
            raise ValueError(f'"{name}" has an optimizer in the backward pass, which `ElasticDDP` cannot run. Call `optimizer.step()`.')
    if str(torch._dynamo.config.optimize_ddp).startswith("python_reducer"):
        raise ValueError('`ElasticDDP` cannot average with the "python_reducer". Leave `torch._dynamo.config.optimize_ddp` at its default.')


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
