// Notices that a proxy's write may be stale although its connection is open. The proxy checks that
// its client still waits, but it can freeze between that check and the sending. It can also freeze
// together with this node, and wake later.
//
// So such a write is late (`Presence`), and runs only after a new sign of life. The proxy sends
// none until it has noticed the clients that left during its pause.

struct ProxyWatch {
    /// The lag of a write that was not delayed.
    private var usualLag = 0
    /// Whether writes must wait for more bytes from the proxy.
    var needsSign = false

    /// `lag` is the connection's age at the write's arrival, less that at the proxy's check, in
    /// milliseconds. A lasting change counts once: it can be the drift of the two clocks.
    mutating func isDelayed(lag: Int, patience: Int) -> Bool {
        let isDelayed = lag - usualLag > patience
        if isDelayed || lag < usualLag { usualLag = lag }
        return isDelayed
    }
}
