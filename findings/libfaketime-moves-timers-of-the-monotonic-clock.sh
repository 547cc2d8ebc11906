#!/usr/bin/env bash
# libfaketime moves an absolute timerfd of the monotonic clock, although FAKETIME_DONT_FAKE_MONOTONIC is set.
#
# The guess was that this setting leaves monotonic timers alone, as it leaves the clock itself. Seen with libfaketime 0.9.10: the library
# subtracts the wall clock's offset from the timer. So a node whose clock is ahead has timers that fire early, and a node whose clock is
# behind has timers that fire late. Swift's `Task.sleep` uses such a timer. If the offset exceeds the machine's uptime, the call fails.
#
# Output seen, for a timer that is due in 100 seconds:
#     +40: due in 60
#     -40: due in 140
#     +100y: Invalid argument
#
# Ends with 0 as long as this is so. It needs gcc and Debian 12.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download --quiet=2 libfaketime=0.9.10-2.1
dpkg --extract libfaketime*.deb .
cat >due.c <<'SOURCE'
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/timerfd.h>

int main(void) {
    struct itimerspec timer = {0};
    clock_gettime(CLOCK_MONOTONIC, &timer.it_value);
    timer.it_value.tv_sec += 100;
    int file = timerfd_create(CLOCK_MONOTONIC, 0);
    if (timerfd_settime(file, TFD_TIMER_ABSTIME, &timer, NULL) != 0) return puts(strerror(errno)) < 0;
    timerfd_gettime(file, &timer);
    printf("due in %.0f\n", timer.it_value.tv_sec + timer.it_value.tv_nsec / 1e9);
}
SOURCE
gcc due.c -o due
seen=$(for offset in +40 -40 +100y; do
    echo "$offset: $(LD_PRELOAD=$(find "$work" -name libfaketimeMT.so.1) FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME=$offset ./due)"
done)
echo "$seen"
[ "$seen" = $'+40: due in 60\n-40: due in 140\n+100y: Invalid argument' ]
