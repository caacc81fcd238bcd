// Makes the data read at startup durable before it is used.
//
// A process that crashed between a write and its sync leaves readable but unsynced pages in the
// page cache. After a failed sync, Linux even marks such pages as clean, so no later sync writes
// them. A node that trusted them would acknowledge data that a power failure can still lose.
//
// So at startup the node writes the same bytes back in place, which marks the pages dirty again,
// and syncs them. No file grows, so this also works on a full disk.
//
//     File          Rewritten by
//     log.db-wal    `rewriteWALInPlace`, before SQLite opens the file
//     votes         `VoteFile`, when it opens the file
//     durable       `Sidecar.persist`, before anything depends on the file
//
// log.db needs no rewrite. SQLite keeps every frame of its write-ahead log until a checkpoint has
// copied the frame and synced log.db. After a restart it copies all frames again (`nBackfill` in
// wal.c).
//
// All other files are synced before they are renamed into place, so only their directories need a
// sync.

import Glibc

extension DataDirectory {
    /// Makes the write-ahead log durable, if there is one. Returns whether all of it was readable.
    /// Unreadable parts stay as they are: no process can read them, and SQLite detects whether they
    /// are needed.
    func rewriteWALInPlace() throws(LogStoreError) -> Bool {
        let path = walPath
        let file = open(path, O_RDWR | O_CLOEXEC)
        guard file >= 0 else {
            if errno == ENOENT { return true }
            throw .systemError("open of \(path)")
        }
        defer { Glibc.close(file) }
        var status = stat()
        guard fstat(file, &status) == 0 else { throw .systemError("fstat of \(path)") }
        var chunk = [UInt8](repeating: 0, count: Limits.journalChunkBytes)
        var readSize = chunk.count
        var offset: off_t = 0
        var isFullyReadable = true
        while offset < status.st_size {
            let count = chunk.withUnsafeMutableBytes {
                pread(file, $0.baseAddress, readSize, offset)
            }
            guard count > 0 else {
                // Continue page by page, so that the readable pages around the bad one are still
                // rewritten.
                if readSize == Limits.pageBytes {
                    offset += off_t(readSize)
                    isFullyReadable = false
                }
                readSize = Limits.pageBytes
                continue
            }
            let written = chunk.withUnsafeBytes { pwrite(file, $0.baseAddress, count, offset) }
            guard written == count else { throw .failedWrite(of: path, returning: written) }
            offset += off_t(count)
        }
        guard fdatasync(file) == 0 else { throw .systemError("fdatasync of \(path)") }
        return isFullyReadable
    }
}
