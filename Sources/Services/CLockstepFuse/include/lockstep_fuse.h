// The functions of libfuse3 that a mount calls. The library is loaded when it is needed, so that the command runs on hosts without it.
#pragma once

#define FUSE_USE_VERSION 34
#include <fuse3/fuse_lowlevel.h>
#include <mntent.h>

#define LOCKSTEP_FUSE_FUNCTIONS(each)                                                                                                    \
    each(add_direntry) each(opt_free_args) each(reply_attr) each(reply_buf) each(reply_create) each(reply_entry) each(reply_err)         \
    each(reply_lock) each(reply_open) each(reply_readlink) each(reply_statfs) each(reply_write) each(req_ctx) each(req_interrupted)      \
    each(req_userdata) each(session_exited) each(session_fd) each(session_mount) each(session_process_buf) each(session_receive_buf)     \
    each(session_unmount) each(set_signal_handlers) each(lowlevel_notify_inval_inode) each(reply_lseek)

/// The function `fuse_NAME` is the field `NAME`.
struct lockstep_fuse {
#define LOCKSTEP_FUSE_FIELD(name) __typeof__(&fuse_##name) name;
    LOCKSTEP_FUSE_FUNCTIONS(LOCKSTEP_FUSE_FIELD)
    // Later headers define this name as a macro.
    struct fuse_session *(*session_new)(struct fuse_args *, const struct fuse_lowlevel_ops *, size_t, void *);
};

/// Loads the library. Returns null if it is not installed.
const struct lockstep_fuse *lockstep_load_fuse(void);
