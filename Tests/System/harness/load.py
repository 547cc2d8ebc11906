"""Paced writers, whose rate shows whether a slow node delays the others."""

import contextlib
import threading
import time

# The share of their rate without a fault that the healthy nodes must regain.
REGAINED_SHARE = 0.8
# A value of this size needs a packet of the full size.
LARGE_VALUE_BYTES = 2000


class PacedWriters(contextlib.AbstractContextManager):
    """One client at each given node, which awaits a write and then pauses. A write that fails is tried again, as one long wait."""

    def __init__(self, nodes, value_bytes=LARGE_VALUE_BYTES, pause=0.025):
        self.nodes = nodes
        self.errors = []
        self._value = bytes(value_bytes)
        self._pause = pause
        self._waits = []
        self._waiting_since = {}
        self._has_ended = threading.Event()

    def __enter__(self):
        for node in self.nodes:
            threading.Thread(target=self._write_at, args=[node], daemon=True).start()
        return self

    def __exit__(self, *_):
        self._has_ended.set()

    @property
    def longest_wait(self):
        """The seconds of the longest write so far, including the writes that still wait."""
        return max([time.monotonic() - start for start in list(self._waiting_since.values())] + self._waits)

    def measure_rate(self, seconds=3):
        """Waits for some seconds, and returns the writes a second in that time."""
        start = time.monotonic()
        count = len(self._waits)
        time.sleep(seconds)
        return (len(self._waits) - count) / (time.monotonic() - start)

    def wait_for_speed(self, healthy_rate, seconds=30):
        """Waits until the writers have regained their speed for three seconds, and returns that rate."""
        assert healthy_rate > 0, f"The writers at {self.nodes} got no answer even without a fault: {set(self.errors)}"
        deadline = time.monotonic() + seconds
        rates = []
        while time.monotonic() < deadline:
            rate = self.measure_rate()
            if rate >= REGAINED_SHARE * healthy_rate:
                return rate
            rates.append(round(rate))
        raise AssertionError(f"The writers at {self.nodes} have not regained their {healthy_rate:.0f} writes a second. They had {rates}.")

    def _write_at(self, node):
        while not self._has_ended.is_set():
            self._waiting_since.setdefault(node, time.monotonic())
            try:
                with contextlib.closing(node.cluster.connect(node)) as client:
                    while not self._has_ended.is_set():
                        start = self._waiting_since.setdefault(node, time.monotonic())
                        client.put(f"paced-{node}", self._value)
                        self._waits.append(time.monotonic() - start)
                        del self._waiting_since[node]
                        time.sleep(self._pause)
            except OSError as error:
                self.errors.append(f"{node}: {error}")
                time.sleep(0.05)
