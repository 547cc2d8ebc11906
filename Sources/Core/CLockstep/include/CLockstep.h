// The parts of Linux that Swift cannot import: system calls without a wrapper, variadic calls, macros and libraries
// that may be absent. Every function returns 0 (or a value) on success and -errno on failure.
#ifndef CLOCKSTEP_H
#define CLOCKSTEP_H

#ifndef __linux__
#error "Lockstep runs on Linux only, for now."
#endif

#include "lockstep_core.h"
#include "lockstep_crash.h"
#include "lockstep_disk.h"
#include "lockstep_enum.h"
#include "lockstep_futex.h"
#include "lockstep_life.h"
#include "lockstep_memory.h"
#include "lockstep_process.h"
#include "lockstep_rdmacm.h"
#include "lockstep_simulation.h"
#include "lockstep_socket.h"
#include "lockstep_task.h"
#include "lockstep_tcp.h"
#include "lockstep_topology.h"
#include "lockstep_verbs.h"

#endif
