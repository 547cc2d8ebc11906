#include "lockstep_replica_process.h"

#include <link.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

// Defined in Swift.
extern void lockstep_serve_replica(const char *order);

// Runs before `main`, so that it works with every test library.
__attribute__((constructor)) static void serve_order(void) {
    const char *order = getenv(LOCKSTEP_REPLICA_ORDER);
    // A program with raised privileges must not run code at an offset that its environment names.
    if (!order || getauxval(AT_SECURE)) return;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    lockstep_serve_replica(order);
    _exit(1);
}

// Defined by the linker.
extern const char __executable_start[], etext[];

uintptr_t lockstep_code_offset(uintptr_t address) {
    return address > (uintptr_t)__executable_start && address < (uintptr_t)etext ? address - (uintptr_t)__executable_start : 0;
}

uintptr_t lockstep_code_at(uintptr_t offset) { return (uintptr_t)__executable_start + offset; }

// A time namespace cannot move the wall clock, and a preloaded library would have to be installed. So the entries through
// which each loaded object calls the C library's clocks are pointed at the functions below.

static int64_t shift;

static int shifted_clock_gettime(clockid_t clock, struct timespec *time) {
    if (syscall(SYS_clock_gettime, clock, time) != 0) return -1;
    if (clock != CLOCK_REALTIME && clock != CLOCK_REALTIME_COARSE) return 0;
    const int64_t nanoseconds = time->tv_nsec + shift;
    *time = (struct timespec){time->tv_sec + nanoseconds / 1000000000, nanoseconds % 1000000000};
    return 0;
}

static int shifted_gettimeofday(struct timeval *time, void *zone) {
    (void)zone;
    struct timespec now;
    shifted_clock_gettime(CLOCK_REALTIME, &now);
    *time = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
    return 0;
}

static time_t shifted_time(time_t *result) {
    struct timeval now;
    shifted_gettimeofday(&now, NULL);
    if (result) *result = now.tv_sec;
    return now.tv_sec;
}

static void *replacement(const char *name) {
    if (strcmp(name, "clock_gettime") == 0) return (void *)shifted_clock_gettime;
    if (strcmp(name, "gettimeofday") == 0) return (void *)shifted_gettimeofday;
    return strcmp(name, "time") == 0 ? (void *)shifted_time : NULL;
}

static int redirect_clocks(struct dl_phdr_info *object, size_t size, void *context) {
    (void)size, (void)context;
    uintptr_t tables[DT_NUM] = {0};
    for (const ElfW(Phdr) *header = object->dlpi_phdr; header < object->dlpi_phdr + object->dlpi_phnum; header++) {
        if (header->p_type != PT_DYNAMIC) continue;
        for (const ElfW(Dyn) *entry = (const void *)(object->dlpi_addr + header->p_vaddr); entry->d_tag != DT_NULL; entry++) {
            if (entry->d_tag < DT_NUM) tables[entry->d_tag] = entry->d_un.d_ptr;
        }
    }
    // Dispatch hands times to the kernel, whose clock stays as it is.
    if (!tables[DT_JMPREL] || strstr(object->dlpi_name, "libdispatch")) return 0;
    const ElfW(Rela) *calls = (const void *)tables[DT_JMPREL];
    const ElfW(Sym) *symbols = (const void *)tables[DT_SYMTAB];
    const uintptr_t page = (uintptr_t)getpagesize();
    for (size_t index = 0; index < tables[DT_PLTRELSZ] / sizeof *calls; index++) {
        void *function = replacement((const char *)tables[DT_STRTAB] + symbols[ELF64_R_SYM(calls[index].r_info)].st_name);
        const uintptr_t entry = object->dlpi_addr + calls[index].r_offset;
        if (function && mprotect((void *)(entry & -page), page, PROT_READ | PROT_WRITE) == 0) *(void **)entry = function;
    }
    return 0;
}

void lockstep_shift_wall_clock(int64_t nanoseconds) {
    shift = nanoseconds;
    dl_iterate_phdr(redirect_clocks, NULL);
}
