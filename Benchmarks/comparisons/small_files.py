"""Reads 1,000 small files through a mount, beside an earlier build. Each store has three nodes on this host. The figures are medians."""

import collections
import os
import re
import signal
import statistics
import time
from pathlib import Path

from harness.processes import end_together
from harness.programs import LOCKSTEP
from harness.store import NODES, Store, start_mount
from support.report import MILLISECOND, Report, option_parser, positive

FILES = 1000
CONTENTS = os.urandom(1000)
# A mount asks for its read lease once the files have not changed for a second.
QUIET_SECONDS = 2


def written_bytes(store):
    return max(int(re.search(r"^write_bytes: (\d+)", Path(f"/proc/{store.processes[node].pid}/io").read_text(), re.M)[1]) for node in NODES)


def read_all(folder):
    for number in range(FILES):
        assert (folder / str(number)).read_bytes() == CONTENTS


def measure(program):
    """Yields the milliseconds and the written bytes of a first reading by a mount that has not written the files, and of a second one."""
    with Store(program=program) as store:
        writer, reader = store.path("writer"), store.path("reader")
        writer.mkdir()
        reader.mkdir()
        with start_mount(store, writer) as writing, start_mount(store, reader) as reading:
            try:
                for number in range(FILES):
                    (writer / str(number)).write_bytes(CONTENTS)
                time.sleep(QUIET_SECONDS)
                for reading_name in ["first reading", "second reading"]:
                    before, start = written_bytes(store), time.perf_counter_ns()
                    read_all(reader)
                    yield f"{reading_name}, ms", (time.perf_counter_ns() - start) / MILLISECOND
                    yield f"{reading_name}, bytes written by a node", written_bytes(store) - before
            finally:
                end_together([writing, reading], by=signal.SIGTERM)


def main():
    parser = option_parser("small-files", __doc__, seconds=None)
    parser.add_argument("earlier", help="the command `lockstep` of the earlier build")
    parser.add_argument("--pairs", type=positive(int), default=3, help="the number of measurements of each side (3)")
    options = parser.parse_args()
    figures = collections.defaultdict(list)
    for side, program in options.pairs * [("earlier", options.earlier), ("present", LOCKSTEP)]:
        for name, figure in measure(program):
            figures[f"{name}, {side}"].append(figure)
    report = Report()
    for name, values in sorted(figures.items()):
        report.add(name, statistics.median(values))
    for name in ["first reading, ms", "second reading, ms"]:
        report.at_most(0.5, f"{name}, present / earlier", f"{name}, present", f"{name}, earlier")
    report.finish(options.json)


if __name__ == "__main__":
    main()
