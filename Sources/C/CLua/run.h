// The state of one run, which the files of this target share.

#pragma once

#include <lua5.4/lauxlib.h>
#include <lua5.4/lualib.h>
#include <setjmp.h>
#include <signal.h>
#include <time.h>

#include "script.h"

/// The header of each block of memory that Lua has beyond the arena.
typedef struct block {
    struct block *previous, *next;
} block;

enum { arena_bytes = 128 * 1024, image_count = 16 };

/// A copy of the arena at the moment before a script starts. The bytes of its source follow it.
typedef struct {
    size_t used, memory, source_count;
    bool is_native;
    lua_State *state;
    char bytes[];
} image;

/// What a thread keeps between its runs. Lua's first memory is the arena, so each run finds it at the same address.
typedef struct {
    timer_t timer;
    image *images[image_count];
    unsigned saved_count;
    _Alignas(16) char arena[arena_bytes];
} workspace;

typedef struct {
    const script_request *request;
    script_result result;
    size_t output_capacity;
    /// Whether the script is written for Lua 5.4. If not, it gets the results of Redis' Lua 5.1.
    bool is_native;
    /// The values of the `for` loop that is starting.
    lua_Number loop_limit, loop_step;
    workspace *space;
    /// The bytes that Lua has, and the used part of the arena.
    size_t memory, used;
    block blocks;
    /// The processor time at which the run ends.
    uint64_t deadline;
    sigjmp_buf end;
    volatile sig_atomic_t is_shielded, is_overdue;
} run;

static inline run *run_of(lua_State *L) { return *(run **)lua_getextraspace(L); }

// limits.c

/// Calls `body` within the limits of the request, and frees the memory of its state.
void run_limited(run *self, void (*body)(run *self));
/// The allocator of a state. It never returns a failure.
void *run_allocate(void *self, void *content, size_t old_size, size_t size);
/// Ends the run at once. No script can catch that.
_Noreturn void run_stop(run *self, script_status reason);
/// Delays the end of the time until `run_unshield`. Code that may lock or allocate needs that, as Swift does.
void run_shield(run *self);
void run_unshield(run *self);

// images.c

/// Keeps a copy of the state for later runs of the same source, if the arena holds all of it.
void save_image(lua_State *L);
/// Returns the state that `save_image` has got for this source; NULL if there is none.
lua_State *load_image(run *self);

// rewrite.c

/// Pushes the source with the changes that give it the meaning that it has in Lua 5.1. Returns false and pushes nothing
/// if the source uses a feature of Lua 5.4.
bool push_rewritten(lua_State *L, script_bytes source);

// library.c

/// Does the work that all runs share. It takes a lock, so it must come before the run.
void prepare_library(void);
/// Creates the globals that scripts may use.
void open_library(lua_State *L);

// lua51.c

/// Replaces a numeral on the stack with its float, by the rules of Lua 5.1. Returns whether the value is a number now.
bool coerce_to_number(lua_State *L, int index);
/// Replaces a number on the stack with its text, by the rules of Lua 5.1.
void coerce_to_string(lua_State *L, int index);
/// Replaces a number or numeral on the stack with its whole part. Raises an error if that is not below `limit` in size.
void coerce_to_integer(lua_State *L, int index, lua_Number limit);
/// Replaces the arguments of `string.format` with those for which Lua 5.4 gives the result of Lua 5.1.
void coerce_for_format(lua_State *L);

int lua51_assert(lua_State *L), lua51_error(lua_State *L), lua51_ipairs(lua_State *L), lua51_next(lua_State *L);
int lua51_pairs(lua_State *L), lua51_tonumber(lua_State *L);
int lua51_concat(lua_State *L), lua51_insert(lua_State *L), lua51_remove(lua_State *L);
int lua51_ceil(lua_State *L), lua51_floor(lua_State *L), lua51_log(lua_State *L), lua51_modf(lua_State *L);
/// The globals that a rewritten source calls.
extern const luaL_Reg lua51_operators[];

// replies.c

/// Pushes the value of a reply in RESP2, and returns its end.
const char *push_reply(lua_State *L, const char *reply);
/// Appends the value on top of the stack to the output, in RESP2.
void write_reply(lua_State *L, int depth);
void write_output(run *self, const char *bytes, size_t count);
