"""Measures the throughput and the latency of multicast beside MPI_Bcast, and writes the first table of README.md and its plots."""

# The table is for readers, so it has a multiplication sign and dashes.
# ruff: noqa: RUF001

import argparse
import dataclasses
import itertools
import math
import os
import platform
import re
import statistics
import sys
import time
from pathlib import Path

from support import mpi, plots
from support.programs import BENCHMARKS, perf_result
from support.report import positive

# One word, a usual update, and larger messages up to a good part of a ring.
SIZES = [8, 100, 1024, 10_240, 65_536, 262_144]
QUICK_SIZES = [8, 10_240, 262_144]
MEMBERS = [2, 3, 4]
# The quick cases and the plot of the throughput have this number of members.
USUAL_MEMBERS = 3
# The bytes of the messages that one broadcast carries. Lockstep's sender posts its messages in batches too.
MPI_BATCH_BYTES = 262_144

BEGIN_MARKER = "<!-- The table begins: `Benchmarks/run multicast` writes what follows. -->"
END_MARKER = "<!-- The table ends. -->"
HEADING = """\
| members | senders | size | msg/s | GB/s | of the bare ring | CPU/msg | p50 | p99 | bare wake | MPI_Bcast msg/s | × MPI_Bcast |
| --: | :-- | --: | --: | --: | --: | --: | --: | --: | --: | --: | --: |"""


@dataclasses.dataclass
class Row:
    members: int
    senders: str
    size: int
    # The JSON of `lockstep-perf multicast`.
    lockstep: dict | None = None
    # The JSON of clients/mpi_broadcast.c. MPI_Bcast and the bare ring have one sender, so the other rows have neither.
    mpi: dict | None = None

    @property
    def name(self):
        return f"{self.members}/{self.senders}/{self.size}"


def perf_line(members, senders, size, seconds):
    return f"multicast --members {members} --senders {senders} --size {size} --seconds {seconds:g}"


def measure(row, broadcast, seconds):
    """MPI runs right after Lockstep, so that both find the machine in the same state."""
    row.lockstep = perf_result(perf_line(row.members, row.senders, row.size, seconds), seconds=5 * seconds)
    if row.senders == "one":
        row.mpi = mpi.figures(broadcast, row.members, row.size, seconds, MPI_BATCH_BYTES, seconds=seconds)
    for result in filter(None, [row.lockstep, row.mpi]):
        assert result["messagesPerSecond"] > 0, f"The case {row.name} has a rate of zero: {result}"


# The table


def three_digits(number):
    """Returns texts such as 0.00123, 12.3 and 1,234,567."""
    decimals = max(0, 2 - math.floor(math.log10(float(f"{number:.3g}")))) if number else 0
    return f"{number:,.{decimals}f}"


def as_time(nanoseconds):
    for size, unit in [(1e9, "s"), (1e6, "ms"), (1e3, "µs")]:
        if nanoseconds >= 0.9995 * size:
            return f"{three_digits(nanoseconds / size)} {unit}"
    return f"{three_digits(nanoseconds)} ns"


def as_bytes(size):
    return f"{size // 1024} KiB" if size % 1024 == 0 else f"{size} B"


def table_line(row):
    ours = row.lockstep
    rate = ours["messagesPerSecond"]
    cells = [
        str(row.members),
        row.senders,
        as_bytes(row.size),
        three_digits(rate),
        three_digits(ours["bytesPerSecond"] / 1e9),
        f"{three_digits(100 * rate / ours['bareRingMessagesPerSecond'])} %" if row.mpi else "–",
        as_time(ours["cpuNanosecondsPerMessage"]),
        as_time(ours["latencyNanoseconds"]["p50"]),
        as_time(ours["latencyNanoseconds"]["p99"]),
        as_time(ours["bareWakeNanoseconds"]),
        three_digits(row.mpi["messagesPerSecond"]) if row.mpi else "",
        three_digits(rate / row.mpi["messagesPerSecond"]) if row.mpi else "",
    ]
    return f"| {' | '.join(cells)} |"


def preface(seconds):
    # Arm's kernel names no model.
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    processor = model[1] if model else platform.machine()
    return f"""\
{time.strftime("%F")}, {os.cpu_count()} cores of {processor}, Linux {platform.release()}. {mpi.version()}.

```
{" ".join(["Benchmarks/run multicast", *sys.argv[1:]])}
    lockstep-perf {perf_line("N", "one|all", "BYTES", seconds)} --json
    {" ".join(mpi.LAUNCH)} -np N mpi_broadcast BYTES {seconds:g} {MPI_BATCH_BYTES}
```"""


