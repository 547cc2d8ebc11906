// The functions of Lua's standard library that can work for long within one instruction, or differ between replicas. A replacement
// has the original as its upvalue.
#include <limits.h>

#include "sandbox.h"

static int call_original(lua_State *L) { return lua_tocfunction(L, lua_upvalueindex(1))(L); }

static int64_t length(lua_State *L, int index) {
    int type = lua_type(L, index);
    return type == LUA_TSTRING || type == LUA_TTABLE ? (int64_t)lua_objlen(L, index) : 0;
}

// Returns an index as the original reads it, after refusing one with which the original would overflow.
static int64_t index_at(lua_State *L, int argument, int64_t fallback) {
    if (lua_isnoneornil(L, argument)) return fallback;
    double index = luaL_checknumber(L, argument);
    luaL_argcheck(L, index > INT_MIN / 2 && index < INT_MAX / 2, argument, "number is out of range");
    return (int64_t)index;
}

static int by_length(lua_State *L) {
    sandbox_charge(L, length(L, 1));
    return call_original(L);
}

static int by_result(lua_State *L) {
    int count = call_original(L);
    sandbox_charge(L, length(L, -1) / 16);
    return count;
}

static int repeat(lua_State *L) {
    sandbox_charge(L, index_at(L, 2, 0));
    return call_original(L);
}

static int unpack(lua_State *L) {
    int64_t count = index_at(L, 3, length(L, 1)) - index_at(L, 2, 1);
    if (count >= LUAI_MAXCSTACK) return luaL_error(L, "too many results to unpack");
    sandbox_charge(L, count);
    return call_original(L);
}

// `table.insert` and `table.remove` move the elements after their position.
static int shift(lua_State *L, int arguments_with_position) {
    int64_t count = length(L, 1);
    if (count >= INT_MAX / 2) return luaL_error(L, "table is too long");
    if (lua_gettop(L) >= arguments_with_position) sandbox_charge(L, count - index_at(L, 2, count));
    return call_original(L);
}

static int insert(lua_State *L) { return shift(L, 3); }

static int remove_element(lua_State *L) { return shift(L, 2); }

static int compare(lua_State *L) {
    sandbox_charge(L, 4 + (lua_type(L, 1) == LUA_TSTRING ? length(L, 1) / 16 : 0));
    if (lua_isnil(L, lua_upvalueindex(1))) {
        lua_pushboolean(L, lua_lessthan(L, 1, 2));
    } else {
        lua_pushvalue(L, lua_upvalueindex(1));
        lua_insert(L, 1);
        lua_call(L, 2, 1);
    }
    return 1;
}

static int sort(lua_State *L) {
    if (length(L, 1) >= INT_MAX / 2) return luaL_error(L, "table is too long");
    lua_settop(L, 2);
    lua_pushcclosure(L, compare, 1);
    return call_original(L);
}

// The original would print a whole address, and the sign of a NaN. Both differ between replicas.
static int to_string(lua_State *L) {
    luaL_checkany(L, 1);
    if (luaL_callmeta(L, 1, "__tostring")) return 1;
    if (lua_topointer(L, 1)) {
        lua_pushfstring(L, "%s: %p", luaL_typename(L, 1), (void *)((uintptr_t)lua_topointer(L, 1) & UINT32_MAX));
    } else if (!lua_rawequal(L, 1, 1)) {
        lua_pushliteral(L, "nan");
    } else {
        return call_original(L);
    }
    return 1;
}

void sandbox_meter_library(lua_State *L) {
    static const struct {
        const char *library, *name;
        lua_CFunction replacement;
    } replaced[] = {
        {"_G", "tonumber", by_length}, {"_G", "unpack", unpack},        {"table", "concat", by_length},
        {"table", "insert", insert},   {"table", "remove", remove_element}, {"table", "sort", sort},
        {"string", "rep", repeat},     {"string", "sub", by_result},    {"string", "find", sandbox_find},
        {"_G", "tostring", to_string},
    };
    for (size_t i = 0; i < sizeof replaced / sizeof *replaced; i++) {
        lua_getglobal(L, replaced[i].library);
        lua_getfield(L, -1, replaced[i].name);
        lua_pushcclosure(L, replaced[i].replacement, 1);
        lua_setfield(L, -2, replaced[i].name);
        lua_pop(L, 1);
    }
}
