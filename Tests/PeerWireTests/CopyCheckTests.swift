// Tests the rules of `CopyCheck` that `CopyCluster` does not reach.

import PeerWire
import RaftCore
import Testing

@Suite("The check for copies")
struct CopyCheckTests {
    private let peer = NodeID(2)

    private func at(_ milliseconds: UInt64) -> Instant { Instant(milliseconds * 1_000_000) }

    private func greeting(of process: UInt64?) -> Hello {
        var greeting = hello(2)
        greeting.process = process
        return greeting
    }

    private func notice(progress: UInt64 = 0, recorded: UInt64 = 0) -> Notice {
        var notice = Notice(
            from: peer,
            to: peer,
            isLowOnSpace: false,
            time: 0,
            recordedIncarnation: incarnation
        )
        (notice.progress, notice.recordedProgress) = (progress, recorded)
        return notice
    }

    private func recordedProgress(in check: CopyCheck) -> UInt64 {
        var notice = notice()
        check.report(in: &notice, rows: 0)
        return notice.recordedProgress
    }

    @Test("a late notice of a restarted node's previous process names no clone")
    func restart() {
        var check = CopyCheck()
        check.reached(peer, process: 1)
        #expect(check.admit(greeting(of: 2), from: "new", at: at(100)) == false)
        check.receive(notice(), of: 1, at: at(1_000))
        #expect(check.clones(at: at(1_000)).isEmpty)
        check.reached(peer, process: 2)
        check.lostLink(to: peer, process: 1)
        #expect(check.admit(greeting(of: 2), from: "new", at: at(1_100)) == true)
        #expect(check.admit(greeting(of: 1), from: "old", at: at(1_100)) == false)
    }

    @Test("a hello without a process, as from 0.5.0, is admitted")
    func previousRelease() {
        var check = CopyCheck()
        check.reached(peer, process: 1)
        #expect(check.admit(greeting(of: nil), from: "", at: at(0)) == true)
    }

    @Test("only the member's progress is recorded, and it never falls")
    func progress() {
        var check = CopyCheck()
        check.reached(peer, process: 1)
        check.receive(notice(progress: 7), of: nil, at: at(0))
        check.receive(notice(progress: 9), of: 2, at: at(0))
        check.receive(notice(progress: 5), of: 1, at: at(0))
        #expect(recordedProgress(in: check) == 7)
    }

    @Test("the progress of another disk says nothing about this one")
    func otherDisk() throws {
        let (check, other) = (CopyCheck(), try #require(Incarnation(rawValue: 99)))
        #expect(check.isBehind(notice(recorded: 8), rows: 7, own: incarnation))
        #expect(!check.isBehind(notice(recorded: 7), rows: 7, own: incarnation))
        #expect(!check.isBehind(notice(recorded: 8), rows: 7, own: other))
    }

    @Test(
        "a file is a copy only if it has two known birth times that differ",
        arguments: [(5, 5, false), (5, 6, true), (0, 0, false), (0, 6, false), (5, 0, false)]
            as [(UInt64, UInt64, Bool)]
    )
    func births(written: UInt64, now: UInt64, isCopy: Bool) throws {
        var (check, loaded) = (CopyCheck(), CopyCheck())
        check.reached(peer, process: 1)
        check.receive(notice(progress: 7), of: 1, at: at(0))
        check.skip(past: 100)
        let verdict = try loaded.load(check.encoded(birth: written), birth: now)
        #expect(verdict == isCopy)
        #expect(recordedProgress(in: loaded) == 7)
        #expect(!loaded.isBehind(notice(recorded: 100), rows: 0, own: incarnation))
    }
}
