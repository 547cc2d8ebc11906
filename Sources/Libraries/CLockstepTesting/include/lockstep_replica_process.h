#ifndef LOCKSTEP_REPLICA_PROCESS_H
#define LOCKSTEP_REPLICA_PROCESS_H

#include <stdint.h>

// The environment variable with which a program hosts a replica for `checkDeterminism` instead of running `main`.
#define LOCKSTEP_REPLICA_ORDER "LOCKSTEP_REPLICA_ORDER"

// Returns the offset of an address from the beginning of the executable; 0 if the address is not part of the executable.
uintptr_t lockstep_code_offset(uintptr_t address);

// Returns the address of an offset from the beginning of the executable.
uintptr_t lockstep_code_at(uintptr_t offset);

// Adds nanoseconds to the wall clock that the executable and its loaded libraries read. Call it once.
void lockstep_shift_wall_clock(int64_t nanoseconds);

#endif
