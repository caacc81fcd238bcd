// Makes the data read at startup durable before it is used. A process that ended between a write
// and its sync leaves readable but unsynced pages in the page cache. And after a failed sync Linux
// treats such pages as clean, so that no later sync writes them to the disk. If a node used them,
// it would acknowledge data that the next power cut removes, together with everything stored after
// it.
//
// So at startup the node rewrites and syncs the data that it reads:
//
//     log.db-wal    here, before SQLite opens it. Nothing grows, so this works on a full disk
//     votes         `VoteFile`, when it is opened
//     durable       `Sidecar.persist`, before anything depends on it
//     log.db        not necessary: SQLite only restarts its write-ahead log after a checkpoint has
//                   copied all of it and synced the database; and after a startup no frame counts
//                   as copied, so the next checkpoint writes all of them (`nBackfill` in its wal.c)
//     other files   not necessary: they were synced before they were renamed. The rename may not be
//                   durable yet, so their directories are synced

import Glibc

extension DataDirectory {
    /// Makes the write-ahead log durable, if there is one. Returns whether all of it was readable.
    /// Unreadable parts stay as they are: no process can read them, and SQLite detects whether they
    /// are needed.
    func rewriteWAL() throws(LogStoreError) -> Bool {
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
            guard written == count else { throw .systemError("write of \(path)") }
            offset += off_t(count)
        }
        guard fdatasync(file) == 0 else { throw .systemError("fdatasync of \(path)") }
        return isFullyReadable
    }
}
