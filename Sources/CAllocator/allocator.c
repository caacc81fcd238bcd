// See include/allocator.h.

#include "allocator.h"

// Without the background thread, memory that a thread has freed returns to the system only while that thread keeps
// allocating: a node would keep all that its startup has read. Freed pages return within a tenth of a second, not ten: the
// buffers of large requests would otherwise pile up to more than the data. Buffers of a MiB or more share one arena, so
// that a thread reuses those that another has freed.
__attribute__((used)) const char *malloc_conf =
    "background_thread:true,max_background_threads:1,dirty_decay_ms:100,oversize_threshold:1048576";
