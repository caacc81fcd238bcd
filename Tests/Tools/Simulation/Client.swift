// A client that behaves like the real one: it runs one operation at a time, follows redirects,
// tries a random node if one does not answer, and sends the same command again if the outcome is
// unknown. From level 3 on, every other client acts as a node that forwards: it numbers its writes,
// so that all attempts of one are a single operation of the history.

import StateMachine

/// The state of one client.
struct Client {
    struct PendingOperation {
        var work: Work
        /// The number of failed attempts. Redirects do not count.
        var tries = 0
        /// The number of consecutive redirects.
        var redirectCount = 0
        /// When the attempt was sent.
        var called: UInt64 = 0
        /// Whether a request is in flight.
        var isInFlight = false
        var forwardID: ForwardID?
        /// Whether an attempt with `forwardID` may have taken effect; `called` then stays its time.
        var wasLost = false
    }

    let number: Int
    var random: Stream
    /// The target of the latest redirect; 0 if there was none, or if an attempt has failed since.
    var leaderHint = 0
    /// The sequence number of the current attempt. Replies to earlier attempts are ignored.
    var attempt: UInt64 = 0
    var current: PendingOperation?
    /// The operations left to run before the client stops; `nil` if it draws random operations.
    var script: [Work]?

    init(number: Int, seed: UInt64) {
        self.number = number
        random = Stream(seed: seed, .clients, UInt64(number))
    }
}
