// Overwrites all obsolete data in the journal's files, in the cleaner's short steps:
//
//     filling     Rows of zeros take all free pages, which still have the rows of past cleanings.
//     rewriting   The cleaner relocates all live data, and removes all rows before it. Meanwhile
//                 SQLite overwrites each page that becomes free.
//
// Then the write-ahead log is truncated. `VACUUM` would do the same in one step, but commits would
// wait for as long as the live log takes to copy. After a crash the fillers are obsolete rows.

enum ScrubStep { case filling, rewriting }

extension LogStore {
    /// Makes `clean` overwrite all data that is obsolete now.
    package func startScrubbing() throws(LogStoreError) {
        try checkUsable()
        try attempt("starting a scrub") { try journal.setWipesFreedPages(true) }
        scrub = .filling
    }

    package var isScrubbing: Bool { scrub != nil }

    /// Performs a step of the scrub. Returns `false` if the cleaner has the next step.
    func continueScrubbing(freeBytes: Int) throws(LogStoreError) -> Bool {
        switch scrub {
        case .filling where freeBytes >= cleaning.readBytesMax:
            let bytes = min(try databaseBytes().free, cleaning.readBytesMax)
            guard bytes == 0 else {
                try attempt("filling free pages") { try journal.insertFiller(bytes: bytes) }
                return true
            }
            (scrub, plan, hasObsoleteRows) = (.rewriting, planForAllRows, true)
        case .rewriting where plan == nil && !hasObsoleteRows:
            try attempt("ending a scrub") {
                try journal.setWipesFreedPages(false)
                try journal.database.checkpoint(truncatingWAL: true)
            }
            scrub = nil
        default: return false
        }
        return true
    }
}
