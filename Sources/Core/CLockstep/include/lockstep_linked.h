#ifndef LOCKSTEP_LINKED_H
#define LOCKSTEP_LINKED_H

// Unretained objects of optional modules; null if the program is linked without the module. They let `Lockstep` use
// those modules without waiting for them to compile.

// The connections between hosts, of `LockstepNetwork`.
const void *lockstep_linked_network(void);

// The server of monitoring ports, of `LockstepMonitoring`.
const void *lockstep_linked_monitoring(void);

// The server of mirrors, of `LockstepMirror`.
const void *lockstep_linked_mirror(void);

// The listener for the shutdown of a service group, of `LockstepServiceLifecycle`.
const void *lockstep_linked_shutdown(void);

#endif
