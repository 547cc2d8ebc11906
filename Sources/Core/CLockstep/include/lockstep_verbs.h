#ifndef LOCKSTEP_VERBS_H
#define LOCKSTEP_VERBS_H

#include <stddef.h>
#include <stdint.h>

// RDMA through libibverbs, which is opened at run time, so that one binary runs on hosts without it. Where the library's
// header was missing when this was built, only lockstep_verbs_load is defined: the other functions are weak, so that programs
// link all the same.

struct ibv_comp_channel;
struct ibv_context;
struct ibv_cq;
struct ibv_mr;
struct ibv_pd;
struct ibv_qp;

// Must have returned 0 before any other function is called. -ENOTSUP: built without the header infiniband/verbs.h;
// -ENOENT: libibverbs is not installed; -ENOSYS: it lacks a required function.
int lockstep_verbs_load(void);

#pragma clang attribute push(__attribute__((weak)), apply_to = function)

// Opens a device by its name. -ENODEV: there is none of that name.
int lockstep_verbs_open(const char *device, struct ibv_context **context);
void lockstep_verbs_close(struct ibv_context *context);

struct lockstep_verbs_port {
    int is_active;
    int is_ethernet;
    // Nonzero if every packet needs a global route header, as on some virtual functions in InfiniBand.
    int needs_global_header;
    // Bytes that one packet carries.
    uint32_t mtu;
    // The port's address in an InfiniBand subnet.
    uint16_t lid;
    // Limits of the device.
    uint32_t queue_depth_max, completions_max;
};

int lockstep_verbs_query(struct ibv_context *context, uint8_t port, struct lockstep_verbs_port *result);

enum lockstep_verbs_event_kind {
    LOCKSTEP_VERBS_EVENT_OTHER,
    // A queue pair has failed, or a queue of completions has overrun.
    LOCKSTEP_VERBS_EVENT_QUEUE_FAILED,
    LOCKSTEP_VERBS_EVENT_DEVICE_FAILED,
    // A port has gone down or come up.
    LOCKSTEP_VERBS_EVENT_PORT_STATE,
    // The GIDs, the LID or the partition keys of a port have changed.
    LOCKSTEP_VERBS_EVENT_PORT_ADDRESSES,
};

struct lockstep_verbs_event {
    enum lockstep_verbs_event_kind kind;
    int port;
    // The address of the failed queue. It is only for comparison, because the queue may be freed by now.
    uintptr_t queue;
    const char *text;
};

// Returns a descriptor that is readable when the device has an event. It never blocks and belongs to the device.
int lockstep_verbs_events(struct ibv_context *context);
// Takes and acknowledges an asynchronous event. -EAGAIN: there is none.
int lockstep_verbs_take_event(struct ibv_context *context, struct lockstep_verbs_event *result);

// A protection domain: its queue pairs reach only the memory that was registered with it.
int lockstep_verbs_domain(struct ibv_context *context, struct ibv_pd **domain);
void lockstep_verbs_free_domain(struct ibv_pd *domain);

struct lockstep_verbs_keys {
    uint32_t local, remote;
};

// What the other end of a queue pair may do with registered memory. The own device may always read it.
enum lockstep_verbs_access {
    LOCKSTEP_VERBS_READING,
    LOCKSTEP_VERBS_ORDERED_WRITES,
    // Writes with PCIe's relaxed ordering, where the library and the device have it.
    LOCKSTEP_VERBS_UNORDERED_WRITES,
};

// Registers memory, which pins all of it in RAM.
int lockstep_verbs_register(struct ibv_pd *domain, const void *base, size_t size, enum lockstep_verbs_access use, struct ibv_mr **memory,
                            struct lockstep_verbs_keys *keys);
void lockstep_verbs_deregister(struct ibv_mr *memory);

// Creates a channel on which armed queues announce completions. The descriptor never blocks and belongs to the channel.
int lockstep_verbs_channel(struct ibv_context *context, struct ibv_comp_channel **channel, int *descriptor);
void lockstep_verbs_free_channel(struct ibv_comp_channel *channel);
// Takes the announcement of one queue. -EAGAIN: no queue has announced a completion.
int lockstep_verbs_take_announcement(struct ibv_comp_channel *channel);

// A queue of completions. The channel may be null.
int lockstep_verbs_completions(struct ibv_context *context, uint32_t depth, struct ibv_comp_channel *channel,
                               struct ibv_cq **completions);
void lockstep_verbs_free_completions(struct ibv_cq *completions);
// Makes the queue announce its next completion.
int lockstep_verbs_arm(struct ibv_cq *completions);

struct lockstep_verbs_completion {
    uint64_t request;
    // 0 for success; otherwise a code for lockstep_verbs_status_text.
    int status;
    // The adapter's own code for a failure, which its vendor can interpret.
    uint32_t vendor_code;
};

// Takes up to `capacity` completions, and returns their number.
int lockstep_verbs_poll(struct ibv_cq *completions, struct lockstep_verbs_completion *results, int capacity);
const char *lockstep_verbs_status_text(int status);

// A queue pair of a reliable connection, of which one end sends and the other receives.
struct lockstep_verbs_queue_pair {
    // The requested depths of both queues, and the inline bytes of a request. The device may grant fewer bytes.
    uint32_t sends, receives, inline_bytes;
    struct ibv_qp *queue_pair;
    uint32_t number;
};

int lockstep_verbs_queue_pair(struct ibv_pd *domain, struct ibv_cq *completions, struct lockstep_verbs_queue_pair *result);
void lockstep_verbs_free_queue_pair(struct ibv_qp *queue_pair);

// The path from a queue pair to its peer.
struct lockstep_verbs_path {
    uint8_t port;
    // The index in this port's table of addresses, and the other port's address.
    uint8_t gid_index;
    uint8_t gid[16];
    uint16_t lid;
    // The index in this port's table of partition keys.
    uint16_t pkey_index;
    // Nonzero if packets have a global route header.
    int is_global;
    // The bytes in a full packet, which must be the same at both ends.
    uint32_t mtu;
    uint32_t number;
    // The first packet's number, which both ends must know.
    uint32_t first_packet;
    uint8_t traffic_class, service_level, hop_limit;
    uint32_t flow_label;
    // How long the device waits for an answer, as 4.096 µs times 2 to the power of this, and how often it tries again.
    uint8_t timeout, retries;
};

int lockstep_verbs_connect(struct ibv_qp *queue_pair, const struct lockstep_verbs_path *path);

// Takes a queue pair down: nothing that the other end sends on it arrives after this.
int lockstep_verbs_fence(struct ibv_qp *queue_pair);

enum lockstep_verbs_flags {
    // The request holds a copy of the bytes.
    LOCKSTEP_VERBS_INLINE = 1,
    // A completion reports that this write and all earlier ones are done.
    LOCKSTEP_VERBS_SIGNALLED = 2,
    // The write also uses up a receive request at the other end, which gives a completion there.
    LOCKSTEP_VERBS_WAKING = 4,
};

struct lockstep_verbs_write {
    uint64_t request;
    uint64_t source, destination;
    uint32_t length;
    uint32_t source_key, destination_key;
    uint32_t flags;
};

int lockstep_verbs_post(struct ibv_qp *queue_pair, const struct lockstep_verbs_write *write);

// Posts receive requests, which waking writes use up.
int lockstep_verbs_receive(struct ibv_qp *queue_pair, uint32_t count);

#pragma clang attribute pop

#endif
