// Converts between replies in RESP2 and values of Lua, by the rules of Redis.

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "run.h"

// Below the depth that parsers of replies accept, with room for a transaction around the result.
enum { depth_max = 24 };
// Like the limit of those parsers on a status or an error, with the same room.
enum { line_max = 4096 };

const char *push_reply(lua_State *L, const char *reply) {
    // Our own writer has made the reply, so it is complete, and its lines contain no CR.
    const char *end = reply;
    while (*end != '\r') end++;
    const char *next = end + 2;
    luaL_checkstack(L, 3, NULL);
    if (*reply == '+' || *reply == '-') {
        lua_createtable(L, 0, 1);
        lua_pushlstring(L, reply + 1, (size_t)(end - reply - 1));
        lua_setfield(L, -2, *reply == '+' ? "ok" : "err");
        return next;
    }
    long long number = strtoll(reply + 1, NULL, 10);
    if (*reply == ':') {
        if (run_of(L)->is_native) lua_pushinteger(L, number);
        else lua_pushnumber(L, (lua_Number)number);
    } else if (number < 0) {
        lua_pushboolean(L, false);
    } else if (*reply == '$') {
        lua_pushlstring(L, next, (size_t)number);
        next += number + 2;
    } else {
        lua_createtable(L, (int)number, 0);
        for (long long index = 1; index <= number; index++) {
            next = push_reply(L, next);
            lua_rawseti(L, -2, index);
        }
    }
    return next;
}

void write_output(run *self, const char *bytes, size_t count) {
    script_result *result = &self->result;
    if (count == 0) return;
    if (count > self->request->memory_max - result->count) run_stop(self, script_large_result);
    if (result->count + count > self->output_capacity) {
        size_t capacity = 2 * (result->count + count) + 64;
        run_shield(self);
        char *output = realloc(result->output, capacity);
        if (!output) run_stop(self, script_large_result);
        result->output = output;
        self->output_capacity = capacity;
        run_unshield(self);
    }
    memcpy(result->output + result->count, bytes, count);
    result->count += count;
}

static void write_number(lua_State *L, char type, long long number) {
    char line[32];
    write_output(run_of(L), line, (size_t)snprintf(line, sizeof line, "%c%lld\r\n", type, number));
}

static bool is_line_break(char byte) { return byte == '\r' || byte == '\n'; }

// Writes the text in a field of the table on top as a line, if there is one.
static bool write_field(lua_State *L, const char *name, char type) {
    bool is_text = lua_getfield(L, -1, name) == LUA_TSTRING;
    if (is_text) {
        const char *text = lua_tostring(L, -1);
        size_t count = strnlen(text, line_max + 1);
        // A shortened error is still an error, but a shortened status would be another result.
        if (count > line_max && type == '+') run_stop(run_of(L), script_large_result);
        if (count > line_max) count = line_max;
        while (type == '-' && count > 0 && is_line_break(text[count - 1])) count--;
        char line[line_max + 3];
        line[0] = type;
        for (size_t index = 0; index < count; index++) line[index + 1] = is_line_break(text[index]) ? ' ' : text[index];
        memcpy(line + count + 1, "\r\n", 2);
        write_output(run_of(L), line, count + 3);
    }
    lua_pop(L, 1);
    return is_text;
}

// Redis turns a table with one of these fields into a type of RESP3, not into an array.
static void refuse_resp3(lua_State *L) {
    static const struct {
        const char *name;
        int type;
    } fields[] = {
        {"double", LUA_TNUMBER}, {"big_number", LUA_TSTRING}, {"verbatim_string", LUA_TTABLE},
        {"map", LUA_TTABLE}, {"set", LUA_TTABLE}, {0, 0},
    };
    for (int index = 0; fields[index].name; index++) {
        if (lua_getfield(L, -1, fields[index].name) == fields[index].type) {
            luaL_error(L, "ERR scripts have only RESP2: a result cannot have the field '%s'", fields[index].name);
        }
        lua_pop(L, 1);
    }
}

static void write_table(lua_State *L, int depth) {
    if (depth >= depth_max) run_stop(run_of(L), script_large_result);
    luaL_checkstack(L, 5, NULL);
    if (write_field(L, "err", '-') || write_field(L, "ok", '+')) return;
    refuse_resp3(L);
    lua_Integer count = 0;
    for (; lua_rawgeti(L, -1, count + 1) != LUA_TNIL; count++) lua_pop(L, 1);
    lua_pop(L, 1);
    write_number(L, '*', count);
    for (lua_Integer index = 1; index <= count; index++) {
        lua_rawgeti(L, -1, index);
        write_reply(L, depth + 1);
        lua_pop(L, 1);
    }
}

void write_reply(lua_State *L, int depth) {
    if (lua_type(L, -1) == LUA_TSTRING) {
        size_t count;
        const char *text = lua_tolstring(L, -1, &count);
        write_number(L, '$', (long long)count);
        write_output(run_of(L), text, count);
        write_output(run_of(L), "\r\n", 2);
    } else if (lua_isinteger(L, -1)) {
        write_number(L, ':', lua_tointeger(L, -1));
    } else if (lua_type(L, -1) == LUA_TNUMBER) {
        lua_Number number = lua_tonumber(L, -1);
        write_number(L, ':', fabs(number) < 0x1p63 ? (long long)number : LLONG_MIN);
    } else if (lua_istable(L, -1)) {
        write_table(L, depth);
    } else if (lua_isboolean(L, -1) && lua_toboolean(L, -1)) {
        write_number(L, ':', 1);
    } else {
        write_number(L, '$', -1);
    }
}
