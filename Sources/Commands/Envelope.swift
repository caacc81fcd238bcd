// What a node puts before a write that it forwards, so that it may send the write again:
//
//     FORWARDED envelope command argument...
//
// The leader parses the command, and so it would draw another session id for each attempt. Instead
// it derives all random values from the envelope's seed. The seed is never stored.

import Bytes
package import HoldfastWire
package import StateMachine

/// The identity of a forwarded write.
package struct Envelope: Sendable {
    package var id: ForwardID
    /// Whether the write has been sent before.
    package var isRepeat = false
    /// Empty for commands on keys, which need no random values.
    fileprivate let seed: [UInt8]

    private static let seedBytes = 32
    private static let keyword = Array("FORWARDED".utf8)

    package var hasSeed: Bool { !seed.isEmpty }

    /// Returns `nil` if the action cannot be repeated under an id.
    package init?(for action: Action, _ id: ForwardID, _ secrets: any SessionSecrets) {
        self.id = id
        switch action {
        case .script, .write(.call, _), .write(.transaction, _): seed = []
        case .write(let command, _) where command.takesForwardID:
            seed = secrets.mintBytes(Self.seedBytes)
        default: return nil
        }
    }

    /// Returns the action that the group executes at most once.
    package func applied(to action: Action) -> Action {
        switch action {
        case .script(let program, _): .script(program, self)
        case .write(let command, let reply) where command.takesForwardID:
            .write(.forwarded(command, id), reply: reply)
        default: action
        }
    }

    /// Removes the envelope from a request; `nil` if it has none.
    package init?(opening frame: inout RequestFrame) throws(ErrorReply) {
        guard frame.count > 2, frame.equals(0, "FORWARDED") else { return nil }
        var reader = ByteReader(frame.bytes(1))
        guard let id = try? ForwardID(from: &reader), let isRepeat = try? reader.readFlag(),
            reader.remaining == 0 || reader.remaining == Self.seedBytes
        else { throw .syntax }
        (self.id, self.isRepeat, seed) = (id, isRepeat, Array(reader.readRest()))
        frame = frame.dropFirst(2)
    }

    /// The two arguments that precede the command.
    package var arguments: [[UInt8]] {
        var writer = ByteWriter(capacity: 64)
        id.encode(into: &writer)
        writer.write(isRepeat)
        writer.write(seed)
        return [Self.keyword, writer.bytes]
    }
}

extension RequestReader {
    /// Returns a reader that parses one request in the same way on every node.
    package func reader(for envelope: Envelope) -> RequestReader {
        guard envelope.hasSeed || envelope.isRepeat else { return self }
        return RequestReader(
            self,
            secrets: envelope.hasSeed ? plainSecrets.derived(from: envelope.seed) : plainSecrets,
            readsRepeat: envelope.isRepeat
        )
    }
}
