// Wraps the SQLite and system calls that the log store cannot make from Swift.

#pragma once

#include <sqlite3.h>
#include <stdint.h>

/// Disables the checkpoint of the write-ahead log when `connection` closes. Returns SQLite's result
/// code.
int log_store_keep_wal(sqlite3 *connection);

/// Makes each commit store in `*pages` the number of pages in the write-ahead log since its last
/// reset. `pages` must live as long as `connection`.
void log_store_count_wal_pages(sqlite3 *connection, int *pages);

/// Writes back a range of a file and waits, without flushing metadata or the disk's cache. This
/// makes nothing durable, but shortens the next sync. Returns 0, or -1 with `errno`. Also returns 0
/// if the system call is unavailable or a sandbox forbids it.
int log_store_write_back(int file, int64_t offset, int64_t count);

/// Renames a file without overwriting. Returns 0, or -1 with `errno`: `EEXIST` if the new name
/// exists, `EINVAL` or `ENOSYS` if the file system or the kernel lacks support.
int log_store_rename_new(const char *old_name, const char *new_name);

/// Returns 1 if the path exists on a file system that has no disk, such as a tmpfs.
int log_store_is_in_memory(const char *path);

/// Returns when a file was created, in milliseconds since 1970; 0 if that is unknown.
uint64_t log_store_birth(const char *path);

/// Makes SQLite merge adjacent writes (see merging_vfs.c), in all databases that this process opens
/// from now on.
void log_store_merge_writes(void);
