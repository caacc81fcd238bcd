// Runs one Lua script in a fresh state, within limits of time and memory.
//
// Lua reports errors with longjmp, which must never cross a Swift frame. So all calls of Lua are in this target, and
// the callbacks take and return only bytes.

#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef struct {
    const char *start;
    size_t count;
} script_bytes;

typedef enum __attribute__((enum_extensibility(closed))) {
    /// The output is the script's result, in RESP2.
    script_returned,
    /// The output is the message of an error that the script has not caught.
    script_raised,
    /// The output is the compiler's message.
    script_invalid,
    script_out_of_time,
    script_out_of_memory,
    /// The result is too large or too deep.
    script_large_result,
    /// A callback has returned no bytes.
    script_stopped,
    /// The kernel has refused a timer, so the script has not run.
    script_no_timer,
} script_status;

/// The bytes that a callback returns stay valid until the next one.
typedef struct {
    script_bytes source;
    /// KEYS, followed by ARGV.
    const script_bytes *values;
    size_t value_count;
    size_t key_count;
    /// Stops after compiling. Only such a request finds every error of syntax.
    bool only_compiles;
    /// Processor time, including that of the callbacks.
    uint64_t nanoseconds_max;
    size_t memory_max;
    void *context;
    /// Runs a command, and returns its reply in RESP2.
    script_bytes (*call)(void *context, const script_bytes *arguments, size_t count);
    script_bytes (*sha1)(void *context, script_bytes text);
} script_request;

typedef struct {
    script_status status;
    /// The caller frees it.
    char *output;
    size_t count;
    /// The line of an error; 0 if it is not known.
    int line;
} script_result;

script_result script_run(const script_request *request);

/// The nanoseconds that this thread has run.
uint64_t script_processor_time(void);
