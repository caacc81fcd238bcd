// Tests which inputs need no whole turn. The simulator checks that a short turn skips no work.

import Keyspace
import RaftCore
import Replica
import Testing

@Suite
struct ShortTurnTests {
    private var group = Group()
    private let leader: NodeID

    init() {
        leader = group.elect()
        group.write(login(1), at: leader)
        group.rest()
    }

    /// Passes a message to a copy of its receiver. Returns `nil` if that needs a whole turn.
    private func replies(to message: Message, after prepare: (inout Replica) -> Void = { _ in })
        -> [Message]?
    {
        var (replica, sent) = (group[message.to], [Message]())
        prepare(&replica)
        guard replica.receive(message, at: group.clock(of: message.to)) == .short else {
            return nil
        }
        replica.endShortTurn { sent.append($0) }
        return sent
    }

    @Test
    mutating func aFollowerConfirmsReadsInAShortTurnAndTheLeaderServesThemInAWholeOne() throws {
        group.submit(.read, at: leader)
        let response = try #require(replies(to: group.network[0])?.first)
        #expect(replies(to: response) == nil)
        group.deliver(at: 0)
        #expect(group.network.last == response)
        group.settle()
        #expect(replies(to: response) == [])
    }

    private var readRequest: Message {
        let (follower, term) = (group.followers(of: leader)[0], group[leader].raft.term)
        return Message(from: follower, to: leader, term: term, body: .readRequest(.init(id: 1)))
    }

    @Test
    mutating func aLeaderAnswersAReadRequestInAShortTurnWithTheTimeOfNow() {
        group.advance(by: .seconds(1))
        guard case .readResponse(let response)? = replies(to: readRequest)?.first?.body else {
            Issue.record("there is no answer")
            return
        }
        #expect(response.time == group.now.millisecondsSince1970)
    }

    @Test
    mutating func anAnswerThatCouldOvertakeEntriesNeedsAWholeTurn() {
        group.isolateOutgoing(readRequest.from)
        group.write(logout(1), at: leader)
        #expect(replies(to: readRequest) == nil)
    }

    @Test
    mutating func aHeartbeatThatCommitsNeedsAWholeTurn() {
        group.write(logout(1), at: leader)
        group.submit(.read, at: leader)
        #expect(replies(to: group.network[0]) == nil)
    }

    @Test
    mutating func aSuspectedOrSecondLeaderNeedsAWholeTurn() throws {
        group.submit(.read, at: leader)
        var beat = group.network[0]
        let afterSuspicion = replies(to: beat) { $0.lostContact(with: beat.from) }
        #expect(afterSuspicion == nil)
        let other = group.followers(of: leader).first { $0 != beat.to }
        beat.from = try #require(other)
        #expect(replies(to: beat) == nil)
    }
}
