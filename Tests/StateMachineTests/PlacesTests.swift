// Tests the bounds and the formats of places, devices and erasure.

import Bytes
import HoldfastWire
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Records of places and devices")
struct PlacesTests {
    private var machine = StateMachine.fresh()
    private let day: UInt64 = 86_400_000

    private mutating func turnOn() {
        var policy = SessionPolicy(name: bytes("default"), revision: 100)
        policy.hasPlaces = true
        _ = machine.apply(.raiseLevel(.fourth))
        _ = machine.apply(.setPolicy(policy))
    }

    private func use(_ number: Int, from ip: String) -> ValidateSession {
        let client = ClientInfo(ip: bytes(ip))
        return .init(handle: handle(number), digest: digest(number), purpose: .use, client: client)
    }

    @Test("a pool of addresses causes few writes and events, and suppresses no touch")
    mutating func pool() {
        turnOn()
        _ = machine.apply(.create(login(1, "alice")))
        var others: [FollowUp] = []
        for number in 0..<2_000 {
            machine.at(UInt64(number) * 50)
            let request = use(1, from: "10.\(number / 256).\(number % 256).1")
            if case .logVisit(let other) = machine.validate(request, now: machine.time).followUp {
                others.append(other)
            }
            _ = machine.apply(.visit([Visit(request)]))
        }
        #expect(others.count == 6 + 100 / 15 && others.last == .logTouch)
        #expect(machine.signals.moved == 2 && machine.fullCheck == [])
    }

    @Test("a session that never moves grows only by its label and a byte")
    mutating func size() throws {
        _ = machine.apply(.create(login(0, "alice")))
        turnOn()
        var labeled = login(2, "alice")
        labeled.place = Array("AS4200000000 DE".utf8)
        for create in [login(1, "alice"), labeled] { _ = machine.apply(.create(create)) }
        let sizes = machine.list(bytes("alice")).map(\.payload.count)
        #expect(sizes.map { $0 - sizes[0] } == [0, 0, 16])
    }

    @Test(
        "a first label from the login's network takes no list of places, and hides no copy",
        arguments: [
            ("10.0.0.1", "10.0.0.1", true), ("10.0.0.1", "10.0.0.2", true), ("", "", true),
            ("10.0.0.1", "10.0.1.1", false), ("10.0.0.1", "", false), ("", "10.0.0.1", false),
        ]
    )
    mutating func lateLabel(loginIP: String, ip: String, hasStayed: Bool) throws {
        turnOn()
        var create = login(1, "alice")
        create.ip = bytes(loginIP)
        _ = machine.apply(.create(create))
        let before = try #require(machine.session(handle(1))).payload.count
        let visits = ["DE", "FR", "DE", "FR"].map { label in
            var visit = Visit(use(1, from: ip))
            visit.label = bytes(label)
            return visit
        }
        _ = machine.apply(.visit([visits[0], visits[0]]))
        let session = try #require(machine.session(handle(1)))
        let last = try #require(machine.lastPlace(of: session))
        #expect((session.payload.count == before + 3) == hasStayed)
        #expect(last.label == bytes("DE") && last.ip == bytes(hasStayed ? loginIP : ip))
        #expect(machine.signals.moved == (ip == "10.0.1.1" ? 1 : 0))
        _ = machine.apply(.visit(Array(visits[1...])))
        #expect(machine.signals.moved == 1 && machine.signals.twoPlaces == 1)
        #expect(machine.fullCheck == [])
    }

    @Test("events expire from level 4 on, also in an idle group, and a reader learns of it")
    mutating func age() throws {
        var ids: [EventID] = []
        for number in 0..<300 {
            machine.at(UInt64(number / 150) * 5 * day)
            _ = machine.apply(.create(login(number, "alice", idle: 0, lifetime: 900 * day)))
            ids.append(machine.lastEvent)
        }
        machine.at(31 * day)
        #expect(machine.events(after: .zero, limit: 999)?.count == 300)
        turnOn()
        machine.at(31 * day)
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(machine.events(after: ids[148], limit: 999) == nil)
        #expect(machine.events(after: ids[149], limit: 999)?.map(\.id) == Array(ids[150...]))
        #expect(machine.nextDeadline == .test(35 * day + day / 24))
        machine.at(35 * day + day / 24)
        #expect(machine.eventBytes == 0 && machine.events(after: ids[299], limit: 9) == [])
    }

