"""`send` and `recv` among the ranks of a process group."""

from __future__ import annotations

import collections
import functools
import threading
from typing import NamedTuple

import torch
from torch import Tensor

from .. import errors
from ..teams import Team
from ._job import Job, lost
from ._tensors import bytes_of, in_pieces, write_bytes
from ._work import SerialQueue, Work

# A pair of ranks may be silent for any time. The deadline is that of `Work.wait`.
_SILENCE_SECONDS_MAX = 1e8
# The most bytes of messages that a rank keeps while it waits for a later message with another tag.
_EARLY_BYTES_MAX = 1 << 30


class _Message(NamedTuple):
    source: int
    tag: int
    data: Tensor


class _Receive(NamedTuple):
    sources: frozenset[int]
    tag: int
    work: Work

    def matches(self, message: _Message) -> bool:
        return message.source in self.sources and message.tag == self.tag


class Messages:
    """Each direction between two ranks is a team, in which the sender broadcasts. A thread listens while a `recv` waits for that sender."""

    def __init__(self, job: Job, name: str, ranks: list[int]) -> None:
        self._job = job
        self._name = name
        self._ranks = ranks
        self._rank = ranks.index(job.rank)
        self._teams: dict[tuple[int, int], Team] = {}
        self._outgoing: dict[int, SerialQueue] = collections.defaultdict(SerialQueue)
        self._lock = threading.RLock()
        self._receives: list[_Receive] = []
        self._early: list[_Message] = []
        self._listening: set[int] = set()
        self._failures: dict[int, Exception] = {}

    def close(self) -> None:
        for team in list(self._teams.values()):
            team.leave()

    def send(self, tensor: Tensor, target: int, tag: int, timeout: float) -> Work:
        def transmit() -> None:
            data = bytes_of(tensor)
            if target == self._rank:
                self._arrive(_Message(target, tag, data.clone()))
                return
            team = self._team(self._rank, target)
            try:
                team.broadcast(torch.tensor([tag, len(data)]))
                in_pieces(data, team.broadcast)
            except errors.ParticipantLost:
                raise lost(f"Rank {self._ranks[target]} has been lost.") from None

        with self._lock:
            return self._outgoing[target].submit(Work([tensor], timeout), transmit)

    def receive(self, tensor: Tensor, source: int | None, tag: int, timeout: float) -> Work:
        sources = frozenset(range(len(self._ranks))) - {self._rank} if source is None else frozenset([source])
        receive = _Receive(sources, tag, Work([tensor], timeout))
        receive.work.on_timeout = functools.partial(self._withdraw, id(receive))
        with self._lock:
            self._receives.append(receive)
            self._match()
            for sender in sources - self._listening - self._failures.keys() - {self._rank}:
                self._listening.add(sender)
                threading.Thread(target=self._listen, args=[sender], name="lockstep-recv", daemon=True).start()
        return receive.work

    def _withdraw(self, identity: int) -> None:
        with self._lock:
            self._receives = [each for each in self._receives if id(each) != identity]

    def _team(self, source: int, target: int) -> Team:
        if (source, target) not in self._teams:
            pair = [self._ranks[source], self._ranks[target]]
            self._teams[source, target] = self._job.form(f"{self._name}-{source}-to-{target}", pair, _SILENCE_SECONDS_MAX)
        return self._teams[source, target]

    def _listen(self, source: int) -> None:
        try:
            while self._keeps_listening(source):
                team = self._team(source, self._rank)
                team.broadcast(header := torch.zeros(2, dtype=torch.int64))
                tag, size = header.tolist()
                in_pieces(data := torch.empty(size, dtype=torch.uint8), team.broadcast)
                self._arrive(_Message(source, tag, data))
        except Exception as error:
            with self._lock:
                is_lost = isinstance(error, errors.ParticipantLost)
                self._failures[source] = lost(f"Rank {self._ranks[source]} has been lost.") if is_lost else error
                self._match()

    def _keeps_listening(self, source: int) -> bool:
        with self._lock:
            if not any(source in each.sources for each in self._receives):
                self._listening.remove(source)
                return False
            if sum(len(each.data) for each in self._early) > _EARLY_BYTES_MAX:
                raise errors.Overloaded(
                    "overloaded", "More than 1 GiB of messages have tags for which no `recv` waits. Receive them first."
                )
            return True

    def _arrive(self, message: _Message) -> None:
        with self._lock:
            self._early.append(message)
            self._match()

    def _match(self) -> None:
        for receive in self._receives:
            place = next((place for place, message in enumerate(self._early) if receive.matches(message)), None)
            if place is not None:
                self._withdraw(id(receive))
                receive.work.run(functools.partial(_deliver, self._early.pop(place), receive.work))
            elif receive.sources and receive.sources <= self._failures.keys():
                self._withdraw(id(receive))
                receive.work.finish(self._failures[min(receive.sources)])


def _deliver(message: _Message, work: Work) -> None:
    (tensor,) = work.outputs
    if tensor.nbytes != len(message.data):
        raise errors.Mismatch(
            "mismatch", f"The message has {len(message.data)} bytes, and the tensor has {tensor.nbytes}. Give both one size."
        )
    work.source = message.source
    with torch.inference_mode():
        write_bytes(tensor, message.data)
