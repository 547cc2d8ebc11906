"""The functions by which PyTorch finds the backend, and creates its process groups."""

from __future__ import annotations

import functools
import os
import sys
import uuid
from collections.abc import Iterator
from typing import Any
from urllib.parse import parse_qsl, urlparse

import torch.distributed as dist
from torch._C._distributed_c10d import DebugLevel, HashStore, Store, get_debug_level
from torch.distributed.rendezvous import register_rendezvous_handler

from ._backend import Backend
from ._job import Job, run_of_launcher

# The name and the run of `lockstep://NAME?run=RUN`, between the rendezvous and the creation of the default group.
_addresses: list[tuple[str, str]] = []


@functools.cache
def register() -> None:
    """Registers the backend and the scheme `lockstep://`. PyTorch calls this function through the package's entry point."""
    register_rendezvous_handler("lockstep", _rendezvous)  # type: ignore[no-untyped-call]
    dist.Backend.register_backend("lockstep", _make_backend, extended_api=True, devices=["cpu"])


def _rendezvous(url: str, **options: object) -> Iterator[tuple[Store, int, int]]:
    """Handles the address `lockstep://JOB`, with which the ranks need no server for torch's store."""
    address = urlparse(url)
    given = {"rank": os.environ.get("RANK"), "world_size": os.environ.get("WORLD_SIZE"), **dict(parse_qsl(address.query))}
    if not (address.netloc and (rank := given["rank"]) and (size := given["world_size"])):
        raise ValueError("Name the job, as in lockstep://digits, and pass `rank` and `world_size`, or set RANK and WORLD_SIZE.")
    if address.path.strip("/") or address.fragment or given.keys() - {"rank", "world_size", "run"}:
        raise ValueError(f'The address "{url}" has an unknown part. Use lockstep://NAME or lockstep://NAME?run=RUN.')
    if _checks_with_gloo():
        raise ValueError("TORCH_DISTRIBUTED_DEBUG=DETAIL needs a store, which lockstep:// does not have. Leave `init_method` out.")
    _addresses[:] = [(address.netloc, given.get("run") or run_of_launcher())]
    yield HashStore(), int(rank), int(size)


def _checks_with_gloo() -> bool:
    return bool(get_debug_level() == DebugLevel.DETAIL)


def _make_backend(options: Any, pg_options: object) -> Backend:
    if pg_options is not None:
        raise ValueError('The backend "lockstep" has no `pg_options`. Leave them out.')
    timeout = options.timeout.total_seconds()
    is_default = not dist.is_initialized()
    if is_default:
        if Job.present:
            raise ValueError("Lockstep's Trainer connects the ranks itself. Leave `init_process_group` out.")
        # Otherwise the store belongs to one run, and the first rank that comes names that run.
        name, run = _addresses.pop() if _addresses else ("torch", options.store.compare_set("run", "", uuid.uuid4().hex).decode())
        Job.present = Job(name, run, options.group_rank, options.group_size, timeout)
        _let_accelerate_average()
    if not (job := Job.present):
        raise ValueError('A group can have the backend "lockstep" only if `init_process_group` has it.')
    if job.is_late and _checks_with_gloo():
        raise ValueError("A rank cannot be restarted with TORCH_DISTRIBUTED_DEBUG=DETAIL, whose checks use gloo. Restart all ranks.")
    ranks = options.global_ranks_in_group or list(range(options.group_size))
    return Backend(job, options.group_id, ranks, timeout, is_default=is_default)


def _let_accelerate_average() -> None:
    """Tells accelerate that its ranks are on CPUs. With `ddp_backend="lockstep"` it would split the data, and never average."""
    if accelerate := sys.modules.get("accelerate"):
        state = accelerate.PartialState._shared_state
        if state.get("backend") == "lockstep" and state["distributed_type"] == accelerate.DistributedType.NO:
            state["distributed_type"] = accelerate.DistributedType.MULTI_CPU
