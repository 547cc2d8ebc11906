// A note on disk of the log entry that a thread ran when it crashed.
#ifndef LOCKSTEP_CRASH_H
#define LOCKSTEP_CRASH_H

#include <stdint.h>

/// The contents of a note's file, in the byte order of the host.
typedef struct {
    uint64_t build, term, index, call;
} lockstep_crash_note;

/// Lets a crash of this thread write a note to `path`, which must be valid until `lockstep_crash_end`. The first call installs
/// handlers for the signals of a crash. They pass each signal on to its former handler.
void lockstep_crash_begin(const char *path, uint64_t build, uint64_t term);

/// Sets the index of the entry that this thread runs. No note is written while it is 0.
void lockstep_crash_mark(uint64_t index);

/// Sets the number of the call that runs within that entry, from 1. It is 0 for code outside of a call.
void lockstep_crash_mark_call(uint64_t call);

void lockstep_crash_end(void);

#endif
