"""The plain attributes of a model, such as a counter or a rate of dropout, which its `state_dict` lacks."""

from __future__ import annotations

import collections
import contextlib
import enum
import inspect
import io
import pickle
import warnings
from collections.abc import Collection, Iterator, Sequence
from pathlib import PurePath
from typing import Any, NamedTuple

import numpy as np
import torch

from . import _checksums, _ranks
from ._job import Job, stranded

# The name of an object, and the name of its attribute.
_Key = tuple[str, str]
# A shallow copy of the attributes of each object.
Snapshot = list[tuple[object, dict[str, Any]]]
# The checksum of each plain attribute, and a text with the type and the size of each other attribute.
_Checksums = dict[_Key, int | str]
# The text for a tensor that each forward pass computes anew.
_COMPUTED = "computed"
# The name under which the ranks compare the number of hooks in a module and its submodules.
_HOOKS = "<hooks>"
_HOOK_TABLES = ("_forward_pre_hooks", "_forward_hooks", "_backward_pre_hooks", "_backward_hooks")
# A model of transformers sets this flag in its first forward pass, on a restarted rank too. So the flag needs no warning.
_FLAG_OF_TRANSFORMERS = "_output_capturing_hooks_installed"
_SCALARS = (type(None), bool, int, float, complex, torch.dtype, torch.device)
_CONTAINERS = (dict, list, tuple, set, frozenset, collections.deque)
_NO_RECORDS = (torch.Tensor, enum.Enum, torch.utils.data.Dataset, io.IOBase)
# A value that is nested more deeply probably contains itself.
_DEPTH_MAX = 8
# The bounds of one attribute. The checksum of a larger attribute would delay a step by more than a tenth of a second.
_ITEMS_MAX = 10_000
_BYTES_MAX = 16 << 20
# A larger tensor would take too long to copy in each round.
_COPIED_ELEMENTS_MAX = 1024
# The adapters transfer the state of these packages' own callbacks.
_FRAMEWORKS = ("lightning.", "transformers.")


def _is_plain(value: Any) -> bool:
    """Returns True for small data that refers to no other part of the program, so that a copy can replace it."""
    item_count = 0
    byte_count = 0
    pending = [(value, 0)]
    while pending:
        each, depth = pending.pop()
        # A subclass, such as a named tuple, counts if it has nothing but its items.
        if isinstance(each, _CONTAINERS) and not getattr(each, "__dict__", None):
            item_count += len(each)
            if item_count > _ITEMS_MAX or depth >= _DEPTH_MAX:
                return False
            items = [*each.keys(), *each.values()] if isinstance(each, dict) else each
            pending += [(item, depth + 1) for item in items]
        elif (size := _plain_size(each)) is not None:
            byte_count += size
        else:
            return False
    return byte_count <= _BYTES_MAX


def _plain_size(value: Any) -> int | None:
    """Returns the bytes of a string, an array or a tensor, 0 for a scalar, and None for a value that is not plain."""
    if type(value) in _SCALARS or isinstance(value, enum.Enum | PurePath):
        return 0
    if type(value) in (str, bytes):
        return len(value)
    # A subclass of an array, such as `memmap`, is more than its elements.
    if type(value) is np.ndarray or isinstance(value, np.generic):
        return None if value.dtype.hasobject else value.nbytes
    if type(value) is torch.Tensor:
        is_dense = value.is_cpu and value.layout == torch.strided and not value.is_nested
        return value.nbytes if is_dense and not value.requires_grad else None
    return None


def _checksum(value: Any) -> int | str:
    # The value may run any code of its class. An attribute that cannot be read is not plain, and must not end the training.
    with contextlib.suppress(Exception):
        if _is_plain(value):
            return _checksums.of_state(value)
        if isinstance(value, torch.Tensor) and value.grad_fn:
            return _COMPUTED
        if isinstance(value, torch.Tensor | np.ndarray):
            return f"{type(value).__name__} of {value.shape}"
        if isinstance(value, _CONTAINERS):
            return f"{type(value).__name__} of {len(value)}"
    return type(value).__name__


def _hook_count(module: torch.nn.Module) -> int:
    return sum(len(getattr(each, table, ())) for each in module.modules() for table in _HOOK_TABLES)


def _may_describe(value: Any, missing: Collection[str]) -> bool:
    """Returns True if a value may stand for one of the attributes that its object lacks, as a flag or the length of a cache does.

    With such a value, a newcomer would never create the missing hook, file or cache.
    """
    if any(name != _HOOKS for name in missing):
        return not isinstance(value, float)
    return _HOOKS in missing and isinstance(value, bool)


