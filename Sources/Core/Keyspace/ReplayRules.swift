// The rules by which entries of earlier levels are applied: an entry has the same effect as in the
// release that logged it. Every group that serves has all of them, so `scripts/tidy.py` forbids
// these names outside `Keyspace` and `StateMachine`.

package import Bytes

// For codecs and digests.
extension ClusterLevel {
    package static var second: Self { Self(rawValue: 2) }
    package static var third: Self { Self(rawValue: 3) }
    package static var fourth: Self { Self(rawValue: 4) }
    package static var fifth: Self { Self(rawValue: 5) }
    package static var sixth: Self { Self(rawValue: 6) }
    package static var seventh: Self { Self(rawValue: 7) }
}

// Each rule is the level that adds it.
extension ClusterLevel {
    package func has(_ rule: ClusterLevel) -> Bool { self >= rule }

    /// The policy `default` does not count toward the limit on policies.
    package static var freeDefaultPolicy: Self { second }

    /// Keys have versions.
    package static var keyVersions: Self { third }
    package static var unlimitedRotations: Self { third }
    /// The secrets for retries are erased when their time is over.
    package static var erasedSecrets: Self { third }

    /// The state machine enforces `Price.budget`, and the memory that a leader allows.
    package static var prices: Self { fourth }
    package static var importReceipts: Self { fourth }
    /// Events expire, and can be listed and erased by subject.
    package static var histories: Self { fourth }
    package static var sharedAgents: Self { fourth }

    /// Tombstones and known devices give way when memory is short.
    package static var trimmedRecords: Self { fifth }
    /// An application's share also covers its scripts, user agents and marks of session keys.
    package static var wholeShares: Self { fifth }
    /// The level of a device lapses, and ends with its sessions.
    package static var deviceTrust: Self { fifth }
    /// A rule for session keys counts its logins and logouts.
    package static var ruleCounts: Self { fifth }

    /// A patch that lacks its base removes the outdated value.
    package static var strictPatches: Self { sixth }
    /// A user remembers the passwords that were replaced.
    package static var replacedPasswords: Self { sixth }
    /// A request that asks for more than an earlier one is not answered as its repeat.
    package static var strictRepeats: Self { sixth }
    /// Rare events outlast the routine ones. A first device beside a live session is one of them.
    package static var rareEvents: Self { sixth }

    /// Sessions are recognized by `SessionFormat`, and keys can have owners.
    package static var recognizedSessions: Self { seventh }
    /// A full table of receipts refuses a proxy's new writes, and drops no receipt.
    package static var keptReceipts: Self { seventh }
    /// Entries have a `DateOffset`.
    package static var dateOffsets: Self { seventh }

    /// A reused refresh token ends its session, only a guest passes on its fields, and an old id
    /// can log in again while it may get its successor.
    package static var safeSessions: Self { seventh }
    /// A device has one session with refresh tokens.
    package static var replacedLogins: Self { seventh }
    /// The event of a theft has an `Incident`.
    package static var incidents: Self { seventh }
}
