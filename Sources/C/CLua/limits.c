// Enforces a run's limits of time and memory.
//
// One step of Lua can take seconds: a comparison of long strings, the growth of a table with colliding keys, or the
// compilation of a long condition. So no check between steps can keep the time. Instead a timer's signal jumps out of
// Lua, wherever it is. Lua's state is then inconsistent, so it is never closed: its blocks are freed from a list.
//
// The signal must never jump out of code that holds a lock or changes state outside the run; see `run_shield`. The C
// functions that Lua calls for the listed libraries, such as memcpy, strtod and snprintf, do neither.

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "run.h"

enum { timer_signal = SIGVTALRM, nanoseconds_per_second = 1000000000 };

static _Thread_local run *volatile current;
static pthread_key_t workspace_key;

uint64_t script_processor_time(void) {
    struct timespec now;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * nanoseconds_per_second + (uint64_t)now.tv_nsec;
}

void run_shield(run *self) {
    self->is_shielded = true;
    atomic_signal_fence(memory_order_seq_cst);
}

void run_unshield(run *self) {
    atomic_signal_fence(memory_order_seq_cst);
    self->is_shielded = false;
    if (self->is_overdue) run_stop(self, script_out_of_time);
}

void run_stop(run *self, script_status reason) {
    run_shield(self);
    self->result.status = reason;
    siglongjmp(self->end, 1);
}

// Zero disarms it.
static void arm_timer(run *self, uint64_t nanoseconds) {
    struct timespec delay = {(time_t)(nanoseconds / nanoseconds_per_second), (long)(nanoseconds % nanoseconds_per_second)};
    timer_settime(self->space->timer, 0, &(struct itimerspec){.it_value = delay}, NULL);
}

// Processor time counts, so that a busy machine fails no script. The timer counts real time, because the kernel checks
// a timer of processor time only at its ticks.
static void check_time(run *self) {
    uint64_t used = script_processor_time();
    if (used >= self->deadline) {
        self->is_overdue = true;
        if (!self->is_shielded) run_stop(self, script_out_of_time);
        return;
    }
    arm_timer(self, self->deadline - used);
}

static void handle_signal(int number) {
    (void)number;
    int saved = errno;
    if (current) check_time(current);
    errno = saved;
}

static void free_workspace(void *pointer) {
    workspace *space = pointer;
    timer_delete(space->timer);
    for (int index = 0; index < image_count; index++) free(space->images[index]);
    free(space);
}

static void prepare_process(void) {
    // Without SA_NODEFER the signal would stay blocked after a jump out of the handler.
    struct sigaction action = {.sa_handler = handle_signal, .sa_flags = SA_NODEFER | SA_RESTART};
    sigaction(timer_signal, &action, NULL);
    if (pthread_key_create(&workspace_key, free_workspace) != 0) abort();
}

// Returns NULL if the kernel refuses a timer.
static workspace *own_workspace(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, prepare_process);
    // A thread inherits its mask, and the threads of a pool block all signals.
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, timer_signal);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
    workspace *space = pthread_getspecific(workspace_key);
    if (space) return space;
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = timer_signal};
    event._sigev_un._tid = (pid_t)syscall(SYS_gettid);
    if (!(space = calloc(1, sizeof(workspace)))) abort();
    if (timer_create(CLOCK_MONOTONIC, &event, &space->timer) != 0) {
        free(space);
        return NULL;
    }
    pthread_setspecific(workspace_key, space);
    return space;
}

static void *resize_block(run *self, void *content, size_t size) {
    run_shield(self);
    block *old = content ? (block *)content - 1 : NULL, *new = NULL;
    block links = old ? *old : (block){&self->blocks, self->blocks.next};
    if (size == 0) {
        free(old);
        links.previous->next = links.next;
        links.next->previous = links.previous;
    } else {
        new = realloc(old, sizeof(block) + size);
        if (!new) run_stop(self, script_out_of_memory);
        *new = links;
        links.previous->next = links.next->previous = new;
    }
    run_unshield(self);
    return new ? new + 1 : NULL;
}

// What is freed in the arena is not used again.
void *run_allocate(void *context, void *content, size_t old_size, size_t size) {
    run *self = context;
    if (!content) old_size = 0;
    if (size > self->request->memory_max - self->memory + old_size) run_stop(self, script_out_of_memory);
    self->memory = self->memory - old_size + size;
    char *arena = self->space->arena;
    if (content && (uintptr_t)content - (uintptr_t)arena >= arena_bytes) return resize_block(self, content, size);
    if (size <= old_size) return size > 0 ? content : NULL;
    size_t rounded = (size + 15) / 16 * 16;
    bool fits = rounded <= arena_bytes - self->used;
    void *new = fits ? arena + self->used : resize_block(self, NULL, size);
    if (fits) self->used += rounded;
    return content ? memcpy(new, content, old_size) : new;
}

void run_limited(run *self, void (*body)(run *self)) {
    if (!(self->space = own_workspace())) {
        self->result.status = script_no_timer;
        return;
    }
    self->blocks = (block){&self->blocks, &self->blocks};
    self->deadline = script_processor_time() + self->request->nanoseconds_max;
    if (sigsetjmp(self->end, false) == 0) {
        current = self;
        check_time(self);
        body(self);
    }
    current = NULL;
    arm_timer(self, 0);
    for (block *next, *each = self->blocks.next; each != &self->blocks; each = next) {
        next = each->next;
        free(each);
    }
}
