// The clock, the percentiles and the failure message of the clients that are written in C.

#ifndef LOCKSTEP_BENCHMARKS_MEASURING_H
#define LOCKSTEP_BENCHMARKS_MEASURING_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

// The most times that one run records: 8 MiB, and more than a run of some seconds has.
enum { samplesMax = 1 << 20 };

_Noreturn static inline void fail(const char *reason) {
    fprintf(stderr, "%s\n", reason);
    exit(1);
}

// Returns the monotonic time in nanoseconds.
static inline int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000000ll + time.tv_nsec;
}

static inline int ascending(const void *one, const void *other) {
    int64_t left = *(const int64_t *)one;
    int64_t right = *(const int64_t *)other;
    return (left > right) - (left < right);
}

// Sorts the samples, and returns their median.
static inline int64_t median(int64_t *samples, size_t count) {
    qsort(samples, count, sizeof *samples, ascending);
    return samples[count / 2];
}

#endif
