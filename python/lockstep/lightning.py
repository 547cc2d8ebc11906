"""A strategy of Lightning for ranks that may die. Pass it to the trainer, and start the program with `lockstep run`:

    trainer = lightning.Trainer(strategy=lockstep.lightning.ElasticStrategy())

The ranks divide the batches of the training. Each rank validates on all data, and the oldest rank writes the logs and files.
"""

from __future__ import annotations

import contextlib
import csv
import datetime
import inspect
import warnings
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple, Self
from unittest import mock

import torch
from lightning.fabric.utilities.data import sized_len
from lightning.pytorch import LightningModule
from lightning.pytorch.callbacks import ModelCheckpoint
from lightning.pytorch.loggers import CSVLogger, TensorBoardLogger
from lightning.pytorch.loggers.csv_logs import ExperimentWriter
from lightning.pytorch.loops.loop import _Loop
from lightning.pytorch.plugins.environments import LightningEnvironment
from lightning.pytorch.strategies import ParallelStrategy
from lightning.pytorch.trainer import call
from lightning.pytorch.trainer.connectors.logger_connector.result import _ResultMetric, _Sync
from lightning.pytorch.utilities import rank_zero_only
from lightning.pytorch.utilities.model_helpers import is_overridden
from lightning_utilities.core import rank_zero
from torch import Tensor
from torchmetrics import Metric

from .torch import _ranks
from .torch._attributes import Attributes, Snapshot
from .torch._gradients import Gradients
from .torch._job import Job
from .torch._replica import Replica
from .torch._sampler import Batch, ElasticSampler, checksum_of

__all__ = ["ElasticStrategy"]

# The options of the trainer that must be equal on all ranks.
_COMPARED_OPTIONS = (
    *("max_epochs", "max_steps", "num_training_batches", "val_check_interval", "check_val_every_n_epoch", "limit_val_batches"),
    *("accumulate_grad_batches", "gradient_clip_val", "gradient_clip_algorithm", "precision"),
)
# The hooks of the training in which a module can log, and which have no batch.
_HOOKS_OF_EPOCH = ("on_train_start", "on_train_epoch_start", "on_train_epoch_end")
_REDUCTIONS: dict[str, Callable[[Tensor], Tensor]] = {
    "sum": lambda values: values.sum(0),
    "mean": lambda values: values.sum(0) / len(values),
    "avg": lambda values: values.sum(0) / len(values),
    "min": lambda values: values.amin(0),
    "max": lambda values: values.amax(0),
    "product": lambda values: values.prod(0),
}


def _loops(loop: Any) -> Iterator[Any]:
    yield loop
    for each in vars(loop).values():
        if isinstance(each, _Loop):
            yield from _loops(each)