def _can_be_pickled(value: Any) -> bool:
    try:
        pickle.dumps(value)
    except (pickle.PicklingError, AttributeError, TypeError):
        return False  # The value refers to a lambda or to a local class.
    return True


def _updated(old: Any, new: Any) -> Any:
    """Returns `new`, or a mutable container `old` that has been given the contents of `new`. Other objects may refer to `old`."""
    if type(old) is not type(new):
        return new
    if isinstance(old, dict):
        entries = {key: _updated(old.get(key), each) for key, each in new.items()}
        old.clear()
        old.update(entries)
    elif isinstance(old, list):
        old[:] = [*map(_updated, old, new), *new[len(old) :]]
    elif isinstance(old, set):
        old.clear()
        old.update(new)
    elif isinstance(old, collections.deque) and old.maxlen == new.maxlen:
        old.clear()
        old.extend(new)
    else:
        return new
    return old


def _is_record(value: Any) -> bool:
    """Returns True for an object that has only plain attributes and functions, such as a schedule of the user's own."""
    # As in `_checksum`, an object that cannot be read has no plain attributes.
    with contextlib.suppress(Exception):
        attributes = getattr(value, "__dict__", None)
        if attributes and isinstance(attributes, dict) and not isinstance(value, _NO_RECORDS):
            return len(attributes) <= _ITEMS_MAX and all(_is_plain(each) or inspect.isfunction(each) for each in attributes.values())
    return False


def _listed(keys: Collection[_Key]) -> str:
    return ", ".join(f'"{owner}.{name}"' for owner, name in sorted(keys))


def _is_metric(module: torch.nn.Module) -> bool:
    """Returns True for a `Metric` of torchmetrics, whose state belongs to one rank. That package may not be installed."""
    return any(each.__module__ == "torchmetrics.metric" for each in type(module).__mro__)


class _FirstStep(NamedTuple):
    """The ranks that have begun the training, and the attributes of the oldest of them at that moment."""

    ranks: set[int]
    checksums: _Checksums


class _Report(NamedTuple):
    """The attributes of one rank, and its knowledge of the earlier comparisons."""

    is_newcomer: bool
    checksums: _Checksums
    private: dict[_Key, bool]
    first_step: _FirstStep | None


