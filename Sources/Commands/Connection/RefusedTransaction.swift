// Refuses transactions. MULTI is not supported, but most clients send the commands after it without
// waiting for its reply. They must not be executed one by one, so they are refused until EXEC or
// DISCARD. RESET and QUIT also end the transaction.

package import HoldfastWire

/// Tracks whether a connection has sent MULTI.
package struct RefusedTransaction: Sendable {
    private var isOpen = false

    package init() {}

    /// Throws an error if a command belongs to a transaction. Also opens the transaction at MULTI,
    /// and closes it at EXEC, DISCARD, RESET or QUIT.
    package mutating func check(_ frame: RequestFrame) throws(ErrorReply) {
        guard isOpen else {
            // MULTI itself is rejected later, as an unknown command.
            isOpen = frame.equals(0, "MULTI")
            return
        }
        if frame.equals(0, "EXEC") {
            isOpen = false
            throw ErrorReply("EXECABORT Transaction discarded because of previous errors.")
        }
        if frame.equals(0, "DISCARD") {
            isOpen = false
            // The client's MULTI got an error, so reply as Redis does if no transaction began.
            throw ErrorReply("ERR DISCARD without MULTI")
        }
        if frame.equals(0, "RESET") || frame.equals(0, "QUIT") {
            isOpen = false
            return
        }
        throw ErrorReply(
            "ERR nothing was done: MULTI is not supported, and commands after it are refused "
                + "until EXEC or DISCARD"
        )
    }
}
