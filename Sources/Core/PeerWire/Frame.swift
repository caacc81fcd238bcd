// Defines the frames between two nodes of a cluster. Fixed-width integers are little-endian.
//
//      4 bytes   length of what follows the checksum
//      4 bytes   CRC-32C of what follows
//      1 byte    codec version: 6 or 7; also see PreviousRelease.swift
//      1 byte    `FrameKind`
//     16 bytes   cluster id
//      ...       body, depending on the kind
//
// The bodies follow. A field is a varint, unless its size in bytes follows a colon.
//
//     hello        node:8 | number of groups:2 | highest level:1 | incarnation:8 | origin:8 |
//                  process:8 | any further bytes, for later releases
//     reply        node:8 | process:8, from version 7
//     message      group:2 | the Raft message (MessageEncoding.swift)
//     heartbeats   from | to | count | beats | count | answers | count | reads
//       beat       group | term | commit | round | isForLease:1 | group time
//       answer     group | term | round | 1 + room in the log (0 for any)
//       read       group | term | BodyTag:1 | the fields of a readRequest or readResponse
//     notice       from | to | isLowOnSpace:1 | time:8 | recorded incarnation:8 (0 for none) |
//                  isMemoryFull:1 | founders:4 | count | leads | cluster port:2 |
//                  standalone port:2 | peer port:2 | count | bytes of applications,
//                  and from version 7: consent:1 | progress | recorded progress
//       lead       group | term | level:1 | excluded at (index, 0 for not) | count | events
//     vitals       from | to | process:8 | standing:1 | ailment:1 (0 for none) | stalled | disk |
//                  write | count | complaints | count | doubts | count | suspects |
//                  count | recent suspects | hasSymptom:1 | fillsLink:1
//
// A connection starts with a hello (Hello.swift). Every later frame contains the cluster and both
// node ids, so a node can detect a misdirected frame. A message frame is for one group, a
// heartbeats frame for many groups, and a notice for the node itself. After a frame that cannot
// be decoded, the receiver reads nothing more from that connection.

package import Bytes
package import Fitness
package import RaftCore

package enum Frame: Hashable, Sendable {
    indirect case hello(Hello)
    /// Names the process that has accepted a connection. Unlike a hello, it admits no later frame.
    case reply(NodeID, process: UInt64)
    case message(GroupID, Message)
    case heartbeats(Heartbeats)
    indirect case notice(Notice)
    indirect case vitals(Vitals, from: NodeID, to: NodeID)
}

/// Whether a node agrees that the cluster's level rises by itself (`RiseSchedule`).
package enum RiseConsent: UInt8, Hashable, Sendable {
    case waiting = 0
    case given = 1
    /// An operator keeps the way back to the previous release open.
    case held = 2
}

