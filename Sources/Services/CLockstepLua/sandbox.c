#include "sandbox.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int luaopen_cjson(lua_State *L);
int luaopen_bit(lua_State *L);

enum { instructions_per_hook = 1000 };

static lockstep_lua *sandbox_of(lua_State *L) {
    void *arena;
    lua_getallocf(L, &arena);
    return arena;
}

static void count_instructions(lua_State *L, lua_Debug *place) {
    (void)place;
    sandbox_charge(L, instructions_per_hook);
}

void sandbox_stop(lockstep_lua *lua, enum lockstep_lua_result verdict) {
    if (lua->verdict == LOCKSTEP_LUA_OK) lua->verdict = verdict;
    if (lua->state) lua_sethook(lua->state, count_instructions, LUA_MASKCOUNT, 1);
}

void sandbox_charge(lua_State *L, int64_t instructions) {
    lockstep_lua *lua = sandbox_of(L);
    if (instructions > lua->instructions_left) sandbox_stop(lua, LOCKSTEP_LUA_OUT_OF_INSTRUCTIONS);
    if (lua->verdict != LOCKSTEP_LUA_OK) {
        lua_settop(L, 0);
        lua_pushnil(L);
        lua_error(L);
    }
    if (instructions > 0) lua->instructions_left -= instructions;
}

// MARK: - The helpers of the prelude

// Replaces a number on the stack by the shortest text that reads as that number again.
static void spell_number(lua_State *L, int index) {
    double number = lua_tonumber(L, index);
    char text[32] = "nan";
    if (number >= -0x1p62 && number <= 0x1p62 && number == (double)(long long)number) {
        snprintf(text, sizeof text, "%lld", (long long)number);
    } else {
        for (int digits = 15; digits <= 17 && number == number && strtod(text, NULL) != number; digits++) {
            snprintf(text, sizeof text, "%.*g", digits, number);
        }
    }
    lua_pushstring(L, text);
    lua_replace(L, index);
}

// spell(number)
static int spell(lua_State *L) {
    lua_settop(L, 1);
    spell_number(L, 1);
    return 1;
}

// request(kind, ...): the host's answer and true; nothing if an argument is neither a string nor a number.
static int request(lua_State *L) {
    lockstep_lua *lua = sandbox_of(L);
    int count = lua_gettop(L) - 1;
    struct lockstep_bytes reply = {0}, *words = lua_newuserdata(L, (size_t)count * sizeof *words);
    for (int i = 0; i < count; i++) {
        if (lua_type(L, i + 2) == LUA_TNUMBER) spell_number(L, i + 2);
        words[i].start = lua_tolstring(L, i + 2, &words[i].count);
        if (!words[i].start) return 0;
        sandbox_charge(L, (int64_t)words[i].count / 2);
    }
    int64_t cost = lua->host.answer(lua->host.context, (int)lua_tointeger(L, 1), words, (size_t)count, &reply);
    if (cost < 0) sandbox_stop(lua, LOCKSTEP_LUA_STOPPED_BY_HOST);
    sandbox_charge(L, cost + (int64_t)reply.count / 16);
    lua_settop(L, 0);
    sandbox_push_reply(L, reply);
    lua_pushboolean(L, true);
    return 2;
}

// charge(instructions)
static int charge(lua_State *L) {
    double instructions = lua_tonumber(L, 1);
    sandbox_charge(L, instructions < 0x1p62 ? (int64_t)(instructions > 0 ? instructions : 0) : INT64_MAX);
    return 0;
}

// uninterrupted(function, argument): calls a function of C that would leak memory of the process if an allocation failed.
static int uninterrupted(lua_State *L) {
    sandbox_of(L)->is_uninterrupted = true;
    int status = lua_pcall(L, lua_gettop(L) - 1, 1, 0);
    sandbox_of(L)->is_uninterrupted = false;
    sandbox_charge(L, 0);
    return status == 0 ? 1 : lua_error(L);
}

// line(): the line of the script that is running; 0 if there is none.
static int line(lua_State *L) {
    lua_Debug place;
    int found = 0;
    for (int level = 1; level < 32 && !found && lua_getstack(L, level, &place); level++) {
        if (lua_getinfo(L, "Sl", &place) && strcmp(place.source, "@user_script") == 0) found = place.currentline;
    }
    lua_pushinteger(L, found);
    return 1;
}

