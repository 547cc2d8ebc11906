"""The plain attributes of a model, such as a counter or a rate of dropout, which its `state_dict` lacks."""

from __future__ import annotations

import collections
import contextlib
import enum
import inspect
import pickle
import warnings
from collections.abc import Callable, Collection, Iterator
from pathlib import PurePath
from typing import Any

import numpy as np
import torch

from . import _checksums, _ranks
from ._job import Job, stranded

# The name of an object, and the name of its attribute.
_Key = tuple[str, str]
# A shallow copy of the attributes of each object.
Snapshot = list[tuple[object, dict[str, Any]]]
# The checksum of each attribute; None for an attribute that is not plain.
_Checksums = dict[_Key, int | None]
_SCALARS = (type(None), bool, int, float, complex, torch.dtype, torch.device)
_CONTAINERS = (dict, list, tuple, set, frozenset, collections.deque)
# A value that is nested more deeply probably contains itself.
_DEPTH_MAX = 8
# The bounds of one attribute. The checksum of a larger attribute would delay a step by more than a tenth of a second.
_ITEMS_MAX = 10_000
_BYTES_MAX = 16 << 20
# A larger tensor would take too long to copy in each round.
_COPIED_ELEMENTS_MAX = 1024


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
    attributes = getattr(value, "__dict__", None)
    if not attributes or not isinstance(attributes, dict) or isinstance(value, torch.Tensor | enum.Enum | torch.utils.data.Dataset):
        return False
    return len(attributes) <= _ITEMS_MAX and all(_is_plain(each) or inspect.isfunction(each) for each in attributes.values())


def _listed(keys: Collection[_Key]) -> str:
    return ", ".join(f'"{owner}.{name}"' for owner, name in sorted(keys))


class Attributes:
    """Gives a restarted rank the attributes on which the other ranks agree. An attribute that has ever differed belongs to each rank."""

    def __init__(self, job: Job, roots: Callable[[], dict[str, object]], ignored: Collection[str]) -> None:
        """Calls no other rank. A restarted rank must not have been admitted yet.

        Args:
            roots: Returns the objects whose attributes count, by their names in a warning.
            ignored: The names of the framework's own attributes.
        """
        self._job = job
        self._roots = roots
        self._ignored = ignored
        self._is_newcomer = job.is_late
        self._is_first_step = not job.is_late
        self._owners: dict[str, object] = {}
        # The attributes that belong to each rank. The value is True if the training has made them differ, and False if the setup has.
        self._private: dict[_Key, bool] = {}

    def share(self) -> None:
        """Compares the attributes, and gives the newcomers theirs. All ranks call this method at the top of the same steps."""
        reports = _ranks.gather(self._job, (self._is_newcomer, self._own_checksums(), self._private)).values()
        holders = [checksums for is_newcomer, checksums, _ in reports if not is_newcomer]
        if not holders:
            raise stranded()
        for *_, private in reports:
            self._private |= private
        for key in _differing(holders):
            self._private.setdefault(key, not self._is_first_step)
        self._is_first_step = False
        if len(holders) == len(reports):
            return
        self._carry(holders[0], is_in_place=True)
        # Two attributes may be one list on a newcomer, and have become two lists on the other ranks. Only an assignment parts them.
        lost = self._carry(holders[0], is_in_place=False)
        if self._is_newcomer:
            self._is_newcomer = False
            self._warn_of(lost | {key for key, has_changed in self._private.items() if has_changed})

    def _carry(self, agreed: _Checksums, *, is_in_place: bool) -> set[_Key]:
        """Gives the newcomers the attributes that differ from the agreed checksums. Returns the attributes that stay different."""
        reports = _ranks.gather(self._job, self._own_checksums() if self._is_newcomer else agreed)
        stale = {rank: _differing([agreed, each]) - self._private.keys() for rank, each in reports.items()}
        wanted = {key for keys in stale.values() for key in keys if agreed.get(key) is not None}

        def values() -> dict[_Key, Any]:
            return {key: each for key, each in self._survey().items() if key in wanted and _can_be_pickled(each)}

        sent = _ranks.from_first(self._job, lambda: None if self._is_newcomer else values())
        if sent is None:
            raise stranded()
        taken = {key for key in stale[self._job.rank] if key in sent and key[0] in self._owners}
        for owner, name in taken:
            attributes = vars(self._owners[owner])
            old = attributes.get(name)
            attributes[name] = _updated(old, sent[owner, name]) if is_in_place and _is_plain(old) else sent[owner, name]
        return stale[self._job.rank] - taken

    def _own_checksums(self) -> _Checksums:
        return {key: _checksums.of_state(value) if _is_plain(value) else None for key, value in self._survey().items()}

    def _survey(self) -> dict[_Key, Any]:
        roots = self._roots()
        self._owners = dict(roots)
        for path, root in roots.items():
            self._owners |= {f"{path}.{name}": each for name, each in vars(root).items() if name not in self._ignored and _is_record(each)}
        return {(path, name): each for path, it in self._owners.items() for name, each in vars(it).items() if name not in self._ignored}

    def _warn_of(self, lost: Collection[_Key]) -> None:
        if lost:
            warnings.warn(
                f"Rank {self._job.rank} was restarted without the present values of {_listed(lost)}, which differ between the ranks or "
                "are not small, plain data. If the training depends on them, restore them in `on_load_checkpoint`.",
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
