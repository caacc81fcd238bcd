// What a node or a proxy puts before a write, so that it may send the write again:
//
//     FORWARDED envelope command argument...     from a node, to a cluster port
//     ONCE envelope command argument...          from a proxy, to a standalone port
//
// The leader parses the command, and so it would draw another session id for each attempt. Instead
// it derives all random values from the envelope's seed. The seed is never stored.

import Bytes
package import HoldfastWire
import NIOCore
package import StateMachine

/// The identity of a numbered write.
package struct Envelope: Sendable {
    package var id: ForwardID
    /// Whether an earlier attempt may have taken effect.
    package var isRepeat = false
    /// A proxy's: the milliseconds from opening the connection to checking that the client waits.
    package var checkedAt: UInt64 = 0
    /// A proxy's: whether an error must have its code (`ErrorReply.withCode`).
    package var wantsCode = false
    /// A proxy's: whether the write may be answered without a receipt, because none that could
    /// overtake its repeat is sent before the reply.
    package var mayBeRead = false
    /// Empty for commands on keys, which need no random values.
    fileprivate private(set) var seed: [UInt8]

    private static let seedBytes = 32
    private static let (repeatFlag, extensionFlag, codeFlag): (UInt8, UInt8, UInt8) = (1, 2, 4)
    private static let readFlag: UInt8 = 8
    /// A proxy's number stands for so many bits of steps: more than one for each slot.
    private static let stepBits: UInt64 = 15

    package var hasSeed: Bool { !seed.isEmpty }

    /// Creates the envelope of a proxy's request. Commands on sessions need `secrets`.
    package init(_ id: ForwardID, seededBy secrets: (any SessionSecrets)?) {
        (self.id, seed) = (id, secrets?.mintBytes(Self.seedBytes) ?? [])
    }

    /// Returns `nil` if the action cannot be repeated under an id.
    package init?(for action: Action, _ id: ForwardID, _ secrets: any SessionSecrets) {
        guard let needsSeed = action.needsSeed else { return nil }
        self.init(id, seededBy: needsSeed ? secrets : nil)
    }

    /// Returns the envelope of one of the writes that a proxy's request consists of. Every node
    /// finds the same one.
    package func step(_ step: Int, _ action: Action, at slot: UInt16, _ reader: RequestReader)
        -> Envelope?
    {
        guard let needsSeed = action.needsSeed, hasSeed || !needsSeed, step >> Self.stepBits == 0
        else { return nil }
        var own = self
        own.id.number = id.number << Self.stepBits | UInt64(step)
        own.id.oldest = id.oldest << Self.stepBits
        own.id.lane = id.lane &* UInt64(HashSlot.count) &+ UInt64(slot)
        own.id.application = reader.application.id
        own.seed = []
        guard needsSeed else { return own }
        // No purpose of `Derivation` is `o`. These secrets differ between applications.
        let text = [UInt8(ascii: "o"), UInt8(step >> 8), UInt8(step & 255)] + seed
        own.seed = Array(reader.secrets.longDigest(of: text).prefix(Self.seedBytes))
        return own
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

    // MARK: Requests

    /// Removes a node's envelope from a request; `nil` if it has none.
    package init?(opening frame: inout RequestFrame) throws(ErrorReply) {
        guard frame.count > 2, frame.equals(0, "FORWARDED") else { return nil }
        try self.init(removingFrom: &frame, isProxys: false)
    }

    /// Does the same for a proxy's.
    package init?(openingOnce frame: inout RequestFrame) throws(ErrorReply) {
        guard frame.equals(0, "ONCE"), frame.count > 2 else { return nil }
        try self.init(removingFrom: &frame, isProxys: true)
        guard !id.isExtended, (id.number | checkedAt) >> (63 - Self.stepBits) == 0 else {
            throw .syntax
        }
    }

    private init(removingFrom frame: inout RequestFrame, isProxys: Bool) throws(ErrorReply) {
        var reader = ByteReader(frame.bytes(1))
        guard let checkedAt = isProxys ? try? reader.readUInt64() : 0,
            var id = try? ForwardID(from: &reader), let flags = try? reader.readUInt8(),
            flags <= Self.repeatFlag | Self.extensionFlag | Self.codeFlag | Self.readFlag,
            flags & Self.extensionFlag == 0 || (try? id.readExtension(from: &reader)) != nil,
            reader.remaining == 0 || reader.remaining == Self.seedBytes
        else { throw .syntax }
        (self.id, isRepeat, seed) = (id, flags & Self.repeatFlag != 0, Array(reader.readRest()))
        (self.checkedAt, wantsCode) = (checkedAt, flags & Self.codeFlag != 0)
        mayBeRead = flags & Self.readFlag != 0
        frame = frame.dropFirst(2)
    }

    /// The two arguments that a node puts before the command.
    package var arguments: [[UInt8]] { [Array("FORWARDED".utf8), bytes(isProxys: false)] }
    /// Those of a proxy.
    package var onceArguments: [[UInt8]] { [Array("ONCE".utf8), bytes(isProxys: true)] }

    private func bytes(isProxys: Bool) -> [UInt8] {
        var writer = ByteWriter(capacity: 88)
        if isProxys { writer.write(checkedAt) }
        id.encode(into: &writer)
        let flags = (isRepeat ? Self.repeatFlag : 0) | (id.isExtended ? Self.extensionFlag : 0)
        let proxysFlags = (wantsCode ? Self.codeFlag : 0) | (mayBeRead ? Self.readFlag : 0)
        writer.write(flags | (isProxys ? proxysFlags : 0))
        if id.isExtended { id.encodeExtension(into: &writer) }
        writer.write(seed)
        return writer.bytes
    }
}

extension Action {
    /// `nil` if the action cannot be repeated under an id.
    fileprivate var needsSeed: Bool? {
        switch self {
        case .script, .write(.call, _), .write(.transaction, _), .write(.script, _): false
        case .write(let command, _) where command.takesForwardID: true
        default: nil
        }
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

/// The numbers of one sender's writes. A number is open as long as its write may be sent again.
package final class ForwardNumbers {
    package let sender: UInt64
    package private(set) var oldest: UInt64 = 0
    /// For each number from `oldest` on.
    private var isOpen = CircularBuffer<Bool>()
    package private(set) var openCount = 0
    /// How many numbers were opened from `oldest` on.
    package var span: Int { isOpen.count }

    package init(sender: UInt64) { self.sender = sender }

    package func open() -> UInt64 {
        isOpen.append(true)
        openCount += 1
        return oldest + UInt64(isOpen.count - 1)
    }

    package func close(_ number: UInt64) {
        isOpen[offset: Int(number - oldest)] = false
        openCount -= 1
        while isOpen.first == false {
            isOpen.removeFirst()
            oldest += 1
        }
    }
}
