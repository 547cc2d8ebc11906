#ifndef LOCKSTEP_CORE_H
#define LOCKSTEP_CORE_H

#include <stdint.h>

// Cores have numbers below this; a host with more is refused with -EINVAL.
#define LOCKSTEP_CORES_MAX 1024

// A set of cores.
struct lockstep_cores {
    uint64_t bits[LOCKSTEP_CORES_MAX / 64];
};

// Stores the cores that the calling thread may run on, and returns their number.
int lockstep_cores_allowed(struct lockstep_cores *cores);

// The lowest core of the set that is not below `from`; -ENOENT: there is none.
int lockstep_cores_next(const struct lockstep_cores *cores, int from);

// Lets the calling thread run on these cores only. Threads that it starts inherit the set.
int lockstep_cores_allow(const struct lockstep_cores *cores);

// Moves the calling thread to a core and pins it there, until other cores are allowed again.
int lockstep_core_pin(int core);

// The core that the calling thread runs on now.
int lockstep_core_current(void);

// Claims a core: a descriptor that holds the claim until it is closed, also by the end of the process, whatever
// ends it. -EADDRINUSE: the core is already claimed.
//
// The claim is an abstract address, which belongs to a network namespace: two containers may both claim one core. Each
// then detects that the other preempts it.
int lockstep_core_claim(int core);

// Returns how often the kernel has preempted the calling thread.
int64_t lockstep_involuntary_switches(void);

// Returns the total time that the calling thread was runnable but waited for its core; -errno if unknown.
int64_t lockstep_core_lost_ns(void);

// Sets how long the calling thread may run before others have their turn, if it does not sleep first: the shorter that
// is, the sooner it gets a busy core when it wakes. From 0.1 to 100 milliseconds. Kernels before 6.12 accept the call
// and do nothing; -EINVAL: the thread has a policy other than SCHED_OTHER.
int lockstep_slice(int64_t nanoseconds);

// Tells the core that this is a spin loop, which saves power, and leaves more to its other hardware thread.
static inline void lockstep_pause(void) {
#if defined(__x86_64__) || defined(__i386__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    __asm__ volatile("isb" ::: "memory");  // `yield` does nothing on most of these cores
#else
    __asm__ volatile("" ::: "memory");
#endif
}

#endif
