"""Gives one node of a new cluster a fault for each cell of a table, and measures paced writes at the two other nodes."""

import argparse
import dataclasses
import functools
import itertools
import os
import sys
import time
from collections.abc import Callable

from harness import faults
from harness.cluster import StoreCluster
from harness.load import LARGE_VALUE_BYTES, REGAINED_SHARE, PacedWriters
from harness.namespaces import isolate
from harness.processes import in_processes, run
from support.etcd import EtcdCluster

# The goal: the healthy nodes regain their speed within this time, and no write at them waits longer than the next.
RECOVERY_SECONDS = 5
LONGEST_WAIT_SECONDS = 3


@dataclasses.dataclass
class Row:
    title: str
    fault: Callable
    value_bytes: int = 100


@dataclasses.dataclass
class Column:
    title: str
    system: type
    rank: int


@dataclasses.dataclass
class Cell:
    healthy_rate: float
    rate: float
    longest_wait: float

    @property
    def meets_goal(self):
        return self.rate >= REGAINED_SHARE * self.healthy_rate and self.longest_wait <= LONGEST_WAIT_SECONDS

    def __str__(self):
        return f"{self.rate:.3g} of {self.healthy_rate:.0f} ({self.rate / self.healthy_rate:.2f}), {self.longest_wait:.1f} s"


ROWS = {
    "large-packets": Row("packets over 1,400 bytes are dropped", faults.large_packets_dropped, LARGE_VALUE_BYTES),
    "slow-disk": Row("a sync takes 200 ms", faults.slow_disk),
    "frozen-disk": Row("the disk is frozen", faults.frozen_disk),
    "loss-1": Row("1 % loss", functools.partial(faults.lossy_link, percent=1)),
    "loss-5": Row("5 % loss", functools.partial(faults.lossy_link, percent=5)),
    "loss-10": Row("10 % loss", functools.partial(faults.lossy_link, percent=10)),
    "throttled": Row("2 % of a core", faults.throttled_process),
    "flapping": Row("the link is down for 0.3 s in each second", faults.flapping_link),
}
COLUMNS = {
    "leader": Column("Lockstep, the leader", StoreCluster, rank=0),
    "rank-1": Column("Lockstep, rank 1", StoreCluster, rank=1),
    "rank-2": Column("Lockstep, rank 2", StoreCluster, rank=2),
    "etcd-leader": Column("etcd, the leader", EtcdCluster, rank=0),
    "etcd-follower": Column("etcd, a follower", EtcdCluster, rank=1),
}


def measure(number, row, column, seconds):
    with column.system(number, has_file_systems=row.fault is faults.frozen_disk) as cluster:
        victim = cluster.ranking()[column.rank]
        with PacedWriters(victim.others, row.value_bytes, pause=0.01) as writers:
            # Clusters that start at the same time would lower the rate without the fault.
            time.sleep(2)
            healthy_rate = writers.measure_rate()
            assert healthy_rate > 0, f"{column.title}: no write was answered even without a fault: {set(writers.errors)}"
            with row.fault(victim):
                time.sleep(RECOVERY_SECONDS)
                rate = writers.measure_rate(seconds)
                cell = Cell(healthy_rate, rate, writers.longest_wait)
                print(f"{column.title}; {row.title}: {cell}, {len(writers.errors)} errors", file=sys.stderr)
    return cell


def print_line(texts):
    print(f"| {' | '.join(texts)} |")


def print_table(cells, rows, columns):
    print_line(["fault of one node", *(COLUMNS[column].title for column in columns)])
    print_line([":--", *("--:" for _ in columns)])
    for row in rows:
        print_line([ROWS[row].title, *(str(cells[row, column]) for column in columns)])


def print_goals(cells):
    for (row, column), cell in cells.items():
        if COLUMNS[column].system is StoreCluster and not cell.meets_goal:
            print(f"The goal is missed: {COLUMNS[column].title}; {ROWS[row].title}.")
    lockstep = cells.get(("slow-disk", "leader"))
    etcd = cells.get(("slow-disk", "etcd-leader"))
    if lockstep and etcd:
        print(f"With a slow disk at the leader, Lockstep has {lockstep.rate / etcd.rate:.1f} times the rate of etcd. The goal is 20.")


def main():
    parser = argparse.ArgumentParser(prog="Benchmarks/run slow-member", description=__doc__)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS))
    parser.add_argument("--columns", nargs="+", choices=COLUMNS, default=list(COLUMNS))
    parser.add_argument("--seconds", type=float, default=10, help="how long the rate under a fault is measured")
    parser.add_argument("--jobs", type=int, default=3, help="the number of cells that are measured at once")
    options = parser.parse_args()
    isolate("etcd")
    places = list(itertools.product(options.rows, options.columns))
    tasks = [(number, ROWS[row], COLUMNS[column], options.seconds) for number, (row, column) in enumerate(places)]
    cells = dict(zip(places, in_processes(measure, tasks, options.jobs), strict=True))
    etcd_version = run("etcd --version").split()[2]
    kernel = os.uname().release.partition("-")[0]
    machine = f"{os.cpu_count()} cores and Linux {kernel}"
    print(f"{time.strftime('%F')}, on {machine}, with etcd {etcd_version} and {options.jobs} cells at once:\n")
    print_table(cells, options.rows, options.columns)
    print()
    print_goals(cells)


if __name__ == "__main__":
    main()
