"""Hugging Face's Trainer for ranks that may die. Change the import, and start the program with `lockstep run`:

    from lockstep.transformers import Trainer, TrainingArguments

To accelerate, each rank is a single process. The ranks divide the batches of each step, and the oldest rank writes the logs and files.
"""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import functools
import itertools
import json
import os
import sys
import warnings
from collections.abc import Iterator
from typing import Any

import torch
import transformers
from torch.utils.data import SequentialSampler
from transformers.trainer_callback import ExportableState, ProgressCallback

from .torch import _ranks
from .torch._gradients import Gradients
from .torch._job import Job
from .torch._replica import Replica, Stateful
from .torch._sampler import Batch, ElasticSampler, checksum_of, seeded

__all__ = ["Seq2SeqTrainer", "Seq2SeqTrainingArguments", "Trainer", "TrainingArguments"]

# The variables from which accelerate concludes that it has to form a process group.
_LAUNCHER_VARIABLES = ("LOCAL_RANK", "WORLD_SIZE", "PMI_SIZE", "OMPI_COMM_WORLD_SIZE", "MV2_COMM_WORLD_SIZE")
# The options that cannot work, or would have no effect.
_REFUSED_OPTIONS = (
    *("fsdp", "deepspeed", "parallelism_config", "auto_find_batch_size", "ignore_data_skip", "save_on_each_node"),
    *("ddp_static_graph", "ddp_bucket_cap_mb", "enable_jit_checkpoint"),
)
# The options in which the ranks may differ. A program often puts the time of its start into the first three.
_OWN_OPTIONS = (
    *("output_dir", "logging_dir", "run_name", "resume_from_checkpoint", "local_rank", "disable_tqdm", "log_level", "report_to"),
    *("dataloader_num_workers", "dataloader_prefetch_factor", "_name_or_path", "architectures", "transformers_version"),
)
# A rank calls these methods again for the batch of a dead rank, or never. An override that counts its calls would change the training.
_METHODS_OF_THE_LOOP = (
    *("training_step", "_prepare_inputs", "get_batch_samples", "_run_epoch", "_inner_training_loop"),
    *("get_train_dataloader", "_get_dataloader", "_get_train_sampler"),
)
# The classes that may have those methods, because a test trains each of them through the death of a rank.
_TESTED_CLASSES = (
    *("transformers.trainer.Trainer", "lockstep.transformers.Trainer"),
    *("trl.trainer.sft_trainer.SFTTrainer", "trl.trainer.dpo_trainer.DPOTrainer"),
)
# The entries that Trainer's own `log` adds.
_ADDED_BY_LOG = ("epoch", "step", "num_input_tokens_seen", "train_runtime", "train_tokens_per_second")


@dataclasses.dataclass
class TrainingArguments(transformers.TrainingArguments):
    """The arguments of a `Trainer`. Creating them joins the other ranks. `process_index` is 0 on the oldest live rank.

    Raises:
        ValueError: An option cannot survive the death of a rank, as FSDP cannot.
    """

    def __post_init__(self) -> None:
        refused = {name: getattr(self, name, None) for name in _REFUSED_OPTIONS} | {
            "ddp_backend": self.ddp_backend not in (None, "lockstep"),
            "average_tokens_across_devices": not self.average_tokens_across_devices,
            "train_sampling_strategy": self.train_sampling_strategy == "batch_rebalance",
            "optim": "lomo" in self.optim or "layerwise" in self.optim,
        }
        for name in filter(refused.get, refused):
            raise ValueError(
                f"Lockstep's Trainer cannot have {name}={getattr(self, name)!r}. Leave that option out, or train with a fixed number "
                'of ranks, as "Use the plain backend" in docs/python/pytorch.md says.'
            )
        self.ddp_backend: str | None = None
        Job.of_framework(self.ddp_timeout)
        hidden = {name: os.environ.pop(name) for name in _LAUNCHER_VARIABLES if name in os.environ}
        try:
            super().__post_init__()
            if self.device.type != "cpu":
                raise ValueError(f"Lockstep trains on CPUs, and the device is {self.device}. Pass `use_cpu=True`.")
        finally:
            os.environ.update(hidden)
        if getattr(self.accelerator_config, "split_batches", False):
            raise ValueError("Lockstep's Trainer cannot have `split_batches`. Divide the batch size by the number of ranks instead.")

    def get_process_log_level(self) -> Any:
        """Returns the level as usual. Each Trainer asks for it when it is created, and a plain Trainer would train on each rank alone."""
        caller = sys._getframe(1).f_locals.get("self")
        if isinstance(caller, transformers.Trainer) and not isinstance(caller, Trainer):
            raise TypeError("Lockstep's arguments need its Trainer. Import `Trainer` from `lockstep.transformers` too.")
        return super().get_process_log_level()

    @property
    def world_size(self) -> int:
        """The number of ranks with which the job has begun."""
        return Job.present.size if Job.present else 1

    @property
    def process_index(self) -> int:
        """This rank's position among the live ranks, the oldest first."""
        return Job.present.position if Job.present else 0

    local_process_index = process_index

    @contextlib.contextmanager
    def main_process_first(self, local: bool = True, desc: str = "work") -> Iterator[None]:
        """Runs a `with` statement on the oldest rank, and afterwards on the other ranks."""
        job = Job.of_framework(self.ddp_timeout)
        is_first = job.position == 0
        if not is_first:
            _ranks.gather(job, None)
        yield
        if is_first:
            _ranks.gather(job, None)


