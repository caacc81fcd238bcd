import NIOCore
import Testing

@testable import HoldfastClient

/// A test caller; its identity is the request's id.
private final class Caller: Sendable {
    let name: String
    init(_ name: String) { self.name = name }
}

private let start = NIODeadline.uptimeNanoseconds(1_000_000_000)
private let bounds = ConnectionMachine<Caller>.Bounds(
    connect: .seconds(1),
    attempt: .seconds(6),
    silence: .seconds(1),
    idle: .seconds(10),
    inFlight: 2,
    waiting: 3
)

private func machine(ready: Bool = true) -> ConnectionMachine<Caller> {
    var machine = ConnectionMachine<Caller>(bounds: bounds, now: start)
    guard ready else { return machine }
    machine.connected()
    _ = machine.matchReply()
    return machine
}

extension ConnectionMachine<Caller> {
    fileprivate mutating func submit(_ caller: Caller, seconds: Int64 = 10) -> Caller? {
        let deadline = start + .seconds(seconds)
        return submit(
            .init(
                id: ObjectIdentifier(caller),
                caller: caller,
                bytes: ByteBuffer(string: caller.name),
                deadline: deadline
            )
        )
    }

    /// Returns the requests that are sent now.
    fileprivate mutating func sent(at time: NIODeadline = start) -> [String] {
        var sent: [String] = []
        while let bytes = nextToSend(now: time) { sent.append(String(buffer: bytes)) }
        return sent
    }

    /// Returns the caller that gets the next reply.
    fileprivate mutating func reply() -> String {
        switch matchReply() {
        case .deliver(let caller): caller.name
        case .drop: "(dropped)"
        case .handshakeCompleted: "(greeted)"
        case .close: "(close)"
        }
    }
}

@Suite struct ConnectionMachineTests {
    private let a = Caller("a")
    private let b = Caller("b")
    private let c = Caller("c")
    private let d = Caller("d")

    @Test func `Each reply goes to the caller that sent the request`() {
        var machine = machine()
        _ = (machine.submit(a), machine.submit(b))
        #expect(machine.sent() == ["a", "b"])
        #expect([machine.reply(), machine.reply()] == ["a", "b"])
        #expect(machine.isIdle)
    }

    @Test func `No request is sent before the HELLO reply`() {
        var machine = machine(ready: false)
        #expect(machine.submit(a) == nil)
        #expect(machine.sent() == [])
        machine.connected()
        #expect(machine.sent() == [])
        #expect(machine.reply() == "(greeted)")
        #expect(machine.sent() == ["a"])
    }

    @Test
    func `The number of unanswered requests is limited, and each reply lets the next one out`() {
        var machine = machine()
        _ = (machine.submit(a), machine.submit(b), machine.submit(c))
        #expect(machine.sent() == ["a", "b"])
        #expect(machine.reply() == "a")
        #expect(machine.sent() == ["c"])
    }

    @Test func `A full queue rejects the request`() {
        var machine = machine(ready: false)
        _ = (machine.submit(a), machine.submit(b), machine.submit(c))
        #expect(machine.submit(d)?.name == "d")
    }

    @Test func `The reply to an abandoned request is discarded`() {
        var machine = machine()
        _ = (machine.submit(a), machine.submit(b))
        _ = machine.sent()
        #expect(machine.abandon(ObjectIdentifier(a))?.sent == true)
        #expect(machine.abandon(ObjectIdentifier(a)) == nil)
        #expect([machine.reply(), machine.reply()] == ["(dropped)", "b"])
    }

    @Test func `A request that is abandoned before it is sent is never sent`() {
        var machine = machine()
        _ = (machine.submit(a), machine.submit(b), machine.submit(c))
        _ = machine.sent()
        #expect(machine.abandon(ObjectIdentifier(c))?.sent == false)
        _ = machine.reply()
        #expect(machine.sent() == [])
    }

    @Test func `A reply without a request closes the connection`() {
        var machine = machine()
        #expect(machine.reply() == "(close)")
    }

