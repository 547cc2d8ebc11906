// Keeps libfaketime away from monotonic timers: findings/libfaketime-moves-timers-of-the-monotonic-clock.sh.
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

int timerfd_settime(int file, int flags, const struct itimerspec *next, struct itimerspec *previous) {
    return syscall(SYS_timerfd_settime, file, flags, next, previous);
}
