// Where the keys of a client's database are. A database that is together has a home group, and
// behaves like one Redis. Only database 0 can be spread by slot instead, like Redis Cluster.

import HoldfastWire
import Keyspace
import StateMachine

/// A database, and its placement.
package struct KeyScope: Sendable {
    package private(set) var database: UInt8 = 0
    /// The first slot of the home group; `nil` if the database is spread.
    package private(set) var homeSlot: UInt16?

    /// Database 0, spread.
    package init() {}

    package init(database: UInt8, isTogether: Bool, groupCount: Int) {
        self.database = database
        guard isTogether || database > 0 else { return }
        homeSlot =
            database == 0
            ? 0
            : HashSlot.range(ofGroup: Int(database) % groupCount, groupCount: groupCount).lowerBound
    }

    /// Returns the scope of a message in a cluster with placed groups, of which only the first
    /// reaches the subscribers of every node.
    package var atFirstGroup: KeyScope {
        var scope = self
        scope.homeSlot = 0
        return scope
    }

    /// Returns the slot for an atomic operation; `nil` if any will do. Keys are compared by slot:
    /// by group, a request would succeed or fail by luck.
    func slot(of keys: some Sequence<ArraySlice<UInt8>>, besides other: UInt16?) throws(ErrorReply)
        -> UInt16?
    {
        if let homeSlot { return homeSlot }
        var slot = other
        for key in keys {
            guard HashSlot.of(key) == slot ?? HashSlot.of(key) else { throw .crossSlotWithAdvice }
            slot = HashSlot.of(key)
        }
        return slot
    }
}

extension DatabaseSet {
    /// Returns a FLUSHDB for each database, at each of its groups. Database 0 may be spread.
    func flushes(groupCount: Int, options: some Sequence<ArraySlice<UInt8>> = [ArraySlice<UInt8>]())
        -> [KeyedOperation]
    {
        guard var flush = Call([ArraySlice("FLUSHDB".utf8)] + options) else {
            preconditionFailure("FLUSHALL has the same options")
        }
        let all = (0..<groupCount).map {
            HashSlot.range(ofGroup: $0, groupCount: groupCount).lowerBound
        }
        return numbers.flatMap { database in
            flush.database = database
            let home = KeyScope(database: database, isTogether: false, groupCount: groupCount)
                .homeSlot
            return (home.map { [$0] } ?? all).map { KeyedOperation.pinned(to: $0, Action(flush)) }
        }
    }
}

extension ErrorReply {
    static let crossSlot = ErrorReply("CROSSSLOT Keys in request don't hash to the same slot")
    static let crossSlotWithAdvice = ErrorReply(
        crossSlot.text
            + "; database 0 is spread over the groups. Give the keys one {tag}, or SELECT "
            + "another database"
    )
}
