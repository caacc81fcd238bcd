// The functions that scripts may call: a list of Lua's own, and `redis`.
//
// A script for Lua 5.4 gets Lua's functions. Any other script gets them through `call_as_lua51`.

#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "run.h"

typedef struct {
    const char *name;
    /// How Lua 5.1 converts each argument: to a string (s), a number (n), an integer of 32 bits (i) or of 64 (l), or
    /// not at all (.). A star repeats the letter before it. `%` stands for a format and its values.
    const char *arguments;
    /// The function of Lua 5.1, if converting arguments and results is not enough.
    lua_CFunction lua51;
    /// The function for Lua 5.4. If it is not given, `fill_lists` takes Lua's own.
    lua_CFunction native;
} function;

static int protected_call(lua_State *L), length(lua_State *L), largest_index(lua_State *L);
static int insert(lua_State *L), remove_element(lua_State *L), maximum(lua_State *L), minimum(lua_State *L);

static function base[] = {
    {"assert", "", lua51_assert}, {"error", ".i", lua51_error}, {"ipairs", "", lua51_ipairs}, {"next", "", lua51_next},
    {"pairs", "", lua51_pairs}, {"pcall", "", NULL, protected_call}, {"rawequal", ""}, {"rawget", ""}, {"select", "i"},
    {"tonumber", ".i", lua51_tonumber}, {"tostring", "s"}, {"type", ""}, {"unpack", ".ii"}, {0},
};
static function string[] = {
    {"byte", "sll"}, {"char", "i*"}, {"format", "%"}, {"len", "s"}, {"lower", "s"}, {"reverse", "s"}, {"sub", "sll"},
    {"upper", "s"}, {0},
};
// They let `ARGV[1] + 1` work.
static function string_arithmetic[] = {
    {"__add", "nn"}, {"__sub", "nn"}, {"__mul", "nn"}, {"__div", "nn"}, {"__idiv", "nn"}, {"__mod", "nn"},
    {"__pow", "nn"}, {"__unm", "nn"}, {0},
};
static function table[] = {
    {"concat", ".sii", lua51_concat}, {"getn", "", NULL, length}, {"insert", "", lua51_insert, insert},
    {"maxn", "", NULL, largest_index}, {"remove", ".i", lua51_remove, remove_element}, {"unpack", ".ii"}, {0},
};
static function math[] = {
    {"abs", "n"}, {"ceil", "n", lua51_ceil}, {"exp", "n"}, {"floor", "n", lua51_floor}, {"fmod", "nn"},
    {"log", "n", lua51_log}, {"max", "n*", NULL, maximum}, {"min", "n*", NULL, minimum}, {"modf", "n", lua51_modf},
    {"sqrt", "n"}, {"tointeger", ""}, {0},
};
static lua_CFunction native_insert, native_remove;

static lua_CFunction take_function(lua_State *L, const char *name) {
    lua_getfield(L, -1, name);
    lua_CFunction found = lua_tocfunction(L, -1);
    lua_pop(L, 1);
    return found;
}

