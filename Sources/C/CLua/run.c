// Compiles and runs a script; see include/script.h.

#include "run.h"

// A script can raise an error with megabytes of text.
enum { message_max = 1024 };

static void set_list(lua_State *L, const char *name, const script_bytes *values, size_t count) {
    lua_pushglobaltable(L);
    lua_pushstring(L, name);
    lua_createtable(L, (int)count, 0);
    for (size_t index = 0; index < count; index++) {
        lua_pushlstring(L, values[index].start, values[index].count);
        lua_rawseti(L, -2, (lua_Integer)index + 1);
    }
    lua_rawset(L, -3);
    lua_pop(L, 1);
}

// Notes the script's line, and turns the error into the text of an error reply.
static int describe_error(lua_State *L) {
    lua_Debug frame;
    for (int level = 1; lua_getstack(L, level, &frame) && run_of(L)->result.line <= 0; level++) {
        lua_getinfo(L, "l", &frame);
        run_of(L)->result.line = frame.currentline;
    }
    if (lua_istable(L, 1) && lua_getfield(L, 1, "err") == LUA_TSTRING) return 1;
    coerce_to_string(L, 1);
    lua_pushliteral(L, "ERR ");
    luaL_tolstring(L, 1, NULL);
    lua_concat(L, 2);
    return 1;
}

static void compile(lua_State *L, script_bytes source) {
    // Text only: bytecode can corrupt memory.
    if (luaL_loadbufferx(L, source.start, source.count, "@user_script", "t") != LUA_OK) lua_error(L);
}

// Returns the handler of errors and the compiled script.
static int prepare(lua_State *L) {
    run *self = run_of(L);
    const script_request *request = self->request;
    script_bytes source = request->source;
    // Rewriting can hide an error of syntax: `a .. b` is no statement, but a call is one.
    if (request->only_compiles) compile(L, source);
    self->is_native = !push_rewritten(L, source);
    if (!self->is_native) source.start = lua_tolstring(L, -1, &source.count);
    lua_pushcfunction(L, describe_error);
    if (!request->only_compiles || !self->is_native) compile(L, source);
    if (request->only_compiles) return 0;
    open_library(L);
    return 2;
}

// Takes the results of `prepare`.
static int start(lua_State *L) {
    const script_request *request = run_of(L)->request;
    set_list(L, "KEYS", request->values, request->key_count);
    set_list(L, "ARGV", request->values + request->key_count, request->value_count - request->key_count);
    if (lua_pcall(L, 0, 1, -2) != LUA_OK) return lua_error(L);
    write_reply(L, 0);
    return 0;
}

// Calls a step with the whole stack. If it fails, the run ends with that status, and the error is its output.
static void take_step(lua_State *L, lua_CFunction step, script_status failure) {
    run *self = run_of(L);
    lua_pushcfunction(L, step);
    lua_insert(L, 1);
    if (lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0) == LUA_OK) return;
    size_t count = 0;
    const char *message = lua_type(L, -1) == LUA_TSTRING ? lua_tolstring(L, -1, &count) : "";
    self->result.count = 0;
    write_output(self, message, count < message_max ? count : message_max);
    run_stop(self, failure);
}

static void take_steps(run *self) {
    bool runs = !self->request->only_compiles;
    lua_State *prepared = runs ? load_image(self) : NULL;
    lua_State *L = prepared ? prepared : lua_newstate(run_allocate, self);
    *(run **)lua_getextraspace(L) = self;
    if (!prepared) take_step(L, prepare, script_invalid);
    if (!prepared && runs) save_image(L);
    if (runs) take_step(L, start, script_raised);
    self->result.status = script_returned;
}

script_result script_run(const script_request *request) {
    run self = {.request = request};
    prepare_library();
    run_limited(&self, take_steps);
    return self.result;
}
