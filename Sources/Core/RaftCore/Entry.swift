// One entry of a group's log. Its payload is opaque here: the replica encodes it once, and the same
// bytes go to the log, the disk and the network.

/// A log entry: its content and its position in the log.
package struct Entry: Hashable, Sendable {
    package enum Content: Hashable, Sendable {
        /// The first entry of each leader's term: committing it also commits the entries of earlier
        /// terms (Raft section 8).
        case noop
        /// A command for the state machine.
        case command(ArraySlice<UInt8>)
        /// The members of the group from this entry on, whether it is committed or not
        /// (dissertation section 4.1).
        case membership(Membership)
    }

    package var term: Term
    package var index: LogIndex
    package var content: Content

    package init(term: Term, index: LogIndex, content: Content) {
        self.term = term
        self.index = index
        self.content = content
    }

    package var position: LogPosition { LogPosition(term: term, index: index) }

    /// The size of the payload; the byte limits on entries count this.
    package var payloadBytes: Int {
        switch content {
        case .noop: 0
        case .membership(let membership): membership.encodedBytes
        case .command(let bytes): bytes.count
        }
    }
}
