"""Checks the events of `lockstep-lab contender` for two holds at once, two answering clusters, and lost updates.

The checker uses only the event files and the test's own log of faults. It shares no code with Lockstep.

Each process has a file, with one event on each line. Times are nanoseconds of CLOCK_MONOTONIC there, and seconds here.

begin NAME TOKEN TIME                                      a closure has begun to run under a hold
holds NAME TOKEN TIME                                      the closure was not cancelled at this time
end NAME TOKEN TIME                                        the closure has ended
answer COUNTER COUNT INCARNATION CALLED ANSWERED           an increment was acknowledged
status INCARNATION CLUSTER VIEW MEMBERS STATE TIME [LOSS]  a member's status; CLUSTER is the time at which its cluster began
error ACTIVITY TIME TEXT                                   a call has failed, which any fault may cause
"""

import collections
import dataclasses
import enum
import itertools
import math
from typing import NamedTuple

OFFICE = "office"
LOCK = "lock"
MEMORY_COUNTER = "memory"
DURABLE_COUNTER = "durable"
# A process that was stopped cannot cancel its closures before its threads have run again.
WAKING_SECONDS = 0.5


class Rule(enum.Enum):
    ONE_HOLD = "Two holds overlap"
    GROWING_TOKENS = "A token has not grown"
    ONE_CLUSTER = "Two clusters answer"
    GROWING_COUNTS = "A counter has lost an update"
    KEPT_LEADERSHIP = "A healthy leader was deposed"


class Violation(NamedTuple):
    rule: Rule
    evidence: str

    def __str__(self):
        return f"{self.rule.value}: {self.evidence}."


@dataclasses.dataclass
class Hold:
    process: str
    name: str
    token: int
    # The times at which the closure saw that it was not cancelled.
    times: list[float]
    has_ended: bool = False

    @property
    def first(self):
        return self.times[0]

    @property
    def last(self):
        return self.times[-1]

    def __str__(self):
        return f'{self.process} held "{self.name}" with the token {self.token} from {self.first:.3f} to {self.last:.3f}'


class Answer(NamedTuple):
    process: str
    counter: str
    count: int
    incarnation: int
    called: float
    answered: float

    def __str__(self):
        return f'{self.process} called "{self.counter}" at {self.called:.3f} and got {self.count} at {self.answered:.3f}'


class Status(NamedTuple):
    process: str
    incarnation: int
    cluster: int
    view: int
    members: frozenset[str]
    # True if all groups are active, and no replica waits for its state.
    is_restored: bool
    time: float
    # The reason why the counter in memory may lack acknowledged updates; empty if the member reports no loss.
    loss: str


class Period(NamedTuple):
    process: str
    start: float
    end: float


@dataclasses.dataclass
class FaultLog:
    """The actions of the test that change what the checker may expect. A partition excuses nothing, and so is not listed."""

    # The time at which each dead process was known to be dead.
    deaths: dict[str, float] = dataclasses.field(default_factory=dict)
    # The periods in which a process was stopped.
    stops: list[Period] = dataclasses.field(default_factory=list)
    # The periods in which the leader reached all members, and so had to stay the leader.
    healthy_leaders: list[Period] = dataclasses.field(default_factory=list)


class Events:
    """The events of all processes. A process has a name that no other process has, not even a restart of the same node."""

    def __init__(self):
        self.holds = []
        self.answers = []
        self.statuses = []
        self.last_statuses = {}
        self.last_errors = {}
        self._open_holds = {}
        self._offsets = collections.Counter()

    def read(self, folder):
        """Adds the lines that the files `PROCESS.events` have gained since the last call."""
        for path in folder.glob("*.events"):
            if path.stat().st_size == self._offsets[path]:
                continue
            with path.open("rb") as file:
                file.seek(self._offsets[path])
                # The last line may still be incomplete.
                lines = file.read().split(b"\n")[:-1]
            for line in lines:
                self._offsets[path] += len(line) + 1
                self.add(path.stem, line.decode())

    def add(self, process, line):
        match line.split():
            case ["begin", name, token, time]:
                hold = Hold(process, name, int(token), [_seconds(time)])
                self._open_holds[process, name, token] = hold
                self.holds.append(hold)
            case ["holds", name, token, time]:
                self._open_holds[process, name, token].times.append(_seconds(time))
            case ["end", name, token, _]:
                self._open_holds.pop((process, name, token)).has_ended = True
            case ["answer", counter, count, incarnation, called, answered]:
                self.answers.append(Answer(process, counter, int(count), int(incarnation), _seconds(called), _seconds(answered)))
            case ["status", incarnation, cluster, view, members, state, time, *loss]:
                names = frozenset(members.split(","))
                status = Status(
                    process, int(incarnation), int(cluster), int(view), names, state == "restored", _seconds(time), " ".join(loss)
                )
                self.statuses.append(status)
                self.last_statuses[process] = status
            case ["error", activity, time, *text]:
                self.last_errors[process] = f'"{activity}" failed at {_seconds(time):.3f}: {" ".join(text)}'
            case _:
                raise ValueError(f'{process} has written "{line}", which is not an event.')

    @property
    def clusters(self):
        """The clusters that any member has reported, the earliest first."""
        return sorted({status.cluster for status in self.statuses})

    @property
    def clusters_with_loss(self):
        return {status.cluster for status in self.statuses if status.loss}

    def answers_by_cluster(self):
        """Returns the answers of each cluster. An answer is left out if its incarnation has ended before its first status."""
        clusters = {status.incarnation: status.cluster for status in self.statuses}
        answers = collections.defaultdict(list)
        for answer in self.answers:
            if answer.incarnation in clusters:
                answers[clusters[answer.incarnation]].append(answer)
        return answers


