"""One rank's copy of the shared state of a training. `docs/internals/training.md` has the rules."""

from __future__ import annotations

import contextlib
import enum
import math
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NoReturn, Protocol, TypeVar

import torch

from .. import errors
from ..launching import progress
from . import _checksums, _ranks
from ._job import Job, ranks_of, stranded
from ._transfer import SourceLost, transfer

T = TypeVar("T")
# The longest time for which the other ranks wait while a newcomer skips the data before their step.
_SEEK_SECONDS = 1
# The relative difference up to which two gradients agree. Unlike processors round differently, by about a millionth in `float32`.
_GRADIENT_TOLERANCE = 1e-5
DECLARING_STATE = (
    "Declare all state that the training changes: keep it in a buffer or a submodule of the model, or give its object `state_dict` and "
    "`load_state_dict`, and pass that object to `ElasticDDP` or to `Trainer.share`."
)


class Stateful(Protocol):
    """An object whose state a restarted rank needs, such as a scheduler of the learning rate."""

    def state_dict(self) -> Any: ...

    def load_state_dict(self, state: Any, /) -> Any: ...


class _Role(enum.Enum):
    """The part of a rank in a transfer of the state."""

    FOUNDER = enum.auto()
    HOLDER = enum.auto()
    NEWCOMER = enum.auto()


class _Probation(enum.Enum):
    """The evidence that a rank has all state on which the training depends."""

    # The rank has trained from the first step.
    NONE = enum.auto()
    # The rank was admitted, and its gradients have not been compared yet.
    UNTESTED = enum.auto()
    # The rank was admitted, and its gradients have agreed so far.
    TESTED = enum.auto()


def _most_common(values: list[T]) -> T:
    """Returns the value of the most ranks. In a tie, the older rank decides."""
    return max(values, key=values.count)


