// Tests which writes are dropped because their client has given them up.

import Routing
import Testing

@Suite("The presence of a client")
struct PresenceTests {
    private var presence = Presence()

    private mutating func tick(_ count: Int = 1, answered: UInt64 = 0, isReading: Bool = true) {
        for _ in 0..<count {
            presence.tick(.waiting(answered: answered), isReading: isReading, patience: 5)
        }
    }

    private mutating func verdict(isTickNear: Bool = false) -> Presence.Verdict {
        presence.verdictOnWrite(isTickNear: isTickNear)
    }

    @Test("a pipeline that gets replies runs to its end, although its sender has closed")
    mutating func progress() {
        presence.hasInputEnded = true
        for answered: UInt64 in 1...100 {
            tick(5, answered: answered, isReading: false)
            #expect(verdict() == .run)
        }
    }

    @Test("after a wait the writes of a closed connection are dropped, also behind later replies")
    mutating func waited() {
        tick(6)
        presence.hasInputEnded = true
        #expect(presence.hasGivenUp)
        tick(answered: 1)
        #expect(verdict() == .drop)
    }

    @Test("a wait costs an open connection nothing if its socket was read")
    mutating func patient() {
        tick(60)
        #expect(verdict() == .run)
        tick(answered: 1)
        presence.hasInputEnded = true
        #expect(verdict() == .run, "it was seen open")
    }

    @Test("after a pause the node listens until a tick that is not near", arguments: [false, true])
    mutating func pause(isTickNear: Bool) {
        presence.paused()
        #expect(verdict(isTickNear: isTickNear) == .wait)
        tick()
        #expect(verdict() == (isTickNear ? .wait : .run))
        tick()
        #expect(verdict() == .run)
    }

    @Test("a second pause undoes what the node has heard")
    mutating func twoPauses() {
        presence.paused()
        #expect(verdict() == .wait)
        presence.paused()
        tick()
        #expect(verdict() == .wait)
    }

    @Test("the end may be behind unread data", arguments: [false, true])
    mutating func hidden(isClosed: Bool) {
        tick(6, isReading: false)
        for _ in 0..<5 {
            #expect(verdict() == .wait)
            presence.received(byteCount: 1 << 20)
            tick(isReading: false)
        }
        presence.hasInputEnded = isClosed
        #expect(verdict() == (isClosed ? .drop : .run))
    }

    @Test("neither a slow upload nor a wait before an idle time makes a write late")
    mutating func innocent() {
        tick(60)
        presence.tick(.none, isReading: true, patience: 5)
        for _ in 0..<60 { presence.tick(.partial, isReading: true, patience: 5) }
        presence.hasInputEnded = true
        #expect(verdict() == .run)
    }

    @Test("only a long gap is a pause, and input counts as late for a while after it")
    func pauses() {
        var watch = PauseWatch(patience: 5, tickMilliseconds: 50)
        let found = [9_000, 9_250, 9_501, 9_502].map { watch.hasPaused(before: $0, tick: 7) }
        #expect(found == [false, false, true, false])
        #expect([7, 12, 13].map(watch.isResuming) == [true, true, false])
    }
}
