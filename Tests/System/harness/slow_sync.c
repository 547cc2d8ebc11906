// usage: slow_sync DELAY_FILE COUNT_FILE COMMAND ...
//
// Becomes the command, and delays each of its syncs by the milliseconds that DELAY_FILE holds at that moment. COUNT_FILE grows by a byte
// for each sync. A seccomp filter catches the calls, because a preloaded library would miss those of etcd, which is written in Go.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

// A waiting sync reads the delay again after each step, so that it ends together with the fault.
enum { step_milliseconds = 10 };

static int listener;
static int delay_file;
static int count_file;

static int delay_milliseconds(void) {
    char text[16] = {0};
    if (pread(delay_file, text, sizeof text - 1, 0) < 0) err(1, "cannot read the delay");
    return atoi(text);
}

static void resume(uint64_t call) {
    struct seccomp_notif_resp response = {.id = call, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
    // This fails only if the caller was killed meanwhile.
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

static void *resume_after_delay(void *call) {
    for (int waited = 0; waited < delay_milliseconds(); waited += step_milliseconds) usleep(step_milliseconds * 1000);
    resume((uintptr_t)call);
    return NULL;
}

static void catch_syncs(void) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
    };
    struct sock_fprog program = {.len = sizeof rules / sizeof *rules, .filter = rules};
    // As with a real disk, only a fatal signal interrupts a sync.
    int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
    listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
    if (listener < 0) err(1, "cannot install a seccomp filter, which needs root and Linux 5.19");
}

static void serve_syncs(void) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (;;) {
        struct seccomp_notif call = {0};
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) continue;
        if (write(count_file, ".", 1) < 0) err(1, "cannot count a sync");
        if (delay_milliseconds() == 0) {
            resume(call.id);
            continue;
        }
        pthread_t thread;
        if (pthread_create(&thread, NULL, resume_after_delay, (void *)(uintptr_t)call.id) != 0) errx(1, "cannot start a thread");
        pthread_detach(thread);
    }
}

int main(int count, char **arguments) {
    if (count < 4) errx(2, "usage: slow_sync DELAY_FILE COUNT_FILE COMMAND ...");
    delay_file = open(arguments[1], O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
    count_file = open(arguments[2], O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (delay_file < 0 || count_file < 0) err(1, "cannot open %s or %s", arguments[1], arguments[2]);
    catch_syncs();
    pid_t server = fork();
    if (server < 0) err(1, "cannot fork");
    if (server == 0) serve_syncs();
    execvp(arguments[3], arguments + 3);
    err(1, "cannot run %s", arguments[3]);
}
