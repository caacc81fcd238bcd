import Bytes
import PeerWire
import RaftCore
import Testing

@Suite("The rise of the level")
struct RiseScheduleTests {
    private let day = 1_000 * RiseSchedule.seconds

    private func peer(_ consent: RiseConsent?, level: ClusterLevel = .latest)
        -> ConnectedPeers.Peer?
    {
        var peers = ConnectedPeers()
        peers.opened(by: hello(2, level: level))
        var notice = Notice(
            from: NodeID(2),
            to: NodeID(1),
            isLowOnSpace: false,
            time: 0,
            recordedIncarnation: nil
        )
        notice.consent = consent
        peers.received(notice)
        return peers[NodeID(2)]
    }

    @Test("it is due after a day, once every member consents")
    func due() {
        var schedule = RiseSchedule()
        let steps: [(Int, RiseConsent?)] = [
            (day - 1, .given), (1, .waiting), (1, nil), (1, .given),
        ]
        let results = steps.map { schedule.advance(milliseconds: $0, others: [peer($1)]) }
        #expect(results == [false, false, false, true])
    }

    @Test("the count pauses while a member is down, and begins again if one goes back")
    func count() {
        var schedule = RiseSchedule(seconds: 100)
        _ = schedule.advance(milliseconds: day, others: [peer(.given), nil])
        #expect(schedule.countedSeconds == 100 && !schedule.isCounting)
        _ = schedule.advance(milliseconds: day, others: [peer(nil, level: .floor), nil])
        #expect(schedule.countedSeconds == 0 && !schedule.isCounting)
        _ = schedule.advance(milliseconds: 5_000, others: [peer(.waiting), peer(nil)])
        #expect(schedule.countedSeconds == 5 && schedule.isCounting)
    }

    @Test("a peer's hold is adopted, and outlasts that peer")
    func hold() {
        var schedule = RiseSchedule()
        for others in [[peer(.held)], [peer(.given)], []] {
            let isDue = schedule.advance(milliseconds: day, others: others)
            #expect(!isDue && schedule.consent == .held)
        }
    }
}
