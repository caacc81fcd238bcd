// The settings and statistics of jemalloc, which release builds use instead of the C library's allocator (scripts/lib.sh).

#pragma once

#include <stdbool.h>
#include <stddef.h>

/// jemalloc reads this at startup; the environment variable MALLOC_CONF overrides it. Other allocators ignore it.
extern const char *malloc_conf;

/// Returns the unused bytes in the pages that are in use; 0 with another allocator.
size_t allocator_unused_bytes(void);

/// Whether an allocation lies in a slab of which more than an eighth is free.
bool allocator_is_sparse(const void *allocation);

/// Switches the calling thread's cache, which would hand out the memory that was just freed.
void allocator_use_cache(bool is_used);

/// Lets the calling thread reuse the pages that it has just freed. Otherwise adjacent free buffers return to the system at
/// once if they have a MiB together, and each new buffer begins with page faults.
void allocator_reuse_pages(void);
