// PUBLISH and the events of keys. Every node applies every group's log, so each one produces all
// messages for its own subscribers. The events are those of Redis' classes `Egx`.

import HoldfastWire

/// A message on a channel.
package struct Publication: Equatable, Sendable {
    package var channel: ArraySlice<UInt8>
    package var message: ArraySlice<UInt8>
    /// That of the key, or of the sender. The message goes to the application that has it.
    package var database: UInt8 = 0

    var isKeyEvent: Bool { channel.starts(with: "__keyevent@".utf8) }
}

enum Publications {
    static let commands: [RedisCommand] = [
        .init(
            "PUBLISH channel message",
            "Sends a message to the subscribers at all nodes.",
            [.fast],
            handling: .message,
            differs: """
                The message is logged like a write. The reply counts the subscribers of the \
                client's node; in a transaction or a script it is 0.
                """,
            price: .lookup,
            write: publish
        )
    ]

    static func publish(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard call[1].count <= KeyspaceLimits.channelBytes else { throw .longChannel }
        keyspace.changeCount &+= 1
        keyspace.publications?.append(
            Publication(channel: call[1], message: call[2], database: call.database)
        )
        return .integer(0)
    }
}

extension Keyspace {
    mutating func notify(_ event: StaticString, _ key: DatabaseKey) {
        guard publications != nil, key.database < Database.selectable else { return }
        let channel = ArraySlice("__keyevent@\(key.database)__:\(event)".utf8)
        // A copy: a slice would keep the whole value alive.
        publications?.append(
            Publication(channel: channel, message: Array(key.name)[...], database: key.database)
        )
    }
}
