// Counts a client's subscriptions by their confirmations, and tells its messages from replies.
// A client that has none left can move to another node again.

import HoldfastWire
import NIOCore

struct Subscriptions {
    /// The numbers of channels, of patterns, and of an old Redis' sharded channels.
    private var counts = [0, 0, 0]
    /// The confirmations that the first request has yet to get; `nil` before its first.
    private var awaited: Int?

    var isEmpty: Bool { counts.allSatisfy { $0 == 0 } && awaited == nil }

    /// Whether the bytes begin a message. In RESP2 a subscriber can get no reply that looks the
    /// same.
    func isMessage(_ bytes: ByteBuffer, in version: RESPVersion) -> Bool {
        let view = bytes.readableBytesView
        guard version == .two ? !isEmpty : view.first == UInt8(ascii: ">") else { return false }
        let kind = view.prefix(32).split(separator: UInt8(ascii: "\n")).dropFirst(2).first
        let ends = { (word: String) in kind?.suffix(word.utf8.count).elementsEqual(word.utf8) }
        return version == .two ? ends("message\r") == true : ends("subscribe\r") != true
    }

    /// Takes a confirmation, which ends in the number of all subscriptions. Returns whether it is
    /// the request's last.
    mutating func confirm(_ reply: ByteBuffer, to request: RequestFrame) -> Bool {
        let isPattern = request.equals(0, "PSUBSCRIBE") || request.equals(0, "PUNSUBSCRIBE")
        let isSharded = request.equals(0, "SSUBSCRIBE") || request.equals(0, "SUNSUBSCRIBE")
        let kind = isSharded ? 2 : isPattern ? 1 : 0
        // Without names, it ends all subscriptions of its kind.
        let left = (awaited ?? max(1, request.count > 1 ? request.count - 1 : counts[kind])) - 1
        let digits = reply.readableBytesView.dropLast(2).reversed().prefix {
            $0 != UInt8(ascii: ":")
        }
        let total = Int(String(decoding: digits.reversed(), as: UTF8.self)) ?? 0
        (counts[kind], awaited) = (
            total - (isSharded ? 0 : counts[1 - kind]), left > 0 ? left : nil
        )
        return left == 0
    }
}
