// The settings of jemalloc, which release builds use instead of the C library's allocator (scripts/lib.sh).

#pragma once

/// jemalloc reads this at startup; the environment variable MALLOC_CONF overrides it. Other allocators ignore it.
extern const char *malloc_conf;
