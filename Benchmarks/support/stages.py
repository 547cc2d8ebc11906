"""The pipelines that `lockstep serve` runs for the comparison with Ray Serve."""

import os
import time

import lockstep

BATCH = 32
# The elastic pool grows when a request has waited for this time.
TARGET_WAIT_SECONDS = 0.02


def empty_stages(names, batch):
    return [lockstep.stage(name=name, batch=batch, workers=1)(lambda values: values) for name in names]


a, b, c = empty_stages("abc", batch=1)
empty = lockstep.pipeline(name="empty")(lambda value: c(b(a(value))))

d, e, f = empty_stages("def", batch=BATCH)
batched = lockstep.pipeline(name="batched")(lambda value: f(e(d(value))))


@lockstep.stage(workers=(1, 2), target_wait=TARGET_WAIT_SECONDS, shrink_after=0.2)
def rest(orders):
    """Sleeps, and returns the time at which it began. The first worker with a path writes its process ID there, and awaits its kill."""
    start = time.monotonic_ns()
    seconds, path = orders[0]
    if path and not os.path.exists(path):
        with open(path, "w") as file:
            file.write(str(os.getpid()))
        seconds = 60
    time.sleep(seconds)
    return [start]


elastic = lockstep.pipeline(name="elastic")(lambda order: rest(order))
