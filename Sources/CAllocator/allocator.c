// See include/allocator.h.

#include "allocator.h"

// Without the background thread, memory that a thread has freed returns to the system only while that thread keeps
// allocating: a node would keep all that its startup has read. Freed pages return within a fifth of a second, not ten: the
// buffers of large requests would otherwise pile up to more than the data.
__attribute__((used)) const char *malloc_conf = "background_thread:true,max_background_threads:1,dirty_decay_ms:200";
