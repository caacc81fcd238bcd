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
// This type throws errors of GRDB; `LogStore` converts them.

import CLogStore
import Foundation
import GRDB
import Glibc

struct Journal {
    /// Holds the number of pages in the write-ahead log. SQLite's commit hook writes through the
    /// pointer, which is safe because the journal outlives its commits.
    private final class WALPageCounter {
        let count = UnsafeMutablePointer<CInt>.allocate(capacity: 1)

        init() { count.initialize(to: 0) }

        deinit { count.deallocate() }
    }

    private let database: DatabaseQueue
    private let walPages = WALPageCounter()

    /// The pages written to the write-ahead log since the last checkpoint; valid after the first
    /// commit.
    var pagesSinceCheckpoint: Int { Int(walPages.count.pointee) }

    /// Opens the database, whose file must exist, and creates the tables if it is empty. A new
    /// journal starts after `origin`. `isSealed` marks a new journal as holding only sealed rows.
    init(path: String, origin: ChainMark, isSealed: Bool) throws {
        var configuration = Configuration()
        configuration.label = "log"
        configuration.prepareDatabase { database in
            try Pragmas.apply(to: database)
        }
        log_store_merge_writes()
        database = try DatabaseQueue(path: path, configuration: configuration)
        let pages = walPages.count
        try database.writeWithoutTransaction { database in
            // Install the callback after the pragmas, because one of them would replace it.
            log_store_count_wal_pages(try Self.handle(of: database), pages)
        }
        try database.write { database in
            guard try !database.tableExists("journal") else { return }
            try database.execute(
                sql: """
                    CREATE TABLE journal (sequence INTEGER PRIMARY KEY, row BLOB NOT NULL);
                    CREATE TABLE start (
                        id INTEGER PRIMARY KEY CHECK (id = 1),
                        sequence INTEGER NOT NULL,
                        high INTEGER NOT NULL,
                        low INTEGER NOT NULL
                    );
                    """
            )
            try Self.write(origin, to: database)
            if isSealed { try Self.setUserVersion(Self.fullySealedVersion, of: database) }
        }
    }

