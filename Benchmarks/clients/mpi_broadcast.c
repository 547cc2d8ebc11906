// MPI_Bcast from rank 0 to all others, for as long as asked: the baseline for Lockstep's one-sender rows.
//
// It does the same work for each message as `lockstep-perf multicast`: the root fills every byte, every receiver reads
// every byte. It does not order messages of several senders, or tell any rank that the others hold a message.
//
//     mpirun -np 3 mpi_broadcast SIZE SECONDS [BATCH-BYTES]
//
// With BATCH-BYTES, one broadcast carries as many messages as fit into that size.

#include <mpi.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// The first word of the message that ends the run. No sequence number comes so far.
static const uint64_t last = UINT64_MAX;

// The number of messages in one broadcast.
static size_t batch = 1;

// Writes the number of the message into each of its words, and the number's first bytes into the remainder.
static void fill(unsigned char *message, size_t size, uint64_t sequence) {
    size_t at = 0;
    for (; at + 8 <= size; at += 8) memcpy(message + at, &sequence, 8);
    for (; at < size; at++, sequence >>= 8) message[at] = (unsigned char)sequence;
}

// The sum of the words of a message. A partial last word is padded with zeros.
static uint64_t sum(const unsigned char *message, size_t size) {
    uint64_t total = 0, word;
    size_t at = 0;
    for (; at + 8 <= size; at += 8) {
        memcpy(&word, message + at, 8);
        total += word;
    }
    for (; at < size; at++) total += (uint64_t)message[at] << at % 8 * 8;
    return total;
}

// Returns the `sum` of a message that `fill` has made, without reading the message.
static uint64_t expected(size_t size, uint64_t sequence) {
    uint64_t rest = sequence & ((UINT64_C(1) << size % 8 * 8) - 1);
    return size / 8 * sequence + rest;
}

// Sends until the time is over: how many messages. The clock is read every few messages, because it costs as much as
// a small one.
static uint64_t send_all(unsigned char *message, size_t size, double seconds, uint64_t *total) {
    uint64_t sequence = 0, between = size * batch < 16384 ? 16384 / (size * batch) : 1;
    double end = MPI_Wtime() + seconds;
    do {
        for (uint64_t i = 0; i < between; i++) {
            for (size_t place = 0; place < batch; place++, sequence++) {
                fill(message + place * size, size, sequence);
                *total += expected(size, sequence);
            }
            MPI_Bcast(message, (int)(size * batch), MPI_BYTE, 0, MPI_COMM_WORLD);
        }
    } while (MPI_Wtime() < end);
    memcpy(message, &last, 8);
    MPI_Bcast(message, (int)(size * batch), MPI_BYTE, 0, MPI_COMM_WORLD);
    return sequence;
}

// Receives up to the message that ends the run: the sum of all before it.
static uint64_t receive_all(unsigned char *message, size_t size) {
    uint64_t total = 0, first;
    for (;;) {
        MPI_Bcast(message, (int)(size * batch), MPI_BYTE, 0, MPI_COMM_WORLD);
        memcpy(&first, message, 8);
        if (first == last) return total;
        for (size_t place = 0; place < batch; place++) total += sum(message + place * size, size);
    }
}

// The root's result of a run: the sums of the messages that it sent and that all other ranks received.
typedef struct {
    uint64_t messages, sent, received;
    double seconds;
} Result;

static Result run(unsigned char *message, size_t size, int rank, double seconds) {
    Result result = {0};
    uint64_t received = 0;
    MPI_Barrier(MPI_COMM_WORLD);
    double start = MPI_Wtime();
    if (rank == 0) result.messages = send_all(message, size, seconds, &result.sent);
    else received = receive_all(message, size);
    // The root runs ahead of the receivers. The reduction ends when all of them have read everything.
    MPI_Reduce(&received, &result.received, 1, MPI_UINT64_T, MPI_SUM, 0, MPI_COMM_WORLD);
    result.seconds = MPI_Wtime() - start;
    return result;
}

int main(int count, char **arguments) {
    MPI_Init(&count, &arguments);
    int rank, members;
    MPI_Comm_rank(MPI_COMM_WORLD, &rank);
    MPI_Comm_size(MPI_COMM_WORLD, &members);
    long size = count >= 3 ? atol(arguments[1]) : 0;
    double seconds = count >= 3 ? atof(arguments[2]) : 0;
    long batch_bytes = count >= 4 ? atol(arguments[3]) : 0;
    if (size < 8 || size > 1 << 30 || batch_bytes > 1 << 30 || seconds <= 0) {
        if (rank == 0) fprintf(stderr, "usage: mpi_broadcast SIZE SECONDS [BATCH-BYTES], with 8 to 1073741824 bytes\n");
        MPI_Finalize();
        return 2;
    }

    if (batch_bytes > size) batch = (size_t)(batch_bytes / size);
    unsigned char *message = malloc((size_t)size * batch);
    if (message == NULL) MPI_Abort(MPI_COMM_WORLD, 1);
    // The first run opens the connections and backs the memory; only the second counts.
    run(message, (size_t)size, rank, seconds / 10);
    Result result = run(message, (size_t)size, rank, seconds);
    free(message);
    MPI_Finalize();

    if (rank != 0) return 0;
    if (result.received != result.sent * (uint64_t)(members - 1)) {
        fprintf(stderr, "the receivers have read something else than was sent\n");
        return 1;
    }
    double rate = (double)result.messages / result.seconds;
    printf("{\"members\":%d,\"size\":%ld,\"messagesPerSecond\":%.1f,\"bytesPerSecond\":%.1f}\n", members, size, rate,
           rate * (double)size);
    return 0;
}
