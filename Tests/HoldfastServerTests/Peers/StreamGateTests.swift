// The number and order of the snapshots that a node sends at a time.

import RaftCore
import Testing

@testable import HoldfastServer
@testable import NodeStorage

@Suite("Streams of snapshots")
struct StreamGateTests {
    private let older = LogPosition(term: Term(1), index: LogIndex(10))
    private let newer = LogPosition(term: Term(1), index: LogIndex(20))
    private let newest = LogPosition(term: Term(1), index: LogIndex(30))

    private func stream(_ group: UInt16, _ follower: UInt64) -> StreamGate.Stream {
        StreamGate.Stream(group: GroupID(group), follower: NodeID(follower))
    }

    @Test("no more than the limit are open at a time, over all groups")
    func limit() {
        var gate = StreamGate(limit: 2, timeout: 100)
        // The first two are admitted, a third is not, and open ones continue.
        let wanted = [stream(0, 2), stream(1, 2), stream(2, 2), stream(0, 2)]
        let answers = wanted.map { gate.admits($0, older, offset: 0, at: Instant(1)) }
        #expect(answers == [true, true, false, true])
        gate.close(stream(0, 2))
        let isIn = gate.admits(stream(2, 2), older, offset: 0, at: Instant(3))
        #expect(isIn)
        #expect(gate.count == 2)
    }

    @Test("a stream that stalls loses its place, whether it asks or not")
    func abandoned() {
        for asksOn in [false, true] {
            var gate = StreamGate(limit: 1, timeout: 100)
            let isIn = gate.admits(stream(0, 2), older, offset: 7, at: Instant(1))
            #expect(isIn)
            if asksOn { _ = gate.admits(stream(0, 2), older, offset: 7, at: Instant(90)) }
            let early = gate.takeStalled(at: Instant(101))
            #expect(early == [])
            let late = gate.takeStalled(at: Instant(102))
            #expect(late == [stream(0, 2)])
            let second = gate.admits(stream(0, 3), older, offset: 0, at: Instant(103))
            #expect(second)
        }
    }

    @Test("a stream that progresses keeps its place")
    func movesOn() {
        var gate = StreamGate(limit: 1, timeout: 100)
        for piece in 0..<10 as Range<UInt64> {
            let isIn = gate.admits(stream(0, 2), older, offset: piece, at: Instant(1 + 90 * piece))
            #expect(isIn)
            let over = gate.takeStalled(at: Instant(2 + 90 * piece))
            #expect(over == [])
        }
    }

    @Test("a stream that restarts with a newer snapshot waits behind all others")
    func overtaken() {
        var gate = StreamGate(limit: 1, timeout: 100)
        let steps: [(follower: UInt64, snapshot: LogPosition, offset: UInt64, isIn: Bool)] = [
            (2, older, 0, true), (3, older, 0, false),
            // It had received nothing of the first one.
            (2, newer, 0, true), (2, newer, 7, true),
            // It had received a part of the second one.
            (2, newest, 0, false), (3, older, 0, true),
        ]
        for step in steps {
            let isIn = gate.admits(
                stream(0, step.follower),
                step.snapshot,
                offset: step.offset,
                at: Instant(1)
            )
            #expect(isIn == step.isIn)
        }
    }

    @Test("a stream that restarts while no other waits gets the full time again")
    func renewed() {
        var gate = StreamGate(limit: 1, timeout: 100)
        _ = gate.admits(stream(0, 2), older, offset: 7, at: Instant(1))
        let isIn = gate.admits(stream(0, 2), newer, offset: 0, at: Instant(90))
        #expect(isIn)
        let early = gate.takeStalled(at: Instant(190))
        #expect(early == [])
        let late = gate.takeStalled(at: Instant(191))
        #expect(late == [stream(0, 2)])
    }

    @Test("the stream that has waited longest comes first, and one that no longer asks is dropped")
    func order() {
        var gate = StreamGate(limit: 1, timeout: 100)
        let first = [1, 2, 3].map { gate.admits(stream(0, $0), older, offset: 0, at: Instant(1)) }
        #expect(first == [true, false, false])
        gate.close(stream(0, 1))
        // The first one restarts, as after damage.
        let second = [1, 3, 2].map { gate.admits(stream(0, $0), older, offset: 0, at: Instant(50)) }
        #expect(second == [false, false, true])
        gate.close(stream(0, 2))
        let third = [1].map { gate.admits(stream(0, $0), older, offset: 0, at: Instant(150)) }
        #expect(third == [false], "3 may still ask")
        let fourth = [1].map { gate.admits(stream(0, $0), older, offset: 0, at: Instant(151)) }
        #expect(fourth == [true])
    }

    @Test("a node that no longer leads a group has no streams of it")
    func closed() {
        var gate = StreamGate(limit: 2, timeout: 100)
        let wanted = [stream(0, 2), stream(1, 2), stream(0, 3), stream(1, 3)]
        let answers = wanted.map { gate.admits($0, older, offset: 0, at: Instant(1)) }
        #expect(answers == [true, true, false, false])
        gate.closeAll(of: GroupID(0))
        #expect(gate.count == 1)
        let isIn = gate.admits(stream(1, 3), older, offset: 0, at: Instant(2))
        #expect(isIn)
        let left = gate.takeStalled(at: Instant(1_000))
        #expect(left == [stream(1, 2), stream(1, 3)])
    }
}
