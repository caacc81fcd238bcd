// See include/allocator.h.

#include "allocator.h"

#include <stdio.h>

// Without the background thread, memory that a thread has freed returns to the system only while that thread keeps
// allocating: a node would keep all that its startup has read. Freed pages return within a tenth of a second, not ten: the
// buffers of large requests would otherwise pile up to more than the data. Buffers of a MiB or more share one arena, so
// that a thread reuses those that another has freed.
__attribute__((used)) const char *malloc_conf =
    "background_thread:true,max_background_threads:1,dirty_decay_ms:100,oversize_threshold:1048576";

// Null with another allocator.
__attribute__((weak)) int mallctl(const char *, void *, size_t *, void *, size_t);
__attribute__((weak)) int mallctlnametomib(const char *, size_t *, size_t *);
__attribute__((weak)) int mallctlbymib(const size_t *, size_t, void *, size_t *, void *, size_t);

size_t allocator_unused_bytes(void) {
    unsigned long long epoch = 1;
    size_t active, allocated, size = sizeof(size_t);
    // Writing the epoch refreshes the statistics.
    if (!mallctl || mallctl("epoch", NULL, NULL, &epoch, sizeof epoch) || mallctl("stats.active", &active, &size, NULL, 0) ||
        mallctl("stats.allocated", &allocated, &size, NULL, 0)) {
        return 0;
    }
    return active > allocated ? active - allocated : 0;
}

bool allocator_is_sparse(const void *allocation) {
    static _Thread_local size_t query[3], length;
    if (!length) {
        size_t capacity = 3;
        if (!mallctlnametomib || mallctlnametomib("experimental.utilization.batch_query", query, &capacity)) return false;
        length = capacity;
    }
    struct { size_t free, regions, bytes; } slab;
    size_t size = sizeof slab;
    return !mallctlbymib(query, length, &slab, &size, &allocation, sizeof allocation) && 8 * slab.free > slab.regions;
}

void allocator_use_cache(bool is_used) {
    if (mallctl) mallctl("thread.tcache.enabled", NULL, NULL, &is_used, sizeof is_used);
}

void allocator_reuse_pages(void) {
    unsigned arena;
    size_t size = sizeof arena, threshold = 8 << 20;
    char name[48];
    if (!mallctl || mallctl("thread.arena", &arena, &size, NULL, 0)) return;
    snprintf(name, sizeof name, "arena.%u.oversize_threshold", arena);
    mallctl(name, NULL, NULL, &threshold, sizeof threshold);
}
