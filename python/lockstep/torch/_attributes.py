"""The plain attributes of a model, such as a counter or a rate of dropout, which its `state_dict` lacks."""

from __future__ import annotations

import collections
import contextlib
import enum
import inspect
import warnings
from collections.abc import Callable, Collection, Iterator
from typing import Any

import numpy as np
import torch

from . import _checksums, _ranks
from ._job import Job, stranded

# The name of an object, and the name of its attribute.
_Key = tuple[str, str]
# A shallow copy of the attributes of each object.
Snapshot = list[tuple[object, dict[str, Any]]]
_SCALARS = (type(None), bool, int, float, complex, str, bytes)
_COLLECTIONS = (list, tuple, set, frozenset, collections.deque)
# A value that is nested more deeply probably contains itself.
_DEPTH_MAX = 8
# A larger tensor would take too long to copy in each round.
_COPIED_ELEMENTS_MAX = 1024


def _is_plain(value: Any, depth: int = 0) -> bool:
    """Returns True for data that refers to no other part of the program, so that a copy can replace it."""
    if type(value) in _SCALARS:
        return True
    if isinstance(value, enum.Enum):
        return "<locals>" not in type(value).__qualname__
    if isinstance(value, np.ndarray | np.generic):
        return not value.dtype.hasobject
    if type(value) is torch.Tensor:
        return value.layout == torch.strided and not value.requires_grad
    if type(value) in (dict, collections.OrderedDict, collections.Counter):
        value = list(value.items())
    return type(value) in _COLLECTIONS and depth < _DEPTH_MAX and all(_is_plain(each, depth + 1) for each in value)


def _is_record(value: Any) -> bool:
    """Returns True for an object that has only plain attributes and functions, such as a schedule of the user's own."""
    attributes = getattr(value, "__dict__", None)
    if not attributes or not isinstance(attributes, dict) or isinstance(value, torch.Tensor | enum.Enum | torch.utils.data.Dataset):
        return False
    return all(_is_plain(each) or inspect.isfunction(each) for each in attributes.values())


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
        values = self._survey()
        own = {key: _checksums.of_state(value) if _is_plain(value) else None for key, value in values.items()}
        reports = _ranks.gather(self._job, (self._is_newcomer, own, self._private)).values()
        holders = [checksums for is_newcomer, checksums, _ in reports if not is_newcomer]
        newcomers = [checksums for is_newcomer, checksums, _ in reports if is_newcomer]
        if not holders:
            raise stranded()
        for *_, private in reports:
            self._private |= private
        for key in _differing(holders):
            self._private.setdefault(key, not self._is_first_step)
        self._is_first_step = False
        if not newcomers:
            return
        stale = _differing([holders[0], *newcomers]) - self._private.keys()
        wanted = [key for key in stale if holders[0].get(key) is not None]
        sent = _ranks.from_first(self._job, lambda: None if self._is_newcomer else {key: values[key] for key in wanted})
        if sent is None:
            raise stranded()
        if self._is_newcomer:
            self._is_newcomer = False
            taken = {key: value for key, value in sent.items() if key[0] in self._owners}
            for (owner, name), value in taken.items():
                vars(self._owners[owner])[name] = value
            self._warn_of(stale - taken.keys() | {key for key, has_changed in self._private.items() if has_changed})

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
                "are not plain data. If the training depends on them, restore them in `on_load_checkpoint`.",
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


def _differing(checksums: list[dict[_Key, int | None]]) -> set[_Key]:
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
