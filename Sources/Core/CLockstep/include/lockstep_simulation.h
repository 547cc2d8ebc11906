#ifndef LOCKSTEP_SIMULATION_H
#define LOCKSTEP_SIMULATION_H

#include <stdbool.h>
#include <stdint.h>

// Names the simulated process whose code runs on the calling thread next; NULL for none.
void lockstep_simulate_process(void *process);

void *lockstep_simulated_process(void);

// While the time of a thread is simulated, `enqueue` receives the jobs that the thread gives to Swift's thread pool,
// with the process that it simulates.
void lockstep_simulate_jobs(void (*enqueue)(void *process, void *job));

// Runs a job from `enqueue` on the calling thread, until its task waits.
void lockstep_run_job(void *job);

// From now on the calling thread, one of a simulated process, calls `sleep` in place of sleeping until a word has another value.
void lockstep_simulate_sleep(void *thread, void (*sleep)(void *thread, const uint32_t *word, uint32_t value));

// Calls the `sleep` of a simulated thread; returns false on all other threads.
bool lockstep_sleep_simulated(const uint32_t *word, uint32_t value);

#endif
