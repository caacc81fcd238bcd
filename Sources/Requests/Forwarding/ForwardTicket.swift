// Numbers the writes that a reactor forwards, so that a group applies each at most once however
// often it is sent (`Receipts` in `StateMachine`).
//
// A write gets its number when it is first sent, not when it is queued: clients take turns in the
// queue, and a group keeps receipts only for a short range of numbers. The number stays open while
// anything holds its ticket: the client's request, or the forwarder if the client has gone.

import Commands
import HoldfastWire
import NIOCore
import StateMachine

/// The numbers of one reactor's writes to one group.
final class ForwardNumbers {
    fileprivate let sender: UInt64
    fileprivate private(set) var oldest: UInt64 = 0
    /// For each number from `oldest` on.
    private var isOpen = CircularBuffer<Bool>()

    init(sender: UInt64) { self.sender = sender }

    fileprivate func open() -> UInt64 {
        isOpen.append(true)
        return oldest + UInt64(isOpen.count - 1)
    }

    fileprivate func close(_ number: UInt64) {
        isOpen[offset: Int(number - oldest)] = false
        while isOpen.first == false {
            isOpen.removeFirst()
            oldest += 1
        }
    }
}

/// A forwarded write, through all its attempts.
package final class ForwardTicket {
    let frame: RequestFrame
    /// `nil` until the write is sent.
    private(set) var number: UInt64?
    /// Whether an attempt has ended without a result, and so may have taken effect.
    var wasLost = false
    /// Whether it had waited before this attempt, so that its recall must not.
    var hasWaited = false
    private var envelope: Envelope
    private let numbers: ForwardNumbers

    /// Returns `nil` if the action cannot be repeated under an id.
    init?(
        for action: Action,
        _ frame: RequestFrame,
        lane: UInt64,
        _ numbers: ForwardNumbers,
        _ secrets: any SessionSecrets
    ) {
        let id = ForwardID(sender: numbers.sender, number: 0, oldest: 0, lane: lane)
        guard let envelope = Envelope(for: action, id, secrets) else { return nil }
        self.frame = frame
        self.numbers = numbers
        self.envelope = envelope
    }

    deinit { if let number { numbers.close(number) } }

    /// Returns the envelope for an attempt that is sent now.
    func nextEnvelope() -> Envelope {
        envelope.isRepeat = number != nil
        envelope.id.number = number ?? numbers.open()
        envelope.id.oldest = numbers.oldest
        number = envelope.id.number
        return envelope
    }
}
