#ifndef LOCKSTEP_SANDBOX_H
#define LOCKSTEP_SANDBOX_H

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <lua5.1/lualib.h>

#include "lockstep_lua.h"

// The start of the arena, from which Lua gets all its memory. Lua hashes a table that is a key by the low 32 bits of its address.
// The arena is aligned to 4 GiB, so `pairs` has the same order in every process.
struct lockstep_lua {
    size_t capacity;
    size_t used;
    // True while no allocation may fail. The last three quarters of the capacity are kept for that time.
    bool is_uninterrupted;
    // The limit to the memory of the present run; 0 for a quarter of the capacity.
    uint32_t limit;
    void *free_blocks[128];
    lua_State *state;
    int64_t instructions_left;
    // LOCKSTEP_LUA_OK until the script must stop.
    enum lockstep_lua_result verdict;
    struct lockstep_lua_host host;
};

void *sandbox_allocate(void *arena, void *block, size_t old_size, size_t new_size);

// Makes every further instruction raise an error, so that `pcall` cannot keep the script alive.
void sandbox_stop(lockstep_lua *lua, enum lockstep_lua_result verdict);

// Counts work that Lua's own count of instructions misses. Raises an error if the script must stop.
void sandbox_charge(lua_State *L, int64_t instructions);

// Replaces the functions of the standard library whose work has no bound.
void sandbox_meter_library(lua_State *L);

// `string.find`, with a count of its steps and a limit to its recursion.
int sandbox_find(lua_State *L);

// Pushes the value that a reply of the Redis protocol stands for.
void sandbox_push_reply(lua_State *L, struct lockstep_bytes reply);

#endif
