#ifndef LOCKSTEP_ENUM_H
#define LOCKSTEP_ENUM_H

#include <stddef.h>

// Returns the number of cases of a Swift type, given its metadata; 0 if it is not an enum. `payloads` receives the
// number of cases with associated values.
size_t lockstep_enum_case_count(const void *type, size_t *payloads);

#endif