class Attributes:
    """Gives a restarted rank the attributes on which the other ranks agree. An attribute that has ever differed belongs to each rank."""

    def __init__(self, job: Job, module: torch.nn.Module, callbacks: Sequence[object] = (), ignored: Collection[str] = ()) -> None:
        """Calls no other rank. `ignored` has the names of a framework's own attributes."""
        self._job = job
        self._module = module
        self._callbacks = callbacks
        self._ignored = {*ignored, *vars(torch.nn.Module()), _FLAG_OF_TRANSFORMERS}
        self._is_newcomer = False
        self._first_step: _FirstStep | None = None
        self._owners: dict[str, object] = {}
        # The attributes that belong to each rank. The value is True if the training has made them differ, and False if the setup has.
        self._private: dict[_Key, bool] = {}

    def share(self, *, is_newcomer: bool) -> None:
        """Compares the attributes, and gives the newcomers theirs. All ranks call this method at the top of the same steps."""
        self._is_newcomer = is_newcomer
        reports = _ranks.gather(self._job, _Report(is_newcomer, self._own_checksums(), self._private, self._first_step))
        holders = {rank: each.checksums for rank, each in reports.items() if not each.is_newcomer}
        if not holders:
            raise stranded()
        oldest = reports[next(iter(holders))]
        self._first_step = oldest.first_step or _FirstStep(set(holders), oldest.checksums)
        self._private = oldest.private
        for key in _differing(list(holders.values())):
            self._private.setdefault(key, oldest.first_step is not None)
        if len(holders) == len(reports):
            return
        # The setup of a rank that enlarges the job has never been compared, so that rank takes only the changes of the training.
        changed = _differing([self._first_step.checksums, oldest.checksums])
        for rank in reports.keys() - self._first_step.ranks:
            for key in _differing([oldest.checksums, reports[rank].checksums]) - changed:
                self._private.setdefault(key, False)
        self._carry(oldest.checksums, is_in_place=True)
        # Two attributes may be one list on a newcomer, and have become two lists on the other ranks. Only an assignment parts them.
        lost = self._carry(oldest.checksums, is_in_place=False)
        if is_newcomer:
            self._warn_of(lost | {key for key, has_changed in self._private.items() if has_changed})

    def _carry(self, agreed: _Checksums, *, is_in_place: bool) -> set[_Key]:
        """Gives the newcomers the attributes that differ from the agreed checksums. Returns the attributes that stay different."""
        reports = _ranks.gather(self._job, self._own_checksums() if self._is_newcomer else agreed)
        stale = {rank: _differing([agreed, each]) - self._private.keys() for rank, each in reports.items()}
        wanted = {key for keys in stale.values() for key in keys if isinstance(agreed.get(key), int)}

        def values() -> dict[_Key, Any]:
            return {key: each for key, each in self._survey().items() if key in wanted and _can_be_pickled(each)}

        sent = _ranks.from_first(self._job, lambda: None if self._is_newcomer else values())
        if sent is None:
            raise stranded()
        own = {key for key in stale[self._job.rank] if agreed.get(key) != _COMPUTED}
        missing = collections.defaultdict(list)
        for owner, name in own:
            if isinstance(agreed.get((owner, name)), str):
                missing[owner].append(name)
        taken = {key for key in own if key in sent and key[0] in self._owners and not _may_describe(sent[key], missing[key[0]])}
        for owner, name in taken:
            attributes = vars(self._owners[owner])
            if is_in_place and isinstance(reports[self._job.rank].get((owner, name)), int):
                # A container that refuses the change is replaced in the second pass.
                with contextlib.suppress(TypeError, NotImplementedError):
                    attributes[name] = _updated(attributes[name], sent[owner, name])
            else:
                attributes[name] = sent[owner, name]
        return own - taken

    def _own_checksums(self) -> _Checksums:
        checksums = {key: _checksum(value) for key, value in self._survey().items()}
        for path, owner in self._owners.items():
            if isinstance(owner, torch.nn.Module):
                checksums[path, _HOOKS] = f"{_hook_count(owner)} hooks"
        return checksums

    def _roots(self) -> dict[str, object]:
        """Returns the modules and the user's own callbacks, by their names in a warning."""
        modules = {name: each for name, each in self._module.named_modules(prefix="self") if not _is_metric(each)}
        callbacks = [each for each in self._callbacks if not type(each).__module__.startswith(_FRAMEWORKS)]
        return modules | {f"{type(each).__name__} (callback {place})": each for place, each in enumerate(callbacks, 1)}

    def _survey(self) -> dict[_Key, Any]:
        roots = self._roots()
        self._owners = dict(roots)
        for path, root in roots.items():
            self._owners |= {f"{path}.{name}": each for name, each in vars(root).items() if name not in self._ignored and _is_record(each)}
        return {(path, name): each for path, it in self._owners.items() for name, each in vars(it).items() if name not in self._ignored}

    def _warn_of(self, lost: Collection[_Key]) -> None:
        if named := [(owner, name) for owner, name in lost if name != _HOOKS]:
            warnings.warn(
                f"Rank {self._job.rank} was restarted without the present values of {_listed(named)}, which differ between the ranks, "
                "are not small, plain data, or may describe a hook or a cache that this rank lacks. If the training depends on them, "
                "keep them in buffers, or compute them from the step.",
                stacklevel=1,
            )

    def snapshot(self) -> Snapshot:
        """Returns the present attributes. Small tensors are copied, because `+=` changes a tensor in place."""
        return _copied([(each, vars(each)) for each in self._owners.values()])

    @contextlib.contextmanager
    def rewound(self, earlier: Snapshot) -> Iterator[None]:
        """Runs a `with` statement with the attributes of an earlier moment, and undoes its assignments."""
        present = [(owner, vars(owner).copy()) for owner, _ in earlier]
        _restore(_copied(earlier))
        try:
            yield
        finally:
            _restore(present)


def _differing(checksums: list[_Checksums]) -> set[_Key]:
    return {key for each in checksums for key, _ in each.items() ^ checksums[0].items()}


def _copied(snapshot: Snapshot) -> Snapshot:
    copies = [(owner, attributes.copy()) for owner, attributes in snapshot]
    for _, attributes in copies:
        for name, value in attributes.items():
            if type(value) is torch.Tensor and _is_plain(value) and value.numel() <= _COPIED_ELEMENTS_MAX:
                attributes[name] = value.clone()
    return copies


def _restore(snapshot: Snapshot) -> None:
    for owner, attributes in snapshot:
        vars(owner).update(attributes)
        for name in vars(owner).keys() - attributes.keys():
            del vars(owner)[name]
