// The functions that scripts may call: a list of Lua's own, and `redis`.
//
// The time limit is checked between instructions and at allocations, so no function may loop for long without them.
// That rules out patterns, `string.rep`, `table.sort`, `table.move`, and metatables with their finalizers.

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "run.h"

static luaL_Reg base[] = {
    {"assert", 0}, {"error", 0}, {"ipairs", 0}, {"next", 0}, {"pairs", 0}, {"rawequal", 0}, {"rawget", 0},
    {"select", 0}, {"tonumber", 0}, {"tostring", 0}, {"type", 0}, {0, 0},
};
static luaL_Reg string[] = {
    {"byte", 0}, {"char", 0}, {"format", 0}, {"len", 0}, {"lower", 0}, {"reverse", 0}, {"sub", 0}, {"upper", 0}, {0, 0},
};
// They let `ARGV[1] + 1` work.
static luaL_Reg string_arithmetic[] = {
    {"__add", 0}, {"__sub", 0}, {"__mul", 0}, {"__div", 0}, {"__idiv", 0}, {"__mod", 0}, {"__pow", 0}, {"__unm", 0},
    {0, 0},
};
static luaL_Reg table[] = {{"unpack", 0}, {"concat", 0}, {"insert", 0}, {"remove", 0}, {0, 0}};
static luaL_Reg math[] = {
    {"abs", 0}, {"ceil", 0}, {"exp", 0}, {"floor", 0}, {"fmod", 0}, {"log", 0}, {"max", 0}, {"min", 0}, {"modf", 0},
    {"sqrt", 0}, {"tointeger", 0}, {0, 0},
};

static void take_functions(lua_State *L, luaL_Reg *list) {
    for (; list->name; list++) {
        lua_getfield(L, -1, list->name);
        list->func = lua_tocfunction(L, -1);
        lua_pop(L, 1);
    }
}

// Lua exports its libraries only as a whole, so the lists are filled from a state that runs no script.
static void fill_lists(void) {
    lua_State *L = luaL_newstate();
    if (!L) abort();
    luaL_requiref(L, LUA_GNAME, luaopen_base, false);
    take_functions(L, base);
    luaL_requiref(L, LUA_TABLIBNAME, luaopen_table, false);
    take_functions(L, table);
    luaL_requiref(L, LUA_MATHLIBNAME, luaopen_math, false);
    take_functions(L, math);
    luaL_requiref(L, LUA_STRLIBNAME, luaopen_string, false);
    take_functions(L, string);
    lua_pushliteral(L, "");
    lua_getmetatable(L, -1);
    take_functions(L, string_arithmetic);
    lua_close(L);
}

// A table with forty entries can have a length of 2^40, and `insert` and `remove` shift that many.
static int shift_short_list(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_argcheck(L, lua_rawlen(L, 1) <= 100000, 1, "too long");
    run_check(L);
    return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

static int length(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushinteger(L, (lua_Integer)lua_rawlen(L, 1));
    return 1;
}

// Catches errors, but no limit. As in Redis, the error of a command becomes its text.
static int protected_call(lua_State *L) {
    luaL_checkany(L, 1);
    bool is_done = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0) == LUA_OK;
    luaL_checkstack(L, 2, NULL);
    run_check(L);
    if (!is_done && lua_istable(L, 1) && lua_getfield(L, 1, "err") == LUA_TSTRING) lua_replace(L, 1);
    if (!is_done) lua_settop(L, 1);
    lua_pushboolean(L, is_done);
    lua_insert(L, 1);
    return lua_gettop(L);
}

static int wrap(lua_State *L, const char *field) {
    lua_createtable(L, 0, 1);
    lua_insert(L, -2);
    lua_setfield(L, -2, field);
    return 1;
}

