// Decides what an import does with each key, by comparing the source and the cluster with what was
// last copied. If either choice could log a user in or out by mistake, the operator decides.

import Keyspace

/// The data set from which a key was copied.
struct Origin: Equatable {
    struct Source: Hashable {
        var servers: UInt64
        var database: UInt64
    }

    /// A hash of the servers' identities; 0 if one is unknown.
    var servers: UInt64
    /// Hashes of their counts.
    var flushes: UInt32 = 0
    var evictions: UInt32 = 0
    var database: UInt64
    /// The id of the run's connection to the key's server, which dates the copy; 0 if unknown.
    var connection: UInt64 = 0

    var source: Source { Source(servers: servers, database: database) }

    func differs(from other: Origin) -> Bool {
        database != other.database || servers != other.servers && servers != 0 && other.servers != 0
    }
}

extension Origin {
    init(_ all: [SourceServer], database: Int) {
        func hash(_ texts: [String]) -> UInt64 {
            SipHash.hash(
                ArraySlice(texts.sorted().joined(separator: ",").utf8),
                seed: HashSeed(low: 0, high: 0)
            )
        }
        let identities = all.compactMap(\.identity)
        servers = identities.count == all.count ? hash(identities) : 0
        flushes = UInt32(truncatingIfNeeded: hash(all.map { "\($0.flushes)" }))
        evictions = UInt32(truncatingIfNeeded: hash(all.map { "\($0.evictions)" }))
        self.database = UInt64(database)
    }
}

/// What the tool stores in a copy's receipt.
struct CopyNote: Equatable {
    var origin: Origin
    var digest: UInt64
    var isSet: Bool
    /// Whether the key is from before this import, which has found it equal and never copied it.
    var isEarlier = false

    var bytes: [UInt8] {
        let kind = origin.database << 2 | (isEarlier ? 2 : 0) | (isSet ? 1 : 0)
        let losses = UInt64(origin.flushes) << 32 | UInt64(origin.evictions)
        // The last word is unused.
        return [origin.servers, losses, kind, digest, origin.connection, 0].flatMap {
            withUnsafeBytes(of: $0.bigEndian) { Array($0) }
        }
    }
}

extension CopyNote {
    /// Returns `nil` for a copy without a note, as `IMPORT.PUT` makes it.
    init?(_ bytes: ArraySlice<UInt8>) {
        guard !bytes.isEmpty else { return nil }
        guard bytes.count == 48 else {
            // Another program has copied the key, so its origin differs from every source.
            self.init(origin: Origin(servers: 0, database: .max), digest: 0, isSet: true)
            return
        }
        func word(_ index: Int) -> UInt64 {
            bytes.dropFirst(8 * index).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
        }
        var origin = Origin(servers: word(0), database: word(2) >> 2)
        origin.flushes = UInt32(word(1) >> 32)
        origin.evictions = UInt32(truncatingIfNeeded: word(1))
        origin.connection = word(4)
        self.init(origin: origin, digest: word(3), isSet: word(2) & 1 == 1)
        isEarlier = word(2) & 2 != 0
    }
}

/// What the cluster knows of a key.
struct KeyHistory {
    var state: ImportState
    /// The deadline at the source when the key was last read there; -1 for none.
    var deadline: Int64 = -1
    var note: CopyNote?
    /// The date in the key's group, minus `KeyReader.now`.
    var offset: Int64 = 0

    var isCopy: Bool { [.copy, .renewed, .changed].contains(state) }
    var isEarlier: Bool { state == .earlier || note?.isEarlier == true }
}

/// The side that wins if the import cannot decide.
package enum ImportPreference: String, CaseIterable, Sendable { case source, cluster }

struct ImportRules {
    enum Step: Equatable {
        case copy, drop, keep
        /// Keeps the value, and records the source's version as seen.
        case note
        case undecided(Doubt)
        /// Keeps an `earlier` key that is different or missing at the source.
        case spare
    }

    enum Doubt: String {
        case otherSource = "copied from another source, or before a restart or failover"
        case unrecorded = "copied without a record of its source"
        case otherValue = "copied from the previous source, and different at this one"
        case lost = "missing at a source that has flushed or evicted keys, or reset its statistics"
        case expired = "in use here; expired at the source, or deleted there before that"
        case conflict = "changed both here and at the source"
        case deleted = "deleted or expired at the previous source, but present at this one"
        case refilled = "changed or back at a source that was flushed, and may have older data"
    }

    var origin: Origin
    var milliseconds: Int64
    var preference: ImportPreference?
    /// See `SourceServer.lastReset`.
    var lastReset: UInt64?

