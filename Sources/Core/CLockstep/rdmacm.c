#include "lockstep_rdmacm.h"

#include <errno.h>

#if __has_include(<rdma/rdma_cma.h>)
#include <infiniband/ib.h>
#include <netinet/in.h>
#include <pthread.h>
#include <rdma/rdma_cma.h>
#include <stdio.h>
#include <string.h>

#include "library.h"

static struct {
    int (*create_id)(struct rdma_event_channel *, struct rdma_cm_id **, void *, enum rdma_port_space);
    int (*destroy_id)(struct rdma_cm_id *);
    int (*resolve_addr)(struct rdma_cm_id *, struct sockaddr *, struct sockaddr *, int);
    int (*resolve_route)(struct rdma_cm_id *, int);
    const char *(*device_name)(struct ibv_device *);
} rdmacm;

static int result;

static void load(void) {
    const struct symbol symbols[] = {
        {"rdma_create_id", &rdmacm.create_id},
        {"rdma_destroy_id", &rdmacm.destroy_id},
        {"rdma_resolve_addr", &rdmacm.resolve_addr},
        {"rdma_resolve_route", &rdmacm.resolve_route},
    };
    const struct symbol names[] = {{"ibv_get_device_name", &rdmacm.device_name}};
    result = load_library("librdmacm.so.1", symbols, sizeof symbols / sizeof *symbols);
    if (!result) result = load_library("libibverbs.so.1", names, 1);
}

int lockstep_rdmacm_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return result;
}

// Fills in a port's address for librdmacm: for RoCE, the IP address that the GID is made of.
static void fill(struct sockaddr_storage *address, const uint8_t gid[16], const struct lockstep_rdmacm_route *route) {
    static const uint8_t mapped[12] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF};
    memset(address, 0, sizeof *address);
    if (!route->is_ethernet) {
        struct sockaddr_ib *ib = (struct sockaddr_ib *)address;
        ib->sib_family = AF_IB;
        ib->sib_pkey = htons(route->pkey);
        memcpy(&ib->sib_addr, gid, 16);
    } else if (memcmp(gid, mapped, sizeof mapped) == 0) {
        struct sockaddr_in *ip = (struct sockaddr_in *)address;
        ip->sin_family = AF_INET;
        memcpy(&ip->sin_addr, gid + 12, 4);
    } else {
        struct sockaddr_in6 *ip = (struct sockaddr_in6 *)address;
        ip->sin6_family = AF_INET6;
        memcpy(&ip->sin6_addr, gid, 16);
    }
}

int lockstep_rdmacm_find(struct lockstep_rdmacm_route *route, int timeout) {
    int error = lockstep_rdmacm_load();
    if (error) return error;
    struct sockaddr_storage source, target;
    fill(&source, route->source, route);
    fill(&target, route->target, route);
    struct rdma_cm_id *id;
    // Without an event channel, the calls on this ID block.
    if (rdmacm.create_id(NULL, &id, NULL, route->is_ethernet ? RDMA_PS_TCP : RDMA_PS_IB) != 0) return -errno;
    if (rdmacm.resolve_addr(id, (struct sockaddr *)&source, (struct sockaddr *)&target, timeout) != 0 ||
        rdmacm.resolve_route(id, timeout) != 0) {
        error = errno ? -errno : -EHOSTUNREACH;
    } else if (!id->verbs || id->route.num_paths < 1) {
        error = -EHOSTUNREACH;
    } else {
        const struct ibv_sa_path_rec *path = id->route.path_rec;
        snprintf(route->device, sizeof route->device, "%s", rdmacm.device_name(id->verbs->device));
        route->port = id->port_num;
        route->service_level = path->sl;
        route->traffic_class = path->traffic_class;
        route->hop_limit = path->hop_limit;
        route->flow_label = ntohl(path->flow_label);
        route->lid = ntohs(path->dlid);
        route->mtu = path->mtu >= IBV_MTU_256 && path->mtu <= IBV_MTU_4096 ? 128u << path->mtu : 0;
    }
    rdmacm.destroy_id(id);
    return error;
}
#else
int lockstep_rdmacm_load(void) { return -ENOTSUP; }

int lockstep_rdmacm_find(struct lockstep_rdmacm_route *route, int timeout) {
    (void)route, (void)timeout;
    return -ENOTSUP;
}
#endif
