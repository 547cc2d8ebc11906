"""Clients that record a history of a store, and the faults that disturb them."""

import collections
import contextlib
import threading
import time
import traceback

from .history import History
from .processes import run_lockstep
from .store import NODES, victims_of


class Clients:
    """Three clients at each node. A client may lose its connection only because of a fault of its own node.

    `pause` returns the seconds for which a client rests after a step, from the seconds that the step has taken.
    """

    def __init__(self, store, pause=lambda seconds: 0):
        self.store = store
        self._pause = pause
        self.history = History()
        self._is_running = True
        self._disturbed_nodes = set()
        # For each node, the number of its faults that have ended.
        self._recoveries = collections.Counter()
        steps = [self.history.count_and_push, self.history.count_and_push, self.history.take_job]
        self._threads = [threading.Thread(target=self._run, args=(node, step), daemon=True) for node in NODES for step in steps]
        for thread in self._threads:
            thread.start()

    def stop(self):
        self._is_running = False
        for thread in self._threads:
            thread.join()

    @contextlib.contextmanager
    def expecting_losses(self, killed, silenced):
        """Excuses lost connections during a `with` block. A quarantine closes the connections of a node that was stopped or cut off."""
        self._disturbed_nodes = {*killed, *silenced}
        try:
            yield
        except BaseException:
            self._is_running = False
            raise
        # A client may notice only later that its node was killed.
        self._recoveries.update(killed)
        self._disturbed_nodes = set()

    def _run(self, node, step):
        while self._is_running:
            recoveries = self._recoveries[node]
            connection = None
            try:
                connection = self.store.connect(node)
                while self._is_running:
                    start = time.monotonic()
                    step(connection)
                    time.sleep(self._pause(time.monotonic() - start))
            except OSError as error:
                is_excused = node in self._disturbed_nodes or recoveries != self._recoveries[node]
                if connection and not is_excused:
                    self.history.errors.append(f"node {node} has lost a connection although it was not killed: {error}")
                time.sleep(0.05)
            except Exception:
                self.history.errors.append(f"a client of node {node} has ended: {traceback.format_exc()}")
                return


def disturb(store, clients, draw, faults, seconds=1, restarts_slowly=False):
    """Causes one of the faults, ends it within some seconds, and returns its name.

    A node closes its connections after some seconds without a majority. That is excused only if the store `restarts_slowly`.
    """
    node = draw.choice(NODES)
    fault = draw.choice(faults)
    if fault == "resize":
        run_lockstep(f"shards resize store --to {draw.randrange(1, 7)}", settings=store.settings(0), timeout=None)
    victims = victims_of(fault, node)
    silence = contextlib.nullcontext()
    if fault == "stop":
        silence = store.processes[node].stopped()
    if fault == "cut":
        silence = store.cut_off(node)
    silenced = [node] if fault in ("stop", "cut") else []
    if restarts_slowly and fault == "kill two":
        silenced = NODES
    with clients.expecting_losses(killed=victims, silenced=silenced):
        store.kill(*victims)
        with silence:
            time.sleep(draw.uniform(0.05, seconds))
        store.start_all()
    return fault
