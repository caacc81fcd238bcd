// Preloaded into the nodes of scripts/bench --counts. Takes orders for callgrind from standard input, and confirms each
// with a byte: 's' starts, and slows the clocks 2,000 times so that no timer counts; 'z' zeroes the counts; 'd' dumps them.

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>
#include <valgrind/callgrind.h>

static long base[8], clock_of[4096];
static long nanoseconds(struct timespec time) { return time.tv_sec * 1000000000 + time.tv_nsec; }
static struct timespec time_of(long value) { return (struct timespec){value / 1000000000, value % 1000000000}; }

int clock_gettime(clockid_t id, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, id, time);
    if (id >= 0 && id < 8 && base[id]) *time = time_of(base[id] + (nanoseconds(*time) - base[id]) / 2000);
    return result;
}

int timerfd_create(int id, int flags) {
    int file = syscall(SYS_timerfd_create, id, flags);
    if (file >= 0) clock_of[file] = id;
    return file;
}

int timerfd_settime(int file, int flags, const struct itimerspec *wanted, struct itimerspec *old) {
    struct itimerspec timer = *wanted;
    long start = flags & TFD_TIMER_ABSTIME ? base[clock_of[file]] : 0, delay = nanoseconds(timer.it_value) - start;
    if (base[0] && delay > 0 && delay < 1e15) timer.it_value = time_of(start + delay * 2000);
    return syscall(SYS_timerfd_settime, file, flags, &timer, old);
}

static void *obey(void *unused) {
    struct timespec time;
    for (char order; read(0, &order, 1) == 1; write(1, "", 1)) {
        if (order == 'z') CALLGRIND_ZERO_STATS;
        if (order == 'd') CALLGRIND_DUMP_STATS;
        if (order != 's') continue;
        for (int id = 7; id >= 0; id--)
            if (id != 2 && id != 3 && !clock_gettime(id, &time)) base[id] = nanoseconds(time);
        CALLGRIND_START_INSTRUMENTATION;
    }
    return unused;
}

__attribute__((constructor)) static void begin(void) {
    pthread_t thread;
    if (RUNNING_ON_VALGRIND) pthread_create(&thread, 0, obey, 0);
}
