// Tests reads at a follower: they see every acknowledged write, use the leader's time, and end in a
// redirect whenever there is doubt.

import Bytes
import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@Suite
struct FollowerReadTests {
    private struct Scene {
        var group: Group
        let leader: NodeID
        let follower: NodeID

        init(size: Int = 3) {
            group = Group(size: size)
            leader = group.elect()
            follower = group.followers(of: leader)[0]
            group.write(login(1, idle: .seconds(160)), at: leader)
            group.rest()
        }

        mutating func ask(_ request: Request = .read) -> RequestToken {
            let token = group.answers.ask(request, at: follower)
            group.turn(follower) { replica, effects in
                replica.submitAtFollower(request, token, into: &effects)
            }
            return token
        }

        /// Asks, lets the leader respond, and takes the response out of the network.
        mutating func askAndHoldResponse() -> (token: RequestToken, response: Message) {
            let token = ask()
            group.deliver(at: 0)
            return (token, group.network.removeLast())
        }

        mutating func deliver(_ message: Message) {
            group.network.append(message)
            group.deliver(at: group.network.count - 1)
        }

        subscript(token: RequestToken) -> Answer? { group.answers[token]?.answer }
    }

    @Test(arguments: [3, 5])
    func aFollowerSeesALogoutWithoutWaitingForAHeartbeat(size: Int) {
        var scene = Scene(size: size)
        scene.group.write(logout(1), at: scene.leader)
        #expect(scene.group[scene.follower].machine.status(1) == .valid)
        let token = scene.ask(.validate(proof(1, .peek)))
        scene.group.settle()
        #expect(scene[token]?.status == .revoked)
        #expect(scene.group.broken == nil)
    }

    @Test
    func theLeaderAndTheAskerAreAMajorityOfThree() {
        var scene = Scene()
        let (token, response) = scene.askAndHoldResponse()
        #expect(scene.group.network.isEmpty && scene[token] == nil)
        scene.deliver(response)
        #expect(scene[token]?.word == .readable)
    }

    @Test
    func theyAreNoMajorityOfFive() {
        var scene = Scene(size: 5)
        for other in scene.group.followers(of: scene.leader).dropFirst() {
            scene.group.isolate(other)
        }
        let token = scene.ask()
        scene.group.settle()
        #expect(scene[token] == nil)
        scene.group.tickAll(count: 2)
        #expect(scene[token]?.target == scene.leader)
    }

    @Test
    func aRequestConfirmsNoReadOfTheLeader() {
        var scene = Scene()
        _ = scene.ask()
        let request = scene.group.network.removeLast()
        let token = scene.group.submit(.read, at: scene.leader)
        scene.deliver(request)
        #expect(scene[token] == nil)
    }

    @Test
    func aReadDoesNotJoinARequestThatWasSent() {
        var scene = Scene()
        let (first, response) = scene.askAndHoldResponse()
        scene.group.cuts.insert([scene.leader, scene.follower])
        scene.group.write(logout(1), at: scene.leader)
        scene.group.heal()
        let second = scene.ask(.validate(proof(1, .peek)))
        scene.deliver(response)
        #expect(scene[first]?.word == .readable && scene[second] == nil)
        // A repeated response does not count for the next request either.
        scene.deliver(response)
        #expect(scene[second] == nil)
        scene.group.settle()
        #expect(scene[second]?.target == scene.leader)
    }

    @Test
    func aResponseToAnEarlierProcessIsIgnored() {
        var scene = Scene()
        let (_, response) = scene.askAndHoldResponse()
        scene.group.crash(scene.follower)
        scene.group.restart(scene.follower)
        scene.group.rest()
        let token = scene.ask()
        scene.deliver(response)
        #expect(scene[token] == nil)
    }

    @Test
    func aRequestOfALaterTermDeposesTheLeader() {
        var scene = Scene()
        _ = scene.ask()
        var request = scene.group.network.removeLast()
        request.term = Term(request.term.rawValue + 1)
        scene.deliver(request)
        #expect(!scene.group[scene.leader].isLeader)
    }

    @Test
    func anEntryOfAnotherTermAtTheSameIndexIsNotCommitted() throws {
        var scene = Scene()
        scene.group.submit(.write(store("a")), at: scene.leader)
        let append = try #require(scene.group.network.first { $0.to == scene.follower })
        scene.deliver(append)
        scene.group.network = []
        var (token, response) = scene.askAndHoldResponse()
        guard case .readResponse(var body) = response.body else { throw Unexpected() }
        let last = scene.group[scene.follower].raft.log.last
        body.commit = LogPosition(term: Term(last.term.rawValue - 1), index: last.index)
        response.body = .readResponse(body)
        scene.deliver(response)
        #expect(scene[token]?.target == scene.leader)
        #expect(scene.group[scene.follower].raft.commit < last.index)
        // For a while the follower does not try again.
        token = scene.ask()
        #expect(scene[token]?.target == scene.leader)
        scene.group.tickAll(count: 21)
        token = scene.ask()
        scene.group.settle()
        #expect(scene[token]?.word == .readable)
    }

    private struct Unexpected: Error {}

    @Test(arguments: [11, 200] as [UInt64])
    func aUseOrAnExpiryByTheLeadersClockGoesToTheLeader(seconds: UInt64) {
        var scene = Scene()
        let token = scene.ask(.validate(proof(1)))
        // The request is answered in the turn in which the leader first sees this time.
        scene.group.members[scene.group.index(of: scene.leader)].extra = .seconds(seconds)
        scene.group.deliver(at: 0)
        scene.group.network.removeAll { if case .readResponse = $0.body { false } else { true } }
        scene.group.settle()
        #expect(scene[token]?.target == scene.leader)
    }

    @Test
    func aUseThatIsDueIsRedirectedWithoutARound() {
        var scene = Scene()
        scene.group.advance(by: .seconds(12))
        scene.group.tick(scene.follower)
        let token = scene.ask(.validate(proof(1)))
        #expect(scene[token]?.target == scene.leader)
    }

    @Test
    func aFollowerThatIsCutOffNeverAnswers() {
        var scene = Scene()
        scene.group.isolate(scene.follower)
        let tokens = (0..<60).map { _ in
            defer { scene.group.tickAll() }
            return scene.ask()
        }
        scene.group.tickAll(count: 40)
        #expect(Set(scene.group.answers.words(tokens)) == [.redirect, .noLeader])
    }

    @Test
    func readsWaitForTheElectionIfTheLeaderIsSuspected() {
        var scene = Scene()
        let (token, leader) = (scene.ask(), scene.leader)
        scene.group.crash(leader)
        scene.group.turn(scene.follower) { replica, _ in replica.lostContact(with: leader) }
        scene.group.tickAll(count: 5)
        #expect(scene[token] == nil)
        scene.group.elect()
        scene.group.tickAll()
        #expect(scene[token] != nil && scene[token]?.target != leader)
    }
}