// Pushes the reply to a command, and returns whether it is an error.
static bool push_command_reply(lua_State *L) {
    int count = lua_gettop(L);
    script_bytes *arguments = lua_newuserdatauv(L, (size_t)count * sizeof(script_bytes), 0);
    for (int index = 1; index <= count; index++) {
        if (lua_type(L, index) == LUA_TNUMBER && !lua_isinteger(L, index)) {
            // Lua would write 10/2 as "5.0".
            char text[32];
            snprintf(text, sizeof text, "%.17g", (double)lua_tonumber(L, index));
            lua_pushstring(L, text);
            lua_replace(L, index);
        }
        arguments[index - 1].start = lua_tolstring(L, index, &arguments[index - 1].count);
        if (arguments[index - 1].start) continue;
        lua_pushliteral(L, "ERR Lua redis lib command arguments must be strings or integers");
        return wrap(L, "err");
    }
    run *self = run_of(L);
    script_bytes reply = self->request->call(self->request->context, arguments, (size_t)count);
    if (!reply.start) run_stop(self, script_stopped);
    run_check(L);
    push_reply(L, reply.start);
    return *reply.start == '-';
}

static int redis_call(lua_State *L) { return push_command_reply(L) ? lua_error(L) : 1; }

static int redis_pcall(lua_State *L) {
    push_command_reply(L);
    return 1;
}

static int status_reply(lua_State *L) {
    luaL_checkstring(L, 1);
    lua_settop(L, 1);
    return wrap(L, "ok");
}

// As in Redis, the first word is the code, and a single word gets the code ERR.
static int error_reply(lua_State *L) {
    const char *text = luaL_checkstring(L, 1);
    text += *text == '-';
    lua_pushfstring(L, "%s%s", strchr(text, ' ') ? "" : "ERR ", text);
    return wrap(L, "err");
}

static int sha1hex(lua_State *L) {
    script_bytes text;
    text.start = luaL_checklstring(L, 1, &text.count);
    script_bytes sum = run_of(L)->request->sha1(run_of(L)->request->context, text);
    lua_pushlstring(L, sum.start, sum.count);
    run_check(L);
    return 1;
}

static int setresp(lua_State *L) {
    luaL_argcheck(L, luaL_checkinteger(L, 1) == 2, 1, "scripts have only RESP2");
    return 0;
}

static int return_true(lua_State *L) {
    lua_pushboolean(L, true);
    return 1;
}

static int refuse_reading(lua_State *L) {
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'", luaL_tolstring(L, 2, NULL));
}

static int refuse_writing(lua_State *L) { return luaL_error(L, "Attempt to modify a readonly table"); }

// `log` writes nothing: its texts could contain session ids.
static const luaL_Reg redis[] = {
    {"call", redis_call}, {"pcall", redis_pcall}, {"status_reply", status_reply}, {"error_reply", error_reply},
    {"sha1hex", sha1hex}, {"setresp", setresp}, {"replicate_commands", return_true}, {"log", return_true}, {0, 0},
};
static const luaL_Reg globals[] = {{"__index", refuse_reading}, {"__newindex", refuse_writing}, {0, 0}};

static void push_table(lua_State *L, const luaL_Reg *functions) {
    lua_createtable(L, 0, 12);
    luaL_setfuncs(L, functions, 0);
}

static void set_function(lua_State *L, const char *name, lua_CFunction function) {
    lua_pushcfunction(L, function);
    lua_setfield(L, -2, name);
}

void open_library(lua_State *L) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, fill_lists);
    lua_pushglobaltable(L);
    luaL_setfuncs(L, base, 0);
    set_function(L, "pcall", protected_call);
    // `unpack` and `table.getn` are those of Lua 5.1, which Redis has.
    set_function(L, "unpack", table[0].func);

    push_table(L, table);
    set_function(L, "getn", length);
    for (const luaL_Reg *entry = table + 2; entry->name; entry++) {
        lua_pushcfunction(L, entry->func);
        lua_pushcclosure(L, shift_short_list, 1);
        lua_setfield(L, -2, entry->name);
    }
    lua_setfield(L, -2, "table");

    push_table(L, math);
    lua_pushnumber(L, (lua_Number)__builtin_inf());
    lua_setfield(L, -2, "huge");
    lua_setfield(L, -2, "math");

    push_table(L, string);
    lua_pushliteral(L, "");
    push_table(L, string_arithmetic);
    lua_pushvalue(L, -3);
    lua_setfield(L, -2, "__index");
    lua_setmetatable(L, -2);
    lua_pop(L, 1);
    lua_setfield(L, -2, "string");

    push_table(L, redis);
    lua_setfield(L, -2, "redis");

    push_table(L, globals);
    lua_setmetatable(L, -2);
    lua_pop(L, 1);
}
