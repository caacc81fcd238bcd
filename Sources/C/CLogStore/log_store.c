// See include/log_store.h.

#define _GNU_SOURCE
#include "log_store.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <linux/stat.h>
#include <stddef.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <unistd.h>

int log_store_keep_wal(sqlite3 *connection) {
    return sqlite3_db_config(connection, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, (int *)NULL);
}

static int note_pages(void *noted, sqlite3 *connection, const char *database, int pages) {
    (void)connection;
    (void)database;
    *(int *)noted = pages;
    return SQLITE_OK;
}

void log_store_count_wal_pages(sqlite3 *connection, int *pages) {
    sqlite3_wal_hook(connection, note_pages, pages);
}

int log_store_write_back(int file, int64_t offset, int64_t count) {
    const unsigned flags =
        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    int result = sync_file_range(file, offset, count, flags);
    // A sandbox may not implement or allow this call.
    return result != 0 && (errno == ENOSYS || errno == EPERM) ? 0 : result;
}

int log_store_rename_new(const char *old_name, const char *new_name) {
    const unsigned no_replace = 1;
    return (int)syscall(SYS_renameat2, AT_FDCWD, old_name, AT_FDCWD, new_name, no_replace);
}

uint64_t log_store_birth(const char *path) {
    struct statx status;
    if (syscall(SYS_statx, AT_FDCWD, path, 0, STATX_BTIME, &status) != 0 || !(status.stx_mask & STATX_BTIME)) return 0;
    return (uint64_t)status.stx_btime.tv_sec * 1000 + status.stx_btime.tv_nsec / 1000000;
}

int log_store_is_in_memory(const char *path) {
    struct statfs status;
    return statfs(path, &status) == 0 && (status.f_type == TMPFS_MAGIC || status.f_type == RAMFS_MAGIC);
}
