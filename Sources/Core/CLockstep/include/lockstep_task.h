#ifndef LOCKSTEP_TASK_H
#define LOCKSTEP_TASK_H

// Calls `body`, which sees the default values of all `@TaskLocal` properties, whatever is bound to the task that runs here. Swift
// does the same for an isolated `deinit`.
void lockstep_without_task_locals(void (*body)(void *context), void *context);

#endif
