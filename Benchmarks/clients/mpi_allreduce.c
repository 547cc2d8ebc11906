// MPI_Allreduce of floats, in place: the baseline for `lockstep-perf collectives`.
//
// Each rank fills its input before every reduction and reads the result afterwards, as that command does.
//
//     mpirun -np 3 mpi_allreduce SIZE COUNT

#include <mpi.h>
#include <stdio.h>
#include <stdlib.h>

// Returns the seconds that some reductions take. Ends all ranks if a result is wrong.
static double run(float *values, int length, long count, int members) {
    MPI_Barrier(MPI_COMM_WORLD);
    double start = MPI_Wtime();
    for (long round = 0; round < count; round++) {
        float own = (float)(round % 1000), sum = own * (float)members;
        int right = 0;
        for (int i = 0; i < length; i++) values[i] = own;
        MPI_Allreduce(MPI_IN_PLACE, values, length, MPI_FLOAT, MPI_SUM, MPI_COMM_WORLD);
        for (int i = 0; i < length; i++) right += values[i] == sum;
        if (right != length) MPI_Abort(MPI_COMM_WORLD, 1);
    }
    MPI_Barrier(MPI_COMM_WORLD);
    return MPI_Wtime() - start;
}

int main(int argument_count, char **arguments) {
    MPI_Init(&argument_count, &arguments);
    int rank, members;
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    MPI_Comm_size(MPI_COMM_WORLD, &members);
    long size = argument_count == 3 ? atol(arguments[1]) : 0, count = argument_count == 3 ? atol(arguments[2]) : 0;
    if (size < 4 || size > 1 << 30 || count < 1) {
        if (rank == 0) fprintf(stderr, "usage: mpi_allreduce SIZE COUNT, with 4 to 1073741824 bytes\n");
        MPI_Finalize();
        return 2;
    }

    float *values = malloc((size_t)size);
    if (values == NULL) MPI_Abort(MPI_COMM_WORLD, 1);
    // The first run opens the connections and backs the memory; only the second counts.
    run(values, (int)(size / 4), count / 4 + 1, members);
    double seconds = run(values, (int)(size / 4), count, members);
    free(values);
    MPI_Finalize();
    if (rank == 0) printf("{\"nanoseconds\":%.0f}\n", seconds * 1e9 / (double)count);
    return 0;
}
