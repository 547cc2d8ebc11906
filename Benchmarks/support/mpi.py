"""Open MPI."""

from harness.processes import run

from .programs import build_c, client_figures

# Without yielding, more processes than cores are a thousand times slower.
LAUNCH = ["mpirun", "--allow-run-as-root", "--oversubscribe", "--mca", "mpi_yield_when_idle", "1"]


def version():
    return run("mpirun --version").splitlines()[0]


def build(source):
    return build_c(source, compiler="mpicc")


def figures(program, ranks, *words, seconds):
    return client_figures(*LAUNCH, "-np", ranks, program, *words, seconds=seconds)