class _Counters:
    """The progress of a Trainer, and the state of its scheduler and its callbacks."""

    _ATTRIBUTES = ("_tr_loss", "_total_loss_scalar", "_globalstep_last_logged", "_initial_global_step", "current_flos", "_next_round")

    def __init__(self, trainer: Any) -> None:
        self._trainer = trainer

    @property
    def _callbacks(self) -> list[Any]:
        return [each for each in self._trainer.callback_handler.callbacks if isinstance(each, ExportableState)]

    def state_dict(self) -> dict[str, Any]:
        trainer = self._trainer
        return {
            "attributes": {name: getattr(trainer, name) for name in self._ATTRIBUTES},
            "state": {name: value for name, value in vars(trainer.state).items() if not name.endswith("process_zero")},
            "scheduler": trainer.lr_scheduler.state_dict(),
            "callbacks": [each.state().get("attributes", {}) for each in self._callbacks],
            "folder": trainer.args.output_dir,
        }

    def load_state_dict(self, state: dict[str, Any]) -> None:
        trainer = self._trainer
        vars(trainer).update(state["attributes"])
        vars(trainer.state).update(state["state"])
        trainer.lr_scheduler.load_state_dict(state["scheduler"])
        for callback, attributes in zip(self._callbacks, state["callbacks"], strict=True):
            vars(callback).update(attributes)
        trainer.args.output_dir = state["folder"]


class _Rounds:
    """Stands for the loader in Trainer's loop, whose length is that of one rank's part."""

    def __init__(self, sampler: ElasticSampler) -> None:
        self._sampler = sampler
        self.dataset = sampler._loader.dataset

    def __len__(self) -> int:
        return len(self._sampler)


@contextlib.contextmanager
def _replacing(instance: object, name: str, function: Any) -> Iterator[None]:
    """Puts a function in the place of a method, above the overrides of all subclasses. It gets that method as its first argument."""
    method = getattr(instance, name)
    setattr(instance, name, functools.partial(function, method))
    try:
        yield
    finally:
        setattr(instance, name, method)


