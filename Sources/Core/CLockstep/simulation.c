#include "lockstep_simulation.h"

#include <stddef.h>
#include <stdint.h>

#include "lockstep_process.h"

static _Thread_local void *simulated_process;

void lockstep_simulate_process(void *process) { simulated_process = process; }

void *lockstep_simulated_process(void) { return simulated_process; }

// The concurrency runtime calls this hook, if set, in place of its own function.
typedef __attribute__((swiftcall)) void (*enqueue_global)(void *job);
extern __attribute__((weak, swiftcall)) void (*swift_task_enqueueGlobal_hook)(void *job, enqueue_global original);

struct executor {
    void *identity;
    uintptr_t implementation;
};
extern __attribute__((weak, swiftcall)) void swift_job_run(void *job, struct executor executor);

static void (*enqueue_simulated)(void *process, void *job);

static __attribute__((swiftcall)) void enqueue(void *job, enqueue_global original) {
    if (lockstep_time_is_simulated()) {
        enqueue_simulated(simulated_process, job);
    } else {
        original(job);
    }
}

void lockstep_simulate_jobs(void (*enqueue_job)(void *process, void *job)) {
    enqueue_simulated = enqueue_job;
    if (&swift_task_enqueueGlobal_hook) swift_task_enqueueGlobal_hook = enqueue;
}

void lockstep_run_job(void *job) {
    // As the pool does: on any other executor, each call of an asynchronous function could enqueue the task again.
    swift_job_run(job, (struct executor){NULL, 0});
}

static _Thread_local void *simulated_thread;
static _Thread_local void (*sleep_of_thread)(void *thread, const uint32_t *word, uint32_t value);

void lockstep_simulate_sleep(void *thread, void (*sleep)(void *thread, const uint32_t *word, uint32_t value)) {
    simulated_thread = thread;
    sleep_of_thread = sleep;
}

bool lockstep_sleep_simulated(const uint32_t *word, uint32_t value) {
    if (!simulated_thread) return false;
    sleep_of_thread(simulated_thread, word, value);
    return true;
}
