// Numbers the writes that a reactor forwards, so that a group applies each at most once however
// often it is sent (`Receipts` in `StateMachine`). A proxy's write brings its own number.
//
// A write gets its number when it is first sent, not when it is queued: clients take turns in the
// queue, and a group keeps receipts only for a short range of numbers. The number stays open while
// anything holds its ticket: the client's request, the forwarder if the client has gone, or the
// ticket of the next write.

import Commands
import HoldfastWire
import StateMachine

/// A numbered write, through all its attempts.
package final class ForwardTicket {
    enum State {
        /// No attempt has run, so the write could start again with another number.
        case open
        /// A later write has named this one, which must keep its number.
        case awaited
        /// An attempt has ended without a result, and may have taken effect.
        case inDoubt
    }

    var state = State.open
    var frame: RequestFrame
    /// `nil` until the write is sent.
    private(set) var number: UInt64?
    /// The write that must have its receipt before this one runs.
    private(set) var predecessor: ForwardTicket?
    private var envelope: Envelope
    /// `nil` for a proxy's write.
    private let numbers: ForwardNumbers?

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

    init(ofProxy envelope: Envelope, _ frame: RequestFrame) {
        (self.envelope, self.frame, numbers) = (envelope, frame, nil)
        (number, state) = (envelope.id.number, envelope.isRepeat ? .inDoubt : .open)
    }

    deinit { if let number { numbers?.close(number) } }

    /// Sets the predecessor for the next attempt.
    func follow(_ other: ForwardTicket?) {
        let isComparable =
            other?.envelope.id.sender == envelope.id.sender && other?.numbers === numbers
        predecessor = isComparable ? other : nil
        if predecessor?.state == .open { predecessor?.state = .awaited }
    }

    /// Returns the envelope for an attempt that is sent now.
    func nextEnvelope() -> Envelope {
        envelope.isRepeat = state == .inDoubt
        if let numbers {
            envelope.isRepeat = number != nil
            envelope.id.number = number ?? numbers.open()
            envelope.id.oldest = numbers.oldest
            number = envelope.id.number
        }
        envelope.id.predecessor = predecessor?.number.flatMap { $0 < envelope.id.number ? $0 : nil }
        return envelope
    }
}