    @Test("devices and events go to their groups in a split, and expire there")
    mutating func split() throws {
        turnOn()
        for number in 0..<40 {
            var create = login(number, "user-\(number)")
            create.deviceID = 1
            _ = machine.apply(.create(create))
        }
        for group in 0..<4 {
            let split = StateMachine.split(group, of: 4, oldCount: 1, isTogether: false) { _ in
                machine
            }
            var child = try StateMachine(snapshot: split.encodedSnapshot())
            let slots = HashSlot.range(ofGroup: group, groupCount: 4)
            for number in 0..<40 {
                let subject = bytes("user-\(number)")
                #expect(
                    (child.devicesRecord(of: subject, in: .default) != nil)
                        == slots.contains(HashSlot.of(subject))
                )
                #expect(
                    child.history(of: subject, limit: 9).isEmpty
                        != slots.contains(handle(number).slot)
                )
            }
            for _ in 0..<9 { child.at(90 * day) }
            #expect(child.records.count == 0 && child.fullCheck == [])
        }
    }

    @Test(
        "a restored replica stays equal, within the prices",
        arguments: 1...3 as ClosedRange<UInt64>
    )
    mutating func replicas(seed: UInt64) throws {
        turnOn()
        var (source, random, replica) = (CommandSource(seed: seed), SeededRandom(seed), machine)
        source.names = 40
        for step in 0..<1_000 as Range<UInt64> {
            var command = source.next()
            let subject = bytes("user-\(random.below(3))")
            if case .create(var create) = command {
                create.deviceID = UInt64(random.below(30))
                if random.below(2) == 0 { create.place = random.bytes(1 + random.below(64)) }
                command = .create(create)
            } else if case .oldCall = command {
                command = .visit((0..<40).map { Visit(use($0, from: "10.0.\(random.below(5)).1")) })
                if random.below(30) == 0 { command = .forget(ForgetSubject(subject: subject)) }
            }
            var writer = ByteWriter()
            command.encode(into: &writer)
            var reader = ByteReader(writer.bytes)
            machine.at(step * 900)
            replica.at(step * 900)
            let bound = machine.memoryBytes + machine.price(of: command).added
            #expect(try machine.apply(command) == replica.apply(Command(from: &reader)))
            if case .create = command { #expect(machine.memoryBytes <= bound) }
            guard step % 50 == 49 else { continue }
            replica = try StateMachine(snapshot: replica.encodedSnapshot())
            try #require(replica.digest == machine.digest && replica.fullCheck == [])
            let all = machine.events(after: nil, limit: 999)?.filter { $0.subject == subject }
            #expect(all == replica.history(of: subject, limit: 999).reversed())
        }
        let seen = machine.signals
        #expect(![seen.moved, seen.twoPlaces, seen.newDevices, seen.forgotten].contains(0))
    }

    @Test("a damaged record is refused, or safe to use")
    mutating func damage() throws {
        turnOn()
        _ = machine.apply(.create(login(1, "alice")))
        _ = machine.apply(.visit(["10.0.0.1", "10.0.1.1", "::1"].map { Visit(use(1, from: $0)) }))
        let intact = try #require(machine.session(handle(1))).payload
        var (random, accepted) = (SeededRandom(1), 0)
        for _ in 0..<3_000 {
            var payload = Array(intact.dropLast(random.below(2) * random.below(80)))
            payload[payload.count - 1 - random.below(90)] = random.bytes(1)[0]
            guard SessionLayout.isWellFormedSession(payload) else { continue }
            let view = SessionView(payload: payload)
            _ = view.checkPlace(label: nil, ip: bytes("10.0.0.1"), at: machine.time)
            #expect(SessionLayout.isWellFormedSession(view.with(view.tail).payload))
            accepted += 1
        }
        #expect(100..<2_000 ~= accepted)
    }
}