class Trainer(transformers.Trainer):
    """A Trainer that goes on when a rank dies, and takes the rank back when it is restarted.

    A step has the same batches whichever ranks live. For another subclass of Trainer, put this class first among the bases, as
    `Seq2SeqTrainer` does, and do the same for its arguments, whose class needs `@dataclass`.

    Raises:
        ValueError: A subclass overrides the training step or the loader, and no test of Lockstep covers that subclass.
    """

    _shared: tuple[Stateful, ...] = ()

    def share(self, *objects: Stateful) -> None:
        """Declares further state that is the same on all ranks, such as a teacher model. A restarted rank takes it from the others."""
        self._shared += objects

    def create_accelerator_and_postprocess(self) -> None:
        if not isinstance(self.args, TrainingArguments):
            raise TypeError("Lockstep's Trainer needs its own arguments. Import `TrainingArguments` from `lockstep.transformers` too.")
        for base in type(self).__mro__:
            overridden = [name for name in _METHODS_OF_THE_LOOP if name in vars(base)]
            if overridden and f"{base.__module__}.{base.__qualname__}" not in _TESTED_CLASSES:
                raise ValueError(
                    f"{base.__qualname__} overrides `{overridden[0]}`, so the death of a rank could change Lockstep's training. Override "
                    '`compute_loss` instead, or follow "Use the plain backend" in docs/python/pytorch.md.'
                )
        self._job = Job.of_framework(self.args.ddp_timeout)
        super().create_accelerator_and_postprocess()

    def train(self, resume_from_checkpoint: Any = None, trial: Any = None, *arguments: Any, **keywords: Any) -> Any:
        """Trains as Trainer does. A restarted rank takes the state of the other ranks in place of a checkpoint."""
        if trial is not None:
            raise ValueError("Lockstep's Trainer has no search for hyperparameters. Run one job for each trial.")
        self._replica: Replica | None = None
        self._is_in_batch = False
        self._partial_metrics: set[str] = set()
        with (
            _replacing(self, "training_step", self._train_round),
            _replacing(self, "_save_checkpoint", self._save_on_first_rank),
            _replacing(self, "log", self._log_and_warn),
        ):
            output = super().train(None if self._job.is_late else resume_from_checkpoint, None, *arguments, **keywords)
        # The program goes on to save the model on the first rank, which therefore must be a live rank.
        if self._replica:
            self._replica.finish(is_complete=True)
        _ranks.gather(self._job, None)
        return output

    # The loop

    def set_initial_training_values(self, args: Any, dataloader: Any) -> Any:
        self._sampler = ElasticSampler(getattr(dataloader, "base_dataloader", dataloader), args.data_seed or args.seed)
        return super().set_initial_training_values(args, _Rounds(self._sampler))

    def _run_epoch(self, *, epoch: int, epochs_trained: int, steps_trained_in_current_epoch: int, **keywords: Any) -> None:
        if not self._replica:
            self._next_round = (epochs_trained, steps_trained_in_current_epoch)
            self._join()
        if epoch < self._next_round[0]:
            return
        self._next_round = max(self._next_round, (epoch, 0))
        # Trainer begins in the middle of an epoch only if it resumes. The batches come from `get_batch_samples`.
        keywords |= {"resume_from_checkpoint": "", "train_dataloader": ()}
        super()._run_epoch(epoch=epoch, epochs_trained=epoch, steps_trained_in_current_epoch=self._next_round[1], **keywords)

    def _join(self) -> None:
        configuration: Any = getattr(self.model, "config", None)
        options = self.args.to_dict() | (configuration.to_dict() if hasattr(configuration, "to_dict") else {})
        compared = {
            f"option {name}": json.dumps(value, default=lambda each: type(each).__name__)
            for name, value in options.items()
            if name not in _OWN_OPTIONS
        }
        shares_buffers = self.args.ddp_broadcast_buffers is not False
        self._gradients = Gradients(self._job, self.model, shares_buffers=shares_buffers)
        self._replica = Replica(
            self._job,
            self.model,
            [self.optimizer],
            counters=_Counters(self),
            options=compared | self._sampler._description(),
            seek=lambda seconds: self._sampler._seek(*self._next_round, seconds),
            shared=self._shared,
        )
        self._replica.join()

    def get_resumed_dataloader(self, dataloader: Any, num_batches: int) -> Any:
        return dataloader

    def _load_rng_state(self, checkpoint: str | None) -> None:
        """Does nothing, because the random numbers of a batch depend on the seed and the step alone."""

    def get_batch_samples(self, epoch_iterator: Any, num_batches: int, device: Any) -> tuple[list[Any], Any]:
        """Begins a step, and returns an empty input for each of its rounds."""
        epoch, first = self._next_round
        rounds = list(itertools.takewhile(bool, (self._sampler._round(epoch, first + offset) for offset in range(num_batches))))
        if not rounds:
            return [], None
        self._batches: list[Batch] = [batch for each in rounds for batch in each]
        assert self._replica
        self._replica.begin_step(self.state.global_step, checksum_of(self._batches))
        self._next_round = (epoch, first + len(rounds))

        def count_items(number: int) -> float | None:
            count = self._get_num_items_in_batch([self._batches[number].load()], device)
            return None if count is None else float(count)

        counts = _ranks.divide(self._job, len(self._batches), count_items)
        # Each rank gets its share of the items, and the ranks are averaged. That is right whether a loss uses this number or not.
        return [{} for _ in rounds], None if None in counts else torch.tensor(sum(filter(None, counts)) / self._job.size)

    def _train_round(self, training_step: Any, model: Any, inputs: Any, num_items_in_batch: Any) -> torch.Tensor:
        """Trains on all batches of a step in its last round, and returns their loss."""
        if not self.accelerator.sync_gradients:
            return torch.zeros(())
        size = self._job.size
        self.current_gradient_accumulation_steps = len(self._batches) / size
        totals = torch.zeros(3, dtype=torch.float64)
        tokens_before = self.state.num_input_tokens_seen

        def train_on(batch: Any, number: int) -> Any:
            with seeded(self.args.seed, self.state.global_step, number, 0):
                self._is_in_batch = True
                loss = training_step(model, batch, num_items_in_batch)
                self._is_in_batch = False
            return loss

        assert self._replica
        if self._replica.is_comparison_due:
            with self._replica.comparing_gradients():
                train_on(copy.deepcopy(self._batches[0].load()), 0)
        for number in self._gradients.accumulate(len(self._batches), 1 / size, [totals]):
            batch = self._batches[number].load()
            loss = train_on(batch, number)
            super()._track_num_input_tokens(batch)
            totals += totals.new_tensor([float(loss), self.floating_point_ops(batch), self.state.num_input_tokens_seen - tokens_before])
            self.state.num_input_tokens_seen = tokens_before
        loss, operations, tokens = totals.tolist()
        self.current_flos += operations * size
        self.state.num_input_tokens_seen += round(tokens * size)
        self._take_over_output()
        return torch.tensor(loss)

    def _track_num_input_tokens(self, inputs: Any) -> None:
        """Does nothing, because `_train_round` counts the tokens of all ranks."""

    # Logs and checkpoints

    def _maybe_log_save_evaluate(self, *arguments: Any, **keywords: Any) -> None:
        has_work = self._agree_on_control()
        super()._maybe_log_save_evaluate(*arguments, **keywords)
        if has_work:
            self._agree_on_control()

    def _log_and_warn(self, log: Any, logs: dict[str, float], *arguments: Any, **keywords: Any) -> None:
        """Logs, and warns once of each training metric of a subclass. Only the subclass knows how the values of ranks would combine."""
        is_of_training = self._is_in_batch or "loss" in logs or "train_loss" in logs
        complete = set() if self._is_in_batch else set(logs)
        first = len(self.state.log_history)
        log(logs, *arguments, **keywords)
        logged = {name for entry in self.state.log_history[first:] for name in entry}
        names = logged.difference(complete, _ADDED_BY_LOG, self._partial_metrics)
        if names and is_of_training and self._job.size > 1 and self._job.position == 0:
            self._partial_metrics |= names
            warnings.warn(
                f"The training metrics {sorted(names)} of {type(self).__name__} cover only the batches of the oldest rank, and not "
                f"those of all {self._job.size} ranks. Use the metrics of an evaluation where you need exact values.",
                stacklevel=1,
            )

    def _agree_on_control(self) -> bool:
        """Lets all ranks stop, log, evaluate or save if a callback of one rank asks for that. Returns True if any rank does."""
        own = [name for name, value in vars(self.control).items() if value is True]
        wishes = {name for names in _ranks.gather(self._job, own).values() for name in names}
        for name in wishes:
            setattr(self.control, name, True)
        return bool(wishes)

    def _take_over_output(self) -> None:
        if self._job.position == 0 and not self.state.is_world_process_zero:
            self.state.is_world_process_zero = True
            self.state.is_local_process_zero = True
            for callback in self.callback_handler.callbacks:
                # These callbacks open their bars and their runs only on the first rank.
                if isinstance(callback, ProgressCallback) or type(callback).__module__.startswith("transformers.integrations"):
                    vars(callback).update(_initialized=False)
                    callback.on_train_begin(self.args, self.state, self.control, model=self.model)

    def _save_on_first_rank(self, save_checkpoint: Any, *arguments: Any, **keywords: Any) -> None:
        def save() -> Any:
            self._take_over_output()
            save_checkpoint(*arguments, **keywords)
            return self.state.best_model_checkpoint

        self.store_flos()
        self.state.best_model_checkpoint = _ranks.from_first(self._job, save)

    # Evaluation

    def evaluation_loop(self, dataloader: Any, *arguments: Any, **keywords: Any) -> Any:
        """Divides the batches among the live ranks. All ranks get the predictions and the metrics of the whole dataset."""
        loader = getattr(dataloader, "base_dataloader", dataloader)
        order = getattr(getattr(loader, "batch_sampler", None), "sampler", None)
        numbers = itertools.count()
        results: list[Any] = []

        def predict(prediction_step: Any, model: Any, inputs: Any, *options: Any, **named: Any) -> Any:
            if not results:
                batches = sampler._round(0, next(numbers))
                results.extend(
                    _ranks.divide(self._job, len(batches), lambda at: prediction_step(model, batches[at].load(), *options, **named))
                )
            return results.pop(0)

        # In any other order the results would not be those of Trainer's own batches, so each rank evaluates all batches.
        # So it does for a subclass that may collect metrics of its own, as those of TRL do.
        is_plain = all(getattr(type(self), name).__module__.startswith("transformers.") for name in ("log", "evaluate", "prediction_step"))
        with contextlib.ExitStack() as stack:
            if is_plain and isinstance(order, SequentialSampler):
                sampler = ElasticSampler(loader, self.args.seed)
                stack.enter_context(_replacing(self, "prediction_step", predict))
            output = super().evaluation_loop(dataloader, *arguments, **keywords)
        return output._replace(metrics=_ranks.from_first(self._job, lambda: output.metrics))


@dataclasses.dataclass
class Seq2SeqTrainingArguments(TrainingArguments, transformers.Seq2SeqTrainingArguments):
    """The arguments of a `Seq2SeqTrainer`."""


class Seq2SeqTrainer(Trainer, transformers.Seq2SeqTrainer):
    """A `Trainer` that can generate in its evaluations."""
