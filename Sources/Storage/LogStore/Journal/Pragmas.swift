// The SQLite settings on which durability depends. Each is set and then read back, because SQLite
// silently ignores settings that it cannot apply.

enum Pragmas {
    /// Each pragma with the value to set, and the value that SQLite must then report.
    private static let settings: [(name: String, value: String, expected: String)] = [
        // Set before the journal mode, so that the WAL needs no shared memory, and no other process
        // can open the database.
        ("locking_mode", "EXCLUSIVE", "exclusive"),
        ("journal_mode", "WAL", "wal"),
        // One sync for each commit.
        ("synchronous", "FULL", "2"),
        // The store runs checkpoints itself, on this connection.
        ("wal_autocheckpoint", "0", "0"),
        ("journal_size_limit", "\(Limits.walBytesMax)", "\(Limits.walBytesMax)"),
        // Debian's default, ON, writes zeros for all removed data, through the write-ahead log.
        // FAST clears only pages that are written anyway, and leaves the others to the next scrub.
        ("secure_delete", "FAST", "2"),
    ]

    static func apply(to database: Database) throws {
        for pragma in settings {
            try database.executeScript("PRAGMA \(pragma.name) = \(pragma.value)")
        }
        for pragma in settings {
            let found = try database.pragma(pragma.name) ?? "nothing"
            guard found == pragma.expected else {
                throw LogStoreError.unsuitable(
                    "SQLite runs with \(pragma.name) = \(found), but durability needs "
                        + "\(pragma.expected). Put the data on a local file system, and use "
                        + "SQLite 3.40 or later with WAL."
                )
            }
        }
    }
}
