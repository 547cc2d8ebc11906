// Turns the host's replies into the Lua values that scripts get from Redis. The host writes only well-formed replies.
#include <stdlib.h>
#include <string.h>

#include "sandbox.h"

// Replaces the top value by a table that has it as its only field.
static void wrap(lua_State *L, const char *field) {
    lua_createtable(L, 0, 1);
    lua_insert(L, -2);
    lua_setfield(L, -2, field);
}

// Pushes one value, and returns its end.
static const char *push(lua_State *L, const char *start) {
    const char *line = start + 1, *end = (const char *)rawmemchr(line, '\r') + 2;
    char type = *start;
    long count = strchr("$*%~", type) ? strtol(line, NULL, 10) : 0;
    luaL_checkstack(L, 4, "reply is nested too deeply");
    if (count < 0) {
        lua_pushboolean(L, false);
    } else if (type == '$') {
        lua_pushlstring(L, end, (size_t)count);
        end += count + 2;
    } else if (type == '+' || type == '-') {
        lua_pushlstring(L, line, (size_t)(end - 2 - line));
        wrap(L, type == '+' ? "ok" : "err");
    } else if (type == ':' || type == ',') {
        lua_pushnumber(L, strtod(line, NULL));
        if (type == ',') wrap(L, "double");
    } else if (type == '*') {
        lua_createtable(L, (int)count, 0);
        for (int i = 1; i <= count; i++) {
            end = push(L, end);
            lua_rawseti(L, -2, i);
        }
    } else if (type == '%' || type == '~') {
        lua_newtable(L);
        for (long i = 0; i < count; i++) {
            end = push(L, end);
            if (type == '%') end = push(L, end); else lua_pushboolean(L, true);
            lua_rawset(L, -3);
        }
        wrap(L, type == '%' ? "map" : "set");
    } else {
        lua_pushnil(L);
    }
    return end;
}

void sandbox_push_reply(lua_State *L, struct lockstep_bytes reply) { push(L, reply.start); }
