// Tests that a forwarded write is applied at most once. Each write adds 1 to the same counter.

import Bytes
import HoldfastWire
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Forwarded writes")
struct ReceiptTests {
    private var machine = StateMachine.fresh()
    private let increment = Command.call(Call(["INCRBY", "counter", "1"].map(bytes))!)

    init() { _ = machine.apply(.raiseLevel(.third)) }

    private mutating func send(
        _ number: Int,
        oldest: Int = 0,
        lane: UInt64? = nil,
        from sender: Int = 7,
        after predecessor: UInt64? = nil,
        of application: Int? = nil
    ) -> Outcome {
        var id = ForwardID(
            sender: UInt64(sender),
            number: UInt64(number),
            oldest: UInt64(oldest),
            lane: lane ?? UInt64(number)
        )
        (id.predecessor, id.application) = (predecessor, application.flatMap(ApplicationID.init))
        return machine.apply(.forwarded(increment, id))
    }

    private func count(_ value: Int) -> Outcome { .reply(.number(value)) }

    @Test("a repeat gets the first reply, in any order, until its sender has closed the number")
    mutating func repeats() {
        #expect([2, 0, 2, 1, 0, 1].map { send($0) } == [1, 2, 1, 3, 2, 3].map(count))
        #expect(send(0, from: 8) == count(4) && send(4, oldest: 2) == count(5))
        #expect([1, 2, 3].map { send($0) } == [.refused(.forgotten), count(1), count(6)])
        #expect(machine.receipts[0].senders.count == 2)
    }

