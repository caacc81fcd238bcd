// Tells a late save from that of a browser's next session, if PHP gives that the same id. Only the
// second has read the key after the logout. So a read also returns the key's mark, and its
// connection names that mark in its saves (`Keyspace.save`).
//
// A node remembers the marks of its own clients. A proxy does so for its clients, because they may
// move to another node. It puts two arguments before their requests:
//
//     SEEN 0 GET key              the reply is [mark, value] if the key has a mark
//     SEEN mark SETEX key ...

package import HoldfastWire
import Keyspace

/// The marks that one connection has seen.
package struct SeenMarks: Sendable {
    private var marks: [(key: UInt64, mark: UInt64)] = []

    /// PHP has one session open on a connection. Others may have one for each thread.
    private static let countMax = 256

    package init() {}

    package var isEmpty: Bool { marks.isEmpty }

    package mutating func record(_ mark: UInt64, readBy frame: RequestFrame) {
        let key = Self.key(of: frame)
        marks.removeAll { $0.key == key }
        marks = marks.suffix(Self.countMax - 1) + [(key, mark)]
    }

    /// Returns the mark that a request must name; `nil` if it is no such save.
    package func mark(for frame: RequestFrame, of command: CommandSpec) -> UInt64? {
        guard !isEmpty, command.row.redis?.savedArgument != nil else { return nil }
        let key = Self.key(of: frame)
        return marks.first { $0.key == key }?.mark
    }

    private static func key(of frame: RequestFrame) -> UInt64 {
        frame.withBytes(1) { DigestFunction.contribution($0) }
    }

    /// Whether a request may read a session whose id is reused.
    package static func isRead(_ frame: RequestFrame, of command: CommandSpec) -> Bool {
        command.row.redis?.flags.contains(.loadsSession) == true
            && frame.withBytes(1, SessionFormat.endsInID)
    }

    package static func arguments(naming mark: UInt64) -> [[UInt8]] {
        [Array("SEEN".utf8), Array(String(mark).utf8)]
    }

    /// Removes those arguments from a request, and returns their mark; `nil` if it has none.
    package static func open(_ frame: inout RequestFrame) -> UInt64? {
        guard frame.equals(0, "SEEN"), frame.count > 2,
            let mark = frame.integer(1).flatMap(UInt64.init(exactly:))
        else { return nil }
        frame = frame.dropFirst(2)
        return mark
    }
}

extension KeyedOperation {
    /// Returns the read whose reply is `[mark, value]`; `nil` if this is no read of a session.
    package var readingMark: KeyedOperation? {
        guard let call = action.call, call.command.flags.contains(.loadsSession),
            call[1].withUnsafeBytes(SessionFormat.endsInID),
            var mark = Call([ArraySlice("KEY.MARK".utf8), call[1]])
        else { return nil }
        mark.database = call.database
        var both = Transaction()
        guard (try? both.add(mark)) != nil, (try? both.add(call)) != nil else { return nil }
        return pinned(Action(both))
    }

    /// Returns this save as that of a client that has seen a mark.
    package func naming(mark: UInt64) -> KeyedOperation {
        guard var call = action.call, call.command.savedArgument != nil else { return self }
        call.seenMark = MachineTime(millisecondsSince1970: mark)
        return pinned(Action(call))
    }

    /// The client's request no longer means the action to another node.
    func pinned(_ action: Action) -> KeyedOperation {
        var step = self
        (step.action, step.isPinned) = (action, true)
        return step
    }
}
