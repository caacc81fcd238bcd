// The conversions, functions and operators of Lua 5.1 that differ from those of Lua 5.4.
//
// In Lua 5.1 every number is a float, so no function here may pass an integer to the script. If Redis' result depends
// on its processor, as for a number beyond the range of an integer, the function raises an error.

#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "run.h"

static int push_number(lua_State *L, lua_Number number) {
    lua_pushnumber(L, number);
    return 1;
}

// Returns whether a conversion that stopped at `end` has read a whole numeral. A zero byte ends the text.
static bool is_numeral(const char *text, const char *end) {
    if (end == text) return false;
    while (isspace((unsigned char)*end)) end++;
    return !*end;
}

bool coerce_to_number(lua_State *L, int index) {
    int type = lua_type(L, index);
    if (type != LUA_TSTRING) return type == LUA_TNUMBER;
    const char *text = lua_tostring(L, index);
    char *end;
    lua_Number number = strtod(text, &end);
    if (!is_numeral(text, end)) return false;
    lua_pushnumber(L, number);
    lua_replace(L, index);
    return true;
}

void coerce_to_string(lua_State *L, int index) {
    if (lua_type(L, index) != LUA_TNUMBER) return;
    lua_Number number = lua_tonumber(L, index);
    // Most numbers are whole, and an integer is several times faster to write.
    if (number != 0 && fabs(number) < 1e14 && number == floor(number)) {
        lua_pushfstring(L, "%I", (lua_Integer)number);
    } else {
        char text[32];
        lua_pushlstring(L, text, (size_t)snprintf(text, sizeof text, "%.14g", number));
    }
    lua_replace(L, index);
}

void coerce_to_integer(lua_State *L, int index, lua_Number limit) {
    if (!coerce_to_number(L, index)) return;
    lua_Number number = lua_tonumber(L, index);
    luaL_argcheck(L, number >= -limit && number < limit, index, "number out of range");
    lua_pushinteger(L, (lua_Integer)number);
    lua_replace(L, index);
}

static void quote(lua_State *L, int index) {
    size_t count;
    const char *text = lua_tolstring(L, index, &count);
    luaL_Buffer quoted;
    luaL_buffinit(L, &quoted);
    luaL_addchar(&quoted, '"');
    for (; count > 0; count--, text++) {
        if (*text == '\0' || *text == '\r') {
            luaL_addstring(&quoted, *text ? "\\r" : "\\000");
            continue;
        }
        if (strchr("\"\\\n", *text)) luaL_addchar(&quoted, '\\');
        luaL_addchar(&quoted, *text);
    }
    luaL_addchar(&quoted, '"');
    luaL_pushresult(&quoted);
    lua_replace(L, index);
}

// Converts the value for one directive, and returns the letter with which Lua 5.4 must write it.
static char coerce_for_directive(lua_State *L, int index, char letter, const char *modifiers, size_t count) {
    if (letter == 's' || letter == 'q') {
        coerce_to_string(L, index);
        if (lua_type(L, index) != LUA_TSTRING) return letter;
        if (letter == 'q') {
            luaL_argcheck(L, count == 0, index, "%q takes no modifiers");
            quote(L, index);
        } else if (lua_rawlen(L, index) < 100 || memchr(modifiers, '.', count)) {
            // Lua 5.1 passes such a string to sprintf, which stops at a zero byte.
            lua_pushstring(L, lua_tostring(L, index));
            lua_replace(L, index);
        }
        return 's';
    }
    if (strchr("cdiouxX", letter)) coerce_to_integer(L, index, letter == 'c' ? 0x1p31 : 0x1p63);
    else coerce_to_number(L, index);
    if (letter != 'c' || !lua_isinteger(L, index) || lua_tointeger(L, index) % 256 != 0) return letter;
    // Lua 5.1 drops a zero byte.
    luaL_argcheck(L, count == 0, index, "a zero byte takes no modifiers");
    lua_pushliteral(L, "");
    lua_replace(L, index);
    return 's';
}

void coerce_for_format(lua_State *L) {
    coerce_to_string(L, 1);
    size_t count;
    const char *given = luaL_checklstring(L, 1, &count);
    int last = lua_gettop(L), index = 1;
    char *format = memcpy(lua_newuserdatauv(L, count + 1, 0), given, count + 1);
    for (char *next = format; index < last && (next = memchr(next, '%', count - (size_t)(next - format)));) {
        char *modifiers = next + 1, *letter = modifiers + strspn(modifiers, "-+ #.0123456789");
        // Lua refuses this format.
        if (!*letter) break;
        size_t modifier_count = (size_t)(letter - modifiers);
        if (*letter != '%') *letter = coerce_for_directive(L, ++index, *letter, modifiers, modifier_count);
        next = letter + 1;
    }
    lua_pushlstring(L, format, count);
    lua_replace(L, 1);
    lua_settop(L, last);
}

