// SUBSCRIBE and its relatives. PUBLISH is a write, and has its row in `Keyspace`.

import HoldfastWire
package import Keyspace

/// The names stay in their request while it waits: an array for each takes five times the memory.
package struct TopicNames: RandomAccessCollection, Sendable {
    fileprivate let frame: RequestFrame
    package let startIndex: Int
    package var endIndex: Int { frame.count }

    package subscript(index: Int) -> [UInt8] { frame.bytes(index) }

    /// Copies no name.
    package func hasName(startingWith prefix: [UInt8]) -> Bool {
        indices.contains { index in frame.withBytes(index) { $0.starts(with: prefix) } }
    }
}

package enum SubscriptionCommand: Sendable {
    case add(arePatterns: Bool, TopicNames)
    /// No names mean all.
    case remove(arePatterns: Bool, TopicNames)
    case channels(GlobPattern?)
    case countSubscribers(TopicNames)
    case countPatterns
}

extension CommandTable {
    static let subscriptions: [CommandRow] = [
        CommandRow("SUBSCRIBE channel...", "Listens to channels.", .app, RequestReader.subscribe)
            .cheap(in: .application, flag: "pubsub"),
        CommandRow(
            "PSUBSCRIBE pattern...",
            "Listens to the channels that match.",
            .app,
            RequestReader.subscribe
        ).cheap(in: .application, flag: "pubsub"),
        CommandRow(
            "UNSUBSCRIBE [channel...]",
            "Stops listening to channels.",
            .user,
            RequestReader.unsubscribe
        ).cheap(in: .application, flag: "pubsub"),
        CommandRow(
            "PUNSUBSCRIBE [pattern...]",
            "Stops listening to patterns.",
            .user,
            RequestReader.unsubscribe
        ).cheap(in: .application, flag: "pubsub"),
        .init(
            "PUBSUB subcommand [argument...]",
            "Describes the subscriptions at this node.",
            .app,
            scope: .application,
            tariff: .arguments
        ),
        .init(
            "PUBSUB CHANNELS [pattern]",
            "Lists the channels with subscribers at this node.",
            .app,
            tariff: .commands,
            RequestReader.channels
        ),
        .init(
            "PUBSUB NUMSUB [channel...]",
            "Counts their subscribers at this node.",
            .app,
            RequestReader.countSubscribers
        ),
        .init(
            "PUBSUB NUMPAT",
            "Counts the patterns at this node.",
            .app,
            local: .subscription(.countPatterns)
        ),
    ]
}

extension RequestReader {
    func subscribe(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let arePatterns = frame.equals(0, "PSUBSCRIBE")
        let names = try names(frame, from: 1)
        let longest = names.indices.lazy.map(frame.byteCount).max() ?? 0
        if arePatterns, longest > KeyspaceLimits.patternBytes { throw .longPattern }
        if longest > KeyspaceLimits.channelBytes { throw .longChannel }
        return .local(.subscription(.add(arePatterns: arePatterns, names)))
    }

    func unsubscribe(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(
            .subscription(
                .remove(arePatterns: frame.equals(0, "PUNSUBSCRIBE"), try names(frame, from: 1))
            )
        )
    }

    func channels(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count <= 3 else { throw .arity("pubsub|channels") }
        guard frame.count == 3 else { return .local(.subscription(.channels(nil))) }
        guard frame.byteCount(2) <= KeyspaceLimits.patternBytes else { throw .longPattern }
        return .local(.subscription(.channels(GlobPattern(frame.bytes(2)))))
    }

    func countSubscribers(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(.subscription(.countSubscribers(try names(frame, from: 2))))
    }

    private func names(_ frame: RequestFrame, from start: Int) throws(ErrorReply) -> TopicNames {
        guard frame.count <= KeyspaceLimits.keysPerCall else {
            throw ErrorReply("ERR more than \(KeyspaceLimits.keysPerCall) arguments in one command")
        }
        return TopicNames(frame: frame, startIndex: start)
    }
}
