"""Batches that depend on the step alone, so that any rank can load any batch."""

from __future__ import annotations

import contextlib
import functools
import itertools
import math
import operator
import random
import time
import zlib
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import numpy as np
import torch
from torch.utils.data import DataLoader, DistributedSampler, IterableDataset, get_worker_info

from . import _checksums
from ._job import Job

# The number of samples by whose contents the ranks compare their datasets.
_COMPARED_SAMPLES = 16
_WORKER_OPTIONS = ("num_workers", "multiprocessing_context", "prefetch_factor", "persistent_workers", "timeout")


def _seed_of(*numbers: int) -> int:
    return zlib.crc32(repr(numbers).encode())


@contextlib.contextmanager
def seeded(*numbers: int) -> Iterator[None]:
    """Makes the global generators of PyTorch, NumPy and Python a function of some numbers, during a `with` statement."""
    states = torch.get_rng_state(), np.random.get_state(), random.getstate()
    for set_seed in (torch.default_generator.manual_seed, np.random.seed, random.seed):
        set_seed(_seed_of(*numbers))
    try:
        yield
    finally:
        torch.set_rng_state(states[0])
        np.random.set_state(states[1])
        random.setstate(states[2])


class Batch(NamedTuple):
    """A batch that is loaded when a rank needs it."""

    load: Callable[[], Any]
    checksum: int
    # The seed of the data, the epoch and the number of the batch.
    place: tuple[int, int, int]

    def seeded(self) -> contextlib.AbstractContextManager[None]:
        """Gives the training on this batch the same random numbers on any rank."""
        return seeded(*self.place, 0)


class _Batches:
    """A dataset of whole batches. Each batch has its own random numbers, whichever process loads it."""

    def __init__(self, loader: DataLoader[Any]) -> None:
        self._dataset = loader.dataset
        self._collate = loader.collate_fn
        self._initialize = loader.worker_init_fn
        self._is_batched = loader.batch_sampler is not None

    def __getitem__(self, key: tuple[Any, tuple[int, ...]]) -> Any:
        indices, place = key
        options: dict[str, Any] = {"batch_sampler": [indices]} if self._is_batched else {"sampler": [indices], "batch_size": None}
        with seeded(*place):
            return next(iter(DataLoader(self._dataset, collate_fn=self._collate, **options)))

    def begin_worker(self, number: int) -> None:
        # The user's code expects its own dataset there.
        object.__setattr__(get_worker_info(), "dataset", self._dataset)
        if self._initialize:
            self._initialize(number)


def checksum_of(batches: list[Batch]) -> int:
    return _seed_of(*(each.checksum for each in batches))


