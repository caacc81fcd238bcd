// Forwards a request whose slot does not follow from its arguments: a command in a database that is
// together, a transaction, or a script.
//
//     HOLDFAST RUN slot part...
//
// The parts together are a kind and the request in the log's format. They are short, so that they
// fit any `limits.value-bytes`. The receiver redirects the request if it does not lead the group.

import Bytes
package import HoldfastWire
import Keyspace
import StateMachine

private enum PinnedKind: UInt8 {
    case call = 1
    case transaction = 2
    case program = 3
    case refusal = 4
}

extension CommandTable {
    static let pinned: [CommandRow] = [
        .init(
            "HOLDFAST RUN slot part...",
            "Runs a forwarded command, transaction or script.",
            .node,
            tariff: .commands,
            RequestReader.runPinned
        )
    ]
}

extension KeyedOperation {
    static func pinned(to slot: UInt16, _ action: Action) -> KeyedOperation {
        var operation = KeyedOperation(slot: slot, action: action, reach: .anyNode)
        operation.isPinned = true
        return operation
    }

    /// Returns the request that means this operation to another node.
    package func forwarded(for request: RequestFrame) -> RequestFrame {
        guard isPinned else { return frame ?? request }
        // The request may be only the EXEC. A writer that grows would copy megabytes several times.
        let calls: [Call] =
            switch action {
            case .readTransaction(let transaction), .write(.transaction(let transaction), _):
                transaction.calls
            case .script(let program, _): program.transaction.calls
            default: []
            }
        var writer = ByteWriter(
            capacity: calls.reduce(request.byteCount + 32) { $0 + $1.byteCount + 16 }
        )
        switch action {
        case .readKeys(let call), .write(.call(let call), _):
            writer.write(PinnedKind.call.rawValue)
            call.encode(into: &writer)
        case .readTransaction(let transaction), .write(.transaction(let transaction), _):
            writer.write(PinnedKind.transaction.rawValue)
            transaction.encode(into: &writer)
        case .script(let program, _):
            writer.write(PinnedKind.program.rawValue)
            program.encode(into: &writer)
        case .write, .read, .readSessions, .confirm, .validate, .readGroup, .backup:
            preconditionFailure("only requests on keys are pinned")
        }
        let (bytes, size) = (writer.bytes, 2_000)
        let parts = stride(from: 0, to: bytes.count, by: size).map {
            bytes[$0...].prefix(size)
        }
        return RequestFrame(
            slices: ["HOLDFAST", "RUN", "\(slot)"].map { ArraySlice($0.utf8) } + parts
        )
    }
}

extension LoggedRefusal {
    /// Returns the write for the group of a program. Its reply is wrapped, as that of a script is.
    func step(for program: Program) -> KeyedOperation {
        let slot = program.slot ?? 0
        let name = ["HOLDFAST", "RUN", "\(slot)"].map { Array($0.utf8) }
        let frame = RequestFrame(arguments: name + [[PinnedKind.refusal.rawValue, rawValue]])
        return KeyedOperation(slot: slot, action: action, frame: frame, reach: .anyNode)
    }
}

extension RequestReader {
    func runPinned(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let slot = try slot(frame, 2)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(frame.byteCount)
        for index in 3..<frame.count { frame.withBytes(index) { bytes += $0 } }
        var reader = ByteReader(bytes)
        let action: Action
        // The sender may have a higher `limits.value-bytes` than this node.
        let limit = readsRepeat ? .max : bounds.valueBytesMax
        switch try? reader.readEnum(PinnedKind.self) {
        case .call:
            guard var call = try? Call(from: &reader, allowsReads: true) else { throw .syntax }
            try call.limitValues(to: limit)
            action = Action(call)
        case .transaction:
            guard var transaction = try? Transaction(from: &reader) else { throw .syntax }
            try transaction.limitValues(to: limit)
            action = Action(transaction)
        case .program:
            guard var program = try? Program(from: &reader, secrets) else { throw .syntax }
            try program.transaction.limitValues(to: limit)
            action = .script(program, nil)
        case .refusal:
            guard let refusal = try? reader.readEnum(LoggedRefusal.self) else { throw .syntax }
            action = refusal.action
        case nil: throw .syntax
        }
        guard reader.remaining == 0 else { throw .syntax }
        return .keyed(slot: slot, action: action)
    }
}