    /// Throws if the database is empty but has a write-ahead log: SQLite would delete the log, and
    /// with it all readable data. An empty database without one may be new.
    static func requireDatabase(at path: String) throws(LogStoreError) {
        var status = stat()
        guard stat(path, &status) == 0, status.st_size == 0 else { return }
        guard access(path + "-wal", F_OK) == 0 else { return }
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
        defer { if !hadWAL, isEmpty(wal) { unlink(wal) } }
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

    private static func isEmpty(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_size == 0
    }

    private init(inspecting path: String) throws {
        var configuration = Configuration()
        configuration.label = "log"
        configuration.prepareDatabase { database in
            // Otherwise SQLite would create a file for shared memory.
            try database.execute(sql: "PRAGMA locking_mode = EXCLUSIVE")
            try database.execute(sql: "PRAGMA query_only = 1")
            try Self.disableCheckpointOnClose(database)
        }
        database = try DatabaseQueue(path: path, configuration: configuration)
    }

    // MARK: Removing traces of unencrypted rows

    /// The `user_version` value meaning that no unencrypted row has been written since the database
    /// was created or rewritten.
    private static let fullySealedVersion = 1

    private static func setUserVersion(_ version: Int, of database: Database) throws {
        try database.execute(sql: "PRAGMA user_version = \(version)")
    }

    func isFullySealed() throws -> Bool {
        try database.read {
            try Int.fetchOne($0, sql: "PRAGMA user_version") == Self.fullySealedVersion
        }
    }

    /// Records whether the database has only ever held sealed rows. Skips the write if unchanged.
    func setFullySealed(_ isSealed: Bool) throws {
        guard try isFullySealed() != isSealed else { return }
        try database.write {
            try Self.setUserVersion(isSealed ? Self.fullySealedVersion : 0, of: $0)
        }
    }

    /// Copies the data into a new database at `path`, without the remains of removed rows. (Plain
    /// VACUUM would use both a file in SQLite's temporary directory and the write-ahead log: twice
    /// the space, half of it on another file system.)
    func copy(to path: String) throws {
        try checkpoint(truncatingWAL: true)
        try database.writeWithoutTransaction { database in
            try database.execute(sql: "VACUUM INTO ?", arguments: [path])
        }
    }

    // MARK: Reading

    /// The start of the journal; `nil` if the record is missing.
    func start() throws -> ChainMark? {
        try database.read { database in
            guard try database.tableExists("start") else { return nil }
            let found = try Row.fetchOne(database, sql: "SELECT sequence, high, low FROM start")
            guard let found,
                let sequence = Int64.fromDatabaseValue(found[0]).flatMap({ UInt64(exactly: $0) }),
                let high = Int64.fromDatabaseValue(found[1]),
                let low = Int64.fromDatabaseValue(found[2])
            else { return nil }
            return ChainMark(
                sequence: UInt64(sequence),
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
        let after = Int64(mark.sequence)
        try database.read { database in
            let total =
                try Int.fetchOne(
                    database,
                    sql: "SELECT count(*) FROM journal WHERE sequence > ?",
                    arguments: [after]
                ) ?? 0
            let rows = try Row.fetchCursor(
                database,
                sql: "SELECT sequence, row FROM journal WHERE sequence > ? ORDER BY sequence",
                arguments: [after]
            )
            while let row = try rows.next() {
                let sequence = Int64.fromDatabaseValue(row[0]).flatMap { UInt64(exactly: $0) }
                try body(sequence, try Self.bytes(of: row, at: 1), total)
            }
        }
    }

    /// The sequence of the latest row; `nil` if there is none.
    func lastSequence() throws -> Int64? {
        try database.read { try Int64.fetchOne($0, sql: "SELECT max(sequence) FROM journal") }
    }

    func row(_ sequence: UInt64) throws -> [UInt8]? {
        try database.read { database in
            // Cache the statement: the cleaner reads thousands of rows.
            let select = try database.cachedStatement(
                sql: "SELECT row FROM journal WHERE sequence = ?"
            )
            let row = try Row.fetchOne(select, arguments: [Int64(sequence)])
            return try row.map { try Self.bytes(of: $0, at: 0) }
        }
    }

    private static func bytes(of row: Row, at column: Int) throws -> [UInt8] {
        try row.withUnsafeData(atIndex: column) { data in data.map { Array($0) } ?? [] }
    }

    /// The size of the database, and of its free pages.
    func byteCounts() throws -> (total: Int, free: Int) {
        try database.read { database in
            func count(_ pragma: String) throws -> Int {
                try Int.fetchOne(database, sql: "PRAGMA \(pragma)") ?? 0
            }
            let size = try count("page_size")
            return (try count("page_count") * size, try count("freelist_count") * size)
        }
    }

    // MARK: Writing. Each call is one transaction, durable when it returns.

    /// Appends `rows`, numbered from `sequence`, and overwrites the existing rows in `older`.
    func insert(
        _ rows: [[UInt8]],
        from sequence: UInt64,
        replacing older: [(sequence: UInt64, row: [UInt8])]
    ) throws {
        if rows.count == 1, older.isEmpty {
            // A single statement is its own transaction.
            try database.writeWithoutTransaction { try Self.insert(rows, sequence, into: $0) }
        } else {
            try database.write { database in
                try Self.replace(older, in: database)
                try Self.insert(rows, sequence, into: database)
            }
        }
    }

    private static func replace(
        _ rows: [(sequence: UInt64, row: [UInt8])],
        in database: Database
    ) throws {
        let update = try database.cachedStatement(
            sql: "UPDATE journal SET row = ? WHERE sequence = ?"
        )
        for (sequence, row) in rows {
            try update.execute(arguments: [Data(row), Int64(sequence)])
        }
    }

    private static func insert(
        _ rows: [[UInt8]],
        _ sequence: UInt64,
        into database: Database
    ) throws {
        let insert = try database.cachedStatement(
            sql: "INSERT INTO journal (sequence, row) VALUES (?, ?)"
        )
        for (offset, row) in rows.enumerated() {
            try insert.execute(arguments: [Int64(sequence) + Int64(offset), Data(row)])
        }
    }

    /// Moves the start of the journal to after `mark`.
    func move(startTo mark: ChainMark) throws {
        try database.write { try Self.write(mark, to: $0) }
    }

    private static func write(_ mark: ChainMark, to database: Database) throws {
        try database.execute(
            sql: "INSERT OR REPLACE INTO start (id, sequence, high, low) VALUES (1, ?, ?, ?)",
            arguments: [
                Int64(mark.sequence), Int64(bitPattern: mark.chain.high),
                Int64(bitPattern: mark.chain.low),
            ]
        )
    }

    /// Removes rows up to `last`, oldest first, until `rowsMax` or `bytesMax` is reached. Returns
    /// the number removed.
    func removeRows(through last: UInt64, rowsMax: Int, bytesMax: Int) throws -> Int {
        try database.write { database in
            // The length of a blob is in its row's header: nothing else is read.
            let rows = try Row.fetchCursor(
                database,
                sql: """
                    SELECT sequence, length(row) FROM journal
                    WHERE sequence <= ? ORDER BY sequence LIMIT ?
                    """,
                arguments: [Int64(last), rowsMax]
            )
            var through: Int64?
            var count = 0
            var bytes = 0
            while bytes < bytesMax, let row = try rows.next() {
                through = Int64.fromDatabaseValue(row[0])
                bytes += Int.fromDatabaseValue(row[1]) ?? 0
                count += 1
            }
            guard let through else { return 0 }
            try database.execute(
                sql: "DELETE FROM journal WHERE sequence <= ?",
                arguments: [through]
            )
            return count
        }
    }

    /// Copies the write-ahead log into the database. `truncatingWAL` also truncates its file.
    func checkpoint(truncatingWAL: Bool = false) throws {
        try database.writeWithoutTransaction { database in
            _ = try database.checkpoint(truncatingWAL ? .truncate : .passive)
        }
        walPages.count.pointee = 0
    }

    /// Closes the database. Closing the last connection also copies the write-ahead log into it,
    /// like a checkpoint, unless `keepingWAL`.
    func close(keepingWAL: Bool = false) throws {
        if keepingWAL {
            try database.writeWithoutTransaction { try Self.disableCheckpointOnClose($0) }
        }
        try database.close()
    }

    private static func disableCheckpointOnClose(_ database: Database) throws {
        guard log_store_keep_wal(try handle(of: database)) == 0 else {
            throw LogStoreError.io(call: "sqlite3_db_config", reason: "SQLite is too old")
        }
    }

    private static func handle(of database: Database) throws -> UnsafeMutableRawPointer {
        guard let connection = database.sqliteConnection else {
            throw LogStoreError.io(call: "sqlite3", reason: "the database is closed")
        }
        return UnsafeMutableRawPointer(connection)
    }

    /// Makes every later write fail, like a failed disk. For tests.
    func failFromNowOn() throws {
        try database.writeWithoutTransaction { database in
            try database.execute(sql: "PRAGMA query_only = 1")
        }
    }
}
