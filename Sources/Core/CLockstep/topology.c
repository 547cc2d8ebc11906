#include "lockstep_topology.h"

#include <errno.h>

// Without the header nothing is known of NUMA, as on a host that has one node.
#if __has_include(<numa.h>)
#include <numa.h>
#include <numaif.h>
#include <pthread.h>
#include <sys/mman.h>
#include <unistd.h>

#include "library.h"

// The functions of libnuma, which is opened at run time.
static struct {
    int (*available)(void);
    int (*max_node)(void);
    int (*configured_nodes)(void);
    struct bitmask *(*allocate_cpumask)(void);
    void (*free_mask)(struct bitmask *);
    int (*node_to_cpus)(int, struct bitmask *);
    int (*is_set)(const struct bitmask *, unsigned int);
    struct bitmask **all_nodes;
    long (*mbind)(void *, unsigned long, int, const unsigned long *, unsigned long, unsigned);
    long (*move_pages)(int, unsigned long, void **, const int *, int *, int);
} numa;

static int result;

static void load(void) {
    const struct symbol symbols[] = {
        {"numa_available", &numa.available},
        {"numa_max_node", &numa.max_node},
        {"numa_num_configured_nodes", &numa.configured_nodes},
        {"numa_allocate_cpumask", &numa.allocate_cpumask},
        {"numa_bitmask_free", &numa.free_mask},
        {"numa_node_to_cpus", &numa.node_to_cpus},
        {"numa_bitmask_isbitset", &numa.is_set},
        {"numa_all_nodes_ptr", &numa.all_nodes},
        {"mbind", &numa.mbind},
        {"move_pages", &numa.move_pages},
    };
    result = load_library("libnuma.so.1", symbols, sizeof symbols / sizeof *symbols);
}

int lockstep_numa_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return result;
}

static int is_available(void) { return lockstep_numa_load() == 0 && numa.available() >= 0; }

int lockstep_numa_nodes(void) { return is_available() ? numa.configured_nodes() : 1; }

int lockstep_numa_cores(int node, struct lockstep_cores *cores) {
    if (!is_available() || node < 0 || node > numa.max_node()) return -EINVAL;
    struct lockstep_cores allowed;
    int result = lockstep_cores_allowed(&allowed);
    if (result < 0) return result;
    struct bitmask *mask = numa.allocate_cpumask();
    if (mask == NULL) return -ENOMEM;
    int count = 0;
    *cores = (struct lockstep_cores){0};
    if (numa.node_to_cpus(node, mask) == 0) {
        for (int core = -1; (core = lockstep_cores_next(&allowed, core + 1)) >= 0;) {
            if (!numa.is_set(mask, (unsigned)core)) continue;
            cores->bits[core / 64] |= (uint64_t)1 << core % 64;
            count++;
        }
    }
    numa.free_mask(mask);
    return count;
}

int lockstep_numa_prefer(void *base, size_t size, int node) {
    unsigned long nodes[LOCKSTEP_CORES_MAX / (8 * sizeof(unsigned long))] = {0};
    const size_t bits = 8 * sizeof *nodes;
    if (!is_available() || node < 0 || (size_t)node >= sizeof nodes * 8) return -EINVAL;
    nodes[(size_t)node / bits] |= 1UL << (size_t)node % bits;
    // The kernel reads one bit fewer than the count that it is given.
    return numa.mbind(base, size, MPOL_PREFERRED, nodes, sizeof nodes * 8, 0) == 0 ? 0 : -errno;
}

// A container may be forbidden to choose the NUMA node of its memory.
static int may_prefer(int node) {
    const size_t size = (size_t)sysconf(_SC_PAGESIZE);
    void *page = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == MAP_FAILED) return 0;
    const int result = lockstep_numa_prefer(page, size, node);
    munmap(page, size);
    return result == 0;
}

int lockstep_numa_usable(int *nodes, int max) {
    if (!is_available()) return 0;
    int count = 0;
    for (int node = 0; node <= numa.max_node() && count < max; node++) {
        struct lockstep_cores cores;
        if (!numa.is_set(*numa.all_nodes, (unsigned)node)) continue;
        if (lockstep_numa_cores(node, &cores) > 0 && may_prefer(node)) nodes[count++] = node;
    }
    return count;
}

int lockstep_numa_node_of(const void *address) {
    if (!is_available()) return -ENOTSUP;
    const uintptr_t page = (uintptr_t)address & ~((uintptr_t)sysconf(_SC_PAGESIZE) - 1);
    void *pages[1] = {(void *)page};
    int status = -EIO;
    // Without target nodes, move_pages only reports where the pages are.
    if (numa.move_pages(0, 1, pages, NULL, &status, 0) != 0) return -errno;
    return status;
}
#else
int lockstep_numa_load(void) { return -ENOTSUP; }

int lockstep_numa_nodes(void) { return 1; }

int lockstep_numa_usable(int *nodes, int max) {
    (void)nodes, (void)max;
    return 0;
}

int lockstep_numa_cores(int node, struct lockstep_cores *cores) {
    (void)node, (void)cores;
    return -ENOTSUP;
}

int lockstep_numa_prefer(void *base, size_t size, int node) {
    (void)base, (void)size, (void)node;
    return -ENOTSUP;
}

int lockstep_numa_node_of(const void *address) {
    (void)address;
    return -ENOTSUP;
}
#endif
