"""Collective operations on NumPy arrays and torch tensors, which survive the death of a participant."""

from __future__ import annotations

import contextlib
import ctypes
import dataclasses
import functools
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Generic, Literal, Self, TypeVar

from . import errors, wire
from ._arrays import Elements
from ._library import Bytes, Handle, Result, TeamOptions, count, library, seconds, text
from ._operations import Steps, awaitable, blocking, check

if TYPE_CHECKING:
    from .processes import _Process

__all__ = ["Agreed", "AsyncTeam", "Team"]

T = TypeVar("T")
A = TypeVar("A")

Reduction = Literal["sum", "average", "product", "minimum", "maximum"]
LossPolicy = Literal["continue", "fail"]

_REDUCTIONS = {"sum": 0, "average": 1, "product": 2, "minimum": 3, "maximum": 4}
_REDUCTIONS_OF_BOOLS = {"sum": 4, "product": 3, "minimum": 3, "maximum": 4}


@dataclasses.dataclass(frozen=True)
class Agreed(Generic[T]):
    """The result of an operation, and the names of the participants whose inputs it has. All participants get the same names."""

    value: T
    contributors: tuple[str, ...]


@functools.lru_cache(maxsize=16)
def _report(data: bytes) -> tuple[tuple[str, ...], tuple[str, ...], int, list[int]]:
    report = wire.decode(data)
    return tuple(report["contributors"]), tuple(report["participants"]), report["rank"], report["sizes"]


def _reduction(name: str, elements: Elements) -> int:
    known = _REDUCTIONS_OF_BOOLS if elements.is_bool else _REDUCTIONS
    if name not in known:
        raise ValueError(f"The reduction is {name!r}; for these elements it must be one of {', '.join(known)}.")
    return known[name]


