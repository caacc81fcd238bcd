// Injects clock faults into a process that a test starts with this library preloaded:
//
//     CLOCK_FAULT_SECONDS   the offset added to the time of day; may be negative.
//     CLOCK_FAULT_LASTS     seconds from process start until the offset is removed (default:
//                           never).
//     CLOCK_FAULT_ARMED     a file. While it exists, clocks run fast, counted from its last change.
//                           If it is named, the offset also holds only while it exists.
//     CLOCK_FAULT_SPEED     the speed of the time of day, at least 1. Removing the file corrects it.
//     CLOCK_FAULT_BOOT_SPEED  the same for CLOCK_BOOTTIME, which measures leases. That clock must
//                           never go back: end the process before you remove the file.
//     CLOCK_FAULT_REPORT    an existing file. Its size is set to the milliseconds that a fast clock
//                           had gained when the process last read it, in steps of 100.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static pthread_once_t once = PTHREAD_ONCE_INIT;
static int (*real_clock_gettime)(clockid_t, struct timespec *);
static long ahead;
static time_t last = -1;
static const char *armed_path, *report_path;
static _Atomic long reported;
static double day_speed, boot_speed;

enum { SECOND = 1000000000 };

static double speed_of(const char *name) {
    const char *value = getenv(name);
    return value ? strtod(value, NULL) : 1;
}

static void start(void) {
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    armed_path = getenv("CLOCK_FAULT_ARMED");
    report_path = getenv("CLOCK_FAULT_REPORT");
    day_speed = speed_of("CLOCK_FAULT_SPEED");
    boot_speed = speed_of("CLOCK_FAULT_BOOT_SPEED");
    const char *seconds = getenv("CLOCK_FAULT_SECONDS");
    if (seconds) ahead = strtol(seconds, NULL, 10);
    const char *lasts = getenv("CLOCK_FAULT_LASTS");
    struct timespec now;
    if (lasts && real_clock_gettime(CLOCK_BOOTTIME, &now) == 0) {
        last = now.tv_sec + strtol(lasts, NULL, 10);
    }
}

// Adds the time that a clock of this speed has gained since the fault was armed.
static void add_gain(struct timespec *time, double speed) {
    if (!armed_path || speed <= 1) return;
    int saved = errno;
    struct stat armed;
    struct timespec now;
    if (stat(armed_path, &armed) == 0 && real_clock_gettime(CLOCK_REALTIME, &now) == 0) {
        long passed = (now.tv_sec - armed.st_mtim.tv_sec) * SECOND + now.tv_nsec - armed.st_mtim.tv_nsec;
        long gain = passed > 0 ? (long)((double)passed * (speed - 1)) : 0;
        long step = gain / (SECOND / 10) * 100;
        if (report_path && step > reported && truncate(report_path, step) == 0) reported = step;
        long nanoseconds = time->tv_nsec + gain;
        time->tv_sec += nanoseconds / SECOND;
        time->tv_nsec = nanoseconds % SECOND;
    }
    errno = saved;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    pthread_once(&once, start);
    int result = real_clock_gettime(clock, time);
    struct timespec now;
    int is_right = last >= 0 && real_clock_gettime(CLOCK_BOOTTIME, &now) == 0 && now.tv_sec > last;
    int saved = errno;
    if (ahead && armed_path && access(armed_path, F_OK) != 0) is_right = 1;
    errno = saved;
    if (result == 0 && clock == CLOCK_REALTIME && !is_right) time->tv_sec += ahead;
    if (result == 0 && clock == CLOCK_REALTIME) add_gain(time, day_speed);
    if (result == 0 && clock == CLOCK_BOOTTIME) add_gain(time, boot_speed);
    return result;
}
