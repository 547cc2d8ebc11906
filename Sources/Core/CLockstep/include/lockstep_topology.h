#ifndef LOCKSTEP_TOPOLOGY_H
#define LOCKSTEP_TOPOLOGY_H

#include <stddef.h>

#include "lockstep_core.h"

// NUMA nodes are found with libnuma, which is opened at run time. -ENOTSUP: built without the header numa.h; -ENOENT:
// libnuma is not installed; -ENOSYS: it lacks a required function. Then there is one node.
int lockstep_numa_load(void);

// The number of NUMA nodes with memory; 1 where there is no NUMA.
int lockstep_numa_nodes(void);

// Stores the NUMA nodes, at most `max`, whose memory this process may use and on whose cores the calling thread may
// run. Returns their number; 0 if the process may not choose between them.
int lockstep_numa_usable(int *nodes, int max);

// Stores the cores of a NUMA node that the calling thread may run on, and returns their number.
int lockstep_numa_cores(int node, struct lockstep_cores *cores);

// From now on memory for whole pages of this range is taken from the node, as long as it has some.
int lockstep_numa_prefer(void *base, size_t size, int node);

// The NUMA node in whose memory the page of an address lies; -ENOENT if there is no memory for it yet.
int lockstep_numa_node_of(const void *address);

#endif
