// A library for LD_PRELOAD. It adds the bytes that the process asks of malloc to the 64-bit number in the file $ALLOCATION_COUNT.
#include <err.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

void *__libc_malloc(size_t bytes);

static _Atomic uint64_t *total;

__attribute__((constructor)) static void map_total(void) {
    int file = open(getenv("ALLOCATION_COUNT"), O_RDWR | O_CLOEXEC);
    void *mapped = mmap(NULL, sizeof *total, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) err(1, "cannot map the file $ALLOCATION_COUNT");
    total = mapped;
}

void *malloc(size_t bytes) {
    if (total) *total += bytes;
    return __libc_malloc(bytes);
}
