#include "lockstep_task.h"

#include <stdint.h>

// Entry points of the concurrency runtime, as compiled programs call them.
#define RUNTIME extern __attribute__((weak, swiftcall))

struct executor {
    void *identity;
    uintptr_t implementation;
};

RUNTIME void *swift_task_getCurrent(void);
RUNTIME struct executor swift_task_getCurrentExecutor(void);
RUNTIME void swift_task_deinitOnExecutor(
    void *object, __attribute__((swiftcall)) void (*work)(void *object), struct executor executor, uintptr_t flags);

struct work {
    void (*body)(void *context);
    void *context;
};

static __attribute__((swiftcall)) void run(void *object) {
    const struct work *work = object;
    work->body(work->context);
}

void lockstep_without_task_locals(void (*body)(void *context), void *context) {
    if (swift_task_deinitOnExecutor && swift_task_getCurrent()) {
        // On the running task's executor the work runs at once; on any other it would be enqueued.
        struct work work = {body, context};
        swift_task_deinitOnExecutor(&work, run, swift_task_getCurrentExecutor(), 0);
        return;
    }
    body(context);
}
