"""Measures allReduce beside MPI_Allreduce. Each participant fills an input of floats, sums it with the others, and reads the result."""

import statistics

from support import mpi
from support.programs import perf_figures
from support.report import Report, option_parser

# The bytes of an input and the reductions of a round, as in `lockstep-perf collectives`, and the goal for the ratio of the times.
CASES = [(8, 20_000, 3), (1_000_000, 500, 1), (64_000_000, 8, 1)]
# A round takes about a second on two cores.
ROUND_SECONDS = 1


def main():
    parser = option_parser("collectives", __doc__, seconds=None)
    parser.add_argument("--members", type=int, default=3, help="the number of participants (3)")
    parser.add_argument("--quick", action="store_true", help="make a twentieth of the reductions")
    options = parser.parse_args()
    program = mpi.build("mpi_allreduce.c")
    quick = ["--quick"] if options.quick else []

    report = Report()
    for name, figure in perf_figures("collectives --members", options.members, *quick, seconds=20 * ROUND_SECONDS).items():
        report.add(name, figure)
    for size, full_count, bound in CASES:
        count = full_count // 20 + 1 if options.quick else full_count
        rounds = [mpi.figures(program, options.members, size, count, seconds=ROUND_SECONDS)["nanoseconds"] for _ in range(3)]
        theirs = f"MPI_Allreduce of {size} bytes, ns"
        report.add(theirs, statistics.median(rounds))
        report.at_most(bound, f"time for {size} bytes / MPI_Allreduce", f"allReduce of {size} bytes, ns", theirs)
    report.finish(options.json)


if __name__ == "__main__":
    main()
