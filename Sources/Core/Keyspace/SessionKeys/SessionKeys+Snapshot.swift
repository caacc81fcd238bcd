// Session keys in a snapshot. A group that has never had a rule writes nothing.
//
//     header   prevented | evicted | n | n x (database | seed | flushed version | flushes)
//              | n | n x (rule | next counted record | prevented)
//              | unless the rest is zero: n x (logins | logouts)
//              | the same, from level 7 on: for each database: uses | for each rule: last logout
//     marks    for each: the rule's number | hash u64 | time, or the latest one if it is cancelled

package import Bytes

extension SessionKeys {
    package func encodeHeader(into writer: inout ByteWriter) {
        guard !scopes.isEmpty else { return }
        writer.writeVarint(preventedCount)
        writer.writeVarint(evictedCount)
        writer.writeCount(scopes.count)
        for scope in scopes {
            writer.write(scope.database)
            scope.seed.encode(into: &writer)
            writer.writeVarint(scope.flushedVersion)
            writer.writeVarint(scope.flushCount)
            writer.writeVarint(scope.gapCount)
        }
        writer.writeCount(rules.count)
        for active in rules {
            active.rule.encode(into: &writer)
            writer.write(active.nextCounted)
            writer.writeVarint(active.preventedCount)
        }
        let counts = rules.flatMap { [$0.loginCount, $0.logoutCount] }
        let more =
            scopes.map { UInt64($0.uses.rawValue) }
            + rules.flatMap { [$0.lastLogout.bytes, $0.lastLogout.time.millisecondsSince1970] }
        let words = more.contains { $0 > 0 } ? counts + more : counts
        guard words.contains(where: { $0 > 0 }) else { return }
        for word in words { writer.writeVarint(word) }
    }

    package mutating func restoreHeader(from reader: inout ByteReader) throws(DecodeError) {
        guard !reader.isAtEnd else { return }
        preventedCount = try reader.readVarint()
        evictedCount = try reader.readVarint()
        for _ in 0..<(try reader.readCount(limit: Database.selectable)) {
            scopes.append(
                Scope(
                    database: UInt8(try reader.readCount(limit: Database.selectable - 1)),
                    seed: try HashSeed(from: &reader),
                    flushedVersion: try reader.readVarint(),
                    flushCount: try reader.readVarint(),
                    gapCount: try reader.readVarint()
                )
            )
        }
        // A split takes the rules of each database from another group.
        let limit = (SessionKeyRule.countMax + 1) * Database.selectable
        for _ in 0..<(try reader.readCount(limit: limit)) {
            let rule = try SessionKeyRule(from: &reader)
            guard let scope = scope(of: rule.database) else { throw .invalid("a rule has no seed") }
            var active = ActiveRule(rule: rule, seed: scopes[scope].seed)
            active.nextCounted = try reader.readUInt32()
            active.preventedCount = try reader.readVarint()
            rules.append(active)
        }
        guard !reader.isAtEnd else { return }
        for index in rules.indices {
            rules[index].loginCount = try reader.readVarint()
            rules[index].logoutCount = try reader.readVarint()
        }
        guard !reader.isAtEnd else { return }
        for index in scopes.indices { scopes[index].uses = Uses(rawValue: try reader.readUInt8()) }
        for index in rules.indices {
            rules[index].lastLogout = try (reader.readVarint(), reader.readTime())
        }
    }

    /// Writes the marks from a position among those of all rules on, until the writer has so many
    /// bytes. Returns the next position; `nil` at the end.
    package func encodeMarks(from start: Int, into writer: inout ByteWriter, bytes: Int) -> Int? {
        var before = 0
        for (number, active) in rules.enumerated() {
            for position in stride(from: max(0, start - before), to: active.marks.count, by: 1) {
                guard writer.count < bytes else { return before + position }
                writer.writeCount(number)
                writer.write(active.marks[position].hash)
                writer.writeVarint(active.marks[position].time.millisecondsSince1970)
            }
            before += active.marks.count
        }
        return nil
    }

    package mutating func restoreMark(from reader: inout ByteReader) throws(DecodeError) {
        let number = try reader.readCount(limit: rules.count)
        guard number < rules.count else { throw .invalid("a mark has no rule") }
        rules[number].marks.append(
            .init(hash: try reader.readUInt64(), time: try reader.readTime())
        )
    }

    package func digest(after word: UInt64) -> UInt64 {
        guard !scopes.isEmpty else { return word }
        var header = ByteWriter(capacity: 256)
        encodeHeader(into: &header)
        let words = [DigestFunction.hash(header.bytes)] + rules.map(\.marks.digest)
        return words.reduce(word, DigestFunction.mix)
    }
}