class _Counters:
    """The progress of a trainer, and the state of its schedulers and its callbacks."""

    # The attributes by which the ranks decide whether and where they save a checkpoint, and which its own state lacks.
    _OF_CHECKPOINTS = ("dirpath", "_last_global_step_saved", "_last_checkpoint_saved")
    _OF_LOOPS = ("_restarting", "_loaded_from_state_dict", "_resuming_from_checkpoint", "_restart_stage")

    def __init__(self, trainer: Any, job: Job) -> None:
        self._trainer = trainer
        self._job = job

    def _attributes(self) -> list[tuple[Any, str]]:
        trainer = self._trainer
        checkpoints = [each for each in trainer.callbacks if isinstance(each, ModelCheckpoint)]
        is_manual = not trainer.lightning_module.automatic_optimization
        return [
            (trainer, "accumulate_grad_batches"),
            (trainer, "should_stop"),
            (trainer._logger_connector, "_callback_metrics"),
            (trainer.fit_loop._data_fetcher, "fetched"),
            (trainer.fit_loop, "_last_train_dl_reload_epoch"),
            *((each, "_version") for each in trainer.loggers if isinstance(each, CSVLogger | TensorBoardLogger)),
            *((each, name) for each in checkpoints for name in self._OF_CHECKPOINTS),
            *((each, name) for each in _loops(trainer.fit_loop) for name in self._OF_LOOPS if hasattr(each, name)),
            *((each, "grad") for each in trainer.lightning_module.parameters() if is_manual),
        ]

    def _objects(self) -> list[Any]:
        trainer = self._trainer
        return [*(each.scheduler for each in trainer.lr_scheduler_configs), *trainer.callbacks, *filter(None, [trainer.datamodule])]

    def state_dict(self) -> dict[str, Any]:
        trainer = self._trainer
        has_hooks = any(is_overridden("on_load_checkpoint", each) for each in [trainer.lightning_module, *trainer.callbacks])
        with self._job.alone():
            return {
                "epoch": trainer.current_epoch,
                "epoch of the loader": trainer.fit_loop._last_train_dl_reload_epoch,
                "loop": trainer.fit_loop.state_dict(),
                "attributes": [getattr(each, name) for each, name in self._attributes()],
                "objects": [each.state_dict() for each in self._objects()],
                "checkpoint": trainer._checkpoint_connector.dump_checkpoint(weights_only=False) if has_hooks else None,
            }

    def replay_epochs(self, state: dict[str, Any]) -> None:
        """Begins the epochs that this rank has missed, because their hooks may change the model, the optimizers and the data."""
        trainer = self._trainer
        with self._job.alone():
            for epoch in range(trainer.current_epoch + 1, state["epoch"] + 1):
                trainer.fit_loop.epoch_progress.current.processed = epoch
                trainer.fit_loop.epoch_progress.current.completed = epoch
                trainer._logger_connector.reset_results()
                if epoch == state["epoch of the loader"]:
                    self._reload_data()
                call._call_callback_hooks(trainer, "on_train_epoch_start")
                call._call_lightning_module_hook(trainer, "on_train_epoch_start")

    def _reload_data(self) -> None:
        # The loop of the epoch already runs, and keeps its fetcher.
        loop = self._trainer.fit_loop
        running = loop._data_fetcher
        loop.setup_data()
        for name in ("_combined_loader", "iterator", "length"):
            setattr(running, name, getattr(loop._data_fetcher, name))
        loop._data_fetcher = running

    def load_state_dict(self, state: dict[str, Any]) -> None:
        trainer = self._trainer
        trainer.fit_loop.load_state_dict(state["loop"])
        for (each, name), value in zip(self._attributes(), state["attributes"], strict=True):
            setattr(each, name, value)
        if checkpoint := state["checkpoint"]:
            with self._job.alone():
                call._call_lightning_module_hook(trainer, "on_load_checkpoint", checkpoint)
                call._call_callbacks_on_load_checkpoint(trainer, checkpoint)
        for each, saved in zip(self._objects(), state["objects"], strict=True):
            if saved:
                each.load_state_dict(saved)


def _is_synchronized(result: Any) -> bool:
    """Returns True for a number that was logged with `sync_dist=True`."""
    return bool(result.is_tensor and result.meta.sync.should and not result.meta.sync.rank_zero_only)


class _Share(NamedTuple):
    """One rank's part of a logged number. For a mean, `value` is a sum that is yet to be divided by the weights of all ranks."""

    meta: Any
    dtype: torch.dtype
    value: float
    weight: float


