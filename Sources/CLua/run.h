// The state of one run, which the files of this target share.

#pragma once

#include <lua5.4/lauxlib.h>
#include <lua5.4/lualib.h>

#include "script.h"

typedef struct {
    const script_request *request;
    script_result result;
    size_t output_capacity;
    size_t memory;
    unsigned allocations;
    /// The processor time at which the run ends, and the monotonic time before which that cannot be.
    uint64_t deadline;
    uint64_t next_check;
    /// Set by a limit. From then on every instruction and allocation fails.
    bool is_stopped;
} run;

static inline run *run_of(lua_State *L) { return *(run **)lua_getextraspace(L); }

void run_stop(run *self, script_status reason);
/// Raises an error if a limit has been reached.
void run_check(lua_State *L);

/// Creates the globals that scripts may use.
void open_library(lua_State *L);

/// Pushes the value of a reply in RESP2, and returns its end.
const char *push_reply(lua_State *L, const char *reply);
/// Appends the value on top of the stack to the output, in RESP2.
void write_reply(lua_State *L, int depth);
bool write_output(run *self, const char *bytes, size_t count);