class _Team:
    participants: tuple[str, ...]
    """The names of the participants of the next operation, in their order. The list changes only during operations."""
    rank: int
    """This participant's position in `participants`."""
    is_newcomer: bool
    """True if the team has existed before this participant, and until `synchronize` has returned the state."""

    def __init__(self, handle: Handle, process: object) -> None:
        self._handle, self._process = handle, process

    @classmethod
    def _join(
        cls, process: _Process[Any], team: str, size: int, name: str | None, on_loss: LossPolicy, minimum_size: int, timeout: float
    ) -> Steps[Self]:
        if on_loss not in ("continue", "fail"):
            raise ValueError(f'`on_loss` is {on_loss!r}; it must be "continue" or "fail".')
        own_name = None if name is None else text(name, "name")
        options = TeamOptions(own_name, count(size, "size"), count(minimum_size, "minimum_size"), on_loss == "fail", seconds(timeout))
        joined = cls(library().lockstep_team(process._handle, text(team, "team"), options), process)
        joined.is_newcomer = bool((yield from joined._finish(joined._handle))[0].number)
        return joined

    def _finish(self, operation: Handle) -> Steps[tuple[Result, tuple[str, ...], list[int]]]:
        result = yield operation
        operation.borrowed = None
        if result.error_code in (b"outcomeUnknown", b"notExecuted", b"noAnswer"):
            raise errors.Removed(
                "removed", "This participant has left its team, because it reaches no majority of its cluster. Join again."
            )
        # An error that the team survives may have changed the participants too.
        if result.error_code not in (None, b"participantLost", b"mismatch", b"inputTooLarge") or not result.value_size:
            check(result)
        contributors, self.participants, self.rank, sizes = _report(result.value)
        return check(result), contributors, sizes

    def _all_reduce(self, array: Any, reduction: Reduction = "sum") -> Steps[tuple[str, ...]]:
        """Replaces the elements of an array by their combination over all participants, and returns the contributors.

        All participants get the same bits. "average" divides by the number of contributors. After an error the array is unchanged.
        """
        elements = Elements(array, is_written=True)
        operation = elements.begin(library().lockstep_all_reduce, self._handle, _reduction(reduction, elements))
        _, contributors, _ = yield from self._finish(operation)
        elements.write_back()
        return contributors

    def _reduce_scatter(self, array: A, reduction: Reduction = "sum") -> Steps[Agreed[tuple[slice, A]]]:
        """Combines the arrays of all participants. Returns this participant's chunk of the flattened result, and the chunk's place."""
        elements = Elements(array)
        operation = elements.begin(library().lockstep_reduce_scatter, self._handle, _reduction(reduction, elements))
        result, contributors, (size,) = yield from self._finish(operation)
        return Agreed((slice(result.number, result.number + size), elements.flat(result.payload(operation))), contributors)

    def _broadcast(self, array: Any, root: int = 0) -> Steps[None]:
        """Replaces the elements of an array by those of the participant at the position `root`.

        Raises:
            ParticipantLost: The root is gone.
        """
        is_written = root != self.rank
        elements = Elements(array, is_written=is_written)
        yield from self._finish(elements.begin(library().lockstep_broadcast, self._handle, count(root, "root")))
        if is_written:
            elements.write_back()

    def _all_gather(self, array: A) -> Steps[Agreed[list[A]]]:
        """Returns the arrays of all contributors. Their first dimensions may differ."""
        elements = Elements(array)
        operation = elements.begin(library().lockstep_all_gather, self._handle)
        result, contributors, sizes = yield from self._finish(operation)
        return Agreed(elements.parts(result.payload(operation), sizes), contributors)

    def _all_to_all(self, array: A, rows: Sequence[int]) -> Steps[Agreed[list[A]]]:
        """Sends the first `rows[0]` rows of an array to the first participant, and so on. Returns the contributors' rows for this one."""
        elements = Elements(array)
        sizes = (ctypes.c_size_t * len(rows))(*(count(count(each, "rows") * elements.row_size, "rows") for each in rows))
        operation = elements.begin(library().lockstep_all_to_all, self._handle, sizes, len(sizes))
        result, contributors, received = yield from self._finish(operation)
        return Agreed(elements.parts(result.payload(operation), received), contributors)

    def _barrier(self) -> Steps[tuple[str, ...]]:
        """Waits until all participants have called this method, or are gone. Returns those that have called it."""
        return (yield from self._finish(library().lockstep_team_barrier(self._handle)))[1]

    def _synchronize(self, state: Callable[[], bytes]) -> Steps[memoryview | None]:
        """Admits the newcomers that wait, and gives them the state. Returns that state at a newcomer, and None at the others.

        All participants call this method at the places where a newcomer may begin, and a newcomer calls it first. `state` is called
        only if there are newcomers. If it raises, this participant leaves the team.
        """
        if not self.is_newcomer and not (yield from self._finish(library().lockstep_admit(self._handle)))[0].number:
            return None
        try:
            data = b"" if self.is_newcomer else state()
            data = data if type(data) is bytes else bytes(memoryview(data))
        except BaseException:
            self._handle.free()
            raise
        operation = library().lockstep_transfer_state(self._handle, Bytes(data, len(data)))
        result, _, _ = yield from self._finish(operation)
        was_newcomer, self.is_newcomer = self.is_newcomer, False
        return result.payload(operation) if was_newcomer else None

    def _leave(self) -> Steps[None]:
        """Leaves the team. The other participants go on as after a death, but without waiting."""
        # Closing fails only if there is nothing to leave, as in a fork or after the handle was freed.
        yield library().lockstep_close(self._handle)


class Team(_Team, contextlib.AbstractContextManager["Team"]):
    """One participant's access to a team, whose participants make the same operations in the same order, one at a time.

    An array without gaps is read and written where it is, and any other array is copied. A participant that is interrupted during an
    operation leaves the team. Use the object in a `with` statement to leave at its end.
    """

    all_reduce = blocking(_Team._all_reduce)
    reduce_scatter = blocking(_Team._reduce_scatter)
    broadcast = blocking(_Team._broadcast)
    all_gather = blocking(_Team._all_gather)
    all_to_all = blocking(_Team._all_to_all)
    barrier = blocking(_Team._barrier)
    synchronize = blocking(_Team._synchronize)
    leave = blocking(_Team._leave)

    def __exit__(self, *exception: object) -> None:
        self.leave()


class AsyncTeam(_Team, contextlib.AbstractAsyncContextManager["AsyncTeam"]):
    """A `Team` for asyncio. Leave an array alone until its operation has ended."""

    all_reduce = awaitable(_Team._all_reduce)
    reduce_scatter = awaitable(_Team._reduce_scatter)
    broadcast = awaitable(_Team._broadcast)
    all_gather = awaitable(_Team._all_gather)
    all_to_all = awaitable(_Team._all_to_all)
    barrier = awaitable(_Team._barrier)
    synchronize = awaitable(_Team._synchronize)
    leave = awaitable(_Team._leave)

    async def __aexit__(self, *exception: object) -> None:
        await self.leave()
