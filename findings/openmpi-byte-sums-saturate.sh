#!/usr/bin/env bash
# Open MPI's sum of unsigned bytes saturates at some positions of an array, and wraps around at the others.
#
# The guess was that 200 + 200 + 200 is 88 at every position, as in C. Seen with Open MPI 4.1.6 on x86-64 with AVX: the vector code for
# MPI_SUM saturates, and the loop for the last elements wraps. So equal inputs have different sums, depending on the length of the array.
# Without the component `avx`, all positions wrap.
#
# Output seen:
#     by default: first 255, last 88
#     without avx: first 88, last 88
#
# Ends with 0 as long as this is so. It needs micromamba and a C compiler.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
micromamba create --quiet --yes --prefix "$work/mpi" --channel conda-forge openmpi=4.1.6 >/dev/null
cat >"$work/program.c" <<'END'
#include <mpi.h>
#include <stdio.h>
#include <string.h>

int main(int count, char **arguments) {
    MPI_Init(&count, &arguments);
    int rank;
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    unsigned char input[67], sum[67];
    memset(input, 200, sizeof input);
    MPI_Allreduce(input, sum, sizeof input, MPI_UINT8_T, MPI_SUM, MPI_COMM_WORLD);
    if (rank == 0) printf("first %d, last %d\n", sum[0], sum[66]);
    MPI_Finalize();
}
END
cc -I "$work/mpi/include" -o "$work/program" "$work/program.c" -L "$work/mpi/lib" -Wl,-rpath,"$work/mpi/lib" -lmpi
run() { "$work/mpi/bin/mpirun" --allow-run-as-root --oversubscribe --mca plm_rsh_agent true --mca btl self,vader -np 3 "$@" "$work/program"; }
"$work/mpi/bin/mpirun" --version | head -n 1
usual=$(run)
plain=$(run --mca op ^avx)
echo "by default: $usual"
echo "without avx: $plain"
[ "$usual" = "first 255, last 88" ] && [ "$plain" = "first 88, last 88" ]
