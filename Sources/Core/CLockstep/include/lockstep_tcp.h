#ifndef LOCKSTEP_TCP_H
#define LOCKSTEP_TCP_H

#include <stdbool.h>
#include <stdint.h>

// The progress of the bytes that a TCP socket sends.
typedef struct {
    // The bytes that the peer's host has acknowledged since the connection began.
    uint64_t acknowledged;
    // True if some bytes are unsent or unacknowledged.
    bool is_waiting;
    // True if the peer's host answers, and says that its process has not read the earlier bytes.
    bool is_window_closed;
} lockstep_tcp_progress;

// Reads the progress of a socket.
int lockstep_tcp_read_progress(int socket, lockstep_tcp_progress *progress);

// Lets a socket repeat a lost packet after 5 ms, or as soon as the kernel's timer allows. The kernel then delays its
// acknowledgements for less than that time. -ENOPROTOOPT: the kernel is older than Linux 6.15.
int lockstep_tcp_retransmit_early(int socket);

// Lets the kernel end an idle connection whose peer's host has been silent for about `seconds`, at least 10.
int lockstep_tcp_keep_alive(int socket, int seconds);

// Makes the closing of a socket drop its unsent bytes, and reset the connection.
int lockstep_tcp_reset_on_close(int socket);

#endif
