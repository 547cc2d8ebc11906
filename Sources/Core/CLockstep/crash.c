#include "lockstep_crash.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <unistd.h>

enum { STACK_BYTES = 256 << 10 };

typedef volatile struct {
    const char *path;
    lockstep_crash_note note;
    bool is_prepared, has_written;
} running_entry;

// The model "initial-exec" would put all thread-local variables of the shared library into a reserve that has room for one copy.
static _Thread_local running_entry running;

static struct sigaction former[NSIG];
// A handler finds `running` by this key, because a thread's first access to that variable may allocate.
static pthread_key_t running_key, stack_key;
static bool has_keys;

static void write_note(running_entry *entry) {
    int saved = errno;
    lockstep_crash_note note = entry->note;
    // There is no flush: a note lost in a power failure is written again by the next crash.
    int file = open(entry->path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (file >= 0) {
        entry->has_written = write(file, &note, sizeof note) > 0;
        close(file);
    }
    errno = saved;
}

static void handle(int number, siginfo_t *info, void *context) {
    running_entry *entry = pthread_getspecific(running_key);
    // A signal from another process is no fault of the entry.
    if (entry && entry->note.index != 0 && (info->si_code > 0 || info->si_pid == getpid())) write_note(entry);
    const struct sigaction *next = &former[number];
    if (next->sa_handler == SIG_DFL) {
        sigaction(number, next, NULL);
        raise(number);
    } else if (next->sa_flags & SA_SIGINFO) {
        next->sa_sigaction(number, info, context);
    } else {
        next->sa_handler(number);
    }
}

static void remove_stack(void *memory) {
    if (sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL) == 0) free(memory);
}

static void install_handlers(void) {
    has_keys = pthread_key_create(&running_key, NULL) == 0 && pthread_key_create(&stack_key, remove_stack) == 0;
    if (!has_keys) return;
    for (const int *number = (const int[]){SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGABRT, SIGFPE, 0}; *number; number++) {
        if (sigaction(*number, NULL, &former[*number]) != 0 || former[*number].sa_handler == SIG_IGN) continue;
        struct sigaction action = former[*number];
        action.sa_sigaction = handle;
        action.sa_flags |= SA_SIGINFO | SA_ONSTACK;
        sigaction(*number, &action, NULL);
    }
}

// An endless recursion leaves no room for a handler on the thread's own stack.
static void add_stack(void) {
    stack_t stack;
    if (sigaltstack(NULL, &stack) != 0 || !(stack.ss_flags & SS_DISABLE)) return;
    stack = (stack_t){.ss_sp = malloc(STACK_BYTES), .ss_size = STACK_BYTES};
    if (stack.ss_sp && (sigaltstack(&stack, NULL) != 0 || pthread_setspecific(stack_key, stack.ss_sp) != 0)) {
        remove_stack(stack.ss_sp);
    }
}

void lockstep_crash_begin(const char *path, uint64_t build, uint64_t term) {
    if (!running.is_prepared) {
        static pthread_once_t once = PTHREAD_ONCE_INIT;
        pthread_once(&once, install_handlers);
        if (has_keys && pthread_setspecific(running_key, (void *)&running) == 0) add_stack();
        running.is_prepared = true;
    }
    running.path = path;
    running.note.build = build;
    running.note.term = term;
}

void lockstep_crash_mark(uint64_t index) {
    running.note.index = index;
    running.note.call = 0;
}

void lockstep_crash_mark_call(uint64_t call) { running.note.call = call; }

void lockstep_crash_end(void) {
    running.note.index = 0;
    // The former handler has recovered from the fault.
    if (running.has_written) unlink(running.path);
    running.has_written = false;
}
