#ifndef LOCKSTEP_PROCESS_H
#define LOCKSTEP_PROCESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

// Nanoseconds of CLOCK_MONOTONIC.
int64_t lockstep_monotonic_ns(void);

// Nanoseconds of CLOCK_MONOTONIC at the kernel's last tick: a few milliseconds old at most, and cheaper to read.
int64_t lockstep_monotonic_coarse_ns(void);

// The wall clock, in nanoseconds since the beginning of 1970.
int64_t lockstep_realtime_ns(void);

// Sets the time of all these clocks for the calling thread, in a simulation. 0 restores the real time.
void lockstep_simulate_time(int64_t nanoseconds);

bool lockstep_time_is_simulated(void);

// Nanoseconds of processor time that this process has used.
int64_t lockstep_processor_ns(void);

// True if the calling thread has used more than a millisecond of processor time since this last returned true. It
// checks once in `calls` calls, and at most once per kernel tick.
bool lockstep_turn_is_over(uint32_t calls);

// Makes the kernel end this process when the given parent is gone. -ESRCH: it is gone already.
int lockstep_die_with_parent(pid_t parent);

// Lets the heap have one arena for each processor and at least four, unless MALLOC_ARENA_MAX is set. Each arena keeps the memory of its
// own peak, so with the usual eight for each processor a server seems to leak for hours. Also lets large buffers go back to the kernel
// when they are freed. Call it before the first thread starts.
void lockstep_tune_heap(void);

// Returns the free pages of the heap to the kernel.
void lockstep_trim_heap(void);

// Returns the allocated bytes of the heap, without the blocks that have a mapping of their own. It visits every free block.
size_t lockstep_heap_allocated_bytes(void);

// Returns the bytes of all allocations, also of the large ones outside the heap. It visits each free block.
size_t lockstep_live_bytes(void);

// Identifies this process's PID namespace, the only one in which its process and thread IDs are valid. 0: not known.
uint64_t lockstep_process_namespace(void);

// The state of a thread, with the letter that /proc gives it: 'R' runs, or waits only for a processor; 'D' waits
// inside the kernel, where no signal reaches it.
int lockstep_thread_state(pid_t thread);

// The first 8 bytes of the build ID that the linker gave this program; 0 if it has none.
uint64_t lockstep_build_id(void);

// Gives the calling thread a name of up to 15 bytes, for debuggers and top.
void lockstep_name_thread(const char *name);

// Starts a program with its output, errors included, connected to the pipe end `output`; its input is /dev/null.
int lockstep_spawn(const char *path, char *const arguments[], int output, pid_t *process);

// Waits for a child: its exit code, or 128 + the signal that ended it. With `block` 0: -EAGAIN if it still runs.
int lockstep_reap(pid_t process, int block);

#endif
