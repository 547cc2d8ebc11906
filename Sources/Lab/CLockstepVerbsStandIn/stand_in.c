#include "lockstep_stand_in.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "verbs_library.h"

#ifdef HAS_VERBS

enum {
    QUEUE_DEPTH_MAX = 1 << 15,
    INLINE_BYTES_MAX = 256,
    // The headers of IPv4, UDP and InfiniBand around the first packet of a write.
    HEADER_BYTES = 60,
    RETRY_FOR_EVER = 7,
    // The adapter's own code in each failed completion.
    VENDOR_CODE = 0x81,
};

// Each object begins with the structure that the library's user sees.

struct lockstep_stand_in {
    struct ibv_device verbs;
    struct lockstep_stand_in_faults faults;
    size_t registered_bytes, objects;
    struct lockstep_stand_in *next;
};

struct registration {
    struct ibv_mr verbs;
    bool is_writable;
    struct registration *next;
};

struct domain {
    struct ibv_pd verbs;
    struct registration *registrations;
};

struct completion_queue {
    struct ibv_cq verbs;
    struct ibv_wc *entries;
    size_t added, taken;
    bool is_armed;
    struct queue_pair *owner;
};

struct write {
    struct ibv_send_wr request;
    struct ibv_sge source;
    char inline_bytes[INLINE_BYTES_MAX];
};

