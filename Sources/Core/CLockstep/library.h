#ifndef LOCKSTEP_LIBRARY_H
#define LOCKSTEP_LIBRARY_H

#include <stddef.h>

struct symbol {
    const char *name;
    // Receives the address.
    void *place;
};

// Opens a library for as long as the process lives, and looks its symbols up. -ENOENT: it is not installed; -ENOSYS: it lacks
// a symbol.
int load_library(const char *name, const struct symbol *symbols, size_t count);

#endif
