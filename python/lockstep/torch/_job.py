"""This process as a rank of a job, whose ranks are the members of a cluster of their own."""

from __future__ import annotations

import contextlib
import hashlib
import os
import threading
import uuid
import warnings
from collections.abc import Callable, Iterable, Iterator

import torch.distributed as dist

from .. import errors
from .._operations import run as run_steps
from ..launching import progress
from ..processes import _given_settings, join
from ..teams import Team

# The variables by which torchrun, Slurm and similar launchers tell one run of a program from another.
_RUN_VARIABLES = ("TORCHELASTIC_RUN_ID", "MASTER_PORT", "SLURM_JOB_ID")


def run_of_launcher() -> str:
    return " ".join(f"{variable}={os.environ[variable]}" for variable in _RUN_VARIABLES if os.environ.get(variable))


def ranks_of(participants: Iterable[str]) -> list[int]:
    return [int(name.removeprefix("rank-")) for name in participants]


def lost(cause: str) -> errors.ParticipantLost:
    advice = "This operation needs all ranks of its group. With `ElasticDDP` it works again in the step in which they are back."
    return errors.ParticipantLost("participantLost", f"{cause} {advice}")


def stranded() -> errors.ParticipantLost:
    """Returns the error of a restarted rank that must not begin the training anew, and tells the launcher."""
    progress.report(progress.STRANDED)
    return errors.ParticipantLost("participantLost", "All ranks with the state have died. Restart the job from a checkpoint.")


class Job:
    """The teams of this rank.

    Attributes:
        is_late: True if the job has begun without this process, until the other ranks have admitted it.
        generation: The number of admissions. Each process group forms anew after an admission.
        live_team: The team of the live ranks of an elastic training; None until this rank is in that team.
        training_count: The number of elastic trainings that this process has begun.
    """

    present: Job | None = None
    _count = 0

    def __init__(self, name: str, run: str, rank: int, size: int, timeout: float) -> None:
        self.rank = rank
        self.size = size
        self.timeout = timeout
        self.live_team: Team | None = None
        self.training_thread: threading.Thread | None = None
        self.training_count = 0
        self.generation = 0
        self._run = run
        self._presence: Team | None = None
        # The names of the teams have the identity too, because a setting may give two runs the same cluster.
        self._identity = hashlib.sha256(repr((name, run)).encode()).hexdigest()[:12]
        # The name of a cluster has at most 64 bytes.
        cluster = _given_settings().get("LOCKSTEP_CLUSTER") or (f"{name[:44]}-{self._identity}" if run else name)
        Job._count += 1
        if Job._count > 1:
            # A rank that initializes again must not find the cluster that a slower rank has not left yet.
            cluster += f"-{Job._count}"
        with self._warning_of_wait():
            # The zeros let the names sort as the ranks do.
            self._member = join(cluster, f"rank-{rank:03}", size, join_timeout=timeout)
            self.is_late = not self._member.is_founder and self._has_begun()
            if not self.is_late and Job._count == 1 and progress.is_restart():
                raise stranded()
            if not self.is_late:
                self.enter(0)
                self._founders = self._join("founders", size, timeout)

    @classmethod
    def of_framework(cls, timeout: float) -> Job:
        """Returns the job that the launcher's variables describe. A framework's own collectives would not survive, so it gets no group."""
        if dist.is_initialized():
            raise ValueError("Lockstep's Trainer connects the ranks itself. Leave `init_process_group` out.")
        if not cls.present:
            size = int(os.environ.get("WORLD_SIZE", "1"))
            run = run_of_launcher() if size > 1 else uuid.uuid4().hex
            if size > 1 and not (run and "RANK" in os.environ):
                raise ValueError("This rank does not know its job. Start it with `lockstep run`, or set RANK and TORCHELASTIC_RUN_ID.")
            cls.present = cls("training", run, int(os.environ.get("RANK", "0")), size, timeout)
            if not cls.present.is_late:
                cls.present.join_live_ranks(minimum_size=1)
        return cls.present

    @property
    def position(self) -> int:
        """This rank's position among the live ranks, the oldest first. A rank that waits for its admission is never the first."""
        return self.live_team.rank if self.live_team else max(1, self.rank)

    @property
    def has_live_ranks(self) -> bool:
        """True if an elastic training has begun, which a late rank can join only at a step."""
        return self.is_late and self._exists("live")

    def close(self) -> None:
        Job.present = None
        self._member.close()

    def enter(self, generation: int) -> None:
        """Shows this process to the other ranks by a team of its own, which ends with the process."""
        if self._presence:
            self._presence.leave()
        self._presence = self._join(f"present-{generation}-{self.rank}", 1, self.timeout)
        self.generation = generation

    def join_live_ranks(self, minimum_size: int) -> Team:
        """Forms the team of the live ranks. On a late rank, waits until the other ranks begin a step."""

        def check() -> None:
            if self.is_late and not self._has_begun():
                raise errors.Removed("removed", f"The training has ended before rank {self.rank} was back. End this process.")

        with self._warning_of_wait():
            self.live_team = self._join("live", self.size, self.timeout, check, minimum_size=minimum_size)
        self.training_thread = threading.current_thread()
        return self.live_team

    def form(self, name: str, ranks: list[int], timeout: float) -> Team:
        """Forms a team of some ranks in their order, whose operations fail after a death. Raises as soon as one of the ranks is gone."""
        if self.is_late:
            raise lost("This rank has been restarted, and is in no process group before its first step.")
        generation = self.generation
        team = f"{name}-{generation}"

        def check() -> None:
            gone = [rank for rank in ranks if not self._exists(f"present-{generation}-{rank}")]
            if gone and not self._exists(team):
                raise lost(f"Rank {gone[0]} has been lost.")

        try:
            return self._join(team, len(ranks), timeout, check, place=ranks.index(self.rank), minimum_size=len(ranks))
        except errors.TimedOut:
            message = f"Not all of the ranks {ranks} have begun this operation within the timeout of {timeout} seconds. Read their output."
            raise errors.TimedOut("timedOut", message) from None

    def _join(
        self, team: str, size: int, timeout: float, check: Callable[[], None] | None = None, place: int | None = None, minimum_size: int = 1
    ) -> Team:
        name = f"rank-{self.rank if place is None else place:03}"
        steps = Team._join(self._member, f"{team}-{self._identity}", size, name, "continue", minimum_size, timeout)
        return run_steps(steps, check)

    def _exists(self, team: str) -> bool:
        return self._member.census(f"{team}-{self._identity}")[0] > 0

    def _has_begun(self) -> bool:
        return self._exists("live") or self._exists("founders")

    @contextlib.contextmanager
    def _warning_of_wait(self) -> Iterator[None]:
        text = f"Rank {self.rank} has waited for the other ranks for 30 seconds. If the training has ended without it, end this process."
        text += f' All ranks must belong to the same run, and the run of this rank is "{self._run}".'
        timer = threading.Timer(30, warnings.warn, [text])
        timer.start()
        try:
            yield
        finally:
            timer.cancel()
