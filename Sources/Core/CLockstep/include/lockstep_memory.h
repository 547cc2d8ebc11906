#ifndef LOCKSTEP_MEMORY_H
#define LOCKSTEP_MEMORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Creates anonymous shared memory of a fixed size, maps it for writing, and then seals it, so that no other process can
// map it for writing, shrink it or grow it. The memory is freed when its last holder is gone.
int lockstep_region_create(const char *name, size_t size, int *descriptor, void **base);

// Backs a part of the region with memory now, so that running out of it is an error here and not a signal later.
int lockstep_region_reserve(int descriptor, size_t offset, size_t size);

// Maps a peer's region for reading. -EPERM: it is not sealed; -EINVAL: it is not of that size.
int lockstep_peer_region_map(int descriptor, size_t size, const void **base);

// Maps zeroed memory of this process alone, which takes room only where it is written.
int lockstep_memory_map(size_t size, void **base);

// Prepares private memory for RDMA. It has no huge pages, each of which would take its neighbors to one NUMA node. A child process does not
// get it, because a fork would copy every pinned page.
int lockstep_memory_prepare_for_placing(void *base, size_t size);

// Returns 0 if the limit on locked memory and the capabilities of this process let it lock so many bytes.
int lockstep_memory_may_lock(size_t size);

// Copies words to an aligned address, each atomically: a reader sees a word's old or new value, never a mix.
void lockstep_store_words(void *to, const void *from, size_t words);

// Returns the XXH64 of some words with the seed 0, as Yann Collet's specification of xxHash defines it.
uint64_t lockstep_xxh64_of_words(const void *bytes, size_t words);

// Prefetches the cache line of an address for writing: the core that last used the line gives it up now, and not while
// the write waits for it.
static inline void lockstep_fetch_to_write(void *address) {
#if defined(__x86_64__)
    // The compiler would fetch it for reading, unless it may assume a newer processor. Older ones ignore this.
    __asm__ volatile("prefetchw (%0)" ::"r"(address));
#else
    __builtin_prefetch(address, 1);
#endif
}

void lockstep_unmap(const void *base, size_t size);

// For simulations: a thread is interrupted before one of its accesses to the memory of peers.
typedef void (*lockstep_interruption)(void *context);

// Calls `then` before an access of the calling thread, after `accesses` others have passed.
void lockstep_interrupt_access(uint32_t accesses, lockstep_interruption then, void *context);

// Cancels the calling thread's interruption. Returns how many accesses were left before it.
uint32_t lockstep_end_interruption(void);

// The number of threads to interrupt; 0 outside simulations.
extern int lockstep_interruptions;

void lockstep_count_access(void);

static inline int lockstep_counts_accesses(void) {
    return __builtin_expect(__atomic_load_n(&lockstep_interruptions, __ATOMIC_RELAXED), 0);
}

static inline void lockstep_note_access(void) {
    if (lockstep_counts_accesses()) lockstep_count_access();
}

#endif
