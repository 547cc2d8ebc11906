#include "lockstep_fuse.h"

#include <dlfcn.h>
#include <stddef.h>

const struct lockstep_fuse *lockstep_load_fuse(void) {
    static struct lockstep_fuse functions;
    void *library = dlopen("libfuse3.so.3", RTLD_NOW);
    if (!library) library = dlopen("libfuse3.so.4", RTLD_NOW);
    if (!library) return NULL;
#define LOAD(name) if (!(functions.name = dlsym(library, "fuse_" #name))) return NULL;
    LOCKSTEP_FUSE_FUNCTIONS(LOAD) LOAD(session_new)
    return &functions;
}
