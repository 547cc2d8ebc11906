#!/usr/bin/env python3
"""Runs clients against three nodes while nodes are killed, stopped and cut off, and checks that the history is linearizable.

usage: faults.py [--seconds N] [--seed N] [--shards N] [--hosts]

With --hosts, which needs root, the nodes run in network namespaces of their own, and partitions are among the faults. With several
shards, their number changes too. No client sends a command twice, so every command must take effect at most once.
"""

import argparse
import collections
import itertools
import os
import random
import signal
import subprocess
import sys
import threading
import time
import traceback

from harness import LOCKSTEP, Error, Store

COUNTERS = [f"counter{index}" for index in range(4)]
# A transaction or a script increments both keys, which are in different shards if there are several.
PAIR = ["left", "right"]
SCRIPT = "return {redis.call('incr', KEYS[1]), redis.call('incr', KEYS[2])}"
Operation = collections.namedtuple("Operation", "start end writes value")


class Hosts(Store):
    """A store whose nodes have addresses on a bridge, and talk by TCP."""

    def __init__(self, *options):
        super().__init__(*options)
        self.name, self.network = f"ls{os.getpid()}", f"10.{os.getpid() % 250}.213"
        self.hosts, self.password = [f"{self.network}.{node + 2}" for node in range(3)], self.cluster

    def __enter__(self):
        self.ip(f"link add {self.name} type bridge", f"address add {self.network}.1/24 dev {self.name}", f"link set {self.name} up")
        for node, host in enumerate(self.hosts):
            space = f"{self.name}-{node}"
            self.ip(f"netns add {space}", f"link add {space} up master {self.name} type veth peer name eth0 netns {space}")
            self.ip(f"-n {space} address add {host}/24 dev eth0", f"-n {space} link set eth0 up", f"-n {space} link set lo up")
        return super().__enter__()

    def __exit__(self, *error):
        super().__exit__(*error)
        self.ip(*(f"netns delete {self.name}-{node}" for node in range(3)), f"link delete {self.name}")

    def ip(self, *commands):
        for command in commands:
            subprocess.run(["ip", *command.split()], check=True)

    def command(self, node):
        return ["ip", "netns", "exec", f"{self.name}-{node}", *super().command(node), "--bind", self.hosts[node]]

    def settings(self, node):
        return super().settings(node) | {
            "LOCKSTEP_LISTEN": f"{self.hosts[node]}:7400", "LOCKSTEP_SEEDS": ",".join(f"{host}:7400" for host in self.hosts),
            # The same node is cut off many times a minute, and has to return each time.
            "LOCKSTEP_QUARANTINE_TIME": "0s",
            "LOCKSTEP_FABRIC": "tcp", "LOCKSTEP_SECURITY": "plaintext", "LOCKSTEP_STORE_PASSWORD": self.password,
        }

    def cut(self, node, verb):
        """Cuts a node off from the other nodes with "add", and heals it with "delete". Its clients still reach it."""
        for other in set(range(3)) - {node}:
            for one, two in (node, other), (other, node):
                self.ip(f"-n {self.name}-{one} route {verb} blackhole {self.hosts[two]}")


class Clients:
    def __init__(self, store):
        self.store, self.is_running, self.jobs = store, True, itertools.count()
        self.history, self.pushed, self.faults = collections.defaultdict(list), [], []
        # For each node, the number of times that it was killed.
        self.deaths = [0, 0, 0]
        # The nodes that were stopped or cut off since they last served. A quarantine closes their connections.
        self.silenced = set()

    def run(self, node, step):
        while self.is_running:
            deaths, connection = self.deaths[node], None
            try:
                connection = self.store.connect(node)
                while self.is_running:
                    step(connection)
            except OSError as error:
                if connection and deaths == self.deaths[node] and deaths % 2 == 0 and node not in self.silenced:
                    self.faults.append(f"node {node} has lost a connection although it was not killed: {error}")
                time.sleep(0.05)
            except Exception:
                self.faults.append(f"a client of node {node} has ended: {traceback.format_exc()}")
                return

    def record(self, key, writes, call):
        """Records an operation. Its value is None, and it never ends, if its outcome is unknown."""
        start, reply = time.monotonic(), None
        try:
            reply = call()
        finally:
            if isinstance(reply, Error) and not reply.startswith(("UNKNOWN", "UNAVAILABLE")):
                self.faults.append(reply)
            if reply is None or isinstance(reply, Error):
                if writes and not str(reply).startswith("UNAVAILABLE"):
                    self.history[key].append(Operation(start, float("inf"), True, None))
            else:
                values = {int(value or 0) for value in reply}
                if len(values) > 1:
                    self.faults.append(f"{key} is not atomic: {reply}")
                self.history[key].append(Operation(start, time.monotonic(), writes, min(values)))

    def count(self, connection):
        def transaction():
            connection.send(["MULTI"], *(["INCR", key] for key in PAIR), ["EXEC"])
            return [connection.read() for _ in range(4)][-1]

        def increment():
            reply = connection("INCR", key)
            return reply if isinstance(reply, Error) else [reply]

        key = random.choice(COUNTERS)
        self.record(key, True, increment)
        self.record(key, False, lambda: connection("MGET", key))
        self.record("pair", True, random.choice([transaction, lambda: connection("EVAL", SCRIPT, 2, *PAIR)]))
        self.record("pair", False, lambda: connection("MGET", *PAIR))
        job = next(self.jobs)
        if isinstance(connection("LPUSH", "todo", job), int):
            self.pushed.append(job)

    def work(self, connection):
        connection("BLMOVE", "todo", "done", "RIGHT", "LEFT", 1)