struct queue_pair {
    struct ibv_qp verbs;
    // The attributes that the transitions to the states RTR and RTS have set.
    struct ibv_qp_attr path, retries;
    struct write *writes;
    // The numbers of writes that were posted, that have ended, and whose places a polled completion has freed.
    size_t depth, posted, ended, freed;
    size_t receives;
    uint32_t inline_bytes;
    // The time at which the oldest write was first lost; 0 if it was not.
    double lost_since;
    // The bytes of a received write that are not in memory yet.
    struct {
        uint64_t address;
        size_t length;
        char bytes[16];
    } late;
    struct queue_pair *next;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct lockstep_stand_in *devices;
static struct queue_pair *queue_pairs;
static uint32_t last_number;

static void unlock(pthread_mutex_t **mutex) { pthread_mutex_unlock(*mutex); }

// Holds the lock of all devices until the end of the function.
#define LOCKED                 \
    pthread_mutex_lock(&lock); \
    __attribute__((cleanup(unlock), unused)) pthread_mutex_t *locked = &lock

static struct lockstep_stand_in *device_of(struct ibv_context *context) { return (struct lockstep_stand_in *)context->device; }

static void *create(struct ibv_context *context, size_t size) {
    device_of(context)->objects++;
    return calloc(1, size);
}

static int destroy(struct ibv_context *context, void *object) {
    device_of(context)->objects--;
    free(object);
    return 0;
}

static double seconds(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

// MARK: - Writes

static void complete(struct ibv_cq *verbs, struct ibv_wc completion) {
    struct completion_queue *queue = (struct completion_queue *)verbs;
    assert(queue->added - queue->taken < (size_t)verbs->cqe && "a completion queue must not overrun");
    queue->entries[queue->added++ % (size_t)verbs->cqe] = completion;
    if (queue->is_armed && verbs->channel) eventfd_write(verbs->channel->fd, 1);
    queue->is_armed = false;
}

static bool is_registered(struct ibv_pd *domain, uint32_t key, uint64_t address, size_t length, bool must_be_writable) {
    for (struct registration *each = ((struct domain *)domain)->registrations; each; each = each->next) {
        if (each->verbs.lkey != key) continue;
        const uint64_t start = (uintptr_t)each->verbs.addr;
        return address >= start && address + length <= start + each->verbs.length && (each->is_writable || !must_be_writable);
    }
    return false;
}

// Returns the queue pair that a write reaches; null if its packets are lost.
static struct queue_pair *destination(struct queue_pair *pair, const struct write *write) {
    struct queue_pair *peer = queue_pairs;
    while (peer && peer->verbs.qp_num != pair->path.dest_qp_num) peer = peer->next;
    if (!peer || peer->verbs.state != IBV_QPS_RTS) return NULL;
    const struct lockstep_stand_in_faults here = device_of(pair->verbs.context)->faults;
    const struct lockstep_stand_in_faults there = device_of(peer->verbs.context)->faults;
    const uint32_t mtu = 128u << pair->path.path_mtu;
    const uint32_t packet_bytes = HEADER_BYTES + (write->source.length < mtu ? write->source.length : mtu);
    const bool is_too_large = (there.packet_bytes_max > 0 && packet_bytes > there.packet_bytes_max) ||
                              (there.write_bytes_max > 0 && write->source.length > there.write_bytes_max);
    return here.is_cut_off || there.is_cut_off || (here.is_isolated && there.is_isolated) || is_too_large ? NULL : peer;
}

// Stores some words of a write, the last word first, because the bytes within one write have no order. A block need not consist of words.
static void store(uint64_t address, const char *source, size_t length) {
    if ((address | length) % 8 != 0) {
        memcpy((void *)(uintptr_t)address, source, length);
        return;
    }
    for (size_t index = length / 8; index-- > 0;) {
        uint64_t word;
        memcpy(&word, source + 8 * index, sizeof word);
        __atomic_store_n((uint64_t *)(uintptr_t)address + index, word, __ATOMIC_RELEASE);
    }
}

static void place_late_bytes(struct queue_pair *receiver) {
    if (receiver->late.length > 0) store(receiver->late.address, receiver->late.bytes, receiver->late.length);
    receiver->late.length = 0;
}

// Places a write. A device that reorders keeps the middle of a write back, so that its ends and later writes are there first.
static void place(const struct write *write, struct queue_pair *receiver, bool is_waking) {
    const bool is_inline = write->request.send_flags & IBV_SEND_INLINE;
    const char *source = is_inline ? write->inline_bytes : (const char *)(uintptr_t)write->source.addr;
    const uint64_t address = write->request.wr.rdma.remote_addr;
    const size_t length = write->source.length, start = length / 16 * 8, end = start + sizeof receiver->late.bytes;
    // A completion at the receiver vouches for the write that has caused it.
    if (!device_of(receiver->verbs.context)->faults.reorders || is_waking || receiver->late.length > 0 || end > length) {
        store(address, source, length);
        return;
    }
    receiver->late.address = address + start;
    receiver->late.length = end - start;
    memcpy(receiver->late.bytes, source + start, end - start);
    store(address + end, source + end, length - end);
    store(address, source, start);
}

// Tries the oldest write of a queue pair. Returns false if the write has to wait, and otherwise sets its status.
static bool try_write(struct queue_pair *pair, const struct write *write, enum ibv_wc_status *status) {
    const bool is_inline = write->request.send_flags & IBV_SEND_INLINE;
    const bool is_waking = write->request.opcode == IBV_WR_RDMA_WRITE_WITH_IMM;
    const uint64_t address = write->request.wr.rdma.remote_addr;
    struct queue_pair *peer = destination(pair, write);
    if (pair->verbs.state == IBV_QPS_ERR) {
        *status = IBV_WC_WR_FLUSH_ERR;
    } else if (!is_inline && !is_registered(pair->verbs.pd, write->source.lkey, write->source.addr, write->source.length, false)) {
        *status = IBV_WC_LOC_PROT_ERR;
    } else if (!peer) {
        if (pair->lost_since == 0) pair->lost_since = seconds();
        const double patience = 4.096e-6 * (double)(1u << pair->retries.timeout) * (pair->retries.retry_cnt + 1);
        if (seconds() - pair->lost_since < patience) return false;
        *status = IBV_WC_RETRY_EXC_ERR;
    } else if (!is_registered(peer->verbs.pd, write->request.wr.rdma.rkey, address, write->source.length, true)) {
        *status = IBV_WC_REM_ACCESS_ERR;
    } else if (is_waking && peer->receives == 0) {
        // A limited number of retries is over within milliseconds.
        if (pair->retries.rnr_retry == RETRY_FOR_EVER) return false;
        *status = IBV_WC_RNR_RETRY_EXC_ERR;
    } else {
        place(write, peer, is_waking);
        if (is_waking) {
            peer->receives--;
            complete(peer->verbs.recv_cq, (struct ibv_wc){.opcode = IBV_WC_RECV_RDMA_WITH_IMM});
        }
        *status = IBV_WC_SUCCESS;
    }
    return true;
}

// Ends the writes of a queue pair in their order, up to the first write that has to wait.
static void advance(struct queue_pair *pair) {
    enum ibv_wc_status status;
    while (pair->ended < pair->posted) {
        const struct write *write = &pair->writes[pair->ended % pair->depth];
        if (!try_write(pair, write, &status)) return;
        pair->ended++;
        pair->lost_since = 0;
        const bool has_failed = status != IBV_WC_SUCCESS;
        if (has_failed) pair->verbs.state = IBV_QPS_ERR;
        if (!has_failed && !(write->request.send_flags & IBV_SEND_SIGNALED)) continue;
        // No user reads `byte_len` of a write's completion, so it carries the number of places that the completion frees.
        complete(pair->verbs.send_cq, (struct ibv_wc){.wr_id = write->request.wr_id,
                                                      .status = status,
                                                      .opcode = IBV_WC_RDMA_WRITE,
                                                      .vendor_err = has_failed ? VENDOR_CODE : 0,
                                                      .byte_len = (uint32_t)pair->ended});
    }
}

static void advance_all(void) {
    for (struct queue_pair *pair = queue_pairs; pair; pair = pair->next) advance(pair);
}

static int post_send(struct ibv_qp *verbs, struct ibv_send_wr *request, struct ibv_send_wr **refused) {
    LOCKED;
    struct queue_pair *pair = (struct queue_pair *)verbs;
    for (; request; request = request->next) {
        *refused = request;
        const bool is_inline = request->send_flags & IBV_SEND_INLINE;
        if (verbs->state < IBV_QPS_RTS || (is_inline && request->sg_list->length > pair->inline_bytes)) return EINVAL;
        if ((uint32_t)(pair->posted - pair->freed) == pair->depth) return ENOMEM;
        struct write *write = &pair->writes[pair->posted++ % pair->depth];
        write->request = *request;
        write->source = *request->sg_list;
        if (is_inline) memcpy(write->inline_bytes, (const void *)(uintptr_t)write->source.addr, write->source.length);
    }
    advance(pair);
    return 0;
}

static int post_recv(struct ibv_qp *verbs, struct ibv_recv_wr *request, struct ibv_recv_wr **refused) {
    LOCKED;
    (void)refused;
    struct queue_pair *pair = (struct queue_pair *)verbs;
    const bool had_none = pair->receives == 0;
    for (; request; request = request->next) pair->receives++;
    if (had_none) advance_all();
    return 0;
}

static int poll_cq(struct ibv_cq *verbs, int capacity, struct ibv_wc *results) {
    LOCKED;
    struct completion_queue *queue = (struct completion_queue *)verbs;
    if (queue->owner) advance(queue->owner);
    int count = 0;
    for (; count < capacity && queue->taken < queue->added; count++) {
        results[count] = queue->entries[queue->taken++ % (size_t)verbs->cqe];
        if (queue->owner && results[count].opcode == IBV_WC_RDMA_WRITE) queue->owner->freed = results[count].byte_len;
    }
    return count;
}

static int req_notify_cq(struct ibv_cq *verbs, int solicited_only) {
    LOCKED;
    (void)solicited_only;
    ((struct completion_queue *)verbs)->is_armed = true;
    return 0;
}

// MARK: - Devices

static struct ibv_device **get_device_list(int *count) {
    LOCKED;
    *count = 0;
    for (struct lockstep_stand_in *device = devices; device; device = device->next) ++*count;
    struct ibv_device **list = calloc((size_t)*count + 1, sizeof *list);
    size_t index = 0;
    for (struct lockstep_stand_in *device = devices; device; device = device->next) list[index++] = &device->verbs;
    return list;
}

static void free_device_list(struct ibv_device **list) { free(list); }

static const char *get_device_name(struct ibv_device *device) { return device->name; }

static struct ibv_context *open_device(struct ibv_device *device) {
    LOCKED;
    if (((struct lockstep_stand_in *)device)->faults.is_forbidden) {
        errno = EACCES;
        return NULL;
    }
    const struct ibv_context opened = {
        .device = device,
        .ops = {.post_send = post_send, .post_recv = post_recv, .poll_cq = poll_cq, .req_notify_cq = req_notify_cq},
        .async_fd = eventfd(0, EFD_CLOEXEC),
    };
    return memcpy(create((struct ibv_context *)&opened, sizeof opened), &opened, sizeof opened);
}

static int close_device(struct ibv_context *context) {
    LOCKED;
    close(context->async_fd);
    return destroy(context, context);
}

static int query_device(struct ibv_context *context, struct ibv_device_attr *result) {
    (void)context;
    *result = (struct ibv_device_attr){.phys_port_cnt = 1, .max_qp_wr = QUEUE_DEPTH_MAX, .max_cqe = QUEUE_DEPTH_MAX};
    return 0;
}

static int query_port(struct ibv_context *context, uint8_t port, struct ibv_port_attr *result) {
    (void)context, (void)port;
    *result = (struct ibv_port_attr){.state = IBV_PORT_ACTIVE, .active_mtu = IBV_MTU_4096, .link_layer = IBV_LINK_LAYER_ETHERNET};
    return 0;
}

// The imitated devices have no asynchronous events.
static int get_async_event(struct ibv_context *context, struct ibv_async_event *event) {
    (void)context, (void)event;
    errno = EAGAIN;
    return -1;
}

static const char *wc_status_str(enum ibv_wc_status status) {
    switch (status) {
        case IBV_WC_RETRY_EXC_ERR: return "transport retry counter exceeded";
        case IBV_WC_RNR_RETRY_EXC_ERR: return "RNR retry counter exceeded";
        case IBV_WC_WR_FLUSH_ERR: return "the request was flushed";
        default: return "access error";
    }
}

// MARK: - Memory

static struct ibv_pd *alloc_pd(struct ibv_context *context) {
    LOCKED;
    struct domain *domain = create(context, sizeof *domain);
    domain->verbs.context = context;
    return &domain->verbs;
}

static int dealloc_pd(struct ibv_pd *domain) {
    LOCKED;
    assert(!((struct domain *)domain)->registrations && "a domain must outlast its registrations");
    return destroy(domain->context, domain);
}

static struct ibv_mr *reg_mr(struct ibv_pd *verbs, void *base, size_t size, int access) {
    LOCKED;
    const struct lockstep_stand_in *device = device_of(verbs->context);
    if (device->faults.registration_bytes_max > 0 && size > device->faults.registration_bytes_max) {
        errno = ENOMEM;
        return NULL;
    }
    if (access & IBV_ACCESS_RELAXED_ORDERING ? device->faults.refuses_relaxed_ordering : device->faults.refuses_strict_ordering) {
        errno = EOPNOTSUPP;
        return NULL;
    }
    struct domain *domain = (struct domain *)verbs;
    struct registration *registration = create(verbs->context, sizeof *registration);
    const uint32_t key = ++last_number;
    *registration = (struct registration){
        .verbs = {.context = verbs->context, .pd = verbs, .addr = base, .length = size, .lkey = key, .rkey = key},
        .is_writable = access & IBV_ACCESS_REMOTE_WRITE,
        .next = domain->registrations,
    };
    domain->registrations = registration;
    device_of(verbs->context)->registered_bytes += size;
    return &registration->verbs;
}

static int dereg_mr(struct ibv_mr *verbs) {
    LOCKED;
    struct registration **link = &((struct domain *)verbs->pd)->registrations;
    while (&(*link)->verbs != verbs) link = &(*link)->next;
    *link = (*link)->next;
    device_of(verbs->context)->registered_bytes -= verbs->length;
    return destroy(verbs->context, verbs);
}

// MARK: - Queues

static struct ibv_comp_channel *create_comp_channel(struct ibv_context *context) {
    LOCKED;
    struct ibv_comp_channel *channel = create(context, sizeof *channel);
    *channel = (struct ibv_comp_channel){.context = context, .fd = eventfd(0, EFD_CLOEXEC | EFD_SEMAPHORE)};
    return channel;
}

static int destroy_comp_channel(struct ibv_comp_channel *channel) {
    LOCKED;
    close(channel->fd);
    return destroy(channel->context, channel);
}

// Lockstep does not ask which queue has announced a completion.
static int get_cq_event(struct ibv_comp_channel *channel, struct ibv_cq **queue, void **context) {
    eventfd_t count;
    *queue = NULL;
    *context = NULL;
    return eventfd_read(channel->fd, &count);
}

static void ack_cq_events(struct ibv_cq *queue, unsigned int count) { (void)queue, (void)count; }

static struct ibv_cq *create_cq(struct ibv_context *context, int depth, void *tag, struct ibv_comp_channel *channel, int vector) {
    LOCKED;
    (void)vector;
    struct completion_queue *queue = create(context, sizeof *queue);
    queue->verbs = (struct ibv_cq){.context = context, .channel = channel, .cq_context = tag, .cqe = depth};
    queue->entries = calloc((size_t)depth, sizeof *queue->entries);
    return &queue->verbs;
}

static int destroy_cq(struct ibv_cq *verbs) {
    LOCKED;
    struct completion_queue *queue = (struct completion_queue *)verbs;
    assert(!queue->owner && "a completion queue must outlast its queue pair");
    free(queue->entries);
    return destroy(verbs->context, queue);
}

static struct ibv_qp *create_qp(struct ibv_pd *domain, struct ibv_qp_init_attr *wanted) {
    LOCKED;
    if (wanted->cap.max_inline_data > INLINE_BYTES_MAX) {
        errno = EINVAL;
        return NULL;
    }
    struct queue_pair *pair = create(domain->context, sizeof *pair);
    pair->verbs = (struct ibv_qp){
        .context = domain->context, .pd = domain, .send_cq = wanted->send_cq, .recv_cq = wanted->recv_cq, .qp_num = ++last_number};
    if (device_of(domain->context)->faults.grants_no_inline_bytes) wanted->cap.max_inline_data = 0;
    pair->inline_bytes = wanted->cap.max_inline_data;
    pair->depth = wanted->cap.max_send_wr;
    pair->writes = calloc(pair->depth, sizeof *pair->writes);
    pair->next = queue_pairs;
    queue_pairs = pair;
    ((struct completion_queue *)wanted->send_cq)->owner = pair;
    return &pair->verbs;
}

static int destroy_qp(struct ibv_qp *verbs) {
    LOCKED;
    struct queue_pair *pair = (struct queue_pair *)verbs;
    struct queue_pair **link = &queue_pairs;
    while (*link != pair) link = &(*link)->next;
    *link = pair->next;
    ((struct completion_queue *)verbs->send_cq)->owner = NULL;
    free(pair->writes);
    return destroy(verbs->context, pair);
}

static int modify_qp(struct ibv_qp *verbs, struct ibv_qp_attr *attributes, int mask) {
    LOCKED;
    (void)mask;
    struct queue_pair *pair = (struct queue_pair *)verbs;
    if (attributes->qp_state == IBV_QPS_RTR) pair->path = *attributes;
    if (attributes->qp_state == IBV_QPS_RTS) pair->retries = *attributes;
    if (attributes->qp_state == IBV_QPS_ERR) {
        pair->late.length = 0;
        for (; pair->receives > 0; pair->receives--) {
            complete(verbs->recv_cq, (struct ibv_wc){.status = IBV_WC_WR_FLUSH_ERR, .opcode = IBV_WC_RECV});
        }
    }
    verbs->state = attributes->qp_state;
    advance_all();
    return 0;
}

// MARK: - For tests

bool lockstep_stand_in_is_used(void) { return getenv("LOCKSTEP_TEST_VERBS") == NULL; }

__attribute__((constructor)) static void take_the_place_of_libibverbs(void) {
    if (!lockstep_stand_in_is_used()) return;
    lockstep_verbs_replace(&(struct verbs_library){
        .get_device_list = get_device_list,
        .free_device_list = free_device_list,
        .get_device_name = get_device_name,
        .open_device = open_device,
        .close_device = close_device,
        .query_device = query_device,
        .query_port = query_port,
        .alloc_pd = alloc_pd,
        .dealloc_pd = dealloc_pd,
        .reg_mr = reg_mr,
        .dereg_mr = dereg_mr,
        .create_comp_channel = create_comp_channel,
        .destroy_comp_channel = destroy_comp_channel,
        .create_cq = create_cq,
        .destroy_cq = destroy_cq,
        .get_cq_event = get_cq_event,
        .ack_cq_events = ack_cq_events,
        .create_qp = create_qp,
        .destroy_qp = destroy_qp,
        .modify_qp = modify_qp,
        .get_async_event = get_async_event,
        .wc_status_str = wc_status_str,
    });
}

struct lockstep_stand_in *lockstep_stand_in_add(const char *name) {
    LOCKED;
    struct lockstep_stand_in *device = calloc(1, sizeof *device);
    snprintf(device->verbs.name, sizeof device->verbs.name, "%s", name);
    device->next = devices;
    devices = device;
    return device;
}

struct lockstep_stand_in_faults lockstep_stand_in_get_faults(struct lockstep_stand_in *device) {
    LOCKED;
    return device->faults;
}

void lockstep_stand_in_set_faults(struct lockstep_stand_in *device, struct lockstep_stand_in_faults faults) {
    LOCKED;
    device->faults = faults;
    for (struct queue_pair *pair = queue_pairs; pair; pair = pair->next) {
        if (device_of(pair->verbs.context) == device) place_late_bytes(pair);
    }
    advance_all();
}

size_t lockstep_stand_in_registered_bytes(struct lockstep_stand_in *device) {
    LOCKED;
    return device->registered_bytes;
}

size_t lockstep_stand_in_objects(struct lockstep_stand_in *device) {
    LOCKED;
    return device->objects;
}

#else
#error "The tests need infiniband/verbs.h. Run scripts/setup, or install libibverbs-dev."
#endif
