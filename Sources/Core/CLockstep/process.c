#include "lockstep_process.h"

#include <errno.h>
#include <fcntl.h>
#include <link.h>
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "text_file.h"

extern char **environ;

// If nonzero, the time that every clock returns to this thread.
static _Thread_local int64_t simulated_ns;

void lockstep_simulate_time(int64_t nanoseconds) { simulated_ns = nanoseconds; }

bool lockstep_time_is_simulated(void) { return simulated_ns != 0; }

static int64_t clock_ns(clockid_t clock) {
    if (simulated_ns != 0) return simulated_ns;
    struct timespec now;
    clock_gettime(clock, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

int64_t lockstep_monotonic_ns(void) { return clock_ns(CLOCK_MONOTONIC); }

int64_t lockstep_monotonic_coarse_ns(void) { return clock_ns(CLOCK_MONOTONIC_COARSE); }

int64_t lockstep_realtime_ns(void) { return clock_ns(CLOCK_REALTIME); }

int64_t lockstep_processor_ns(void) { return clock_ns(CLOCK_PROCESS_CPUTIME_ID); }

bool lockstep_turn_is_over(uint32_t calls) {
    static _Thread_local uint32_t skipped;
    static _Thread_local int64_t tick, used;
    if (simulated_ns != 0) return false;
    if (++skipped < calls) return false;
    skipped = 0;
    const int64_t now = lockstep_monotonic_coarse_ns();
    if (now == tick) return false;
    tick = now;
    const int64_t processor = clock_ns(CLOCK_THREAD_CPUTIME_ID);
    if (processor - used < 1000000) return false;
    used = processor;
    return true;
}

void lockstep_tune_heap(void) {
    long processors = sysconf(_SC_NPROCESSORS_ONLN);
    if (!getenv("MALLOC_ARENA_MAX")) mallopt(M_ARENA_MAX, processors > 4 ? (int)processors : 4);
    // glibc raises both thresholds with each large buffer that is freed, and then keeps up to 64 MiB of free memory in each arena.
    if (!getenv("MALLOC_MMAP_THRESHOLD_")) mallopt(M_MMAP_THRESHOLD, 4 << 20);
    if (!getenv("MALLOC_TRIM_THRESHOLD_")) mallopt(M_TRIM_THRESHOLD, 8 << 20);
}

void lockstep_trim_heap(void) { malloc_trim(0); }

size_t lockstep_heap_allocated_bytes(void) { return mallinfo2().uordblks; }

size_t lockstep_live_bytes(void) {
    struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

// The kernel forgets the request when the asking thread ends, as an idle thread of the concurrency pool does. So this thread never ends.
static void *await_death_of_parent(void *parent) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, NULL);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    // The parent may have died before the request was made.
    if (getppid() != (pid_t)(intptr_t)parent) raise(SIGKILL);
    for (;;) pause();
}

int lockstep_die_with_parent(pid_t parent) {
    if (getppid() != parent) return -ESRCH;
    pthread_t thread;
    return -pthread_create(&thread, NULL, await_death_of_parent, (void *)(intptr_t)parent);
}

uint64_t lockstep_process_namespace(void) {
    struct stat namespace;
    return stat("/proc/self/ns/pid", &namespace) == 0 ? namespace.st_ino : 0;
}

int lockstep_thread_state(pid_t thread) {
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/stat", (int)thread);
    char text[256];
    const int count = lockstep_read_text(path, text, sizeof text);
    if (count < 0) return count;
    // "4711 (name) R ...", and a name may have brackets.
    const char *state = strrchr(text, ')');
    return state && state[1] == ' ' && state[2] ? state[2] : -EPROTO;
}

void lockstep_name_thread(const char *name) { pthread_setname_np(pthread_self(), name); }

int lockstep_spawn(const char *path, char *const arguments[], int output, pid_t *process) {
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&actions, output, STDERR_FILENO);
    int error = posix_spawn(process, path, &actions, NULL, arguments, environ);
    posix_spawn_file_actions_destroy(&actions);
    return -error;
}

int lockstep_reap(pid_t process, int block) {
    int status;
    pid_t ended;
    do {
        ended = waitpid(process, &status, block ? 0 : WNOHANG);
    } while (ended < 0 && errno == EINTR);
    if (ended < 0) return -errno;
    if (ended == 0) return -EAGAIN;
    return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

// Reads the notes of the first loaded object, which is the program.
static int read_build_id(struct dl_phdr_info *program, size_t size, void *id) {
    (void)size;
    for (const ElfW(Phdr) *part = program->dlpi_phdr; part < program->dlpi_phdr + program->dlpi_phnum; part++) {
        if (part->p_type != PT_NOTE) continue;
        const char *notes = (const char *)(program->dlpi_addr + part->p_vaddr);
        const size_t mask = part->p_align == 8 ? 7 : 3;
        for (size_t offset = 0; offset + sizeof(ElfW(Nhdr)) <= part->p_memsz;) {
            const ElfW(Nhdr) *note = (const ElfW(Nhdr) *)(notes + offset);
            const size_t content = (offset + sizeof *note + note->n_namesz + mask) & ~mask;
            offset = (content + note->n_descsz + mask) & ~mask;
            if (offset > part->p_memsz || note->n_type != NT_GNU_BUILD_ID || note->n_descsz < 8) continue;
            if (note->n_namesz == 4 && memcmp(note + 1, "GNU", 4) == 0) memcpy(id, notes + content, 8);
        }
    }
    return 1;
}

uint64_t lockstep_build_id(void) {
    uint64_t id = 0;
    dl_iterate_phdr(read_build_id, &id);
    return id;
}
