// What a request costs, and how much it may cost. Prices are counted and never timed, so all
// replicas agree on them. From cluster level 4 on they decide whether a write runs: changing one
// then needs a new level.

package import HoldfastWire

/// An upper bound of what a request can produce.
package struct Price: Equatable, Sendable {
    /// The bytes by which the state grows, as `used_memory` counts them. Negative if it shrinks.
    package var added: Int
    /// The size of the reply, as `RESPValue.size` counts it.
    package var reply: Int
    /// The work; see `Steps`.
    package var steps: Int

    package init(added: Int = 0, reply: Int = 0, steps: Int = 0) {
        self.added = added
        self.reply = reply
        self.steps = steps
    }

    /// The most that one request may cost: a command, or a transaction with all its commands.
    package static let budget = Price(
        added: 96 * 1024 * 1024,
        reply: KeyspaceLimits.readBytes + 1024 * 1024,
        steps: 1024 * 1024 * 1024
    )

    package static func + (left: Price, right: Price) -> Price {
        Price(
            added: left.added + right.added,
            reply: left.reply + right.reply,
            steps: left.steps + right.steps
        )
    }

    package static func += (left: inout Price, right: Price) { left = left + right }

    package func fits(_ limit: Price) -> Bool {
        added <= limit.added && reply <= limit.reply && steps <= limit.steps
    }

    /// The reason to refuse a request of this price; `nil` if it is within the budget.
    package var excess: String? {
        let budget = Self.budget
        if added > budget.added { return "could add more than \(budget.added >> 20) MiB" }
        if reply > budget.reply {
            return "could return more than \(KeyspaceLimits.readBytes >> 20) MiB"
        }
        return steps > budget.steps ? "would copy too many values or members" : nil
    }
}

/// The unit of work. A step is about the time to hash one byte: three take a nanosecond.
package enum Steps {
    /// Decoding and starting a command.
    package static let command = 1_024
    /// Looking an argument up, besides its bytes.
    package static let argument = 512
    /// Copying a byte of a request, and hashing it for a lookup.
    package static let requestByte = 4
    /// Copying a stored byte into new memory. The budget then allows 128 MiB of copies.
    static let storedByte = 8
    /// Copying a stored byte for a reply.
    static let replyByte = 2
    /// Reading, writing or removing a record that is not in the processor's cache.
    package static let record = 1_024
    /// Retaining such a record, for the copy of a page or to check its deadline.
    package static let reference = 256
    /// Hashing the name of a session key that appears or disappears, with its mark and its event.
    package static let sessionKey = 6 * record

    /// The most that a command may take in an event loop. A longer one runs on another thread.
    package static let inTurn = 48 * 1024 * 1024
    /// The same for a read. It is lower, because a client can have many replies waiting.
    package static let readInTurn = 8 * 1024 * 1024

    /// The most memory that so much work copies.
    package static func copiedBytes(_ steps: Int) -> Int { steps / storedByte }

    /// The same for a read.
    package static func replyBytes(_ steps: Int) -> Int {
        min(steps / replyByte, Price.budget.reply)
    }

    /// The work that any request with these arguments takes.
    package static func request(arguments: Int, bytes: Int) -> Int {
        command + arguments * argument + bytes * requestByte
    }
}

/// Counts what the commands of one request cost.
package struct Meter: Sendable {
    package private(set) var spent = Price()
    private(set) var isUsedUp = false
    private let limit: Price

    package init(limit: Price = .budget) { self.limit = limit }

    /// Adds a price if it fits. Returns `false` from the first one that does not on.
    package mutating func charge(_ price: Price) -> Bool {
        if !(spent + price).fits(limit) { isUsedUp = true }
        if !isUsedUp { spent += price }
        return !isUsedUp
    }
}

extension RESPValue {
    /// The bytes of a reply's strings, and `KeyspaceLimits.elementBytes` for each element or pair.
    package var size: Int {
        let footprint = ReplyFootprint(of: self)
        return footprint.bytes + (footprint.elements + footprint.pairs)
            * KeyspaceLimits.elementBytes
    }
}