    @Test("a kept outcome is no small slice of a large record")
    mutating func slices() throws {
        let large = ArraySlice(repeating: UInt8(0x61), count: 4_000)
        let (handle, digest) = (SessionHandle(high: 1, low: 2), SecretDigest(1, 2, 3, 4))
        var create = CreateSession(
            handle: handle,
            digest: digest,
            subject: bytes("u"),
            idle: .zero,
            lifetime: .seconds(60)
        )
        create.fields = [
            SessionField(name: [1], value: [1]), SessionField(name: [2], value: large),
        ]
        _ = machine.apply(.call(try #require(Call([bytes("SET"), large, [1]]))))
        let commands: [Command] = [
            .call(try #require(Call([bytes("GETDEL"), large]))), .create(create),
            .takeField(TakeField(id: HashedID(handle, digest), name: [1])),
        ]
        for (number, command) in commands.enumerated() {
            let id = ForwardID(sender: 1, number: UInt64(number), oldest: 0, lane: 0)
            let first = machine.apply(.forwarded(command, id))
            let kept = machine.apply(.forwarded(command, id))
            #expect(kept == first)
            // A slice of a record begins after its header, and a copy at 0.
            switch kept {
            case .reply(.bulk(let value)), .value(let value?): #expect(value.startIndex == 0)
            case .created(let info, _): #expect(info.subject.startIndex == 0)
            default: Issue.record("unexpected \(kept)")
            }
        }
    }

    @Test("a write does not run after a later one of the same client and slot")
    mutating func order() {
        #expect(send(2, lane: 5) == count(1) && send(1, lane: 6) == count(2))
        #expect(send(0, lane: 5) == .refused(.overtaken) && send(3, lane: 5) == count(3))
    }

    @Test("a write runs only after its predecessor has run, or has been given up")
    mutating func predecessors() {
        #expect(send(2, after: 1) == .refused(.early) && send(1) == count(1))
        #expect(send(2, after: 1) == count(2) && send(4, after: 3) == .refused(.early))
        #expect(send(4, oldest: 4, after: 3) == count(3) && send(3) == .refused(.forgotten))
    }

    @Test("the proxies of an application cannot displace others, nor one that has just written")
    mutating func proxies() throws {
        _ = machine.apply(.raiseLevel(.sixth))
        #expect([nil, 5, 0, 5].map { send(0, of: $0) } == [1, 2, 3, 2].map(count))
        let limits = ReceiptLimits.proxies
        for sender in 101..<100 + limits.senders { _ = send(0, from: sender, of: 5) }
        #expect(send(0, from: 1, of: 5) == .refused(.tooManySenders))
        for number in 1...limits.total { _ = send(number, from: 101, of: 5) }
        #expect(send(1, from: 101, of: 5) == .refused(.forgotten))
        #expect([nil, 5, 0].map { send(0, of: $0) } == [1, 2, 3].map(count))
        let original = machine
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(machine.encodedSnapshot() == original.encodedSnapshot())
        #expect(send(0, of: 0) == .refused(.forgotten))
        machine.at(86_400_000)
        #expect(send(0, from: 1, of: 5) == count(limits.senders + limits.total + 3))
    }

    @Test("a full table refuses a proxy's new writes, except its oldest, and drops no receipt")
    mutating func fullTable() {
        _ = machine.apply(.raiseLevel(.latest))
        let each = ReceiptLimits.proxies.total / 4
        for number in 0..<4 * each { _ = send(1 + number % each, from: number / each, of: 5) }
        #expect(send(each + 1, from: 0, of: 5) == .refused(.tooManySenders))
        #expect(send(1, from: 0, of: 5) == count(1))
        #expect(send(0, from: 0, of: 5) == count(4 * each + 1))
        #expect(send(each + 1, oldest: 9, from: 0, of: 5) == count(4 * each + 2))
    }

    @Test("the repeat of a large GETEX gets its value while the key is unchanged")
    mutating func largeLoads() throws {
        _ = machine.apply(.raiseLevel(.latest))
        let value = String(repeating: "v", count: 300_000)
        try machine.run("SET k \(value)")
        let load = try keyCommand("GETEX k EX 100")
        func replies() -> [Outcome] {
            (0..<UInt64(40)).map {
                var id = ForwardID(sender: 1, number: $0, oldest: 0, lane: $0)
                id.application = .default
                return machine.apply(.forwarded(load, id))
            }
        }
        #expect((replies() + replies()).allSatisfy { $0 == .reply(.text(value)) })
        try machine.run("SET k other")
        #expect(replies().last == .refused(.forgotten))
    }

    @Test("a snapshot has the numbers but not the replies, and both replicas stay equal")
    mutating func snapshot() throws {
        for number in [300, 5, 70_000] { _ = send(number, oldest: 3) }
        _ = send(0, from: 1)
        var original = machine
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect([2, 5, 300, 70_000].allSatisfy { send($0) == .refused(.forgotten) })
        #expect(machine.digest == original.digest && send(6) == count(5))
        #expect(machine.digest != original.digest)
        _ = original.apply(
            .forwarded(increment, ForwardID(sender: 7, number: 6, oldest: 0, lane: 6))
        )
        #expect(machine.encodedSnapshot() == original.encodedSnapshot())
    }

    @Test("neither time nor the limits let a repeat run")
    mutating func limits() throws {
        for number in 0...ReceiptLimits.nodes.perSender { _ = send(number) }
        let last = ReceiptLimits.nodes.perSender
        #expect(send(0) == .refused(.forgotten) && send(last) == count(last + 1))
        machine.at(400 * 86_400_000)
        #expect(send(last) == .refused(.forgotten) && machine.encodedSnapshot().count < 1_000)
        for sender in 100..<100 + ReceiptLimits.nodes.senders + 10 {
            machine.at(401 * 86_400_000 + UInt64(sender))
            _ = (send(0, from: sender), send(last))
        }
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(machine.receipts[0].senders.count == ReceiptLimits.nodes.senders)
        #expect(send(last) == .refused(.forgotten) && send(0, from: 200) == .refused(.forgotten))
    }

    @Test("only a client's write can be forwarded, and only once")
    func codec() throws {
        let id = ForwardID(sender: .max, number: 300, oldest: 7, lane: 1 << 40)
        func decoded(_ command: Command) -> Command? {
            var writer = ByteWriter()
            command.encode(into: &writer)
            var reader = ByteReader(writer.bytes)
            return try? Command(from: &reader)
        }
        let good = Command.forwarded(increment, id)
        #expect(decoded(good) == good && good.addsState)
        var extended = id
        (extended.predecessor, extended.application) = (299, ApplicationID(127))
        let later = Command.forwarded(increment, extended)
        #expect(decoded(later) == later)
        for inner in [good, .time, .touch([]), .raiseLevel(.third)] {
            #expect(decoded(.forwarded(inner, id)) == nil)
        }
    }
}
