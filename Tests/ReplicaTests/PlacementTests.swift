// Tests the requests at a node that has dropped its replica of a group.

import Bytes
import RaftCore
import Replica
import StateMachine
import Testing

@Suite
struct PlacementTests {
    @Test
    func aDroppedReplicaAnswersNoReadAndRedirectsToTheHint() {
        var group = Group(size: 3)
        let leader = group.elect()
        let empty = group[leader].machine
        group.write(login(1), at: leader)
        group.rest()
        var (replica, effects) = (group[group.followers(of: leader)[0]], ReplicaEffects())
        replica.setLevel(.latest, of: leader)
        replica.submitAtFollower(.read, RequestToken(rawValue: 1), into: &effects)
        _ = replica.drop(for: empty, seed: 1, into: &effects)
        replica.submit(.write(logout(1)), RequestToken(rawValue: 2), into: &effects)
        #expect(replica.isOutside && replica.applied == .zero && effects.answers.isEmpty)

        replica.leaderHint = leader
        replica.submitAtFollower(.read, RequestToken(rawValue: 3), into: &effects)
        #expect(effects.answers.map(\.token.rawValue) == [1, 2, 3])
        #expect(
            effects.answers.allSatisfy {
                if case .redirect(leader) = $0.answer { true } else { false }
            }
        )
    }

    @Test
    func aMemberWaitsForItsOwnLeaderWhateverTheHint() {
        var replica = Group(size: 3)[NodeID(1)]
        replica.leaderHint = NodeID(2)
        #expect(replica.parksRequests)
    }
}
