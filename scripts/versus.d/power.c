// Extends the power cut of Tests/Tools/DiskFaults to idle processes. That library cuts the power at the next change of
// a file, which a replica never reaches once its master is gone. So this thread attempts one when the fault is armed.

#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

static void *cut_when_armed(void *unused) {
    while (access(getenv("DISK_FAULT_ARMED"), F_OK) != 0) usleep(2000);
    // The process exits before the call runs.
    unlink(getenv("DISK_FAULT_DIRECTORY"));
    return unused;
}

__attribute__((constructor)) static void watch(void) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, cut_when_armed, NULL) != 0) abort();
}
