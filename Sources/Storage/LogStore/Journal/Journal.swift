// Stores the journal in SQLite. The journal is the sequence of rows that holds the Raft logs of all
// groups. Rows are opaque here (see `RowCodec`), and may be sealed (encrypted). There are two
// tables:
//
//     journal   sequence -> row
//     start     one record: the sequence and hash (`ChainValue`) of the last obsolete row. Reading
//               begins after that row; the cleaner deletes the rows up to it later.
//
// A removed row leaves its bytes behind in free pages and in the write-ahead log.
//
// This type throws `DatabaseError`; `LogStore` converts it.

import CLogStore
import FoundationEssentials
import Glibc

struct Journal {
    let database: Database

    /// Opens the database, whose file must exist, and creates the tables if it is empty. A new
    /// journal starts after `origin`. `isSealed` marks a new journal as holding only sealed rows.
    init(path: String, origin: ChainMark, isSealed: Bool) throws {
        log_store_merge_writes()
        database = try Database(path: path)
        try Pragmas.apply(to: database)
        try database.countWALPages()
        try database.transaction {
            guard try !database.hasTable("journal") else { return }
            try database.executeScript(
                """
                CREATE TABLE journal (sequence INTEGER PRIMARY KEY, row BLOB NOT NULL);
                CREATE TABLE start (
                    id INTEGER PRIMARY KEY CHECK (id = 1),
                    sequence INTEGER NOT NULL,
                    high INTEGER NOT NULL,
                    low INTEGER NOT NULL
                );
                """
            )
            try move(startTo: origin)
            try setFullySealed(isSealed)
        }
    }

    /// Throws if the database is empty but has a write-ahead log: SQLite would delete the log, and
    /// with it all readable data. An empty database without one may be new.
    static func requireDatabase(at path: String) throws(LogStoreError) {
        guard FileStatus(path)?.size == 0, access(path + "-wal", F_OK) == 0 else { return }
        throw .damage(.database(reason: "\(path) is empty"))
    }

    /// Lets `body` read a database without changing it or its write-ahead log. Throws the errors of
    /// `requireDatabase` and `body`.
    static func inspect<Value>(
        _ path: String,
        _ body: (Journal) throws -> Value
    ) throws -> Value {
        try requireDatabase(at: path)
        let wal = path + "-wal"
        let hadWAL = access(wal, F_OK) == 0
        // SQLite creates an empty write-ahead log if there is none.
        defer { if !hadWAL, FileStatus(wal)?.size == 0 { unlink(wal) } }
        let journal = try Journal(inspecting: location(of: path, hasWAL: hadWAL))
        let result = Result { try body(journal) }
        try journal.close()
        return try result.get()
    }

    /// Returns the path or URI to open. On a read-only file system, SQLite must not try to lock the
    /// database or to create a write-ahead log. The directory lock already excludes other
    /// processes.
    private static func location(of path: String, hasWAL: Bool) -> String {
        guard access(path, W_OK) != 0, errno == EROFS else { return path }
        var url = URLComponents()
        url.scheme = "file"
        url.path = URL(fileURLWithPath: path).path
        url.queryItems = [
            hasWAL
                ? URLQueryItem(name: "vfs", value: "unix-none")
                : URLQueryItem(name: "immutable", value: "1")
        ]
        return url.string ?? path
    }

    private init(inspecting path: String) throws {
        database = try Database(path: path)
        // Otherwise SQLite would create a file for shared memory.
        try database.executeScript("PRAGMA locking_mode = EXCLUSIVE")
        try database.executeScript("PRAGMA query_only = 1")
        try database.disableCheckpointOnClose()
    }

    // MARK: Removing traces of unencrypted rows

    /// The `user_version` value meaning that no unencrypted row has been written since the database
    /// was created or rewritten.
    private static let fullySealedVersion = "1"

    func isFullySealed() throws -> Bool {
        try database.pragma("user_version") == Self.fullySealedVersion
    }

    /// Records whether the database has only ever held sealed rows. Skips the write if unchanged.
    func setFullySealed(_ isSealed: Bool) throws {
        guard try isFullySealed() != isSealed else { return }
        let version = isSealed ? Self.fullySealedVersion : "0"
        try database.executeScript("PRAGMA user_version = \(version)")
    }

    /// Copies the data into a new database at `path`, without the remains of removed rows. (Plain
    /// VACUUM would use both a file in SQLite's temporary directory and the write-ahead log: twice
    /// the space, half of it on another file system.)
    func copy(to path: String) throws {
        try database.checkpoint(truncatingWAL: true)
        try database.execute("VACUUM INTO ?", [.text(path)])
    }

    // MARK: Reading

    /// The start of the journal; `nil` if the record is missing.
    func start() throws -> ChainMark? {
        guard try database.hasTable("start") else { return nil }
        return try database.first("SELECT sequence, high, low FROM start") { row in
            guard let sequence = row.integer(0).flatMap({ UInt64(exactly: $0) }),
                let high = row.integer(1), let low = row.integer(2)
            else { return nil }
            return ChainMark(
                sequence: sequence,
                chain: ChainValue(high: UInt64(bitPattern: high), low: UInt64(bitPattern: low))
            )
        }
    }

