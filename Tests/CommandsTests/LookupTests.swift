// Tests that a lookup gives the reply of the step that it stands for.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import NIOCore
import Secrets
import StateMachine
import Testing

@Suite("Lookups")
struct LookupTests {
    private let reader = RequestReader(
        secrets: SystemSecrets(),
        bounds: .init(valueBytesMax: 1 << 20)
    )
    private var machine = StateMachine(seed: HashSeed(low: 1, high: 2))

    init() { _ = machine.apply(.raiseLevel(.latest)) }

    private func frame(_ text: String) -> RequestFrame {
        RequestFrame(arguments: text.split(separator: " ").map { Array($0.utf8) })
    }

    @discardableResult
    private mutating func run(_ text: String) throws -> RESPValue {
        guard case .keyed(let step) = try reader.read(frame(text)) else { throw ErrorReply.syntax }
        return switch step.action {
        case .write(let command, let reply): reply(machine.apply(command))
        case .validate(let proof, let reply):
            reply(machine.validate(proof, now: machine.time), machine.time, machine.dateOffset)
        default: step.action.read(machine.keyspace, now: machine.time)
        }
    }

    private mutating func create(_ arguments: String) throws -> String {
        let reply = try run("SESSION CREATE \(arguments)")
        guard case .map(let pairs) = reply,
            case .bulk(let id)? = pairs.first(where: { $0.hasKey("id") })?.value
        else { throw ErrorReply("\(reply)") }
        return String(decoding: id, as: UTF8.self)
    }

    private func find(_ text: String, after seconds: UInt64 = 0) throws -> Lookup.Finding? {
        let request = frame(text)
        return reader.lookup(request, of: try reader.command(request))?
            .find(
                request,
                keyHash: nil,
                in: machine,
                now: machine.time.advanced(by: .seconds(seconds))
            )
    }

    private mutating func compare(_ text: String) throws {
        let expected = try run(text)
        switch try #require(try find(text)) {
        case .value(let reply): #expect(reply == expected)
        case .session(let session):
            #expect(session.reply(to: frame(text)) == expected)
            for version in [RESPVersion.two, .three] {
                var direct = ReplyWriter(buffer: ByteBuffer(), version: version)
                var built = direct
                session.writeReply(to: frame(text), into: &direct)
                built.value(expected)
                #expect(String(buffer: direct.buffer) == String(buffer: built.buffer))
            }
        }
    }

    @Test("GET of a string, another type and no key")
    mutating func strings() throws {
        try run("SET a 1")
        try run("SADD b 1")
        for key in ["a", "b", "c"] { try compare("get \(key)") }
    }

    @Test(
        "a valid session has the same bytes, also under its old id",
        arguments: [
            "alice", "alice IDLE 0", "alice AAL 2 AMR otp SET f v g w",
            String(repeating: "s", count: 200) + " AMR pwd",
        ]
    )
    mutating func sessions(arguments: String) throws {
        let id = try create(arguments)
        for options in ["", "GETALL", "IP 10.0.0.1 AGENT a NOTOUCH GET g"] {
            try compare("SESSION VALIDATE \(id) \(options)")
        }
        try run("SESSION ROTATE \(id)")
        try compare("SESSION VALIDATE \(id) GETALL")
    }

    @Test("only a list of many sessions leaves the event loop")
    mutating func longList() throws {
        guard case .keyed(let list) = try reader.read(frame("SESSION LIST alice")) else {
            throw ErrorReply.syntax
        }
        for _ in 0..<256 { _ = try create("alice") }
        #expect(list.action.steps(in: machine) <= Steps.readInTurn)
        _ = try create("alice")
        #expect(list.action.steps(in: machine) > Steps.readInTurn)
    }

    @Test("a session that is not simply valid needs a step")
    mutating func steps() throws {
        let (id, phone) = (try create("alice IDLE 600"), try create("bob REFRESH"))
        let large = try create("carol SET f " + String(repeating: "v", count: 5_000))
        try compare("SESSION VALIDATE \(phone)")
        for other in [large, "x", "\(id) NONSENSE"] {
            #expect(try find("SESSION VALIDATE \(other)") == nil)
        }
        #expect(try find("SESSION VALIDATE \(id)", after: 300) == nil)
        try run("SESSION REVOKE \(id)")
        #expect(try find("SESSION VALIDATE \(id) NOTOUCH") == nil)
    }
}
