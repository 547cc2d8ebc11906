// A Lua 5.1 interpreter whose scripts do the same on every replica, and stop at the same instruction.
//
// Lua reports errors with `longjmp`, which must not cross a Swift frame. So only this module calls Lua.
#ifndef LOCKSTEP_LUA_H
#define LOCKSTEP_LUA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct lockstep_bytes {
    const void *start;
    size_t count;
};

// The program that runs a script.
struct lockstep_lua_host {
    void *context;
    // Answers `request(kind, ...)` of the prelude with a value in the Redis protocol, which must stay valid until the next request.
    // Returns the instructions that the work counts as, or a negative number to stop the script.
    int64_t (*answer)(void *context, int kind, const struct lockstep_bytes *words, size_t count, struct lockstep_bytes *reply);
};

enum lockstep_lua_result {
    LOCKSTEP_LUA_OK,
    // The output is the message of the error.
    LOCKSTEP_LUA_ERROR,
    LOCKSTEP_LUA_OUT_OF_INSTRUCTIONS,
    LOCKSTEP_LUA_OUT_OF_MEMORY,
    LOCKSTEP_LUA_STOPPED_BY_HOST,
};

// The interpreter and all its memory. An output is valid until the next call with the same interpreter.
typedef struct lockstep_lua lockstep_lua;

// Reserves address space for an interpreter with a limit to its memory, of at most 1 GiB. Returns NULL if there is none.
lockstep_lua *lockstep_lua_create(size_t limit);
void lockstep_lua_destroy(lockstep_lua *lua);

// Lowers the limit to the memory until the next `lockstep_lua_restore`.
void lockstep_lua_lower_limit(lockstep_lua *lua, uint32_t limit);

// Begins a new state. The prelude gets a table of helpers, and returns the function that runs a script.
enum lockstep_lua_result lockstep_lua_begin(lockstep_lua *lua, struct lockstep_bytes prelude, struct lockstep_bytes *output);

// Compiles the script for `lockstep_lua_run`. Bytecode is refused.
enum lockstep_lua_result lockstep_lua_compile(lockstep_lua *lua, struct lockstep_bytes source, struct lockstep_bytes *output);

// Calls the prelude's function with the script and with `input`, a value in the Redis protocol. The output is its result.
enum lockstep_lua_result lockstep_lua_run(
    lockstep_lua *lua, struct lockstep_bytes input, int64_t instructions, struct lockstep_lua_host host, struct lockstep_bytes *output);

// Returns the part of its instructions that the last run has not used.
int64_t lockstep_lua_instructions_left(const lockstep_lua *lua);

// Returns all of the interpreter's state. A copy of the image puts the same interpreter back into that state.
struct lockstep_bytes lockstep_lua_image(const lockstep_lua *lua);
void lockstep_lua_restore(lockstep_lua *lua, struct lockstep_bytes image);

#endif