    @Test func `Closing reports which requests were sent`() {
        var machine = machine()
        _ = (machine.submit(a), machine.submit(b), machine.submit(c))
        _ = machine.sent()
        let left = machine.close()
        #expect(left.map(\.caller.name) == ["a", "b", "c"])
        #expect(left.map(\.sent) == [true, true, false])
        #expect(machine.submit(d)?.name == "d")
        #expect(machine.nextTick() == nil)
    }

    @Test func `Deadlines apply to waiting and to sent requests`() {
        var machine = machine()
        _ = (machine.submit(a, seconds: 2), machine.submit(b), machine.submit(c, seconds: 2))
        _ = machine.sent()
        machine.received(now: start + .seconds(2))
        let (expired, action) = machine.tick(now: start + .seconds(2))
        #expect(expired.map(\.caller.name) == ["a", "c"])
        #expect(expired.map(\.sent) == [true, false])
        #expect(action == .keepOpen)
        #expect([machine.reply(), machine.reply()] == ["(dropped)", "b"])
    }

    @Test func `Silence triggers one probe in each interval, and received bytes restart it`() {
        var machine = machine()
        _ = machine.submit(a)
        _ = machine.sent()
        #expect(machine.nextTick() == start + .seconds(1))
        #expect(machine.tick(now: start + .seconds(1)).action == .suspect)
        #expect(machine.tick(now: start + .milliseconds(1_500)).action == .keepOpen)
        machine.received(now: start + .milliseconds(1_900))
        #expect(machine.tick(now: start + .milliseconds(2_800)).action == .keepOpen)
        #expect(machine.nextTick() == start + .milliseconds(2_900))
    }

    @Test func `An idle connection is never probed`() {
        var machine = machine()
        #expect(machine.nextTick() == nil)
        #expect(machine.tick(now: start + .seconds(100)).action == .keepOpen)
        _ = machine.submit(a, seconds: 200)
        _ = machine.sent(at: start + .seconds(100))
        #expect(machine.nextTick() == start + .seconds(101))
    }

    @Test func `After a long silence a request waits for a new HELLO reply`() {
        var machine = machine()
        machine.received(now: start)
        #expect(
            machine.restartHandshakeIfIdle(now: start + .seconds(100)) == false,
            "nothing to send"
        )
        _ = machine.submit(a, seconds: 200)
        #expect(machine.restartHandshakeIfIdle(now: start + .milliseconds(9_999)) == false)
        #expect(machine.restartHandshakeIfIdle(now: start + .seconds(100)) == true)
        #expect(machine.sent(at: start + .seconds(100)) == [])
        #expect(machine.reply() == "(greeted)")
        #expect(machine.sent(at: start + .seconds(100)) == ["a"])
        _ = machine.submit(b, seconds: 200)
        #expect(
            machine.restartHandshakeIfIdle(now: start + .seconds(100)) == false,
            "a reply is outstanding"
        )
    }

    @Test func `Without a new HELLO reply the connection closes, and the request was not sent`() {
        var machine = machine()
        _ = machine.submit(a, seconds: 200)
        #expect(machine.restartHandshakeIfIdle(now: start + .seconds(100)) == true)
        #expect(machine.nextTick() == start + .seconds(101))
        let action = machine.tick(now: start + .seconds(101)).action
        #expect(action == .close("no reply to HELLO in time"))
        #expect(machine.close().map(\.sent) == [false])
    }

    @Test func `A request without a reply in time closes the connection`() {
        var machine = machine()
        _ = machine.submit(a)
        _ = machine.sent()
        machine.received(now: start + .milliseconds(5_900))
        #expect(machine.tick(now: start + .milliseconds(5_999)).action == .keepOpen)
        #expect(machine.tick(now: start + .seconds(6)).action == .close("no reply in time"))
    }

    @Test func `A connect that takes too long is given up`() {
        var machine = machine(ready: false)
        #expect(machine.nextTick() == start + .seconds(1))
        #expect(machine.tick(now: start + .seconds(1)).action == .close("no connection in time"))
    }
}
