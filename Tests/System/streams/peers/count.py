"""Counts the records of each key of `words` into `counts`, exactly once. Its arguments are the brokers and a folder for its state."""

import sys

from quixstreams import Application


def increment(_, state):
    count = state.get("count", 0) + 1
    state.set("count", count)
    return count


app = Application(
    sys.argv[1],
    consumer_group="count",
    processing_guarantee="exactly-once",
    auto_offset_reset="earliest",
    state_dir=sys.argv[2],
    commit_interval=0.2,
    consumer_extra_config={"session.timeout.ms": 6000},
    # docs/streams/README.md recommends this strategy for transactional producers of librdkafka.
    producer_extra_config={"transaction.timeout.ms": 10_000, "metadata.recovery.strategy": "none"},
)
app.dataframe(app.topic("words")).apply(increment, stateful=True).to_topic(app.topic("counts"))
app.run()
