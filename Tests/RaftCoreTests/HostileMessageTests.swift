// Tests messages with arbitrary numbers, as a socket may deliver them. None may trap or get a vote
// or an acknowledgement that the rules forbid, and the group must continue.

import RaftCore
import RaftInvariants
import TestKit
import Testing

@Suite("Messages with hostile numbers")
struct HostileMessageTests {
    private static let numbers: [UInt64] = [0, 1, 2, 3, 5, UInt64(Int64.max), .max - 1, .max]

    @Test("a term at the end of its range is not adopted")
    func endOfTerms() {
        for term in [UInt64(Int64.max) + 1, .max] {
            var cluster = Cluster(size: 3)
            cluster.step(NodeID(1), .received(heartbeat(from: 2, to: 1, term: term)))
            #expect(cluster[1].term == .zero)
            cluster.elect()
            #expect(cluster.failure == nil)
        }
    }

    /// Otherwise one damaged message would leave no terms for later elections.
    @Test("a term that is far ahead is not adopted")
    func termFarAhead() {
        var cluster = Cluster(size: 3)
        let most = Limits.termStepMax
        cluster.step(NodeID(1), .received(heartbeat(from: 2, to: 1, term: most + 1)))
        #expect(cluster[1].term == .zero)
        cluster.step(NodeID(1), .received(heartbeat(from: 2, to: 1, term: most)))
        #expect(cluster[1].term == Term(most))
    }

    @Test("a leader that replaces entries it has just sent does not get more committed than exists")
    func replacedByItsSender() {
        var cluster = Cluster(size: 3)
        let first = [command(1, 1), command(1, 2)]
        let messages = [
            append(from: 2, to: 1, term: 1, after: .origin, first),
            append(from: 2, to: 1, term: 1, after: .origin, [command(0, 1)]),
            heartbeat(from: 2, to: 1, term: 1, commit: 2),
        ]
        for message in messages { cluster.step(NodeID(1), .received(message)) }
        #expect(cluster[1].log.last.index == LogIndex(1))
        #expect(cluster[1].commit <= LogIndex(1))
    }

    @Test("messages from id 0, to another node or from the node itself are ignored")
    func strangers() {
        var cluster = Cluster(size: 3)
        let wrong: [(from: UInt64, to: UInt64)] = [(0, 1), (1, 1), (3, 2)]
        for (from, to) in wrong {
            cluster.step(NodeID(1), .received(heartbeat(from: from, to: to, term: 5)))
        }
        #expect(cluster[1].term == .zero)
        #expect(cluster.network.isEmpty)
    }

    @Test("entries that are not consecutive are rejected")
    func disorderedEntries() {
        let cases: [[Entry]] = [
            [command(1, 2)],  // a gap after `previous`
            [command(1, 1), command(1, 3)],  // a gap inside
            [command(1, 1), command(1, 1)],  // a repeat
            [command(2, 1), command(1, 2)],  // a falling term
            [command(4, 1)],  // a term above the leader's
        ]
        for entries in cases {
            var cluster = Cluster(size: 3)
            let request = append(from: 2, to: 1, term: 3, after: .origin, entries)
            cluster.step(NodeID(1), .received(request))
            #expect(cluster[1].log.count == 0)
            #expect(cluster.failure == nil)
        }
    }

    @Test("replacing a committed entry stops the node instead")
    func committedEntry() {
        var cluster = Cluster(size: 3)
        let entry = append(from: 2, to: 1, term: 1, after: .origin, [command(1, 1)], commit: 1)
        cluster.step(NodeID(1), .received(entry))
        #expect(cluster[1].commit == LogIndex(1))
        let other = append(from: 3, to: 1, term: 2, after: .origin, [command(2, 1)])
        cluster.step(NodeID(1), .received(other))
        #expect(cluster.failure?.contains("committedEntryReplaced") == true)
    }

    @Test("a second leader of one term stops the node")
    func secondLeader() {
        var cluster = Cluster(size: 3)
        cluster.step(NodeID(1), .received(heartbeat(from: 2, to: 1, term: 1)))
        cluster.step(NodeID(1), .received(heartbeat(from: 3, to: 1, term: 1)))
        #expect(cluster.failure?.contains("secondLeader") == true)
    }

    /// Sends any mix of numbers in any message to a node in any role. Such a peer may break the
    /// rules between nodes, but no message may trap or break the node's own invariants.
    @Test("no message traps, whatever it contains")
    func anyNumbers() {
        var taken = 0
        var stored = 0
        var roles: Set<Role> = []
        for seed in 1...300 as ClosedRange<UInt64> {
            var random = SeededRandom(seed)
            var cluster = Cluster(size: 3, seed: seed)
            switch seed % 4 {
            case 0: cluster.campaign(NodeID(1))
            case 1: cluster.campaign(NodeID(2))
            case 2: cluster.becomeCandidate(NodeID(1))
            default: break
            }
            roles.insert(cluster[1].role)
            for _ in 0..<60 {
                var node = cluster.members[0].node
                let message = Self.anyMessage(of: node.term.rawValue, &random)
                var effects = Effects()
                node.step(.received(message), into: &effects)
                node.step(.tick, into: &effects)
                node.flush(into: &effects)
                taken += 1
                let broken = node.brokenInvariant()
                #expect(broken == nil, "seed \(seed): \(message)")
                // Continue from there, unless the node itself reports a violation.
                guard effects.violation == nil else { continue }
                while let batch = effects.persist {
                    stored += 1
                    effects.removeAll()
                    node.step(.persisted(batch.mark), into: &effects)
                    node.flush(into: &effects)
                }
                cluster.members[0].node = node
            }
        }
        #expect(taken == 18_000)
        #expect(stored > 500)
        #expect(roles.count >= 3)
    }

    private static func anyMessage(of term: UInt64, _ random: inout SeededRandom) -> Message {
        func number() -> UInt64 { numbers[Int(random.next() % UInt64(numbers.count))] }
        func anyPosition() -> LogPosition { position(number(), number()) }
        let granted = random.chance(50)
        let body: Message.Body =
            switch random.next() % 10 {
            case 0:
                .preVoteRequest(PreVoteRequest(proposedTerm: Term(number()), last: anyPosition()))
            case 1:
                .preVoteResponse(PreVoteResponse(proposedTerm: Term(number()), granted: granted))
            case 2: .voteRequest(VoteRequest(last: anyPosition(), isTransfer: granted))
            case 3: .voteResponse(VoteResponse(granted: granted))
            case 4:
                .appendRequest(
                    AppendRequest(
                        previous: anyPosition(),
                        entries: (0..<random.next() % 3).map { _ in command(number(), number()) },
                        commit: LogIndex(number())
                    )
                )
            case 5: .appendResponse(.accepted(match: LogIndex(number())))
            case 6: .appendResponse(.rejected(previous: LogIndex(number()), hint: anyPosition()))
            case 7:
                .heartbeat(
                    Heartbeat(commit: LogIndex(number()), round: ReadRound(rawValue: number()))
                )
            case 8: .heartbeatResponse(HeartbeatResponse(round: ReadRound(rawValue: number())))
            default: granted ? .timeoutNow : .appendResponse(.stale)
            }
        // Mostly the node's own term, which has the most effects.
        let sent = random.chance(70) ? term : number()
        return message(from: 2 + random.next() % 2, to: 1, term: sent, body)
    }
}