class ElasticSampler:
    """Divides the batches of a data loader among the ranks, so that an epoch uses each sample once, whichever ranks die.

    With N ranks, each step takes the loader's next N batches, and the last step of an epoch takes the rest. The order is that of the
    loader's own sampler, with random numbers that depend on `seed` and the epoch.

        sampler = ElasticSampler(DataLoader(dataset, batch_size=32, shuffle=True))
        model = ElasticDDP(network, optimizer, sampler=sampler)
    """

    def __init__(self, loader: DataLoader[Any], seed: int = 0) -> None:
        """Takes a loader of the whole dataset, which must be the same on all ranks.

        Raises:
            ValueError: The loader is no `DataLoader`, or has only one rank's part of the data.
        """
        if not Job.present:
            raise ValueError('Call `torch.distributed.init_process_group("lockstep")` before `ElasticSampler`.')
        if not isinstance(loader, DataLoader):
            raise ValueError(f"The batches come from a {type(loader).__name__}. Pass one `DataLoader`.")
        self._job = Job.present
        self._loader = loader
        self._seed = seed
        samplers = [loader.sampler, loader.batch_sampler, getattr(loader.batch_sampler, "sampler", None)]
        if any(isinstance(each, DistributedSampler) for each in samplers):
            raise ValueError("Lockstep divides the batches among the ranks. Leave the `DistributedSampler` out, and pass `shuffle=True`.")
        self._sources: list[Any] = [loader, loader.dataset, *samplers]
        generators = [getattr(each, "generator", None) for each in self._sources]
        self._generators = [(each, each.initial_seed()) for each in generators if isinstance(each, torch.Generator)]
        # A subclass may change the batches as it iterates, so all ranks have to iterate too.
        self._is_indexed = not isinstance(loader.dataset, IterableDataset) and type(loader).__iter__ is DataLoader.__iter__
        self._whole_batches: Any = _Batches(loader)
        self._own_keys: list[Any] = []
        self._next: tuple[int, int] | None = None
        self._batches: Iterator[Batch] = iter(())

    def __len__(self) -> int:
        """Returns the number of steps of an epoch."""
        return math.ceil(len(self._loader) / self._job.size)

    def _round(self, epoch: int, number: int) -> list[Batch]:
        """Returns a batch for each rank. The last round of an epoch may have fewer batches, and later rounds have none."""
        self._seek(epoch, number, math.inf)
        self._next = (epoch, number + 1)
        return list(itertools.islice(self._batches, self._job.size))

    def _seek(self, epoch: int, number: int, seconds: float) -> bool:
        """Moves to a round. Returns False if the loader has to be read up to there, and some seconds were not enough."""
        deadline = time.monotonic() + seconds
        if not (self._next and (epoch, number if self._is_indexed else 0) <= self._next <= (epoch, number)):
            for each in self._sources:
                if hasattr(each, "set_epoch"):
                    each.set_epoch(epoch)
            for generator, seed in self._generators:
                generator.manual_seed(_seed_of(seed, self._seed, epoch))
            self._batches = self._by_index(epoch, number * self._job.size) if self._is_indexed else self._by_iteration(epoch)
            self._next = (epoch, number if self._is_indexed else 0)
        while self._next[1] < number and time.monotonic() < deadline:
            self._round(*self._next)
        return self._next[1] == number

    def _by_index(self, epoch: int, first: int) -> Iterator[Batch]:
        """Yields the batches from a number on. The loader's workers load only this rank's usual batches."""
        loader = self._loader
        with seeded(self._seed, epoch):
            order = list(loader.sampler if loader.batch_sampler is None else loader.batch_sampler)
        own = range(first + self._job.rank, len(order), self._job.size)
        prefetched = None
        if loader.num_workers:
            self._own_keys[:] = [(order[number], (self._seed, epoch, number)) for number in own]
            with seeded(self._seed, epoch, own.start):
                prefetched = iter(self._prefetching_loader)
        for number in range(first, len(order)):
            place = (self._seed, epoch, number)
            checksum = _checksums.of_state(order[number])
            if prefetched is not None and number in own:
                yield _loaded(next(prefetched), checksum, place)
            else:
                yield Batch(functools.cache(functools.partial(self._whole_batches.__getitem__, (order[number], place))), checksum, place)

    def _by_iteration(self, epoch: int) -> Iterator[Batch]:
        with seeded(self._seed, epoch):
            batches = iter(self._loader)
        for number in itertools.count():
            place = (self._seed, epoch, number)
            with seeded(*place):
                batch = next(batches, StopIteration)
            if batch is StopIteration:
                return
            yield _loaded(batch, _checksums.of_state(batch), place)

    @functools.cached_property
    def _prefetching_loader(self) -> DataLoader[Any]:
        batches = self._whole_batches
        options = {name: getattr(self._loader, name) for name in _WORKER_OPTIONS}
        return DataLoader(
            batches, sampler=self._own_keys, collate_fn=operator.itemgetter(0), worker_init_fn=batches.begin_worker, **options
        )

    def _description(self) -> dict[str, Any]:
        """Returns the facts by which a rank with other data is refused. The ranks also compare the order at each step."""
        facts = {"number of ranks": self._job.size, "batch size": self._loader.batch_size, "seed of the data": self._seed}
        dataset: Any = self._loader.dataset
        if not self._is_indexed or not hasattr(dataset, "__len__"):
            return facts

        def checksum() -> int:
            with seeded(self._seed):
                return _checksums.of_state([dataset[index] for index in range(0, len(dataset), len(dataset) // _COMPARED_SAMPLES + 1)])

        # A dataset with a generator of its own gives other samples each time, so only its length can be compared.
        checksums = {checksum() for _ in range(4)}
        return facts | {"number of samples": len(dataset), "samples": checksums.pop() if len(checksums) == 1 else "random"}


def _loaded(batch: Any, checksum: int, place: tuple[int, int, int]) -> Batch:
    return Batch(lambda: batch, checksum, place)
