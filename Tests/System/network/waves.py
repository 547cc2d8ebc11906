"""Draws waves of overlapping faults for five nodes and two clients. The waves follow from the seed alone."""

import itertools
from typing import NamedTuple

NODES = (0, 1, 2, 3, 4)
CLIENTS = (5, 6)
MAJORITY = 3


class Step(NamedTuple):
    """A call of a method of the cluster, some seconds after the start of the wave."""

    time: float
    action: str
    # A node, or the pairs of a sender and a receiver between which packets are lost.
    subject: int | list[tuple[int, int]]


class Wave(NamedTuple):
    steps: list[Step]
    # The time at which the network heals and stopped processes continue.
    seconds: float
    # The dead nodes that are started at the end, so that a majority runs.
    starts: list[int]


class Plan:
    """`seeds` are the nodes whose addresses are the cluster's seeds. The process of the node `survivor` is never ended."""

    def __init__(self, draw, seeds, survivor):
        self._draw = draw
        self._seeds = set(seeds)
        self._mortals = [node for node in NODES if node != survivor]
        self._running = set(NODES)
        self._steps = []
        self._time = 0.0

    def next_wave(self):
        self._steps = []
        self._time = 0.0
        faults = [self._kill, self._terminate, self._vanish, self._stop, self._rolling_restart]
        faults += [self._partition, self._one_way_partition, self._bridged_partition, self._flapping_partition]
        for fault in self._draw.choices(faults, k=self._draw.randint(3, 9)):
            fault()
            # A node that returns during the wave lets the next fault hit a join or a recovery.
            if self._draw.random() < 1 / 3:
                self._start_some()
            self._pause(0.4)
        # Some waves outlast the time after which a client gives up its member.
        seconds = self._time + (4 if self._draw.random() < 1 / 12 else self._draw.uniform(0.2, 0.7))
        steps = sorted((step for step in self._steps if step.time < seconds), key=lambda step: step.time)
        starts = [node for node in self._draw_majority() if node not in self._running]
        self._running.update(starts)
        return Wave(steps, seconds, starts)

    def _add(self, action, subject, delay=0.0):
        self._steps.append(Step(self._time + delay, action, subject))

    def _pause(self, longest):
        """Lets time pass. Half of the pauses are short, so that a step hits the view change that the previous step caused."""
        self._time += self._draw.uniform(0, self._draw.choice([0.01, longest]))

    def _shuffled(self, nodes):
        return self._draw.sample(sorted(nodes), len(nodes))

    def _kill(self):
        self._end_some("kill_node")

    def _terminate(self):
        self._end_some("terminate")

    def _vanish(self):
        self._end_some("vanish")

    def _end_some(self, action):
        for node in self._draw_victims(self._mortals):
            self._add(action, node)
            self._running.remove(node)
            self._pause(0.1)

    def _stop(self):
        for node in self._draw_victims(NODES):
            self._add("stop", node)
            self._add("resume", node, delay=self._draw.uniform(0.03, 1.5))

    def _rolling_restart(self):
        for node in self._shuffled(self._mortals):
            if node in self._running:
                self._add("terminate", node)
            self._time += 0.05
            self._start(node)
            self._time += self._draw.uniform(0.1, 0.4)

    def _draw_victims(self, candidates):
        """Returns one, several or all of the candidates that run."""
        if self._running.isdisjoint(candidates):
            self._start_some()
        victims = self._shuffled(self._running.intersection(candidates))
        return victims[: self._draw.choice([1, 1, 2, self._draw.randint(1, len(victims)), len(victims)])]

    def _start_some(self):
        dead = self._shuffled(set(NODES) - self._running)
        if not dead:
            return
        self._pause(0.2)
        for node in dead[: self._draw.randint(1, len(dead))]:
            self._start(node)
        self._time += self._draw.uniform(0.05, 0.4)

    def _start(self, node):
        self._add("start", node)
        self._running.add(node)

    def _draw_majority(self):
        """Returns all nodes, or more often a smallest majority of the nodes and of the seeds. It need not include a node that runs."""
        if self._draw.random() < 1 / 4:
            return self._shuffled(NODES)
        majorities = itertools.combinations(NODES, MAJORITY)
        return self._shuffled(
            self._draw.choice([some for some in majorities if 2 * len(self._seeds.intersection(some)) > len(self._seeds)])
        )

    def _partition(self):
        self._cut_once(self._draw_paths())

    def _one_way_partition(self):
        self._cut_once(self._draw_paths(is_one_way=True))

    def _bridged_partition(self):
        """Two sides do not reach each other, and one node reaches both sides."""
        self._cut_once(self._draw_paths(is_bridged=True))

    def _flapping_partition(self):
        paths = self._draw_paths(is_one_way=self._draw.random() < 1 / 3)
        period = self._draw.uniform(0.04, 0.25)
        for flap in range(self._draw.randint(3, 6)):
            self._add("cut", paths, delay=2 * flap * period)
            self._add("repair", paths, delay=(2 * flap + 1) * period)
        self._time += 3 * period

    def _cut_once(self, paths):
        self._add("cut", paths)
        self._add("repair", paths, delay=self._draw.uniform(0.1, 3))

    def _draw_paths(self, is_one_way=False, is_bridged=False):
        """Returns the paths between two sides. Each client is on one side, or reaches both sides."""
        nodes = self._shuffled(NODES)[1 if is_bridged else 0 :]
        count = self._draw.randint(1, len(nodes) - 1)
        left, right = nodes[:count], nodes[count:]
        for client in CLIENTS:
            self._draw.choice([left, right, []]).append(client)
        forth = list(itertools.product(left, right))
        return forth if is_one_way else forth + list(itertools.product(right, left))
