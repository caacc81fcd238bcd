// Distinguishes a peer that has vanished from one that is only paused. The kernel of a paused
// process still acknowledges data, and reports that its buffer is full. TCP_USER_TIMEOUT is no
// substitute for this check: it ends the connection in both cases.

import Glibc

/// The kernel's statistics on TCP acknowledgements for a connection.
struct Acknowledgements {
    /// The number of consecutive unanswered zero-window probes.
    var unansweredProbes: Int
    /// Milliseconds since the last acknowledgement of any kind.
    var sinceLastAck: Int
    /// Milliseconds since data was last sent or resent.
    var sinceLastSend: Int

    /// Maximum expected round-trip time in milliseconds.
    private static let roundTripMax = 200

    /// Whether the peer has acknowledged nothing for `milliseconds`, although there was something
    /// to acknowledge.
    func areOverdue(for milliseconds: Int) -> Bool {
        guard sinceLastAck >= milliseconds else { return false }
        // Data was sent after the last acknowledgement, and long enough ago to have been answered.
        let isDataUnanswered = sinceLastSend >= Self.roundTripMax && sinceLastSend < sinceLastAck
        return isDataUnanswered || unansweredProbes >= 2
    }
}

extension Acknowledgements {
    init(_ info: tcp_info) {
        unansweredProbes = Int(info.tcpi_probes)
        sinceLastAck = Int(info.tcpi_last_ack_recv)
        sinceLastSend = Int(info.tcpi_last_data_sent)
    }
}
