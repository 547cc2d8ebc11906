#include "library.h"

#include <dlfcn.h>
#include <errno.h>

int load_library(const char *name, const struct symbol *symbols, size_t count) {
    // Never closed: its threads and tables last as long as the process.
    void *handle = dlopen(name, RTLD_NOW | RTLD_LOCAL);
    if (!handle) return -ENOENT;
    for (size_t i = 0; i < count; i++) {
        void *address = dlsym(handle, symbols[i].name);
        if (!address) return -ENOSYS;
        *(void **)symbols[i].place = address;
    }
    return 0;
}
