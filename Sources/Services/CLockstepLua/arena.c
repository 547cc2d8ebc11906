#include <string.h>
#include <sys/mman.h>

#include "sandbox.h"

static const size_t alignment = (size_t)1 << 32;
// The memory that stays resident between two scripts.
static const size_t kept_bytes = 4 << 20;

lockstep_lua *lockstep_lua_create(size_t limit) {
    size_t bytes = 4 * limit;
    char *range = mmap(NULL, alignment + bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (range == MAP_FAILED) return NULL;
    size_t before = -(uintptr_t)range % alignment;
    if (before > 0) munmap(range, before);
    munmap(range + before + bytes, alignment - before);
    lockstep_lua *lua = (lockstep_lua *)(range + before);
    if (mprotect(lua, bytes, PROT_READ | PROT_WRITE) != 0) {
        munmap(lua, bytes);
        return NULL;
    }
    lua->capacity = bytes;
    return lua;
}

void lockstep_lua_lower_limit(lockstep_lua *lua, uint32_t limit) { lua->limit = limit; }

void lockstep_lua_destroy(lockstep_lua *lua) { munmap(lua, lua->capacity); }

struct lockstep_bytes lockstep_lua_image(const lockstep_lua *lua) { return (struct lockstep_bytes){lua, lua->used}; }

void lockstep_lua_restore(lockstep_lua *lua, struct lockstep_bytes image) {
    if (lua->used > kept_bytes) madvise((char *)lua + kept_bytes, lua->used - kept_bytes, MADV_DONTNEED);
    memcpy(lua, image.start, image.count);
}

// Rounds a size up to that of its class, and returns the class: steps of 16 bytes up to 256, and then four for each power of two.
static size_t class_of(size_t *size) {
    int shift = *size <= 256 ? 4 : 61 - __builtin_clzl(*size - 1);
    size_t steps = ((*size - 1) >> shift) + 1;
    *size = steps << shift;
    return shift == 4 ? steps : 4 * (size_t)shift + steps - 12;
}

static void *take(lockstep_lua *lua, size_t size) {
    // Lua fills a new block in one instruction.
    lua->instructions_left -= (int64_t)(size / 16);
    size_t limit = lua->limit ? lua->limit : lua->capacity / 4, room = lua->is_uninterrupted ? 4 * limit : limit;
    if (size > limit) sandbox_stop(lua, LOCKSTEP_LUA_OUT_OF_MEMORY);
    if (lua->instructions_left < 0) sandbox_stop(lua, LOCKSTEP_LUA_OUT_OF_INSTRUCTIONS);
    if (size > room || (lua->verdict != LOCKSTEP_LUA_OK && !lua->is_uninterrupted)) return NULL;
    void **list = &lua->free_blocks[class_of(&size)];
    void *block = *list;
    if (block) {
        *list = *(void **)block;
        return block;
    }
    if (lua->used + size > limit) sandbox_stop(lua, LOCKSTEP_LUA_OUT_OF_MEMORY);
    if (lua->used + size > room) return NULL;
    block = (char *)lua + lua->used;
    lua->used += size;
    return block;
}

void *sandbox_allocate(void *arena, void *block, size_t old_size, size_t new_size) {
    lockstep_lua *lua = arena;
    size_t room = old_size, class = block ? class_of(&room) : 0;
    if (block && new_size > room / 2 && new_size <= room) return block;
    void *fresh = new_size > 0 ? take(lua, new_size) : NULL;
    // Lua assumes that shrinking never fails.
    if (new_size > 0 && !fresh) return block && new_size <= room ? block : NULL;
    if (block) {
        if (fresh) memcpy(fresh, block, old_size < new_size ? old_size : new_size);
        *(void **)block = lua->free_blocks[class];
        lua->free_blocks[class] = block;
    }
    return fresh;
}