// Basic functions

int lua51_error(lua_State *L) {
    int level = (int)luaL_optinteger(L, 2, 1);
    lua_settop(L, 1);
    if (level > 0 && lua_isstring(L, 1)) {
        coerce_to_string(L, 1);
        luaL_where(L, level);
        lua_insert(L, 1);
        lua_concat(L, 2);
    }
    return lua_error(L);
}

int lua51_assert(lua_State *L) {
    luaL_checkany(L, 1);
    if (lua_toboolean(L, 1)) return lua_gettop(L);
    lua_settop(L, 2);
    coerce_to_string(L, 2);
    if (lua_istable(L, 2)) return lua_error(L);
    return luaL_error(L, "%s", luaL_optstring(L, 2, "assertion failed!"));
}

// Lua 5.4 stores a whole number as an integer if it is a key.
int lua51_next(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_settop(L, 2);
    int is_whole = false;
    lua_Integer key = lua_type(L, 2) == LUA_TNUMBER ? lua_tointegerx(L, 2, &is_whole) : 0;
    if (is_whole) lua_pushinteger(L, key);
    if (!lua_next(L, 1)) {
        lua_pushnil(L);
        return 1;
    }
    if (!lua_isinteger(L, -2)) return 2;
    lua_pushnumber(L, lua_tonumber(L, -2));
    lua_replace(L, -3);
    return 2;
}

int lua51_pairs(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushcfunction(L, lua51_next);
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    return 3;
}

static int next_element(lua_State *L) {
    coerce_to_integer(L, 2, 0x1p31 - 1);
    lua_Integer index = luaL_checkinteger(L, 2) + 1;
    lua_pushnumber(L, (lua_Number)index);
    return lua_geti(L, 1, index) == LUA_TNIL ? 0 : 2;
}

int lua51_ipairs(lua_State *L) {
    luaL_checkany(L, 1);
    lua_pushcfunction(L, next_element);
    lua_pushvalue(L, 1);
    lua_pushnumber(L, 0);
    return 3;
}

int lua51_tonumber(lua_State *L) {
    lua_Integer base = luaL_optinteger(L, 2, 10);
    luaL_checkany(L, 1);
    lua_settop(L, 1);
    if (base != 10) {
        coerce_to_string(L, 1);
        const char *text = luaL_checkstring(L, 1);
        luaL_argcheck(L, base >= 2 && base <= 36, 2, "base out of range");
        char *end;
        unsigned long long number = strtoull(text, &end, (int)base);
        if (is_numeral(text, end)) return push_number(L, (lua_Number)number);
    } else if (coerce_to_number(L, 1)) {
        return 1;
    }
    lua_pushnil(L);
    return 1;
}

// Tables

static lua_Integer list_length(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    return (lua_Integer)lua_rawlen(L, 1);
}

int lua51_concat(lua_State *L) {
    size_t count;
    const char *separator = luaL_optlstring(L, 2, "", &count);
    lua_Integer last = luaL_optinteger(L, 4, list_length(L)), first = luaL_optinteger(L, 3, 1);
    luaL_Buffer joined;
    luaL_buffinit(L, &joined);
    for (lua_Integer index = first; index <= last; index++) {
        if (index > first) luaL_addlstring(&joined, separator, count);
        lua_rawgeti(L, 1, index);
        coerce_to_string(L, lua_gettop(L));
        if (!lua_isstring(L, -1)) {
            return luaL_error(L, "invalid value (%s) at index %I in table for 'concat'", luaL_typename(L, -1), index);
        }
        luaL_addvalue(&joined);
    }
    luaL_pushresult(&joined);
    return 1;
}

static void move_element(lua_State *L, lua_Integer from, lua_Integer to) {
    lua_rawgeti(L, 1, from);
    lua_rawseti(L, 1, to);
}

