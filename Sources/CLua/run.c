// Starts a script, and enforces its limits; see include/script.h.

#include "run.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

// One instruction can take a millisecond, such as a comparison of two long strings.
enum { instructions_per_check = 16 };
// The compiler runs no instructions, but it allocates.
enum { allocations_per_check = 64, large_allocation = 4096 };

static uint64_t read_clock(clockid_t clock) {
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

uint64_t script_processor_time(void) { return read_clock(CLOCK_THREAD_CPUTIME_ID); }

void run_stop(run *self, script_status reason) {
    if (self->is_stopped) return;
    self->is_stopped = true;
    self->result.status = reason;
}

// Processor time counts, so that a busy machine fails no script. Reading it takes a system call.
static void check_time(run *self) {
    uint64_t now = read_clock(CLOCK_MONOTONIC);
    if (now < self->next_check) return;
    uint64_t used = script_processor_time();
    if (used >= self->deadline) {
        run_stop(self, script_out_of_time);
    } else {
        self->next_check = now + (self->deadline - used);
    }
}

void run_check(lua_State *L) {
    check_time(run_of(L));
    if (!run_of(L)->is_stopped) return;
    lua_pushnil(L);
    lua_error(L);
}

static void hook(lua_State *L, lua_Debug *event) {
    (void)event;
    run_check(L);
}

static void *allocate(void *context, void *block, size_t old_size, size_t size) {
    run *self = context;
    if (!block) old_size = 0;
    if (size == 0) {
        free(block);
        self->memory -= old_size;
        return NULL;
    }
    if (size > old_size) {
        if (size >= large_allocation || ++self->allocations % allocations_per_check == 0) check_time(self);
        if (size - old_size > self->request->memory_max - self->memory) run_stop(self, script_out_of_memory);
        if (self->is_stopped) return NULL;
    }
    void *moved = realloc(block, size);
    if (moved) self->memory = self->memory - old_size + size;
    return moved;
}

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
    lua_pushliteral(L, "ERR ");
    luaL_tolstring(L, 1, NULL);
    lua_concat(L, 2);
    return 1;
}

static int start(lua_State *L) {
    run *self = run_of(L);
    const script_request *request = self->request;
    lua_pushcfunction(L, describe_error);
    // Text only: bytecode can corrupt memory.
    if (luaL_loadbufferx(L, request->source.start, request->source.count, "@user_script", "t") != LUA_OK) {
        if (!self->is_stopped) self->result.status = script_invalid;
        return lua_error(L);
    }
    if (request->only_compiles) return 0;
    open_library(L);
    set_list(L, "KEYS", request->values, request->key_count);
    set_list(L, "ARGV", request->values + request->key_count, request->value_count - request->key_count);
    if (lua_pcall(L, 0, 1, 1) != LUA_OK) return lua_error(L);
    write_reply(L, 0);
    return 0;
}

script_result script_run(const script_request *request) {
    run self = {
        .request = request,
        .result.status = script_returned,
        .deadline = script_processor_time() + request->nanoseconds_max,
        .next_check = read_clock(CLOCK_MONOTONIC) + request->nanoseconds_max,
    };
    lua_State *L = lua_newstate(allocate, &self);
    if (!L) return (script_result){.status = script_out_of_memory};
    *(run **)lua_getextraspace(L) = &self;
    lua_sethook(L, hook, LUA_MASKCOUNT, instructions_per_check);
    lua_pushcfunction(L, start);
    if (lua_pcall(L, 0, 0, 0) != LUA_OK && !self.is_stopped) {
        if (self.result.status == script_returned) self.result.status = script_raised;
        size_t count = 0;
        const char *message = lua_type(L, -1) == LUA_TSTRING ? lua_tolstring(L, -1, &count) : "";
        self.result.count = 0;
        write_output(&self, message, count);
    }
    lua_close(L);
    return self.result;
}