    /// Passes each row after `mark` to `body` in order, with the number of such rows. An invalid
    /// sequence is passed as `nil`.
    func forEachRow(
        after mark: ChainMark,
        _ body: (_ sequence: UInt64?, _ row: [UInt8], _ total: Int) throws -> Void
    ) throws {
        let after = [Database.Argument.integer(Int64(mark.sequence))]
        let total = try database.integer("SELECT count(*) FROM journal WHERE sequence > ?", after)
        let sql = "SELECT sequence, row FROM journal WHERE sequence > ? ORDER BY sequence"
        try database.execute(sql, after) { row in
            try body(row.integer(0).flatMap { UInt64(exactly: $0) }, row.bytes(1), Int(total ?? 0))
            return true
        }
    }

    /// The sequence of the latest row; `nil` if there is none.
    func lastSequence() throws -> Int64? {
        try database.integer("SELECT max(sequence) FROM journal")
    }

    func row(_ sequence: UInt64) throws -> [UInt8]? {
        let sql = "SELECT row FROM journal WHERE sequence = ?"
        return try database.first(sql, [.integer(Int64(sequence))]) { $0.bytes(0) }
    }

    /// The size of the database, and of its free pages.
    func byteCounts() throws -> (total: Int, free: Int) {
        func count(_ pragma: String) throws -> Int {
            try database.pragma(pragma).flatMap { Int($0) } ?? 0
        }
        let size = try count("page_size")
        return (try count("page_count") * size, try count("freelist_count") * size)
    }

    // MARK: Writing. Each call is one transaction, durable when it returns.

    /// Appends `rows`, numbered from `sequence`, and overwrites the existing rows in `older`.
    func insert(
        _ rows: [[UInt8]],
        from sequence: UInt64,
        replacing older: [(sequence: UInt64, row: [UInt8])]
    ) throws {
        // A single statement is its own transaction.
        guard rows.count > 1 || !older.isEmpty else { return try insert(rows, from: sequence) }
        try database.transaction {
            for (sequence, row) in older {
                try row.withUnsafeBytes {
                    try database.execute(
                        "UPDATE journal SET row = ? WHERE sequence = ?",
                        [.blob($0), .integer(Int64(sequence))]
                    )
                }
            }
            try insert(rows, from: sequence)
        }
    }

    private func insert(_ rows: [[UInt8]], from sequence: UInt64) throws {
        for (offset, row) in rows.enumerated() {
            try row.withUnsafeBytes {
                try database.execute(
                    "INSERT INTO journal (sequence, row) VALUES (?, ?)",
                    [.integer(Int64(sequence) + Int64(offset)), .blob($0)]
                )
            }
        }
    }

    func move(startTo mark: ChainMark) throws {
        try database.execute(
            "INSERT OR REPLACE INTO start (id, sequence, high, low) VALUES (1, ?, ?, ?)",
            [
                .integer(Int64(mark.sequence)), .integer(Int64(bitPattern: mark.chain.high)),
                .integer(Int64(bitPattern: mark.chain.low)),
            ]
        )
    }

    /// Removes rows up to `last`, oldest first, until `rowsMax` or `bytesMax` is reached. Returns
    /// the number removed.
    func removeRows(through last: UInt64, rowsMax: Int, bytesMax: Int) throws -> Int {
        // The length of a blob is in its row's header: nothing else is read.
        let sql = """
            SELECT sequence, length(row) FROM journal WHERE sequence <= ? ORDER BY sequence LIMIT ?
            """
        var through: Int64?
        var count = 0
        var bytes = 0
        try database.execute(sql, [.integer(Int64(last)), .integer(Int64(rowsMax))]) { row in
            guard bytes < bytesMax else { return false }
            through = row.integer(0)
            bytes += Int(row.integer(1) ?? 0)
            count += 1
            return true
        }
        guard let through else { return 0 }
        try database.execute("DELETE FROM journal WHERE sequence <= ?", [.integer(through)])
        return count
    }

    /// Sets whether pages are overwritten with zeros when they become free.
    func setWipesFreedPages(_ wipes: Bool) throws {
        try database.executeScript("PRAGMA secure_delete = \(wipes ? "ON" : "FAST")")
    }

    /// Adds a row of zeros before the start of the journal, which counts as obsolete.
    func insertFiller(bytes: Int) throws {
        try database.execute(
            """
            INSERT INTO journal (sequence, row)
            SELECT min(0, ifnull(min(sequence), 0)) - 1, zeroblob(?) FROM journal
            """,
            [.integer(Int64(bytes))]
        )
    }

    /// Closes the database. Closing the last connection also copies the write-ahead log into it,
    /// like a checkpoint, unless `keepingWAL`.
    func close(keepingWAL: Bool = false) throws {
        if keepingWAL { try database.disableCheckpointOnClose() }
        try database.close()
    }

}