class Replica:
    """Admits ranks, gives them the state, and compares the ranks.

    Attributes:
        is_comparison_due: True if the ranks have to run `comparing_gradients` whenever they train on the batches of this step.
    """

    def __init__(
        self,
        job: Job,
        module: torch.nn.Module,
        optimizers: Sequence[torch.optim.Optimizer],
        *,
        counters: Stateful,
        options: dict[str, Any],
        seek: Callable[[float], bool],
        shared: Sequence[Stateful] = (),
        minimum_size: int = 1,
        keeps_own_buffers: bool = False,
    ) -> None:
        """Describes this rank, and calls no other rank.

        Args:
            counters: The position in the training, which a rank takes from the others and which is not compared.
            options: The values that must be equal on all ranks, by their names in an error.
            seek: Moves the data to the position of the counters. Returns False if some seconds were not enough.
            shared: Further objects, which a newcomer takes from the others and which are compared.
        """
        if any(hasattr(each, "device_mesh") for each in module.parameters()) or any(hasattr(each, "process_group") for each in optimizers):
            raise ValueError("The model or its optimizer is sharded, so a dead rank's part would be lost. Use the plain backend instead.")
        self._job = job
        self._module = module
        self._optimizers = optimizers
        self._counters = counters
        self._seek = seek
        self._live: set[int] = set()
        self._shared = shared
        self._minimum_size = minimum_size
        self._keeps_own_buffers = keeps_own_buffers
        self._steps_begun = 0
        self._has_joined_in_step = False
        self._probation = _Probation.NONE
        # The steps that have begun since the last admission, including its own step; None before any admission.
        self._steps_since_admission: int | None = None
        self.is_comparison_due = False
        self._has_compared = False
        job.training_count += 1
        self._description: dict[str, Any] = {"number of trainings": job.training_count}
        for name, each in [*module.named_parameters(), *module.named_buffers()]:
            self._description[f'tensor "{name}"'] = f"{each.dtype} {list(each.shape)}{'' if each.requires_grad else ' without gradients'}"
        self._description["order of parameters"] = _checksums.of_state([name for name, _ in module.named_parameters()])
        self._description["shared objects"] = [type(each).__name__ for each in [*optimizers, *shared]]
        self._description["optimizer's options"] = [
            {key: value for key, value in each.defaults.items() if value is not False and isinstance(value, int | float | str | tuple)}
            for each in optimizers
        ]
        self._description |= options

    def join(self) -> None:
        """Joins the other ranks, and takes their state. A restarted rank waits until they begin a step."""
        self._take_state()
        while self._has_joined_in_step and not self._seek(_SEEK_SECONDS):
            assert self._job.live_team
            self._job.live_team.leave()
            self._job.live_team = None
            self._job.is_late = True
            self._seek(math.inf)
            self._take_state()
        progress.report(f"{progress.GOAL}{self._job.training_count}")

    def finish(self, *, is_complete: bool) -> None:
        """Tells the launcher that this rank has left its loop, after the last step or earlier."""
        self._report_missing()
        progress.report(progress.FINISHED if is_complete else progress.LEFT)

    def _report_missing(self) -> None:
        if self._job.live_team:
            for rank in self._live - set(ranks_of(self._job.live_team.participants)):
                progress.report(f"{progress.LEFT_OUT}{rank}")

    def _take_state(self) -> None:
        team = self._job.live_team or self._job.join_live_ranks(self._minimum_size)
        with self._leaving_on_error():
            self._has_joined_in_step = team.is_newcomer
            if team.is_newcomer:
                team.synchronize(bytes)
                self._share_state(_Role.NEWCOMER)
            else:
                self._share_state(_Role.FOUNDER)
                self._compare_shared("at the start")

    def begin_step(self, step: int, batches: int | None = None) -> None:
        """Admits the ranks that wait, and compares all ranks. `batches` is a checksum of the step's batches."""
        with self._leaving_on_error():
            self._report_missing()
            assert self._job.live_team
            self._live = set(ranks_of(self._job.live_team.participants))
            is_newcomer = self._has_joined_in_step
            has_newcomers = is_newcomer or self._admit()
            self._live.update(ranks_of(self._job.live_team.participants))
            self._has_joined_in_step = False
            rates = [group.get("lr") for each in self._optimizers for group in each.param_groups]
            own = {
                "step": step,
                "batches": batches,
                "learning rates": [rate if rate is None else repr(float(rate)) for rate in rates],
                "weights": _checksums.of_window(self._module.parameters(), self._steps_begun),
            }
            self._require(own, _most_common(list(_ranks.gather(self._job, own).values())), f"At step {step}, rank")
            self._steps_begun += 1
            # The shared objects may be large, so they are compared at the steps 1, 2, 4, 8 and so on.
            if has_newcomers or self._steps_begun.bit_count() == 1:
                self._compare_shared(f"at step {step}")
            if is_newcomer:
                self._probation = _Probation.UNTESTED
            if has_newcomers:
                self._compare_other_networks(is_newcomer)
                self._steps_since_admission = 0
            if self._steps_since_admission is not None:
                self._steps_since_admission += 1
                # A step may read state that the first step has not read. A step without batches leaves its comparison to the next step.
                is_postponed = self.is_comparison_due and not self._has_compared
                self.is_comparison_due = is_postponed or self._steps_since_admission.bit_count() == 1
                self._has_compared = False

    @contextlib.contextmanager
    def comparing_gradients(self) -> Iterator[None]:
        """Compares the gradients that all ranks compute from the same batch in a `with` statement, and undoes that work.

        Raises:
            Mismatch: This rank was admitted, and has other gradients than the oldest rank.
        """
        self._has_compared = True
        buffers = {name: each.clone() for name, each in self._module.named_buffers()}
        yield
        sketch = _checksums.sketch([each.grad for each in self._module.parameters()])
        self._module.zero_grad()
        for name, buffer in self._module.named_buffers():
            # A cache that has grown stays, because a plain attribute may have its length.
            if name in buffers and buffer.layout == torch.strided and buffer.shape == buffers[name].shape:
                _assign(buffer, buffers[name])
        with self._leaving_on_error():
            oldest_probation, expected = next(iter(_ranks.gather(self._job, (self._probation, sketch)).values()))
            if oldest_probation == _Probation.UNTESTED:
                raise stranded()
            if self._probation == _Probation.NONE:
                return
            if math.dist(sketch, expected) > _GRADIENT_TOLERANCE * math.hypot(*expected):
                _refuse(
                    f"Rank {self._job.rank} was restarted, and computes other gradients from the same batch than the other ranks. "
                    f"{DECLARING_STATE}"
                )
            self._probation = _Probation.TESTED

    @contextlib.contextmanager
    def _leaving_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            if self._job.live_team:
                self._job.live_team.leave()
            raise

    def _admit(self) -> bool:
        has_newcomers = False

        def note_newcomers() -> bytes:
            nonlocal has_newcomers
            has_newcomers = True
            return b""

        assert self._job.live_team
        self._job.live_team.synchronize(note_newcomers)
        if has_newcomers:
            self._share_state(_Role.HOLDER)
        return has_newcomers

    def _share_state(self, role: _Role) -> None:
        job = self._job
        assert job.live_team
        while True:
            reports = _ranks.gather(job, (role, self._description, job.is_late, job.generation))
            candidates = {rank: description for rank, (its_role, description, *_) in reports.items() if its_role != _Role.NEWCOMER}
            if not candidates:
                raise stranded()
            expected = _most_common(list(candidates.values()))
            self._require(self._description, expected, "Rank")
            source = next(rank for rank, description in candidates.items() if description == expected)
            accepted = {rank: its_role for rank, (its_role, description, *_) in reports.items() if description == expected}
            targets = [rank for rank, its_role in accepted.items() if its_role != _Role.HOLDER and rank != source]
            # Another rank takes the place of a source that dies.
            with contextlib.suppress(SourceLost):
                state = self._transfer(role, source, targets) if targets else None
                break
        if state:
            self._load(state)
        if any(is_late for _, _, is_late, _ in reports.values()):
            job.enter(1 + max(generation for *_, generation in reports.values()))
            job.is_late = False
            job.live_team.barrier()

    def _transfer(self, role: _Role, source: int, targets: list[int]) -> Any:
        """Returns the source's state on the targets, without the frozen parameters that all targets have already."""
        assert self._job.live_team
        parameters = list(self._module.parameters()) if self._job.rank in (source, *targets) else []
        own = {(place, _checksums.of_state(each)) for place, each in enumerate(parameters) if not each.requires_grad}
        frozen = _ranks.gather(self._job, own)
        agreed = own.intersection(*(frozen[rank] for rank in targets if rank in frozen))
        return transfer(self._job.live_team, source, targets, lambda: self._state(role, {id(parameters[place]) for place, _ in agreed}))

    def _state(self, role: _Role, left_out: set[int]) -> dict[str, Any]:
        """Returns this rank's state, without the parameters whose `id` is in `left_out`."""
        # A tied weight is one object here, and so travels once.
        tensors = {id(each): each.data for each in [*self._module.parameters(), *self._module.buffers()] if id(each) not in left_out}
        module = self._module.state_dict(keep_vars=True)
        for name, each in list(module.items()):
            if id(each) in left_out:
                del module[name]
            else:
                module[name] = tensors.get(id(each), each)
        places = {id(each): place for place, each in enumerate(self._module.parameters())}
        return {
            "trainable": [each.requires_grad for each in self._module.parameters()],
            "modes": [each.training for each in self._module.modules()],
            "groups": [[[places.get(id(each)) for each in group["params"]] for group in it.param_groups] for it in self._optimizers],
            "module": module,
            # The module's state may lack frozen parameters, and lacks the buffers that are not persistent.
            "parameters": [tensors.get(id(each)) for each in self._module.parameters()],
            "buffers": [tensors[id(each)] for each in self._module.buffers()],
            "optimizers": [each.state_dict() for each in self._optimizers],
            # The founders compare these objects instead, so that the state of one rank never replaces that of another unnoticed.
            "shared": [each.state_dict() for each in self._shared if role == _Role.HOLDER],
            "counters": self._counters.state_dict(),
            "steps begun": self._steps_begun,
        }

    def _load_structure(self, state: dict[str, Any]) -> None:
        """Follows a training that has frozen or unfrozen parts of the model."""
        parameters = list(self._module.parameters())
        for parameter, is_trainable in zip(parameters, state["trainable"], strict=True):
            parameter.requires_grad_(is_trainable)
        for module, is_training in zip(self._module.modules(), state["modes"], strict=True):
            module.training = is_training
        for optimizer, groups in zip(self._optimizers, state["groups"], strict=True):
            for places in groups[len(optimizer.param_groups) :]:
                optimizer.add_param_group({"params": [parameters[place] for place in places]})

    def _load(self, state: dict[str, Any]) -> None:
        self._load_structure(state)
        buffers = [each.clone() for each in self._module.buffers()] if self._keeps_own_buffers else state["buffers"]
        self._module.load_state_dict(state["module"], strict=False)
        for own, value in zip([*self._module.parameters(), *self._module.buffers()], state["parameters"] + buffers, strict=True):
            if value is not None and own.layout == torch.strided:
                _assign(own, value)
        objects: list[Stateful] = [*self._optimizers, *self._shared]
        for each, saved in zip(objects, state["optimizers"] + state["shared"], strict=False):
            each.load_state_dict(saved)
        self._counters.load_state_dict(state["counters"])
        self._steps_begun = state["steps begun"]

    def _require(self, own: dict[str, Any], expected: dict[str, Any], subject: str) -> None:
        for name in expected | own:
            if own.get(name, "none") != expected.get(name, "none"):
                _refuse(
                    f"{subject} {self._job.rank} differs in its {name}: {own.get(name, 'none')} here, and {expected.get(name, 'none')} on "
                    "the other ranks. Give all ranks the same model, data and options, and share every scheduler and optimizer."
                )

    def _compare_other_networks(self, is_newcomer: bool) -> None:
        """Refuses a newcomer that has weights of its own in place of weights that all other ranks have, such as a moving average."""
        own = _checksums.of_all_parameters()
        others = [checksums for is_new, checksums in _ranks.gather(self._job, (is_newcomer, own)).values() if not is_new]
        if is_newcomer and others and own.difference(*others) and set.intersection(*others) - own:
            _refuse(f"Rank {self._job.rank} was restarted, and has other weights outside of the model than the others. {DECLARING_STATE}")

    def _compare_shared(self, moment: str) -> None:
        """Raises unless a majority has this rank's objects. An object that differs on all ranks belongs to one rank, and all raise."""
        if not self._shared:
            return
        own = [_checksums.of_state(each.state_dict()) for each in self._shared]
        checksums = _ranks.gather(self._job, own).values()
        for place, each in enumerate(self._shared):
            if 2 * sum(other[place] == own[place] for other in checksums) <= len(checksums):
                _refuse(
                    f"The shared {type(each).__name__} has different states on the ranks {moment}. "
                    "Share only objects that are the same on all ranks, and give a data loader to an `ElasticSampler`."
                )


def _assign(tensor: torch.Tensor, value: torch.Tensor) -> None:
    # A constant tensor may be a view that cannot be written, such as an expanded tensor.
    if not torch.equal(tensor, value):
        tensor.data.copy_(value)


def _refuse(message: str) -> NoReturn:
    progress.report(progress.REFUSED)
    raise errors.Mismatch("mismatch", message)