/// A node's status report to a peer. The peer uses it to decide which node should lead and, at
/// startup, to detect a wrong clock or a lost data directory.
package struct Notice: Hashable, Sendable {
    package var from: NodeID
    package var to: NodeID
    /// Whether the sender's disk is nearly full, so that other nodes should lead.
    package var isLowOnSpace: Bool
    /// The send time on the sender's clock, in milliseconds since 1970.
    package var time: UInt64
    /// The receiver's incarnation (the id of its data directory) as the sender has recorded it.
    package var recordedIncarnation: Incarnation?
    /// Whether the sender is at `limits.max-memory`.
    package var isMemoryFull = false
    /// A checksum of the sender's first placement of the groups; 0 if they began on every node.
    package var founders: UInt32 = 0
    /// The placed groups that the sender leads.
    package var leads: [Lead] = []
    /// The ports at which the sender listens.
    package var ports: Ports?
    /// What the sender stores of the applications with a limit, by number, if groups are placed.
    package var applicationBytes: [Int] = []
    /// `nil` in version 6.
    package var consent: RiseConsent?
    /// The sender's progress (`CopyCheck`), and the receiver's as the sender has recorded it.
    package var (progress, recordedProgress): (UInt64, UInt64) = (0, 0)

    package struct Ports: Hashable, Sendable {
        package var cluster: UInt16
        package var standalone: UInt16
        package var peer: UInt16

        package init?(cluster: UInt16, standalone: UInt16, peer: UInt16) {
            guard cluster > 0, standalone > 0, peer > 0 else { return nil }
            (self.cluster, self.standalone, self.peer) = (cluster, standalone, peer)
        }
    }

    /// What a node needs to know about a group that it may not hold.
    package struct Lead: Hashable, Sendable {
        package var group: GroupID
        package var term: Term
        package var level: ClusterLevel
        /// The leader's `settledAt`, if the receiver is no member.
        package var excludedAt: LogPosition?
        /// The group's counts of session events, at most `Limits.eventKindsMax`.
        package var events: [UInt64]

        package init(
            group: GroupID,
            term: Term,
            level: ClusterLevel,
            excludedAt: LogPosition?,
            events: [UInt64]
        ) {
            self.group = group
            self.term = term
            self.level = level
            self.excludedAt = excludedAt
            self.events = events
        }
    }

    package init(
        from: NodeID,
        to: NodeID,
        isLowOnSpace: Bool,
        time: UInt64,
        recordedIncarnation: Incarnation?
    ) {
        self.from = from
        self.to = to
        self.isLowOnSpace = isLowOnSpace
        self.time = time
        self.recordedIncarnation = recordedIncarnation
    }
}

/// The heartbeats, read requests and their responses of many groups, coalesced into one frame. With
/// a hundred groups, each pair of nodes would otherwise exchange a hundred tiny frames. Iterating
/// yields the individual messages.
package struct Heartbeats: Hashable, Sendable {
    package struct Beat: Hashable, Sendable {
        package var group: GroupID
        package var term: Term
        package var heartbeat: Heartbeat
        package var time: GroupTime?
    }

    package struct Answer: Hashable, Sendable {
        package var group: GroupID
        package var term: Term
        package var response: HeartbeatResponse
    }

    /// A read request or its response.
    package struct Read: Hashable, Sendable {
        package var group: GroupID
        package var term: Term
        package var body: Message.Body
    }

    package var from: NodeID
    package var to: NodeID
    /// At most `Limits.heartbeatsMax`; the same applies to `answers` and `reads`.
    package var beats: [Beat] = []
    package var answers: [Answer] = []
    package var reads: [Read] = []

    /// Checks the groups without making their messages.
    package func allGroups(satisfy isValid: (GroupID) -> Bool) -> Bool {
        beats.allSatisfy { isValid($0.group) } && answers.allSatisfy { isValid($0.group) }
            && reads.allSatisfy { isValid($0.group) }
    }
}

extension Heartbeats: RandomAccessCollection {
    package var startIndex: Int { 0 }
    package var endIndex: Int { beats.count + answers.count + reads.count }

    package subscript(position: Int) -> (group: GroupID, message: Message) {
        if position < beats.count {
            let beat = beats[position]
            let body = Message.Body.heartbeat(beat.heartbeat)
            let message = Message(from: from, to: to, term: beat.term, body: body, time: beat.time)
            return (beat.group, message)
        }
        if position >= beats.count + answers.count {
            let read = reads[position - beats.count - answers.count]
            return (read.group, Message(from: from, to: to, term: read.term, body: read.body))
        }
        let answer = answers[position - beats.count]
        let body = Message.Body.heartbeatResponse(answer.response)
        return (answer.group, Message(from: from, to: to, term: answer.term, body: body))
    }
}

extension Frame {
    /// The size of length and checksum.
    static let prefixBytes = 8
}

extension Standing {
    static let byCode: [Standing] = [
        .fit, .lastResort, .badLink, .unfit, .lowOnSpace, .stopping, .onProbation,
    ]
}

extension Vitals {
    static var lists: [WritableKeyPath<Vitals, [NodeID]>] {
        [\.complaints, \.doubts, \.suspects, \.recentSuspects]
    }
}
