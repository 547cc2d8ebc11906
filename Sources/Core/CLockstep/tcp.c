#include "lockstep_tcp.h"

#include <errno.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#ifndef TCP_RTO_MIN_US
#define TCP_RTO_MIN_US 45
#endif

// The unanswered probes of a closed window from which a host counts as silent. Linux answers only two probes a second.
#define WINDOW_PROBES_MAX 4
// Several probes, so that a lossy link does not end an idle connection.
#define KEEPALIVE_PROBES 7

static int set_option(int socket, int level, int name, int value) {
    return setsockopt(socket, level, name, &value, sizeof value) == 0 ? 0 : -errno;
}

int lockstep_tcp_read_progress(int socket, lockstep_tcp_progress *progress) {
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return -errno;
    progress->acknowledged = info.tcpi_bytes_acked;
    progress->is_waiting = info.tcpi_unacked > 0 || info.tcpi_notsent_bytes > 0;
    // The kernel does not fill a window that is smaller than a packet at once.
    bool has_no_room = info.tcpi_snd_wnd == 0 || (info.tcpi_unacked == 0 && info.tcpi_snd_wnd < info.tcpi_snd_mss);
    progress->is_window_closed = has_no_room && info.tcpi_probes < WINDOW_PROBES_MAX;
    return 0;
}

int lockstep_tcp_retransmit_early(int socket) {
    int result = set_option(socket, IPPROTO_TCP, TCP_RTO_MIN_US, 5000);
    // The kernel refuses less than two ticks of its timer, and the slowest timer ticks every 10 ms.
    return result == -EINVAL ? set_option(socket, IPPROTO_TCP, TCP_RTO_MIN_US, 20000) : result;
}

int lockstep_tcp_keep_alive(int socket, int seconds) {
    int interval = seconds / 10;
    int result = set_option(socket, IPPROTO_TCP, TCP_KEEPIDLE, seconds - KEEPALIVE_PROBES * interval);
    if (result == 0) result = set_option(socket, IPPROTO_TCP, TCP_KEEPINTVL, interval);
    if (result == 0) result = set_option(socket, IPPROTO_TCP, TCP_KEEPCNT, KEEPALIVE_PROBES);
    if (result == 0) result = set_option(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
    return result;
}

int lockstep_tcp_reset_on_close(int socket) {
    struct linger linger = {.l_onoff = 1, .l_linger = 0};
    return setsockopt(socket, SOL_SOCKET, SO_LINGER, &linger, sizeof linger) == 0 ? 0 : -errno;
}