def replace_table(document, text):
    old = document.read_text() if document.exists() else f"# Benchmarks\n\n{BEGIN_MARKER}\n{END_MARKER}\n"
    before, _, rest = old.partition(BEGIN_MARKER)
    _, end, after = rest.partition(END_MARKER)
    if not end:
        sys.exit(f"{document} has lost the lines\n{BEGIN_MARKER}\n{END_MARKER}")
    document.parent.mkdir(parents=True, exist_ok=True)
    document.write_text(f"{before}{BEGIN_MARKER}\n\n{text}\n\n{END_MARKER}{after}")


# The plots


def throughput_plot(rows):
    """Returns the axes of the plot; None unless the rows have several sizes."""
    rows = [row for row in rows if row.members == USUAL_MEMBERS]
    sizes = sorted({row.size for row in rows})
    if len(sizes) < 2:
        return None
    one = [row for row in rows if row.senders == "one"]
    everyone = [row for row in rows if row.senders == "all"]
    axes = plots.new_axes(f"{USUAL_MEMBERS} members on one host", "size of a message", "bytes a second")
    bare_ring = {row.size: row.size * row.lockstep["bareRingMessagesPerSecond"] for row in one}
    plots.draw_line(axes, "bare ring, one sends", bare_ring, plots.GRAY, is_dashed=True)
    plots.draw_line(axes, "Lockstep, all send", {row.size: row.lockstep["bytesPerSecond"] for row in everyone}, plots.BLUE)
    plots.draw_line(axes, "Lockstep, one sends", {row.size: row.lockstep["bytesPerSecond"] for row in one}, plots.BLUE, is_dashed=True)
    plots.draw_line(axes, "MPI_Bcast, one sends", {row.size: row.mpi["bytesPerSecond"] for row in one}, plots.ORANGE, is_dashed=True)
    plots.use_decades(axes, "B/s")
    axes.set_xscale("log")
    axes.set_xticks(sizes, map(as_bytes, sizes))
    return axes


def latency_plot(rows):
    """Returns the axes of the plot; None unless the rows have several numbers of members."""
    # Larger messages add the time to fill and to read them.
    size = min(row.size for row in rows)
    rows = [row for row in rows if row.size == size]
    members = sorted({row.members for row in rows})
    if len(members) < 2:
        return None
    axes = plots.new_axes(f"Messages of {as_bytes(size)}, from sending to delivery at the sender", "members", "latency")
    for senders, label, color in [("all", "all send", plots.BLUE), ("one", "one sends", plots.GREEN)]:
        for rank in ["p99", "p50"]:
            points = {row.members: row.lockstep["latencyNanoseconds"][rank] / 1e9 for row in rows if row.senders == senders}
            plots.draw_line(axes, f"{rank}, {label}", points, color, is_dashed=rank == "p50")
    wakes = {count: [row.lockstep["bareWakeNanoseconds"] / 1e9 for row in rows if row.members == count] for count in members}
    plots.draw_line(axes, "bare wake", {count: statistics.median(times) for count, times in wakes.items()}, plots.GRAY)
    plots.use_decades(axes, "s")
    axes.set_xticks(members)
    return axes


def write_plots(rows, folder):
    """Returns a Markdown image for each plot that the rows suffice for."""
    images = []
    for file, title, axes in [
        ("plots/throughput.svg", "Throughput by the size of a message", throughput_plot(rows)),
        ("plots/latency.svg", "Latency by the number of members", latency_plot(rows)),
    ]:
        if axes:
            plots.save(axes, folder / file)
            images.append(f"![{title}]({file})")
    return images


def main():
    parser = argparse.ArgumentParser(prog="Benchmarks/run multicast", description=__doc__)
    parser.add_argument("--seconds", type=positive(float), help="the length of a run (3, with --quick 1)")
    parser.add_argument("--quick", action="store_true", help="only a few cases, for a check that everything works")
    parser.add_argument("--only", default="", metavar="TEXT", help="only the cases whose name, such as 3/all/1024, contains this")
    parser.add_argument("--output", type=Path, default=BENCHMARKS, metavar="FOLDER", help="the folder for README.md and plots")
    parser.add_argument("--check", action="store_true", help="print the table, and write nothing")
    options = parser.parse_args()
    seconds = options.seconds or (1 if options.quick else 3)
    members = [USUAL_MEMBERS] if options.quick else MEMBERS
    sizes = QUICK_SIZES if options.quick else SIZES
    rows = [row for row in itertools.starmap(Row, itertools.product(members, ["one", "all"], sizes)) if options.only in row.name]
    if not rows:
        parser.error(f'no case has a name that contains "{options.only}"')

    broadcast = mpi.build("mpi_broadcast.c")
    conditions = preface(seconds)
    print(conditions, HEADING, sep="\n\n", flush=True)
    for row in rows:
        measure(row, broadcast, seconds)
        print(table_line(row), flush=True)
    if not options.check:
        table = "\n".join([HEADING, *map(table_line, rows)])
        replace_table(options.output / "README.md", "\n\n".join([conditions, *write_plots(rows, options.output), table]))


if __name__ == "__main__":
    main()
