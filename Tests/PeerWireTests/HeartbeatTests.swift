import NIOCore
import PeerWire
import RaftCore
import Testing

private func heartbeat(_ group: UInt16) -> Addressed {
    let heartbeat = Heartbeat(
        commit: LogIndex(UInt64(group) * 1_000),
        round: ReadRound(rawValue: UInt64(group) + 1)
    )
    return Addressed(
        group: GroupID(group),
        message: message(.heartbeat(heartbeat), term: UInt64(group) % 7)
    )
}

private func answer(_ group: UInt16) -> Addressed {
    let response = HeartbeatResponse(round: ReadRound(rawValue: UInt64(group) + 1))
    return Addressed(group: GroupID(group), message: message(.heartbeatResponse(response)))
}

private let append = Addressed(
    group: GroupID(0),
    message: message(
        .appendRequest(
            AppendRequest(
                previous: .origin,
                entries: [
                    Entry(
                        term: Term(9),
                        index: LogIndex(1),
                        content: .command([UInt8](repeating: 1, count: 500_000)[...])
                    )
                ],
                commit: .zero
            )
        )
    )
)

/// The output of a link in one turn: first the urgent bytes, then the others.
private struct Turn {
    var encoder = FrameEncoder(cluster: cluster, version: .latest)
    var urgent = ByteBuffer()
    var buffer = ByteBuffer()

    mutating func send(_ messages: [Addressed]) {
        for one in messages { encoder.encode(one.message, group: one.group, into: &buffer) }
    }

    mutating func finish() throws -> (urgent: [Frame], others: [Frame]) {
        encoder.finishTurn(into: &urgent)
        defer {
            urgent.clear()
            buffer.clear()
        }
        return (try decodeAll(&urgent), try decodeAll(&buffer))
    }
}

@Suite("Heartbeats")
struct HeartbeatTests {
    @Test("heartbeats and responses of all groups are sent in one frame")
    func oneFrame() throws {
        let beats = (0..<UInt16(300)).map(heartbeat)
        let answers = (300..<UInt16(500)).map(answer)
        var turn = Turn()
        let mixed = zip(beats, answers).flatMap { [$0, $1] } + beats.dropFirst(200)
        turn.send(mixed)
        let (urgent, others) = try turn.finish()
        #expect(others.isEmpty)
        #expect(urgent.count == 1)
        guard case .heartbeats(let heartbeats)? = urgent.first else {
            Issue.record("not a frame of heartbeats")
            return
        }
        #expect(heartbeats.beats.count == 300)
        #expect(heartbeats.answers.count == 200)
        #expect(messages(of: .heartbeats(heartbeats)) == beats + answers)
    }

    @Test("a heartbeat leaves before the appends of its turn")
    func beforeAppends() throws {
        var turn = Turn()
        turn.send([append, heartbeat(4), append])
        let (urgent, others) = try turn.finish()
        #expect(urgent.flatMap(messages) == [heartbeat(4)])
        #expect(others.flatMap(messages) == [append, append])
    }

    @Test("kept heartbeats are written once, at the end of their turn")
    func turns() throws {
        var turn = Turn()
        turn.send([heartbeat(1)])
        #expect(try turn.finish().urgent.flatMap(messages) == [heartbeat(1)])
        turn.send([append])
        #expect(try turn.finish().urgent.isEmpty)
        turn.send([heartbeat(2)])
        #expect(try turn.finish().urgent.flatMap(messages) == [heartbeat(2)])
    }

    @Test("heartbeats of an ended connection are dropped")
    func dropped() throws {
        var turn = Turn()
        turn.send([heartbeat(1), answer(2)])
        turn.encoder.discardDeferred()
        #expect(try turn.finish().urgent.isEmpty)
    }

    @Test("no heartbeat is lost if there are too many for a frame, or another pair of nodes")
    func overflow() throws {
        let count = UInt16(Limits.heartbeatsMax)
        let all = (0..<count + 2).map(heartbeat)
        var turn = Turn()
        turn.send(all)
        let (urgent, others) = try turn.finish()
        #expect(others.flatMap(messages) == Array(all.prefix(Int(count))))
        #expect(urgent.flatMap(messages) == Array(all.suffix(2)))

        var other = heartbeat(1)
        other.message.to = NodeID(7)
        turn.send([heartbeat(0), other])
        let (last, early) = try turn.finish()
        #expect(early.flatMap(messages) == [heartbeat(0)])
        #expect(last.flatMap(messages) == [other])
    }
}
