#ifndef LOCKSTEP_STAND_IN_H
#define LOCKSTEP_STAND_IN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// Imitated RDMA devices, which connect the nodes of one test process. They take the place of libibverbs in a program that links them,
// unless the environment has LOCKSTEP_TEST_VERBS.
//
// They follow the rules of a reliable connection on which Lockstep depends: keys and protection domains are checked, writes arrive in
// order, a waking write needs a receive request, and a lost write is retried until its timeout. They lock no memory.

struct lockstep_stand_in;

// The faults of one device. Writes that they hold back are sent when the fault ends.
struct lockstep_stand_in_faults {
    // The device reaches no other device.
    bool is_cut_off;
    // The device reaches no other device that is isolated too.
    bool is_isolated;
    // The process may not open the device.
    bool is_forbidden;
    // The device keeps a part of a write back, one write for each queue pair, until its faults are set again. Later writes overtake that part.
    bool reorders;
    // The device refuses to register more bytes at once; 0 for no limit.
    size_t registration_bytes_max;
    // The device registers memory only with relaxed ordering, or only without it.
    bool refuses_strict_ordering, refuses_relaxed_ordering;
    // A new queue pair gets no inline bytes, although its request succeeds.
    bool grants_no_inline_bytes;
    // Writes of more bytes do not reach the device; 0 for no limit.
    uint32_t write_bytes_max;
    // Packets with more bytes, including their headers, do not reach the device; 0 for no limit.
    uint32_t packet_bytes_max;
};

// Returns true if the imitated devices have taken the place of libibverbs.
bool lockstep_stand_in_is_used(void);

// Creates a device, which lasts as long as the process.
struct lockstep_stand_in *lockstep_stand_in_add(const char *name);

struct lockstep_stand_in_faults lockstep_stand_in_get_faults(struct lockstep_stand_in *device);
void lockstep_stand_in_set_faults(struct lockstep_stand_in *device, struct lockstep_stand_in_faults faults);

// Returns the bytes that are registered with a device, which a real device would lock.
size_t lockstep_stand_in_registered_bytes(struct lockstep_stand_in *device);

// Returns the number of a device's contexts, domains, registrations, channels and queues.
size_t lockstep_stand_in_objects(struct lockstep_stand_in *device);

#endif
