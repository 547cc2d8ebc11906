#ifndef LOCKSTEP_RDMACM_H
#define LOCKSTEP_RDMACM_H

#include <stdint.h>

// librdmacm, which is opened at run time: it asks the network for the route to a port of another host.

// 0: librdmacm can be used. -ENOTSUP: built without the header rdma/rdma_cma.h; -ENOENT: it is not installed; -ENOSYS:
// it lacks a required function.
int lockstep_rdmacm_load(void);

struct lockstep_rdmacm_route {
    // The addresses (GIDs) of both ports, and whether they are RoCE's.
    uint8_t source[16], target[16];
    int is_ethernet;
    // The partition key, in InfiniBand.
    uint16_t pkey;

    // The result: this host's port that leads to the target.
    char device[64];
    uint8_t port;
    // The fields of the packets on that route.
    uint8_t service_level, traffic_class, hop_limit;
    uint32_t flow_label;
    // The next port's address in an InfiniBand subnet, 0 in others.
    uint16_t lid;
    // The bytes that one packet carries on that route; 0 if the network does not say.
    uint32_t mtu;
};

// Resolves the address, then the route, in up to `timeout` milliseconds each. -ETIMEDOUT: no answer came.
int lockstep_rdmacm_find(struct lockstep_rdmacm_route *route, int timeout);

#endif