static void take_functions(lua_State *L, function *list) {
    for (; list->name; list++) {
        if (!list->native) list->native = take_function(L, list->name);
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
    // Lua 5.1 has `unpack` as a global.
    take_functions(L, base);
    native_insert = take_function(L, "insert");
    native_remove = take_function(L, "remove");
    luaL_requiref(L, LUA_MATHLIBNAME, luaopen_math, false);
    take_functions(L, math);
    luaL_requiref(L, LUA_STRLIBNAME, luaopen_string, false);
    take_functions(L, string);
    lua_pushliteral(L, "");
    lua_getmetatable(L, -1);
    take_functions(L, string_arithmetic);
    lua_close(L);
}

// Converts the arguments as Lua 5.1 does, and keeps integers from the script. The function refuses an argument that
// cannot be converted.
static int call_as_lua51(lua_State *L) {
    const function *called = lua_touserdata(L, lua_upvalueindex(1));
    const char *kind = called->arguments;
    for (int index = 1; *kind && index <= lua_gettop(L); index++) {
        if (*kind == 's') coerce_to_string(L, index);
        if (*kind == 'n') coerce_to_number(L, index);
        if (*kind == 'i' || *kind == 'l') coerce_to_integer(L, index, *kind == 'i' ? 0x1p31 : 0x1p63);
        if (*kind == '%') coerce_for_format(L);
        if (kind[1] != '*') kind++;
    }
    int count = (called->lua51 ? called->lua51 : called->native)(L);
    luaL_checkstack(L, 1, NULL);
    for (int index = -count; index < 0; index++) {
        if (!lua_isinteger(L, index)) continue;
        lua_pushnumber(L, lua_tonumber(L, index));
        lua_replace(L, index - 1);
    }
    return count;
}

// Lua 5.4 would compare two numerals as texts.
static int extreme(lua_State *L, bool is_maximum) {
    int best = 1;
    luaL_checknumber(L, 1);
    for (int index = 1; index <= lua_gettop(L); index++) {
        luaL_checknumber(L, index);
        if (lua_type(L, index) == LUA_TSTRING && lua_stringtonumber(L, lua_tostring(L, index))) lua_replace(L, index);
        if (lua_compare(L, is_maximum ? best : index, is_maximum ? index : best, LUA_OPLT)) best = index;
    }
    lua_pushvalue(L, best);
    return 1;
}

static int maximum(lua_State *L) { return extreme(L, true); }

static int minimum(lua_State *L) { return extreme(L, false); }

// A table with forty entries can have a length of 2^40, and `insert` and `remove` shift that many.
static int shift_short_list(lua_State *L, lua_CFunction shift) {
    luaL_checktype(L, 1, LUA_TTABLE);
    luaL_argcheck(L, lua_rawlen(L, 1) <= 100000, 1, "too long");
    return shift(L);
}

static int insert(lua_State *L) { return shift_short_list(L, native_insert); }

static int remove_element(lua_State *L) { return shift_short_list(L, native_remove); }

static int length(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushinteger(L, (lua_Integer)lua_rawlen(L, 1));
    return 1;
}

static int largest_index(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_settop(L, 1);
    lua_pushinteger(L, 0);
    for (lua_pushnil(L); lua_next(L, 1); lua_pop(L, 1)) {
        if (lua_type(L, 3) == LUA_TNUMBER && lua_compare(L, 2, 3, LUA_OPLT)) lua_copy(L, 3, 2);
    }
    return 1;
}

// As in Redis, the error of a command becomes its text, and any other table is followed by its field `err`.
static int protected_call(lua_State *L) {
    luaL_checkany(L, 1);
    bool is_done = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0) == LUA_OK;
    luaL_checkstack(L, 2, NULL);
    if (!is_done && lua_istable(L, 1)) {
        lua_getfield(L, 1, "err");
        if (lua_isstring(L, 2)) lua_replace(L, 1);
        if (run_of(L)->is_native) lua_settop(L, 1);
    }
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
    run_shield(self);
    script_bytes reply = self->request->call(self->request->context, arguments, (size_t)count);
    if (!reply.start) run_stop(self, script_stopped);
    run_unshield(self);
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

// As in Redis, the first word is the code, and a single word gets the code ERR. The rest is trimmed.
static int error_reply(lua_State *L) {
    const char *text = luaL_checkstring(L, 1);
    text += *text == '-';
    const char *space = strchr(text, ' '), *rest = space ? space + 1 : text;
    if (space) lua_pushlstring(L, text, (size_t)(rest - text));
    else lua_pushliteral(L, "ERR ");
    rest += strspn(rest, "\r\n");
    size_t count = strlen(rest);
    while (count > 0 && strchr("\r\n", rest[count - 1])) count--;
    lua_pushlstring(L, rest, count);
    lua_concat(L, 2);
    return wrap(L, "err");
}

static int sha1hex(lua_State *L) {
    script_bytes text;
    text.start = luaL_checklstring(L, 1, &text.count);
    run *self = run_of(L);
    run_shield(self);
    script_bytes sum = self->request->sha1(self->request->context, text);
    run_unshield(self);
    lua_pushlstring(L, sum.start, sum.count);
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

// Writes nothing: the texts could contain session ids.
static int log_nothing(lua_State *L) {
    (void)L;
    return 0;
}

static int refuse_reading(lua_State *L) {
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'", luaL_tolstring(L, 2, NULL));
}

static int refuse_writing(lua_State *L) { return luaL_error(L, "Attempt to modify a readonly table"); }

static const function redis[] = {
    {"call", "", NULL, redis_call}, {"pcall", "", NULL, redis_pcall}, {"status_reply", "s", NULL, status_reply},
    {"error_reply", "s", NULL, error_reply}, {"sha1hex", "s", NULL, sha1hex}, {"setresp", "i", NULL, setresp},
    {"replicate_commands", "", NULL, return_true}, {"log", "", NULL, log_nothing}, {0},
};
static const char *const log_levels[] = {"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", NULL};
static const luaL_Reg globals[] = {{"__index", refuse_reading}, {"__newindex", refuse_writing}, {0, 0}};

static void set_functions(lua_State *L, const function *list) {
    for (; list->name; list++) {
        if (run_of(L)->is_native) {
            lua_pushcfunction(L, list->native);
        } else {
            lua_pushlightuserdata(L, (void *)list);
            lua_pushcclosure(L, call_as_lua51, 1);
        }
        lua_setfield(L, -2, list->name);
    }
}

static void push_table(lua_State *L, const function *list) {
    lua_createtable(L, 0, 12);
    set_functions(L, list);
}

void prepare_library(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, fill_lists);
}

void open_library(lua_State *L) {
    lua_pushglobaltable(L);
    set_functions(L, base);
    if (!run_of(L)->is_native) luaL_setfuncs(L, lua51_operators, 0);

    push_table(L, table);
    lua_setfield(L, -2, "table");

    push_table(L, math);
    lua_pushnumber(L, INFINITY);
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
    for (int level = 0; log_levels[level]; level++) {
        lua_pushnumber(L, level);
        lua_setfield(L, -2, log_levels[level]);
    }
    lua_setfield(L, -2, "redis");

    lua_createtable(L, 0, 2);
    luaL_setfuncs(L, globals, 0);
    lua_setmetatable(L, -2);
    lua_pop(L, 1);
}