class _SynchronizedValues:
    """Combines the numbers that were logged with `sync_dist=True` by their names, at points of the loop that all ranks pass.

    Lightning would make a collective for each number, which requires all ranks to log the same names in the same order.
    """

    def __init__(self, job: Job, results: Any) -> None:
        self._job = job
        self._results = results
        self._of_step: dict[str, _Share] = {}

    def log(self, hook: str, name: str, value: Any, options: dict[str, Any], *, is_of_step: bool) -> None:
        """Logs a number without calling another rank. Without `is_of_step`, the number counts only for the epoch."""
        type(self._results).log(self._results, hook, name, value, **options | {"sync_dist_fn": _Sync.no_op, "sync_dist_group": None})
        key = f"{hook}.{name}"
        result = self._results[key]
        if is_of_step and result.meta.on_step:
            self._of_step[key] = _Share(result.meta, result._forward_cache.dtype, result._forward_cache.item(), 1)

    def combine_step(self) -> None:
        """Combines the values of a step that were logged since the previous call."""
        own = self._of_step
        self._of_step = {}
        for result, value in self._combine(own):
            result._forward_cache = value

    def combine_epoch(self) -> None:
        """Combines the values of the epoch so far. Each rank keeps its own sums, so the call can be repeated."""
        # A `Metric` object makes collectives when it is first read. The progress bar reads it on one rank, so all ranks must follow.
        for _, result in self._results.valid_items():
            if not result.is_tensor:
                self._results._get_cache(result, on_step=False)
        own = {}
        for key, result in self._results.items():
            if result.meta.on_epoch and _is_synchronized(result):
                if result.update_called:
                    weight = result.cumulated_batch_size.item() if result.meta.is_mean_reduction else 1
                    own[key] = _Share(result.meta, result.value.dtype, result.value.item(), weight)
                # Hides a metric that only a dead rank had logged, and whose mean would be 0 / 0.
                result.has_reset = True
        for result, value in self._combine(own):
            result._computed = value

    def _combine(self, own: dict[str, _Share]) -> Iterator[tuple[Any, Tensor]]:
        """Returns this rank's result and the combined value for each name that any rank has logged."""
        reports = _ranks.gather(self._job, own).values()
        for key in dict.fromkeys(key for report in reports for key in report):
            shares = [report[key] for report in reports if key in report]
            meta = shares[0].meta
            if key not in self._results:
                self._results[key] = _ResultMetric(meta, is_tensor=True)
            result = self._results[key]
            result.has_reset = False
            values = torch.tensor([each.value for each in shares], dtype=shares[0].dtype)
            yield result, values.sum() / sum(each.weight for each in shares) if meta.is_mean_reduction else meta.reduce_fx(values)


def _precede(owner: Any, method: str, action: Callable[[], None]) -> None:
    """Makes a method of one of Lightning's objects run `action` first. The method takes no arguments."""

    def with_action() -> None:
        action()
        getattr(type(owner), method)(owner)

    setattr(owner, method, with_action)


@contextlib.contextmanager
def _without_metrics(module: LightningModule) -> Iterator[None]:
    """Keeps the batch of a `with` statement out of the module's `Metric` objects."""

    def metrics() -> list[Any]:
        return [each for each in module.modules() if isinstance(each, Metric)]

    def copied(state: dict[str, Any]) -> dict[str, Any]:
        return {name: each.clone() if isinstance(each, Tensor) else list(each) for name, each in state.items()}

    states = {id(each): copied(each.metric_state) for each in metrics()}
    yield
    for metric in metrics():
        for name, value in (states.get(id(metric)) or copied(metric._defaults)).items():
            setattr(metric, name, value)


class _Coverage:
    """Warns of the training metrics that lack some batches of an epoch. Each rank adds up its own batches, and the sums die with it."""

    def __init__(self, trainer: Any, job: Job) -> None:
        self._trainer = trainer
        self._job = job
        self._unsynchronized: set[str] = set()
        self._has_warned_of_steps = False
        self._epoch: int | None = None
        # The number of batches that the epoch has had on all ranks.
        self._count = 0
        # The numbers of the batches that this process has run with their hooks, and of those that it has run for a dead rank.
        self._own: set[int] = set()
        self._adopted: set[int] = set()

    def begin_round(self, epoch: int, count: int) -> None:
        """Reports on the previous epoch if it has ended. `count` is the number of batches of the epoch, including those of this round."""
        if epoch != self._epoch:
            self.end_epoch()
        self._epoch = epoch
        self._count = count

    def add(self, batch: Batch, *, is_adopted: bool) -> None:
        (self._adopted if is_adopted else self._own).add(batch.place[-1])
        if is_adopted and not self._has_warned_of_steps:
            self._has_warned_of_steps = True
            if names := [each.meta.name for each in self._trainer._results.values() if each.meta.on_step and _is_synchronized(each)]:
                warnings.warn(f"While a rank is missing, each step's values of {names} lack the batch of that rank.", stacklevel=1)

    def end_epoch(self) -> None:
        """All ranks that have run a round of the epoch call this method, before they admit a further rank."""
        if self._epoch is None:
            return
        results = [each for each in self._trainer.fit_loop.epoch_loop._results.values() if each.meta.on_epoch]
        of_batches = [each.meta for each in results if each.is_tensor and each.meta.fx not in _HOOKS_OF_EPOCH]
        own_local = {each.name for each in of_batches if not each.sync.should and not each.sync.rank_zero_only}
        reports = _ranks.gather(self._job, (self._own, self._adopted, own_local)).values()
        with_hooks = {number for own, _, _ in reports for number in own}
        trained = with_hooks.union(*(adopted for _, adopted, _ in reports))
        local = {name for _, _, names in reports for name in names}
        self._own = set()
        self._adopted = set()
        if self._job.position != 0:
            return
        covered = {each.meta.name: len(trained if each.meta.fx == "training_step" else with_hooks) for each in results}
        if partial := [f'"{name}" ({count} of {self._count} batches)' for name, count in covered.items() if count < self._count]:
            warnings.warn(
                f"In epoch {self._epoch}, these training metrics may cover only a part of the batches, because a rank has died or was "
                f"restarted: {', '.join(partial)}. Let callbacks and schedulers monitor a metric of the validation, which is exact.",
                stacklevel=1,
            )
        if self._job.size > 1 and (names := sorted(local - self._unsynchronized)):
            self._unsynchronized |= local
            warnings.warn(f"The training metrics {names} cover only the batches of one rank. Log them with `sync_dist=True`.", stacklevel=1)


