"""Measures updates with large arguments beside MPI_Bcast, on one host. A rate is that at which each member reads."""

import statistics
from pathlib import Path

from support import mpi, plots
from support.programs import perf_figures
from support.report import Report, option_parser

SIZES = {10_000: "10 KB", 1_000_000: "1 MB", 100_000_000: "100 MB"}
# The goals and the plot by size are for this number of members.
USUAL_MEMBERS = 3
# The goals are for this size and larger ones, and the plot by members is for this size.
LARGE_SIZE = 1_000_000
PLOTTED_MEMBERS = [2, 3, 4, 6, 8]


def figure_name(members, size, system):
    return f"{members} members, {size} bytes, {system}, bytes a second"


def measure(report, broadcast, members, size, options):
    """MPI runs right after Lockstep, so that both find the machine in the same state."""
    senders = "--all-senders" if options.plots else ""
    line = f"bulk --hosts 0 --members {members} --sizes {size} {senders} --seconds {options.seconds}"
    for name, figure in perf_figures(line, seconds=12 * options.seconds).items():
        report.add(name, figure)
    rounds = [mpi.figures(broadcast, members, size, options.seconds, seconds=options.seconds)["bytesPerSecond"] for _ in range(3)]
    theirs = figure_name(members, size, "MPI_Bcast")
    report.add(theirs, statistics.median(rounds))
    if members == USUAL_MEMBERS and size >= LARGE_SIZE:
        report.at_least(2, f"{members} members, {size} bytes / MPI_Bcast", figure_name(members, size, "1 sending"), theirs)


def draw_rates(axes, figures, cases):
    """`cases` has the number of members and the size for each place on the x axis."""
    lines = [
        ("Lockstep, all send", lambda members: f"{members} sending", plots.BLUE, False),
        ("Lockstep, half send", lambda members: f"{(members + 1) // 2} sending", plots.GREEN, False),
        ("Lockstep, one sends", lambda _: "1 sending", plots.BLUE, True),
        ("MPI_Bcast, one sends", lambda _: "MPI_Bcast", plots.ORANGE, True),
    ]
    for label, system, color, is_dashed in lines:
        points = {x: figures[figure_name(members, size, system(members))] for x, (members, size) in cases.items()}
        plots.draw_line(axes, label, points, color, is_dashed)
    plots.use_decades(axes, "B/s")


def write_plots(figures, folder):
    axes = plots.new_axes(f"Updates with large arguments, {USUAL_MEMBERS} members", "size of a message", "bytes a second")
    draw_rates(axes, figures, {size: (USUAL_MEMBERS, size) for size in SIZES})
    axes.set_xscale("log")
    axes.set_xticks(list(SIZES), SIZES.values())
    plots.save(axes, folder / "bulk-size.svg")

    axes = plots.new_axes(f"Updates with arguments of {SIZES[LARGE_SIZE]}", "members", "bytes a second")
    draw_rates(axes, figures, {members: (members, LARGE_SIZE) for members in PLOTTED_MEMBERS})
    axes.set_xticks(PLOTTED_MEMBERS)
    plots.save(axes, folder / "bulk-members.svg")


def main():
    parser = option_parser("bulk", __doc__, seconds=1.0)
    parser.add_argument("--plots", type=Path, metavar="FOLDER", help="measure more members and senders, and write two plots there")
    options = parser.parse_args()
    broadcast = mpi.build("mpi_broadcast.c")
    cases = {(USUAL_MEMBERS, size) for size in SIZES}
    if options.plots:
        cases |= {(members, LARGE_SIZE) for members in PLOTTED_MEMBERS}

    report = Report()
    for members, size in sorted(cases):
        measure(report, broadcast, members, size, options)
    if options.plots:
        write_plots(report.figures, options.plots)
    report.finish(options.json)


if __name__ == "__main__":
    main()
