#include "lockstep_linked.h"

#include <stddef.h>

// Defined in Swift. Because the symbols are weak, programs link without them.
extern const void *lockstep_network(void) __attribute__((weak));
extern const void *lockstep_monitoring(void) __attribute__((weak));
extern const void *lockstep_mirror(void) __attribute__((weak));
extern const void *lockstep_shutdown(void) __attribute__((weak));

const void *lockstep_linked_network(void) { return lockstep_network ? lockstep_network() : NULL; }

const void *lockstep_linked_monitoring(void) { return lockstep_monitoring ? lockstep_monitoring() : NULL; }

const void *lockstep_linked_mirror(void) { return lockstep_mirror ? lockstep_mirror() : NULL; }

const void *lockstep_linked_shutdown(void) { return lockstep_shutdown ? lockstep_shutdown() : NULL; }
