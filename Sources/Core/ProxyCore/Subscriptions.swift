// Counts a client's subscriptions by the node's confirmations, and tells its messages from replies.
// A client that has none left can move to another node again.

import HoldfastWire
import NIOCore

struct Subscriptions {
    /// The numbers of channels and of patterns.
    private var counts = [0, 0]
    /// The confirmations that the first request has yet to get; `nil` before its first.
    private var awaited: Int?

    var isEmpty: Bool { counts == [0, 0] && awaited == nil }

    /// Whether the bytes begin a message. In RESP2 a subscriber can get no reply that looks the
    /// same.
    func isMessage(_ bytes: ByteBuffer, in version: RESPVersion) -> Bool {
        let view = bytes.readableBytesView
        guard version == .two ? !isEmpty : view.first == UInt8(ascii: ">") else { return false }
        return ["3\r\n$7\r\nmessage\r\n", "4\r\n$8\r\npmessage\r\n"].contains {
            view.dropFirst().starts(with: $0.utf8)
        }
    }

    /// Takes a confirmation, which ends in the number of all subscriptions. Returns whether it is
    /// the request's last.
    mutating func confirm(_ reply: ByteBuffer, to request: RequestFrame) -> Bool {
        let kind = request.equals(0, "PSUBSCRIBE") || request.equals(0, "PUNSUBSCRIBE") ? 1 : 0
        // Without names, it ends all subscriptions of its kind.
        let left = (awaited ?? max(1, request.count > 1 ? request.count - 1 : counts[kind])) - 1
        let digits = reply.readableBytesView.dropLast(2).reversed().prefix {
            $0 != UInt8(ascii: ":")
        }
        let total = Int(String(decoding: digits.reversed(), as: UTF8.self)) ?? 0
        (counts[kind], awaited) = (total - counts[1 - kind], left > 0 ? left : nil)
        return left == 0
    }
}
