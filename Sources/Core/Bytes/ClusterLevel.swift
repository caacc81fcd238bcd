// The cluster level: one number for the formats that a cluster writes and the rules that it
// applies. It is part of each group's state, and a log entry raises it once all members support it.
// Until then the cluster can return to the previous release.

/// A cluster's level.
package struct ClusterLevel: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let first = ClusterLevel(rawValue: 1)
    package static let second = ClusterLevel(rawValue: 2)
    package static let third = ClusterLevel(rawValue: 3)
    package static let fourth = ClusterLevel(rawValue: 4)
    package static let fifth = ClusterLevel(rawValue: 5)
    package static let sixth = ClusterLevel(rawValue: 6)
    /// The highest level that this build supports. It supports all lower ones too.
    package static let latest = sixth

    package static func < (left: ClusterLevel, right: ClusterLevel) -> Bool {
        left.rawValue < right.rawValue
    }
}

extension ClusterLevel: CustomStringConvertible {
    package var description: String { "\(rawValue)" }
}

// The abilities, each with the level that adds it. Only codecs and digests compare the numbers.
extension ClusterLevel {
    package func has(_ ability: ClusterLevel) -> Bool { self >= ability }

    /// Nodes announce their level, and the log can raise it.
    package static var upgrades: Self { second }
    package static var users: Self { second }
    /// The log records administrative changes with their requesters, and refused attempts.
    package static var auditEvents: Self { second }
    /// The policy `default` does not count toward the limit on policies.
    package static var freeDefaultPolicy: Self { second }

    /// The log takes any Redis command, transactions and scripts. Keys have versions.
    package static var redisCommands: Self { third }
    /// A forwarded write can be repeated without taking effect twice.
    package static var receipts: Self { third }
    package static var followerReads: Self { third }
    /// Groups can be placed on chosen nodes.
    package static var placement: Self { third }
    /// Also confirmations, guests, keys for retries, and changes of all sessions of a subject.
    package static var refreshTokens: Self { third }
    package static var unlimitedRotations: Self { third }
    /// The secrets for retries are erased when their time is over.
    package static var erasedSecrets: Self { third }
    package static var twoPasswords: Self { third }

    /// The state machine enforces `Price.budget`, and the memory that a leader allows.
    package static var prices: Self { fourth }
    package static var applications: Self { fourth }
    package static var sessionKeys: Self { fourth }
    package static var lists: Self { fourth }
    package static var importReceipts: Self { fourth }
    /// OAuth refreshes, DPoP and bound cookies.
    package static var gatewayTokens: Self { fourth }
    /// Also known devices.
    package static var places: Self { fourth }
    /// Events expire, and can be listed and erased by subject.
    package static var histories: Self { fourth }
    package static var sharedAgents: Self { fourth }
    package static var backupRecords: Self { fourth }
    /// A node reads heartbeats from the connections that it has opened.
    package static var returnPaths: Self { fourth }

    package static var placesAtRotations: Self { fifth }
    /// Tombstones and known devices give way when memory is short.
    package static var trimmedRecords: Self { fifth }
    /// An application's share also covers its scripts, user agents and marks of session keys.
    package static var wholeShares: Self { fifth }
    /// A save is logged as its difference from the stored value.
    package static var patches: Self { fifth }
    /// The level of a device lapses, and ends with its sessions.
    package static var deviceTrust: Self { fifth }
    /// A rule for session keys counts its logins and logouts.
    package static var ruleCounts: Self { fifth }
    /// A browser's registration for bound cookies is named after its host.
    package static var bindingsByHost: Self { fifth }
    /// A policy can choose how often uses are logged.
    package static var touchIntervals: Self { fifth }
    /// An application can get its databases and its users in one step.
    package static var jointMoves: Self { fifth }

    /// A leader's messages carry the group's time.
    package static var groupClocks: Self { sixth }
    /// A patch that lacks its base removes the outdated value.
    package static var strictPatches: Self { sixth }
    /// A numbered write can come from a proxy, and can name the write that it must follow.
    package static var orderedWrites: Self { sixth }
    /// Uses of sessions are logged in batches, before a touch is due.
    package static var batchedUses: Self { sixth }
    /// A user remembers the passwords that were replaced.
    package static var replacedPasswords: Self { sixth }
    /// A request that asks for more than an earlier one is not answered as its repeat.
    package static var strictRepeats: Self { sixth }
    /// A logout can choose a subject's sessions by a field.
    package static var logoutsByField: Self { sixth }
    package static var supportRole: Self { sixth }
    /// Rare events outlast the routine ones. A first device beside a live session is one of them.
    package static var rareEvents: Self { sixth }
}
