// A SQLite VFS that merges adjacent writes. SQLite makes one system call for each page, and another
// for each frame header in the write-ahead log. The kernel needs about half the time to write and
// sync the same bytes if they arrive in one call.
//
// This is SQLite's own VFS with a write buffer for the database and one for its write-ahead log.
// Every call that reads, measures, truncates or syncs a file first writes the buffer. So SQLite
// sees the same contents, and a sync covers the same bytes. The only difference: a failed write is
// reported by a later call, at the latest by the sync.
//
// It depends on two settings in Pragmas.swift. With `synchronous = FULL`, each commit ends with a
// sync and leaves the buffer empty. With `locking_mode = EXCLUSIVE`, no other connection reads a
// file while bytes are buffered.

#include "log_store.h"

#include <pthread.h>
#include <sqlite3.h>
#include <string.h>

// SQLite's VFS accepts less than 128 KiB in one write.
enum { BUFFER_BYTES = 124 * 1024 };

// The state of one file. In memory, it follows the `sqlite3_file` of SQLite's VFS.
struct buffer {
    const sqlite3_io_methods *inner;
    // A copy of `inner` that points to the functions below.
    sqlite3_io_methods methods;
    // The first failed write. Every later call fails too, because SQLite ignores the result of
    // some calls, and a sync must not succeed after bytes were lost.
    int error;
    // The position of `bytes` in the file.
    sqlite3_int64 offset;
    int count;
    char bytes[BUFFER_BYTES];
};

static sqlite3_vfs *inner_vfs;
static sqlite3_vfs merging_vfs;

static struct buffer *buffer_of(sqlite3_file *file) {
    return (struct buffer *)((char *)file + merging_vfs.szOsFile - sizeof(struct buffer));
}

static const sqlite3_io_methods *inner(sqlite3_file *file) { return buffer_of(file)->inner; }

// Writes the buffered bytes. Returns SQLITE_OK if no write to this file has failed.
static int flush(sqlite3_file *file) {
    struct buffer *buffer = buffer_of(file);
    if (buffer->count > 0) {
        buffer->error = inner(file)->xWrite(file, buffer->bytes, buffer->count, buffer->offset);
        buffer->count = 0;
    }
    return buffer->error;
}

static int write_file(sqlite3_file *file, const void *bytes, int count, sqlite3_int64 offset) {
    struct buffer *buffer = buffer_of(file);
    // SQLite writes at most one page, of up to 64 KiB.
    if (count > BUFFER_BYTES) return SQLITE_IOERR_WRITE;
    int is_adjacent = offset == buffer->offset + buffer->count;
    if (!is_adjacent || count > BUFFER_BYTES - buffer->count) flush(file);
    if (buffer->error != SQLITE_OK) return buffer->error;
    if (buffer->count == 0) buffer->offset = offset;
    memcpy(buffer->bytes + buffer->count, bytes, (size_t)count);
    buffer->count += count;
    return SQLITE_OK;
}

static int read_file(sqlite3_file *file, void *bytes, int count, sqlite3_int64 offset) {
    int result = flush(file);
    return result != SQLITE_OK ? result : inner(file)->xRead(file, bytes, count, offset);
}

static int truncate_file(sqlite3_file *file, sqlite3_int64 size) {
    int result = flush(file);
    return result != SQLITE_OK ? result : inner(file)->xTruncate(file, size);
}

static int sync_file(sqlite3_file *file, int flags) {
    int result = flush(file);
    return result != SQLITE_OK ? result : inner(file)->xSync(file, flags);
}

static int measure_file(sqlite3_file *file, sqlite3_int64 *size) {
    int result = flush(file);
    return result != SQLITE_OK ? result : inner(file)->xFileSize(file, size);
}

// Some versions of SQLite do not sync the copy of a VACUUM INTO. Its commit still ends with this
// call (SQLITE_FCNTL_SYNC).
static int control_file(sqlite3_file *file, int operation, void *argument) {
    int result = flush(file);
    return result != SQLITE_OK ? result : inner(file)->xFileControl(file, operation, argument);
}

static int close_file(sqlite3_file *file) {
    int result = flush(file);
    int closed = inner(file)->xClose(file);
    return result != SQLITE_OK ? result : closed;
}

static int open_file(
    sqlite3_vfs *vfs, const char *path, sqlite3_file *file, int flags, int *granted_flags
) {
    (void)vfs;
    int result = inner_vfs->xOpen(inner_vfs, path, file, flags, granted_flags);
    if (result != SQLITE_OK || !(flags & (SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_WAL))) return result;
    struct buffer *buffer = buffer_of(file);
    buffer->inner = file->pMethods;
    buffer->error = SQLITE_OK;
    buffer->offset = 0;
    buffer->count = 0;
    buffer->methods = *file->pMethods;
    // Version 3 adds memory mapping, whose reads would bypass the buffer.
    if (buffer->methods.iVersion > 2) buffer->methods.iVersion = 2;
    buffer->methods.xWrite = write_file;
    buffer->methods.xRead = read_file;
    buffer->methods.xTruncate = truncate_file;
    buffer->methods.xSync = sync_file;
    buffer->methods.xFileSize = measure_file;
    buffer->methods.xFileControl = control_file;
    buffer->methods.xClose = close_file;
    file->pMethods = &buffer->methods;
    return SQLITE_OK;
}

// Registers the VFS as the default. Naming it in a URI would not be safe: a SQLite that was built
// without URIs would create a database with that URI as its file name.
static void register_vfs(void) {
    inner_vfs = sqlite3_vfs_find(NULL);
    if (!inner_vfs) return;
    const int alignment = _Alignof(struct buffer);
    int inner_bytes = (inner_vfs->szOsFile + alignment - 1) / alignment * alignment;
    merging_vfs = *inner_vfs;
    merging_vfs.zName = "holdfast-merging";
    merging_vfs.szOsFile = inner_bytes + (int)sizeof(struct buffer);
    merging_vfs.xOpen = open_file;
    sqlite3_vfs_register(&merging_vfs, 1);
}

void log_store_merge_writes(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, register_vfs);
}
