"""Checks the number of shards that the store chooses for its nodes."""

import collections
import contextlib
import json
import time

from harness.history import History
from harness.processes import run_lockstep
from harness.store import Store
from harness.waiting import repeating, until


def replica_counts(store):
    """Returns the number of the store's shards that each node keeps, as node 0 sees it."""
    statuses = map(json.loads, run_lockstep("status --json --cluster", store.cluster).splitlines())
    [groups] = [status["groups"] for status in statuses if status["node"] == "node-0"]
    return collections.Counter(name for group in groups if group["name"].startswith("store/") for name in group["replicas"])


def wait_for_share(store, shards):
    wanted = {f"node-{node}": shards for node in store.nodes}
    until(lambda: replica_counts(store) == wanted, lambda: f"each node keeps {shards} shards: {replica_counts(store)}", interval=0.5)


class GrowingStore(Store):
    """Ten nodes, of which nine start at first."""

    def __init__(self):
        super().__init__("--replicas=3", nodes=range(10))
        self.nodes = range(9)

    def settings(self, node):
        return super().settings(node) | {"LOCKSTEP_EXPECTING": "9"}


def test_three_nodes_keep_all_keys_in_one_shard_whatever_the_limit():
    with Store("--shards=12") as store:
        assert store.connect(0)("SET", "a", 1) == "OK"
        wait_for_share(store, shards=1)


def test_a_node_remembers_the_limit_of_its_shards():
    with Store("--replicas=1", "--shards=2") as store:
        until(lambda: replica_counts(store).total() == 2, "the store has two shards")
        store.kill(*store.nodes)
        store.options = []
        store.start_all()
        # Lockstep would choose three shards ten seconds after the start.
        time.sleep(15)
        assert replica_counts(store).total() == 2


def test_nine_nodes_have_equal_shares_and_a_tenth_node_takes_its_share_under_load(tmp_path):
    history = History()
    with GrowingStore() as store:
        with contextlib.ExitStack() as load:
            for node in (0, 4, 8):
                connection = store.connect(node)
                load.enter_context(repeating(lambda connection=connection: history.count_and_push(connection), pause=0.01))
            wait_for_share(store, shards=1)
            store.nodes = range(10)
            store.start_all()
            wait_for_share(store, shards=3)
            # A resize to the present number returns when all slots have moved.
            run_lockstep("shards resize store --to 10 --cluster", store.cluster)
        history.check(store.connect(9), evidence=tmp_path / "history.log")
