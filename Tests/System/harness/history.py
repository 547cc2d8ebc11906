"""Operations of clients on a store, and the check that they are linearizable.

No client sends a command twice, so every command must take effect at most once.
"""

import collections
import itertools
import math
import random
import time
from typing import NamedTuple

from .resp import Error

# The keys of each counter. A transaction or a script increments both keys of the pair, which are in different shards if there are several.
COUNTERS = {f"counter{index}": [f"counter{index}"] for index in range(4)}
PAIR = ["left", "right"]
INCREMENT_BOTH = "return {redis.call('incr', KEYS[1]), redis.call('incr', KEYS[2])}"


class Operation(NamedTuple):
    """An increment or a read of a counter. An increment with an unknown outcome has no value, and never ends."""

    start: float
    end: float
    is_increment: bool
    value: int | None


class History:
    """The operations of any number of threads on counters and on a queue of jobs."""

    def __init__(self):
        self.operations = collections.defaultdict(list)
        self.pushed_jobs = []
        # Descriptions of the things that clients should never have seen.
        self.errors = []
        self._jobs = itertools.count()

    @property
    def known_count(self):
        return sum(operation.value is not None for operation in itertools.chain(*self.operations.values()))

    def __str__(self):
        count = sum(map(len, self.operations.values()))
        return f"{count} operations, of which {count - self.known_count} have an unknown outcome"

    def count_and_push(self, connection):
        """Increments and reads one counter and the pair, and pushes a job."""

        def increment():
            reply = connection("INCR", key)
            return reply if isinstance(reply, Error) else [reply]

        def transaction():
            commands = [["MULTI"], *(["INCR", key] for key in PAIR), ["EXEC"]]
            connection.send(*commands)
            replies = [connection.read() for _ in commands]
            return replies[-1]

        def script():
            return connection("EVAL", INCREMENT_BOTH, len(PAIR), *PAIR)

        key = random.choice(list(COUNTERS))
        self._record(key, increment, is_increment=True)
        self._record(key, lambda: connection("MGET", key), is_increment=False)
        self._record("pair", random.choice([transaction, script]), is_increment=True)
        self._record("pair", lambda: connection("MGET", *PAIR), is_increment=False)
        job = next(self._jobs)
        if isinstance(connection("LPUSH", "todo", job), int):
            self.pushed_jobs.append(job)

    def take_job(self, connection):
        connection("BLMOVE", "todo", "done", "RIGHT", "LEFT", 1)

    def check(self, connection, evidence):
        """Reads the final state, and checks the history up to it. No client may be running. A wrong history is written to `evidence`."""
        for name, keys in (COUNTERS | {"pair": PAIR}).items():
            self._check_counter(connection, name, keys, evidence)
        jobs = collections.Counter(int(job) for name in ["todo", "done"] for job in connection("LRANGE", name, 0, -1))
        for job in {*self.pushed_jobs, *jobs}:
            assert jobs[job] == 1, f"Job {job} is in the lists {jobs[job]} times."
        assert not self.errors, "Clients got wrong answers:\n" + "\n".join(self.errors[:20])
        assert self.pushed_jobs, "The clients have made no progress."

    def _check_counter(self, connection, name, keys, evidence):
        operations = self.operations[name]
        count = len(operations)
        self._record(name, lambda: connection("MGET", *keys), is_increment=False)
        assert len(operations) > count, f'"{name}" cannot be read.'
        reasons = list(itertools.islice(violations(operations), 5))
        if reasons:
            evidence.write_text("\n".join(map(str, operations)))
            raise AssertionError(f'The history of "{name}" is not linearizable: {reasons}')

    def _record(self, name, call, is_increment):
        start = time.monotonic()
        reply = None
        try:
            reply = call()
        finally:
            if reply is None or isinstance(reply, Error):
                self._record_failure(name, start, is_increment, reply or "UNKNOWN")
        if reply is None or isinstance(reply, Error):
            return
        values = {int(value or 0) for value in reply}
        if len(values) > 1:
            self.errors.append(f"{name} is not atomic: {reply}")
        self.operations[name].append(Operation(start, time.monotonic(), is_increment, min(values)))

    def _record_failure(self, name, start, is_increment, error):
        if not error.startswith(("UNKNOWN", "UNAVAILABLE")):
            self.errors.append(error)
        may_have_run = not error.startswith("UNAVAILABLE")
        if is_increment and may_have_run:
            self.operations[name].append(Operation(start, math.inf, is_increment, None))


def violations(operations):
    """Yields the reasons why the history of a counter is not linearizable. Each increment has returned its place in the order."""
    places = [operation.value for operation in operations if operation.is_increment and operation.value is not None]
    if len(set(places)) < len(places):
        yield "two increments have returned the same value"

    starts = [(operation.start, False, index) for index, operation in enumerate(operations)]
    ends = [(operation.end, True, index) for index, operation in enumerate(operations) if operation.end != math.inf]
    highest_returned = 0
    begun_increments = 0
    least_values = {}
    for _, is_end, index in sorted(starts + ends):
        operation = operations[index]
        if not is_end:
            step = 1 if operation.is_increment else 0
            least_values[index] = highest_returned + step
            begun_increments += step
        elif least_values[index] <= operation.value <= begun_increments:
            highest_returned = max(highest_returned, operation.value)
        else:
            yield f"the value was {operation.value}, when it had to be from {least_values[index]} to {begun_increments}"