class _AppendingWriter(ExperimentWriter):
    """Continues the CSV file of a dead rank, which Lightning's own writer would delete."""

    def _check_log_dir_exists(self) -> None:
        if self._fs.isfile(self.metrics_file_path):
            with self._fs.open(self.metrics_file_path, "r", newline="") as file:
                self.metrics_keys = next(csv.reader(file), [])


class _Rounds:
    """Stands for the loader in Lightning's loop. It takes its position from the trainer, whose counters jump on a restarted rank."""

    def __init__(self, sampler: ElasticSampler, strategy: ElasticStrategy) -> None:
        self._sampler = sampler
        self._strategy = strategy
        self.dataset = sampler._loader.dataset
        self.batch_size = sampler._loader.batch_size

    def __len__(self) -> int:
        return len(self._sampler)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Any:
        return self._strategy._begin_round()


class ElasticStrategy(ParallelStrategy):
    """Data-parallel training that goes on when a rank dies, and takes the rank back when it is restarted.

    A step has the same batches whichever ranks live. `global_rank` is 0 on the oldest live rank.

    Args:
        seed: The seed of the order of the training data.
        timeout: The longest wait for a rank that is alive.
        drop_batches: Allows manual optimization, which leaves out the batches of a dead rank.
    """

    strategy_name = "lockstep"
    _fitting: ElasticStrategy | None = None

    def __init__(self, *, seed: int = 0, timeout: datetime.timedelta = datetime.timedelta(minutes=30), drop_batches: bool = False) -> None:
        super().__init__(cluster_environment=LightningEnvironment())
        self.num_nodes = 1
        self._seed = seed
        self._drops_batches = drop_batches
        self._job = Job.of_framework(timeout.total_seconds())
        self._replica: Replica | None = None
        # The batches since the last step of the optimizer, and the number of their first round.
        self._batches: list[Batch] = []
        self._first_round = 0
        # The attributes with which `training_step` has begun in each of these rounds.
        self._snapshots: dict[int, Snapshot] = {}
        # True while this rank runs another rank's batch only to make the same calls, in the last round of an epoch.
        self._is_padding = False
        self._is_in_training_step = False
        self._is_standing_in = False
        # Undoes the changes that the hooks of a padding batch make to `Metric` objects.
        self._padding_hooks = contextlib.ExitStack()
        self.set_world_ranks()

    @property
    def _trainer(self) -> Any:
        return self.lightning_module.trainer

    @property
    def is_distributed(self) -> bool:
        """True during the training, where the ranks have different batches. Otherwise Lightning ignores `sync_dist`."""
        return self.lightning_module is not None and self._trainer.training

    @property
    def root_device(self) -> torch.device:
        return torch.device("cpu")

    @property
    def global_rank(self) -> int:
        return self._job.position

    local_rank = global_rank

    @property
    def world_size(self) -> int:
        return self._job.size

    def set_world_ranks(self) -> None:
        if self._replica and self.global_rank == 0:
            for logger in self._trainer.loggers:
                if isinstance(logger, CSVLogger) and logger._experiment is None:
                    logger._experiment = _AppendingWriter(logger.log_dir)
        rank_zero_only.rank = self.global_rank
        rank_zero.rank_zero_only.rank = self.global_rank

    def model_to_device(self) -> None:
        self.model.to(self.root_device)

    def setup_environment(self) -> None:
        trainer = self._trainer
        count = self.num_nodes * len(self.parallel_devices)
        if count not in (1, self._job.size) or any(each.type != "cpu" for each in self.parallel_devices):
            raise ValueError(f'Pass accelerator="cpu", and start the {count} ranks with `lockstep run --nproc-per-node {count}`.')
        refused = {
            "sync_batchnorm": self._layer_sync,
            "a time as val_check_interval": trainer._val_check_time_interval,
            "a training_step with dataloader_iter": "dataloader_iter" in inspect.signature(self.lightning_module.training_step).parameters,
        }
        for name in filter(refused.get, refused):
            raise ValueError(f"`ElasticStrategy` cannot have {name}. Leave it out, or use DDPStrategy with a fixed number of ranks.")
        super().setup_environment()
        # Lightning's own method relies on fixed ranks and on a process group.
        trainer._data_connector.prepare_data = self._prepare_data
        # Lightning would otherwise give each rank a fixed part of the data.
        trainer._accelerator_connector.use_distributed_sampler = False
        trainer.fit_loop.on_advance_end = self._end_epoch
        loop = trainer.fit_loop.epoch_loop
        self._values = _SynchronizedValues(self._job, loop._results)
        loop._results.log = torch.compiler.disable(self._log)  # type: ignore[no-untyped-call]
        # Lightning calls these methods before and after the hooks `on_train_batch_end`.
        _precede(loop.batch_progress, "increment_processed", self._end_optimization)
        _precede(trainer._logger_connector, "on_batch_end", self._end_batch)

    def _prepare_data(self) -> None:
        for each in filter(None, [self._trainer.datamodule, self.lightning_module]):
            if each.prepare_data_per_node:
                # The ranks take turns, so that only the first rank of a host finds work to do.
                with self._job.turn_on_this_host():
                    each.prepare_data()
            elif not self._job.is_late:
                _ranks.from_first(self._job, each.prepare_data)

    def process_dataloader(self, dataloader: Any) -> Any:
        if not self._trainer.training:
            return dataloader
        if sized_len(dataloader) is None:
            raise ValueError("`ElasticStrategy` needs the number of training batches. Give the dataset a `__len__`.")
        self._sampler = ElasticSampler(dataloader, self._seed)
        return _Rounds(self._sampler, self)

    # The loop

    def on_train_start(self) -> None:
        if len(self._trainer.fit_loop._combined_loader.flattened) > 1:
            raise ValueError("`ElasticStrategy` takes one training loader. Combine the datasets, as `StackDataset` does.")
        if self._drops_batches == self.lightning_module.automatic_optimization:
            raise ValueError(
                "Only manual optimization leaves out the batches of a dead rank. Pass `ElasticStrategy(drop_batches=True)` to accept that, "
                "or use automatic optimization without that option."
            )
        self._replica = None
        self._gradients = Gradients(self._job, self.lightning_module, shares_buffers=True)
        self._coverage = _Coverage(self._trainer, self._job)
        ElasticStrategy._fitting = self
        for metric in self.lightning_module.modules():
            if isinstance(metric, Metric):
                metric.distributed_available_fn = _divides_batches
                metric.dist_sync_fn = _gather_for_metric

    def on_train_end(self) -> None:
        if self._replica:
            self._coverage.end_epoch()
            self._replica.finish()
        self.barrier()

    def teardown(self) -> None:
        ElasticStrategy._fitting = None
        super().teardown()

    @property
    def _next_round(self) -> tuple[int, int]:
        return self._trainer.current_epoch, self._trainer.fit_loop.epoch_loop.batch_progress.current.ready

    def _join(self) -> Replica:
        trainer = self._trainer
        options = {f"option {name}": getattr(trainer, name) for name in _COMPARED_OPTIONS}
        options |= {f"hyperparameter {name}": each for name, each in self.lightning_module.hparams.items() if isinstance(each, int | float)}
        options["callbacks"] = [each.state_key for each in trainer.callbacks]
        counters = _Counters(trainer, self._job)
        self._attributes = Attributes(self._job, self.lightning_module, trainer.callbacks, ignored=vars(LightningModule()))
        replica = Replica(
            self._job,
            self.lightning_module,
            self.optimizers,
            counters=counters,
            options=options | self._sampler._description(),
            seek=lambda seconds: self._sampler._seek(*self._next_round, seconds),
            prepare=counters.replay_epochs,
            attributes=self._attributes,
        )
        replica.join()
        return replica

    def _begin_round(self) -> Any:
        """Returns this rank's next batch. The first round after a step of the optimizer begins the next step."""
        self._replica = self._replica or self._join()
        trainer = self._trainer
        epoch, number = self._next_round
        if not (batches := self._sampler._round(epoch, number)):
            raise StopIteration
        self._coverage.begin_round(epoch, number * self._job.size + len(batches))
        if number % trainer.accumulate_grad_batches == 0:
            self._replica.begin_step(trainer.global_step, checksum_of(batches))
            self._batches = []
            self._snapshots = {}
            self._first_round = number
        self.set_world_ranks()
        self._round = number
        self._batches += batches
        self._is_padding = self._job.rank >= len(batches)
        self._batch = batches[self._job.rank % len(batches)]
        self._begin_hooks()
        return self._batch.load()

    @property
    def _is_duplicate(self) -> bool:
        """True if another rank runs the present batch too, so that the batch must not count in this rank's metrics."""
        return self._is_padding and not self._is_standing_in

    def _log(self, hook: str, name: str, value: Any, **options: Any) -> None:
        """Takes the calls of `LightningModule.log` in the training."""
        results = self._trainer._results
        if not (isinstance(value, Tensor) and options["sync_dist"] and not options["rank_zero_only"]):
            type(results).log(results, hook, name, value, **options)
        elif not self._is_duplicate:
            self._values.log(hook, name, value, options, is_of_step=not self._is_standing_in)

    def _begin_hooks(self) -> None:
        if self._is_padding:
            self._padding_hooks.enter_context(_without_metrics(self.lightning_module))

    def on_train_batch_start(self, batch: Any, batch_idx: int) -> None:
        self._padding_hooks.close()

    def _end_optimization(self) -> None:
        self._padding_hooks.close()
        self._values.combine_step()
        self._begin_hooks()

    def _end_batch(self) -> None:
        if self._trainer.training:
            self._padding_hooks.close()
            self._values.combine_step()

    def _end_epoch(self) -> None:
        self._padding_hooks.close()
        self._is_padding = False
        loop = self._trainer.fit_loop
        results = loop.epoch_loop._results
        # `Metric` objects make their collectives in the order of the results. All ranks log these results anew, and so get the same order.
        for key in [key for key, each in results.items() if each.meta.fx == "on_train_epoch_end"]:
            del results[key]
        call_callbacks = call._call_callback_hooks

        def call_with_combined_values(trainer: Any, hook: str, *arguments: Any, **keywords: Any) -> None:
            is_end_of_epoch = trainer is self._trainer and hook == "on_train_epoch_end"
            if is_end_of_epoch:
                self._values.combine_epoch()
            call_callbacks(trainer, hook, *arguments, **keywords)
            if is_end_of_epoch:
                self._values.combine_epoch()

        # Lightning has no hook between the module's `on_train_epoch_end` and the callbacks that monitor the values logged there.
        with mock.patch.object(call, "_call_callback_hooks", call_with_combined_values):
            type(loop).on_advance_end(loop)

    def training_step(self, *arguments: Any, **keywords: Any) -> Any:
        if self._round not in self._snapshots:
            self._snapshots[self._round] = self._attributes.snapshot()
        if not self._is_duplicate:
            self._coverage.add(self._batch, is_adopted=self._is_standing_in)
        self._is_in_training_step = True
        try:
            with self._batch.seeded(), _without_metrics(self.lightning_module) if self._is_duplicate else contextlib.nullcontext():
                return super().training_step(*arguments, **keywords)
        finally:
            self._is_in_training_step = False

    def backward(self, closure_loss: Tensor, *arguments: Any, **keywords: Any) -> Any:
        counts = not self._is_padding or not self.lightning_module.automatic_optimization
        return super().backward(closure_loss if counts else closure_loss * 0, *arguments, **keywords)

    def post_backward(self, closure_loss: Tensor) -> None:
        if not self.lightning_module.automatic_optimization:
            self._gradients.average()

    def optimizer_step(self, optimizer: Any, closure: Callable[[], Any], *arguments: Any, **keywords: Any) -> Any:
        def with_all_batches() -> Any:
            loss = closure()
            size = self._job.size
            rounds = len(range(0, len(self._batches), size))
            for number in self._gradients.accumulate(len(self._batches), rounds / len(self._batches)):
                if number % size != self._job.rank:
                    self._stand_in(self._batches[number], self._first_round + number // size)
            self.set_world_ranks()
            return loss

        is_automatic = self.lightning_module.automatic_optimization
        return super().optimizer_step(optimizer, with_all_batches if is_automatic else closure, *arguments, **keywords)

    def _stand_in(self, orphan: Batch, batch_index: int) -> None:
        """Adds the gradients of a dead rank's batch. The other ranks are not in `training_step`, so it must make no collective."""
        module = self.lightning_module
        with contextlib.ExitStack() as stack:
            # A counter in `training_step` must have the value that the dead rank would have seen, and must advance once in a round.
            stack.enter_context(self._attributes.rewound(self._snapshots[batch_index]))
            stack.callback(setattr, self, "_batch", self._batch)
            stack.callback(setattr, self, "_is_standing_in", False)
            # The values of the step stay those of this rank's own batch.
            for result in self._trainer._results.values():
                stack.callback(setattr, result, "_forward_cache", result._forward_cache)
            module._current_fx_name = "training_step"
            self._is_standing_in = True
            self._batch = orphan
            batch = self.batch_to_device(module._on_before_batch_transfer(self.precision_plugin.convert_input(orphan.load())))
            output = self.training_step(*self._trainer.fit_loop.epoch_loop._build_kwargs({}, batch, batch_index).values())
            if output is not None:
                loss = output["loss"] if isinstance(output, Mapping) else output
                module.backward(loss / self._trainer.accumulate_grad_batches)

    # Collectives

    def _gather(self, value: Any) -> list[Any]:
        return [value] if self._is_standing_in else list(_ranks.gather(self._job, value).values())

    def _gather_tensors(self, tensor: Tensor) -> list[Tensor]:
        """Returns a tensor of each rank that has data of its own. Outside the training, all ranks have the data of the first rank."""
        values = self._gather((tensor.tolist(), tensor.shape))
        return [tensor.new_tensor(elements).reshape(shape) for elements, shape in (values if self._trainer.training else values[:1])]

    def barrier(self, name: str | None = None) -> None:
        self._gather(None)
        self.set_world_ranks()

    def broadcast(self, obj: Any, src: int = 0) -> Any:
        if src != 0:
            raise ValueError(f"`ElasticStrategy` cannot broadcast from rank {src}, which may be dead. Broadcast from rank 0.")
        return self._gather(obj)[0]

    def reduce(self, tensor: Any, group: Any = None, reduce_op: Any = "mean") -> Any:
        if not isinstance(tensor, Tensor):
            return tensor
        reduction = _REDUCTIONS[str(reduce_op or "sum").rpartition(".")[2].lower()]
        return reduction(torch.stack(self._gather_tensors(tensor)))

    def reduce_boolean_decision(self, decision: bool, all: bool = True) -> bool:
        decisions = self._gather(bool(decision))
        return False not in decisions if all else True in decisions

    def all_gather(self, tensor: Tensor, group: Any = None, sync_grads: bool = False) -> Tensor:
        if sync_grads or self._is_in_training_step:
            raise ValueError("`ElasticStrategy` has no `all_gather` in `training_step`, because one rank may run two batches in turn.")
        return torch.stack(self._gather_tensors(tensor))

    def save_checkpoint(self, checkpoint: dict[str, Any], filepath: Any, storage_options: Any = None) -> None:
        _ranks.from_first(self._job, lambda: self.checkpoint_io.save_checkpoint(checkpoint, filepath, storage_options=storage_options))


# A metric keeps the following functions, and so must be able to pickle them.


def _divides_batches() -> bool:
    return ElasticStrategy._fitting is not None


def _gather_for_metric(tensor: Tensor, group: Any = None) -> list[Tensor]:
    assert ElasticStrategy._fitting
    return ElasticStrategy._fitting._gather_tensors(tensor)
