// A connection to SQLite, with the few calls that the journal needs. One thread at a time uses it.

import CLogStore

/// A failed call of SQLite.
struct DatabaseError: Error, CustomStringConvertible {
    /// The extended result code.
    var code: CInt
    var message: String
    var sql: String?

    private var primaryCode: CInt { code & 0xff }

    /// Whether the database has changed or unreadable data.
    var isDamage: Bool {
        // SQLITE_IOERR_READ, _SHORT_READ and _CORRUPTFS, whose macros Swift cannot import.
        let readErrors = [1, 2, 33].map { SQLITE_IOERR | $0 << 8 }
        // `SQLITE_ERROR` counts, too, because every statement is correct for the store's tables.
        return [SQLITE_CORRUPT, SQLITE_NOTADB, SQLITE_ERROR].contains(primaryCode)
            || readErrors.contains(code)
    }

    var description: String {
        "SQLite error \(primaryCode): \(message)" + (sql.map { " - while executing `\($0)`" } ?? "")
    }
}

final class Database {
    /// The value of a `?` in a statement.
    enum Argument {
        case integer(Int64)
        case text(String)
        /// Not copied, so it must be valid until the statement has run.
        case blob(UnsafeRawBufferPointer)
    }

    /// A row of a result. It is valid only in the closure that receives it.
    struct Row {
        fileprivate let statement: OpaquePointer

        /// Returns `nil` for a value of another type: SQLite would convert any value to a number.
        func integer(_ column: CInt) -> Int64? {
            sqlite3_column_type(statement, column) == SQLITE_INTEGER
                ? sqlite3_column_int64(statement, column) : nil
        }

        func bytes(_ column: CInt) -> [UInt8] {
            // In this order, because reading the value can change its size.
            let start = sqlite3_column_blob(statement, column)
            let count = Int(sqlite3_column_bytes(statement, column))
            return Array(UnsafeRawBufferPointer(start: start, count: start == nil ? 0 : count))
        }
    }

    /// `nil` after `close`.
    private var connection: OpaquePointer?
    /// The prepared statements, by their text.
    private var statements: [String: OpaquePointer] = [:]
    /// SQLite's commit hook writes through this pointer.
    private let walPageCounter = UnsafeMutablePointer<CInt>.allocate(capacity: 1)

    /// Opens a file or a `file:` URI.
    init(path: String) throws {
        walPageCounter.initialize(to: 0)
        let flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI
        try check(sqlite3_open_v2(path, &connection, flags, nil))
        try check(sqlite3_extended_result_codes(connection, 1))
    }

    deinit {
        // An error cannot be reported here. Callers that need to know call `close`.
        try? close()
        walPageCounter.deallocate()
    }

    func close() throws {
        for statement in statements.values { sqlite3_finalize(statement) }
        statements = [:]
        try check(sqlite3_close(connection))
        connection = nil
    }

    // MARK: Statements

    /// Runs statements without arguments or results, and does not keep them. A pragma needs this:
    /// it may take effect when it is prepared, and not when it runs.
    func executeScript(_ sql: String) throws {
        try check(sqlite3_exec(try openConnection(), sql, nil, nil, nil), sql)
    }

    /// Runs a statement, and passes its rows to `body` until that returns `false`.
    func execute(
        _ sql: String,
        _ arguments: [Argument] = [],
        whileRow body: (Row) throws -> Bool = { _ in true }
    ) throws {
        let statement = try prepared(sql)
        defer {
            // Its result would only repeat the error of the last step.
            sqlite3_reset(statement)
            sqlite3_clear_bindings(statement)
        }
        for (index, argument) in zip((1 as CInt)..., arguments) {
            try check(bind(argument, at: index, in: statement), sql)
        }
        while true {
            switch sqlite3_step(statement) {
            case SQLITE_DONE: return
            case SQLITE_ROW: guard try body(Row(statement: statement)) else { return }
            case let code: return try check(code, sql)
            }
        }
    }

