// Tests that a `ScratchWriter` writes the format of the log, and that the stated sizes suffice.

import Bytes
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Writing fields")
struct FieldWriterTests {
    @Test("both writers produce the same bytes", arguments: [0, 1, 127, 128, 16_384, UInt64.max])
    func sameBytes(number: UInt64) {
        func fill(_ writer: inout some FieldWriter) {
            writer.write(number.isMultiple(of: 2))
            writer.write(number)
            writer.writeVarint(number)
            writer.writeLengthPrefixed((0...number % 20_000).map { UInt8($0 % 251) }.dropFirst())
        }
        var expected = ByteWriter()
        fill(&expected)
        ScratchWriter.with(capacity: expected.count) { writer in
            fill(&writer)
            #expect(Array(writer.bytes) == expected.bytes)
        }
    }

    @Test("a login with all parts at their largest fits", arguments: [0, Limits.fields])
    func largestLogin(fieldCount: Int) throws {
        let text = String(repeating: "x", count: 128)
        var create = login(0, text, idle: .max, lifetime: .max, cap: .evictAbove(.max))
        for part in [\CreateSession.ip, \.agent, \.device, \.methods] {
            create[keyPath: part] = bytes(text)
        }
        (create.key, create.seed) = (digest(1), Seed(high: 1, low: 2))
        create.refresh = FirstToken(family: token(1), token: token(2))
        let field = SessionField(name: bytes(text), value: .init(repeating: 1, count: 16_384))
        create.fields = Array(repeating: field, count: fieldCount)
        var entry = try EntryPayload(
            decoding: EntryPayload.encode(time: .zero, [.create(create)])[...]
        )
        #expect(try entry.next() == .create(create))
        let record = SessionLayout.session(
            of: create,
            under: .builtIn,
            at: .latest,
            sequence: .max,
            agent: nil
        )
        #expect(record.fieldCount == fieldCount)

        var event = SessionEvent(.rotated, handle(0), at: .latest)
        (event.subject, event.reason, event.actor) = (create.ip, create.ip, create.ip)
        (event.ip, event.successor) = (create.ip, handle(1))
        var writer = ByteWriter()
        event.encode(into: &writer, as: EventID(index: .max, ordinal: .max), after: 0)
        #expect(writer.count <= event.encodedBytesMax)
    }
}
