#include "lockstep_enum.h"

#include <stdint.h>

// The beginning of the metadata of an enum and of its descriptor, as the compiler writes them: see "Nominal Type Descriptor" in
// docs/ABI/TypeMetadata.rst of Swift.
enum { KIND_ENUM = 0x201 };

struct descriptor {
    uint32_t flags;
    int32_t parent, name, accessor, fields;
    // The upper 8 bits say where the payload's size is.
    uint32_t payload_cases;
    uint32_t empty_cases;
};

struct metadata {
    intptr_t kind;
    const struct descriptor *descriptor;
};

size_t lockstep_enum_case_count(const void *type, size_t *payloads) {
    const struct metadata *metadata = type;
    *payloads = 0;
    if (metadata->kind != KIND_ENUM)
        return 0;
    *payloads = metadata->descriptor->payload_cases & 0xFFFFFF;
    return *payloads + metadata->descriptor->empty_cases;
}