    /// Returns what `read` makes of the first row of a query; `nil` if there is no row.
    func first<Value>(
        _ sql: String,
        _ arguments: [Argument] = [],
        _ read: (Row) -> Value?
    ) throws -> Value? {
        var value: Value?
        try execute(sql, arguments) { row in
            value = read(row)
            return false
        }
        return value
    }

    /// Returns the first column of the first row; `nil` if there is none, or it is no integer.
    func integer(_ sql: String, _ arguments: [Argument] = []) throws -> Int64? {
        try first(sql, arguments) { $0.integer(0) }
    }

    /// Returns the current value of a pragma; `nil` if SQLite does not know it.
    func pragma(_ name: String) throws -> String? {
        let sql = "PRAGMA \(name)"
        // A kept statement could repeat the value that the pragma had when it was prepared.
        defer { sqlite3_finalize(statements.removeValue(forKey: sql)) }
        return try first(sql) { String(decoding: $0.bytes(0), as: UTF8.self) }
    }

    func hasTable(_ name: String) throws -> Bool {
        let sql = "SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = ?"
        return try integer(sql, [.text(name)]) != nil
    }

    /// Runs `body` in a transaction, which is rolled back if it throws.
    func transaction<Value>(_ body: () throws -> Value) throws -> Value {
        try execute("BEGIN IMMEDIATE")
        do {
            let value = try body()
            try execute("COMMIT")
            return value
        } catch {
            // After some errors SQLite has already rolled back. The first error is reported.
            try? execute("ROLLBACK")
            throw error
        }
    }

    private func prepared(_ sql: String) throws -> OpaquePointer {
        if let statement = statements[sql] { return statement }
        var statement: OpaquePointer?
        try check(sqlite3_prepare_v2(try openConnection(), sql, -1, &statement, nil), sql)
        guard let statement else { preconditionFailure("a statement is not empty") }
        statements[sql] = statement
        return statement
    }

    private func bind(_ argument: Argument, at index: CInt, in statement: OpaquePointer) -> CInt {
        // SQLITE_TRANSIENT: the pointer to a text is valid only during the call.
        let copy = unsafeBitCast(-1, to: sqlite3_destructor_type.self)
        return switch argument {
        case .integer(let number): sqlite3_bind_int64(statement, index, number)
        case .text(let text): sqlite3_bind_text(statement, index, text, -1, copy)
        case .blob(let bytes):
            sqlite3_bind_blob64(
                statement,
                index,
                bytes.baseAddress,
                sqlite3_uint64(bytes.count),
                nil
            )
        }
    }

    // MARK: The write-ahead log

    /// The pages written to the write-ahead log since the last checkpoint; valid after the first
    /// commit that follows `countWALPages`.
    var walPages: Int { Int(walPageCounter.pointee) }

    /// Starts counting. The pragma `wal_autocheckpoint` would end that: it uses the same hook.
    func countWALPages() throws { log_store_count_wal_pages(try openConnection(), walPageCounter) }

    /// Copies the write-ahead log into the database. `truncatingWAL` also truncates its file.
    func checkpoint(truncatingWAL: Bool) throws {
        let mode = truncatingWAL ? SQLITE_CHECKPOINT_TRUNCATE : SQLITE_CHECKPOINT_PASSIVE
        try check(sqlite3_wal_checkpoint_v2(try openConnection(), "main", mode, nil, nil))
        walPageCounter.pointee = 0
    }

    func disableCheckpointOnClose() throws {
        guard log_store_keep_wal(try openConnection()) == SQLITE_OK else {
            throw LogStoreError.io(call: "sqlite3_db_config", reason: "SQLite is too old")
        }
    }

    // MARK: Errors

    private func openConnection() throws -> OpaquePointer {
        guard let connection else {
            throw LogStoreError.io(call: "sqlite3", reason: "the database is closed")
        }
        return connection
    }

    private func check(_ code: CInt, _ sql: String? = nil) throws {
        guard code != SQLITE_OK else { return }
        throw DatabaseError(
            code: code,
            message: String(cString: sqlite3_errmsg(connection)),
            sql: sql
        )
    }
}