def violations(key, operations):
    """Yields the reasons why the history of a counter is not linearizable. Each increment has returned its place in the order."""
    increments = [operation.value for operation in operations if operation.writes and operation.value is not None]
    if len(set(increments)) < len(increments):
        yield f"two increments of {key} have returned the same value"
    events = sorted((moment, is_end, operation) for operation in operations for is_end, moment in enumerate(operation[:2]) if moment < 1e99)
    seen, begun, floors = 0, 0, {}
    for _, is_end, operation in events:
        if not is_end:
            floors[operation], begun = seen + operation.writes, begun + operation.writes
        elif not floors[operation] <= operation.value <= begun:
            yield f"{key} was {operation.value}, when it had to be from {floors[operation]} to {begun}"
        else:
            seen = max(seen, operation.value)


def disturb(store, clients, draw, has_shards):
    """Causes one fault, ends it, and returns its name."""
    node = draw.randrange(3)
    fault = draw.choice(["kill", "kill", "stop", "kill two", "kill all"] + ["cut", "cut"] * isinstance(store, Hosts) + ["resize"] * has_shards)
    victims = {"kill": [node], "kill two": [node, (node + 1) % 3], "kill all": [0, 1, 2]}.get(fault, [])
    if fault == "resize":
        command = [LOCKSTEP, "shards", "resize", "store", "--to", str(draw.randrange(1, 7))]
        subprocess.run(command, env=os.environ | store.settings(0), check=True, stdout=subprocess.DEVNULL)
    for victim in victims:
        clients.deaths[victim] += 1
    store.kill(*victims)
    if fault in ("stop", "cut"):
        clients.silenced.add(node)
    for verb, number in ("add", signal.SIGSTOP), ("delete", signal.SIGCONT):
        if fault == "stop":
            store.processes[node].send_signal(number)
        if fault == "cut":
            store.cut(node, verb)
        time.sleep(draw.uniform(0.05, 1) if verb == "add" else 0)
    store.start_all()
    clients.silenced.clear()
    for victim in victims:
        clients.deaths[victim] += 1
    return fault


def main(options):
    draw, faults = random.Random(options.seed), collections.Counter()
    with (Hosts if options.hosts else Store)("--shards", str(options.shards)) as store:
        clients, end = Clients(store), time.monotonic() + options.seconds
        steps = [clients.count, clients.count, clients.work]
        threads = [threading.Thread(target=clients.run, args=(node, step), daemon=True) for node in range(3) for step in steps]
        for thread in threads:
            thread.start()
        while time.monotonic() < end:
            time.sleep(draw.uniform(0.2, 1))
            faults[disturb(store, clients, draw, options.shards > 1)] += 1
        clients.is_running = False
        for thread in threads:
            thread.join()
        store.kill(0, 1, 2)
        store.start_all()
        connection = store.connect(0)
        for key, keys in [(key, [key]) for key in COUNTERS] + [("pair", PAIR)]:
            recorded = len(clients.history[key])
            clients.record(key, False, lambda: connection("MGET", *keys))
            if len(clients.history[key]) == recorded:
                clients.faults.append(f"{key} cannot be read after the restart of all")
            clients.faults += itertools.islice(violations(key, clients.history[key]), 5)
        jobs = collections.Counter(int(job) for name in ("todo", "done") for job in connection("LRANGE", name, 0, -1))
        clients.faults += [f"job {job} is there {jobs[job]} times" for job in {*clients.pushed, *jobs} if jobs[job] != 1][:5]
        operations = list(itertools.chain(*clients.history.values()))
        print(f"{len(operations)} operations, {sum(each.value is None for each in operations)} with an unknown outcome; {dict(faults)}")
        has_progress = sum(each.value is not None for each in operations) >= 100 and clients.pushed
        if clients.faults or not has_progress:
            sys.exit("\n".join(clients.faults[:20]) or "The clients have made no progress.")


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    for name, default in ("seconds", 60), ("seed", 1), ("shards", 1):
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--hosts", action="store_true")
    main(parser.parse_args())
