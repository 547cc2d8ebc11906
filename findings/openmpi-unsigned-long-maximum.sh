#!/usr/bin/env bash
# Open MPI compares MPI_UNSIGNED_LONG as a signed number.
#
# The guess was that the maximum of 1, 2^63 and 3 is 2^63. Seen with Open MPI 4.1.4 on x86-64: it is 3, while the same bits as
# MPI_UINT64_T give 2^63. So a maximum of hashes or of IDs is wrong as soon as one of them has its top bit set.
# Version 4.1.6 gives 2^63 for both.
#
# Output seen:
#     MPI_UNSIGNED_LONG 3, MPI_UINT64_T 9223372036854775808
#
# Ends with 0 as long as this is so. It needs micromamba and a C compiler.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
micromamba create --quiet --yes --prefix "$work/mpi" --channel conda-forge openmpi=4.1.4 >/dev/null
cat >"$work/program.c" <<'END'
#include <mpi.h>
#include <stdio.h>

int main(int count, char **arguments) {
    MPI_Init(&count, &arguments);
    int rank;
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    unsigned long input = rank == 1 ? 1UL << 63 : rank + 1UL, as_long, as_64;
    MPI_Allreduce(&input, &as_long, 1, MPI_UNSIGNED_LONG, MPI_MAX, MPI_COMM_WORLD);
    MPI_Allreduce(&input, &as_64, 1, MPI_UINT64_T, MPI_MAX, MPI_COMM_WORLD);
    if (rank == 0) printf("MPI_UNSIGNED_LONG %lu, MPI_UINT64_T %lu\n", as_long, as_64);
    MPI_Finalize();
}
END
cc -I "$work/mpi/include" -o "$work/program" "$work/program.c" -L "$work/mpi/lib" -Wl,-rpath,"$work/mpi/lib" -lmpi
run() { "$work/mpi/bin/mpirun" --allow-run-as-root --oversubscribe --mca plm_rsh_agent true --mca btl self,vader -np 3 "$@" "$work/program"; }
"$work/mpi/bin/mpirun" --version | head -n 1
seen=$(run)
echo "$seen"
[ "$seen" = "MPI_UNSIGNED_LONG 3, MPI_UINT64_T 9223372036854775808" ]
