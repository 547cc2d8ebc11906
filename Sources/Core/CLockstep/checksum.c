#include "lockstep_memory.h"

#include <string.h>

// The specification's PRIME64_1 to PRIME64_5.
static const uint64_t prime1 = 0x9E3779B185EBCA87, prime2 = 0xC2B2AE3D27D4EB4F, prime3 = 0x165667B19E3779F9, prime4 = 0x85EBCA77C2B2AE63,
                      prime5 = 0x27D4EB2F165667C5;

enum { LANES = 4 };

static inline uint64_t mix_lane(uint64_t accumulator, uint64_t lane) {
    return __builtin_rotateleft64(accumulator + lane * prime2, 31) * prime1;
}

static inline uint64_t word_at(const void *bytes, size_t index) {
    uint64_t word;
    memcpy(&word, (const char *)bytes + 8 * index, sizeof word);
    return word;
}

uint64_t lockstep_xxh64_of_words(const void *bytes, size_t words) {
    uint64_t hash = prime5;
    size_t index = 0;
    if (words >= LANES) {
        uint64_t lanes[LANES] = {prime1 + prime2, prime2, 0, -prime1};
        for (; index + LANES <= words; index += LANES) {
            for (size_t lane = 0; lane < LANES; lane++) lanes[lane] = mix_lane(lanes[lane], word_at(bytes, index + lane));
        }
        hash = __builtin_rotateleft64(lanes[0], 1) + __builtin_rotateleft64(lanes[1], 7) + __builtin_rotateleft64(lanes[2], 12) +
               __builtin_rotateleft64(lanes[3], 18);
        for (size_t lane = 0; lane < LANES; lane++) hash = (hash ^ mix_lane(0, lanes[lane])) * prime1 + prime4;
    }
    hash += 8 * words;
    for (; index < words; index++) hash = __builtin_rotateleft64(hash ^ mix_lane(0, word_at(bytes, index)), 27) * prime1 + prime4;
    hash = (hash ^ hash >> 33) * prime2;
    hash = (hash ^ hash >> 29) * prime3;
    return hash ^ hash >> 32;
}