    /// Decides for a key that the source has. `here` is the digest of the cluster's value, which
    /// only the states `changed` and `earlier` need.
    func step(
        for key: KeyHistory,
        digest: UInt64,
        deadline: Int64,
        here: UInt64?,
        deadlineHere: Int64 = -1
    ) -> Step {
        // An earlier key has no receipt, which would show whether a logout here has shortened it.
        let isShortened =
            key.state == .earlier
            && ImportReceipt.isWellBefore(
                UInt64(bitPattern: deadlineHere),
                UInt64(bitPattern: deadline)
            )
        let usual = usualStep(for: key, digest: digest, here: isShortened ? nil : here)
        guard let note = key.note else { return usual }
        let isOther = note.origin.differs(from: origin)
        guard isOther || isFlushed(since: key) else { return usual }
        // A lagging replica or an old dump has the keys, values and deadlines from before a logout.
        guard key.isCopy else { return choose(isOther ? .deleted : .refilled, usual, .keep) }
        let isSame =
            [note.digest, here].contains(digest)
            && (deadline &- key.deadline).magnitude <= ImportReceipt.toleranceMilliseconds
        return isSame ? usual : choose(isOther ? .otherValue : .refilled, usual, .keep)
    }

    private func usualStep(for key: KeyHistory, digest: UInt64, here: UInt64?) -> Step {
        switch key.state {
        case .own: return .keep
        case .absent, .copy, .dropped: return .copy
        case .renewed: return key.note?.digest == digest ? .note : .copy
        case .changed:
            return key.note?.digest == digest || here == digest
                ? .note : choose(.conflict, .copy, .note)
        case .earlier:
            return here == digest ? .note : preference == .source ? .copy : .spare
        }
    }

    func step(forMissing key: KeyHistory) -> Step {
        // An earlier key may be a login that only the cluster has, so no preference deletes it.
        guard key.isCopy else { return key.state == .earlier ? .spare : .keep }
        return doubt(aboutMissing: key).map { choose($0, .drop, .keep) } ?? .drop
    }

    /// Returns why the key's absence at the source may be no logout.
    func doubt(aboutMissing key: KeyHistory) -> Doubt? {
        guard let note = key.note else { return .unrecorded }
        guard !note.origin.differs(from: origin) else { return .otherSource }
        if isFlushed(since: key) { return .lost }
        if isVerified(key), note.origin.evictions != origin.evictions { return .lost }
        if isVerified(key), let lastReset, lastReset >= note.origin.connection { return .lost }
        guard key.state != .copy else { return nil }
        if key.deadline >= 0,
            key.deadline - Int64(ImportReceipt.toleranceMilliseconds) <= milliseconds
        {
            return .expired
        }
        // A set lists a user's sessions. Without it, "log out everywhere" would miss the new ones.
        return key.state == .changed && note.isSet ? .conflict : nil
    }

    private func isFlushed(since key: KeyHistory) -> Bool {
        isVerified(key) && key.note?.origin.flushes != origin.flushes
    }

    func isVerified(_ key: KeyHistory) -> Bool {
        origin.servers != 0 && key.note?.origin.servers == origin.servers
    }

    private func choose(_ doubt: Doubt, _ source: Step, _ cluster: Step) -> Step {
        preference.map { $0 == .source ? source : cluster } ?? .undecided(doubt)
    }
}

/// Counts the copies in the cluster, to check the source before anything changes.
struct CopySurvey {
    private(set) var copies = 0
    /// The number of copies that would be deleted as logouts.
    private(set) var deletions = 0
    /// The number of copies without a note.
    private(set) var unrecorded = 0
    private var hasUnverifiedDeletion = false
    private var hasSameOrigin = false
    private(set) var otherSources = Set<Origin.Source>()

    /// At a source that is known to be the same, fewer deletions are taken for logouts.
    private static let manyDeletions = 100

    /// Whether a run needs `--new-source`. Undecided copies of a replaced source may remain.
    func isNew(_ source: Origin.Source, replaced: Set<Origin.Source>) -> Bool {
        replaced.contains(source) || !otherSources.isSubset(of: hasSameOrigin ? replaced : [])
    }

    var isEmptied: Bool {
        2 * deletions > copies && (hasUnverifiedDeletion || deletions >= Self.manyDeletions)
    }

    mutating func add(_ key: KeyHistory, isMissing: Bool, by rules: ImportRules) {
        guard key.isCopy else { return }
        copies += 1
        if key.note == nil { unrecorded += 1 }
        if let origin = key.note?.origin {
            if origin.differs(from: rules.origin) {
                otherSources.insert(origin.source)
            } else {
                hasSameOrigin = true
            }
        }
        guard isMissing, rules.doubt(aboutMissing: key) == nil else { return }
        deletions += 1
        if !rules.isVerified(key) { hasUnverifiedDeletion = true }
    }
}