def _seconds(nanoseconds):
    return int(nanoseconds) / 1e9


def find_violations(events, faults):
    holds = sorted(_without_excused_times(events.holds, faults.stops), key=lambda hold: hold.first)
    violations = []
    for name in sorted({hold.name for hold in holds}):
        violations += _check_holds([hold for hold in holds if hold.name == name])
    violations += _check_leaders(events.holds, faults.healthy_leaders)
    violations += _check_clusters(events.answers_by_cluster())
    violations += _check_counts([answer for answer in events.answers if answer.counter == DURABLE_COUNTER])
    for answers in _unbroken_histories(events, faults.deaths):
        violations += _check_counts(answers)
    return violations


def _without_excused_times(holds, stops):
    """Yields the holds without the times at which their processes were stopped, or were just waking.

    A closure that still runs after that has never lost its hold, so its hold then covers the whole stop.
    """
    for hold in holds:
        times = hold.times
        for stop in stops:
            if stop.process == hold.process:
                times = [time for time in times if not stop.start <= time <= stop.end + WAKING_SECONDS]
        if times:
            yield dataclasses.replace(hold, times=[hold.first, times[-1]])


def _check_holds(holds):
    """Checks the holds of one name, which are sorted by their beginnings."""
    longest = holds[0]
    for previous, hold in itertools.pairwise(holds):
        if hold.first < longest.last:
            yield Violation(Rule.ONE_HOLD, f"{longest}, and {hold}")
        if hold.token <= previous.token:
            yield Violation(Rule.GROWING_TOKENS, f"{previous}, and then {hold}")
        if hold.last > longest.last:
            longest = hold


def _check_leaders(holds, healthy_leaders):
    for period in healthy_leaders:
        terms = [hold for hold in holds if hold.name == OFFICE and hold.process == period.process]
        if not any(term.first <= period.start and period.end <= term.last for term in terms):
            yield Violation(Rule.KEPT_LEADERSHIP, f"{period.process} had to lead from {period.start:.3f} to {period.end:.3f}")


def _check_clusters(answers_by_cluster):
    """Checks that no cluster acknowledges an update that began after a later cluster had acknowledged an update."""
    last_calls = {cluster: max(answers, key=lambda answer: answer.called) for cluster, answers in answers_by_cluster.items()}
    first_answers = {cluster: min(answers, key=lambda answer: answer.answered) for cluster, answers in answers_by_cluster.items()}
    for earlier, later in itertools.combinations(sorted(answers_by_cluster), 2):
        if last_calls[earlier].called > first_answers[later].answered:
            evidence = f"in cluster {later}, {first_answers[later]}; in the earlier cluster {earlier}, {last_calls[earlier]}"
            yield Violation(Rule.ONE_CLUSTER, evidence)


def _unbroken_histories(events, deaths):
    """Returns the answers of the counter in memory, in lists within which the counter must have kept all updates.

    A new list begins with each cluster that reports a loss, or that no process of an earlier cluster has lived to see.
    """
    statuses = collections.defaultdict(list)
    for status in events.statuses:
        statuses[status.cluster].append(status)
    answers = events.answers_by_cluster()
    histories = []
    earlier_processes = set()
    for cluster in sorted(statuses):
        first_seen = min(status.time for status in statuses[cluster])
        has_survivor = any(deaths.get(process, math.inf) > first_seen for process in earlier_processes)
        reports_loss = any(status.loss for status in statuses[cluster])
        if reports_loss or not has_survivor:
            histories.append([])
        histories[-1] += [answer for answer in answers[cluster] if answer.counter == MEMORY_COUNTER]
        earlier_processes |= {status.process for status in statuses[cluster]}
    return histories


def _check_counts(answers):
    """Checks that no count repeats, and that each count is above the counts that were acknowledged before its call began.

    One lost update makes many later answers wrong, so only the first of these answers is reported.
    """
    finished = collections.deque(sorted(answers, key=lambda answer: answer.answered))
    highest = None
    by_count = {}
    for answer in sorted(answers, key=lambda answer: answer.called):
        while finished[0].answered < answer.called:
            earlier = finished.popleft()
            if highest is None or earlier.count > highest.count:
                highest = earlier
        if highest is not None and answer.count < highest.count:
            return [Violation(Rule.GROWING_COUNTS, f"{highest}, and then {answer}")]
        if answer.count in by_count:
            return [Violation(Rule.GROWING_COUNTS, f"{by_count[answer.count]}, and {answer}")]
        by_count[answer.count] = answer
    return []