// Accepts a position outside the list.
int lua51_insert(lua_State *L) {
    lua_Integer length = list_length(L), position = length + 1;
    if (lua_gettop(L) == 3) {
        coerce_to_integer(L, 2, 0x1p31);
        position = luaL_checkinteger(L, 2);
    } else if (lua_gettop(L) != 2) {
        return luaL_error(L, "wrong number of arguments to 'insert'");
    }
    for (lua_Integer index = length; index >= position; index--) move_element(L, index, index + 1);
    lua_rawseti(L, 1, position);
    return 0;
}

// Returns nothing for a position outside the list.
int lua51_remove(lua_State *L) {
    lua_Integer length = list_length(L), position = luaL_optinteger(L, 2, length);
    if (position < 1 || position > length) return 0;
    lua_rawgeti(L, 1, position);
    for (; position < length; position++) move_element(L, position + 1, position);
    lua_pushnil(L);
    lua_rawseti(L, 1, length);
    return 1;
}

// Mathematics: Lua 5.4 loses the sign of a zero, and its `log` takes a base.

int lua51_ceil(lua_State *L) { return push_number(L, ceil(luaL_checknumber(L, 1))); }

int lua51_floor(lua_State *L) { return push_number(L, floor(luaL_checknumber(L, 1))); }

int lua51_log(lua_State *L) { return push_number(L, log(luaL_checknumber(L, 1))); }

int lua51_modf(lua_State *L) {
    lua_Number whole, fraction = modf(luaL_checknumber(L, 1), &whole);
    lua_pushnumber(L, whole);
    lua_pushnumber(L, fraction);
    return 2;
}

// Operators: see rewrite.c.

static lua_Number operand(lua_State *L, int index, const char *complaint) {
    if (!coerce_to_number(L, index)) luaL_error(L, complaint, luaL_typename(L, index));
    return lua_tonumber(L, index);
}

static const char arithmetic_error[] = "attempt to perform arithmetic on a %s value";

static int modulo(lua_State *L) {
    lua_Number dividend = operand(L, 1, arithmetic_error), divisor = operand(L, 2, arithmetic_error);
    // A statement of its own, so that the compiler does not fuse it with the subtraction and round only once.
    lua_Number multiple = floor(dividend / divisor) * divisor;
    return push_number(L, dividend - multiple);
}

// Lua 5.4 computes a square by multiplying, which can differ in the last bit.
static int power(lua_State *L) {
    lua_Number base = operand(L, 1, arithmetic_error);
    return push_number(L, pow(base, operand(L, 2, arithmetic_error)));
}

static int length(lua_State *L) {
    lua_settop(L, 1);
    bool has_length = lua_type(L, 1) == LUA_TSTRING || lua_istable(L, 1);
    if (!has_length) return luaL_error(L, "attempt to get length of a %s value", luaL_typename(L, 1));
    return push_number(L, (lua_Number)lua_rawlen(L, 1));
}

// The last argument is no operand.
static int join(lua_State *L) {
    lua_pop(L, 1);
    for (int index = 1; index <= lua_gettop(L); index++) {
        if (!lua_isstring(L, index)) return luaL_error(L, "attempt to concatenate a %s value", luaL_typename(L, index));
        coerce_to_string(L, index);
    }
    lua_concat(L, lua_gettop(L));
    return 1;
}

// Takes the two or three values of a numeric `for` and a last argument that is none. Returns the first value of the
// variable, and leaves the limit and the step for `loop_limit` and `loop_step`.
static int start_loop(lua_State *L) {
    lua_Number first = operand(L, 1, "'for' initial value must be a number");
    lua_Number limit = operand(L, 2, "'for' limit must be a number");
    lua_Number step = lua_gettop(L) > 3 ? operand(L, 3, "'for' step must be a number") : 1;
    // Lua 5.1 starts one step early, which rounds. Unlike Lua 5.4, it skips a loop if a value is NaN.
    first = first - step + step;
    bool is_entered = step > 0 ? first <= limit : limit <= first;
    run_of(L)->loop_limit = is_entered ? limit : 0;
    run_of(L)->loop_step = is_entered ? step : 1;
    return push_number(L, is_entered ? first : 1);
}

static int loop_limit(lua_State *L) { return push_number(L, run_of(L)->loop_limit); }

static int loop_step(lua_State *L) { return push_number(L, run_of(L)->loop_step); }

const luaL_Reg lua51_operators[] = {
    {"_ENVmod", modulo}, {"_ENVpow", power}, {"_ENVlen", length}, {"_ENVjoin", join},
    {"_ENVfor", start_loop}, {"_ENVlimit", loop_limit}, {"_ENVstep", loop_step}, {0, 0},
};
