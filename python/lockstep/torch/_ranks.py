"""Work that the live ranks divide among themselves. When a rank dies, the other ranks do its part."""

from __future__ import annotations

import collections
import pickle
from collections.abc import Callable, Iterable
from typing import TypeVar

import numpy as np

from . import _tensors
from ._job import Job, ranks_of

T = TypeVar("T")


def gather(job: Job, value: T) -> dict[int, T]:
    """Returns the value of each live rank, the oldest rank first. A rank that waits for its admission gets only its own value."""
    if not job.live_team:
        return {job.rank: value}
    rest = np.frombuffer(pickle.dumps(value), np.uint8)
    pieces = collections.defaultdict(list)
    while True:
        gathered = job.live_team.all_gather(rest[: _tensors.PIECE_BYTES])
        rest = rest[_tensors.PIECE_BYTES :]
        ranks = ranks_of(gathered.contributors)
        for rank, piece in zip(ranks, gathered.value, strict=True):
            pieces[rank].append(piece.data)
        if all(len(piece) < _tensors.PIECE_BYTES for piece in gathered.value):
            # The ranks have proved the cluster's key to each other.
            return {rank: pickle.loads(b"".join(pieces[rank])) for rank in ranks}


def from_first(job: Job, compute: Callable[[], T]) -> T:
    """Returns the result of `compute` on the oldest live rank. If that rank dies meanwhile, the next rank runs `compute`."""
    while True:
        for results in gather(job, [] if job.live_team and job.position else [compute()]).values():
            if results:
                return results[0]


def assign(job: Job, parts: Iterable[int]) -> dict[int, int]:
    """Returns a live rank for each part. The parts go to all ranks in turn, and those of missing ranks go to the live ranks in turn."""
    live = ranks_of(job.live_team.participants) if job.live_team else [job.rank]
    owners = {part: part % job.size for part in parts}
    orphans = [part for part, rank in owners.items() if rank not in live]
    return owners | {part: live[turn % len(live)] for turn, part in enumerate(orphans)}


def divide(job: Job, count: int, compute: Callable[[int], T]) -> list[T]:
    """Returns `compute(part)` for all parts from 0 to `count`, each from one live rank."""
    results: dict[int, T] = {}
    while missing := [part for part in range(count) if part not in results]:
        own = {part: compute(part) for part, rank in assign(job, missing).items() if rank == job.rank}
        for computed in gather(job, own).values():
            results |= computed
    return [results[part] for part in range(count)]