// MARK: - Running

// Compiles text. The collector of Lua 5.1.5 does not know all objects of the parser, so it pauses meanwhile.
static void load(lua_State *L, const char *name) {
    const struct lockstep_bytes *source = lua_touserdata(L, 1);
    if (source->count > 0 && *(const char *)source->start == LUA_SIGNATURE[0]) luaL_error(L, "a script must be source text");
    lua_gc(L, LUA_GCSTOP, 0);
    if (luaL_loadbuffer(L, source->start, source->count, name) != 0) lua_error(L);
    lua_gc(L, LUA_GCCOLLECT, 0);
}

static int begin(lua_State *L) {
    static const lua_CFunction libraries[] = {luaopen_base, luaopen_table, luaopen_string, luaopen_math, luaopen_bit, luaopen_cjson};
    static const luaL_Reg helpers[] = {
        {"spell", spell}, {"request", request}, {"charge", charge}, {"uninterrupted", uninterrupted}, {"line", line}, {NULL, NULL},
    };
    for (size_t i = 0; i < sizeof libraries / sizeof *libraries; i++) {
        lua_pushcfunction(L, libraries[i]);
        lua_call(L, 0, 1);
    }
    lua_setglobal(L, "cjson");
    sandbox_meter_library(L);
    load(L, "@prelude");
    lua_newtable(L);
    luaL_register(L, NULL, helpers);
    lua_call(L, 1, 1);
    lua_setfield(L, LUA_REGISTRYINDEX, "run");
    return 0;
}

static int compile(lua_State *L) {
    load(L, "@user_script");
    lua_setfield(L, LUA_REGISTRYINDEX, "script");
    return 0;
}

static int run(lua_State *L) {
    lua_getfield(L, LUA_REGISTRYINDEX, "run");
    lua_getfield(L, LUA_REGISTRYINDEX, "script");
    sandbox_push_reply(L, *(const struct lockstep_bytes *)lua_touserdata(L, 1));
    lua_sethook(L, count_instructions, LUA_MASKCOUNT, instructions_per_hook);
    lua_call(L, 2, 1);
    lua_setfield(L, LUA_REGISTRYINDEX, "output");
    lua_getfield(L, LUA_REGISTRYINDEX, "output");
    struct lockstep_bytes *output = lua_touserdata(L, 1);
    output->start = luaL_checklstring(L, -1, &output->count);
    return 0;
}

// Calls a function that finds its input in `bytes`, and may leave its output there.
static enum lockstep_lua_result protect(lockstep_lua *lua, lua_CFunction function, struct lockstep_bytes *bytes) {
    int status = lua_cpcall(lua->state, function, bytes);
    if (status == 0 || lua->verdict != LOCKSTEP_LUA_OK) return lua->verdict;
    *bytes = (struct lockstep_bytes){"", 0};
    if (lua_type(lua->state, -1) == LUA_TSTRING) bytes->start = lua_tolstring(lua->state, -1, &bytes->count);
    return LOCKSTEP_LUA_ERROR;
}

enum lockstep_lua_result lockstep_lua_begin(lockstep_lua *lua, struct lockstep_bytes prelude, struct lockstep_bytes *output) {
    *lua = (lockstep_lua){.capacity = lua->capacity, .used = (sizeof *lua + 15) / 16 * 16, .instructions_left = INT64_MAX};
    lua->state = lua_newstate(sandbox_allocate, lua);
    *output = prelude;
    return lua->state ? protect(lua, begin, output) : LOCKSTEP_LUA_OUT_OF_MEMORY;
}

enum lockstep_lua_result lockstep_lua_compile(lockstep_lua *lua, struct lockstep_bytes source, struct lockstep_bytes *output) {
    *output = source;
    return protect(lua, compile, output);
}

enum lockstep_lua_result lockstep_lua_run(
    lockstep_lua *lua, struct lockstep_bytes input, int64_t instructions, struct lockstep_lua_host host, struct lockstep_bytes *output) {
    lua->instructions_left = instructions;
    lua->host = host;
    *output = input;
    return protect(lua, run, output);
}

int64_t lockstep_lua_instructions_left(const lockstep_lua *lua) { return lua->instructions_left; }
