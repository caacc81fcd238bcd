import HoldfastWire
import Keyspace
import Testing

@testable import HoldfastAdmin

extension ImportRules {
    /// Decides for a key whose deadline is unchanged.
    fileprivate func step(for key: KeyHistory, digest: UInt64, here: UInt64?) -> Step {
        step(for: key, digest: digest, deadline: key.deadline, here: here)
    }
}

@Suite("The decisions of an import")
struct ImportRulesTests {
    private static let origin = Origin(
        servers: 1,
        flushes: 2,
        evictions: 4,
        database: 3,
        connection: 50
    )
    private var rules = ImportRules(origin: origin, milliseconds: 10_000)

    private func key(_ state: ImportState, deadline: Int64 = 60_000, isSet: Bool = false)
        -> KeyHistory
    {
        let note = CopyNote(origin: Self.origin, digest: 7, isSet: isSet)
        return KeyHistory(state: state, deadline: deadline, note: CopyNote(note.bytes[...]))
    }

    private func server(_ lines: String, keys: Int64 = 0) -> SourceServer {
        SourceServer([.null, .text(lines.replacing(" ", with: "\r\n")), .integer(keys)])
    }

    @Test(
        "a logout ends a copy that is in use, but an expiry does not",
        arguments: [ImportState.renewed, .changed]
    )
    func logout(state: ImportState) {
        #expect(rules.step(forMissing: key(state)) == .drop)
        #expect(rules.step(forMissing: key(state, deadline: -1)) == .drop)
        #expect(rules.step(forMissing: key(state, deadline: 9_000)) == .undecided(.expired))
    }

    @Test("changes on both sides need a preference, which spares the clients' own keys")
    mutating func conflicts() {
        #expect(rules.step(for: key(.renewed), digest: 8, here: nil) == .copy)
        #expect(
            [7, 8, 9].map { rules.step(for: key(.changed), digest: $0, here: 9) } == [
                .note, .undecided(.conflict), .note,
            ]
        )
        #expect(rules.step(forMissing: key(.changed, isSet: true)) == .undecided(.conflict))
        rules.preference = .source
        #expect(rules.step(for: key(.changed), digest: 8, here: 9) == .copy)
        #expect(rules.step(for: key(.own), digest: 8, here: 9) == .keep)
        #expect(rules.step(forMissing: key(.own)) == .keep)
    }

    @Test("a source that has lost data neither ends nor revives a session")
    mutating func losses() {
        rules.origin.evictions += 1
        #expect(rules.step(forMissing: key(.copy)) == .undecided(.lost))
        #expect(rules.step(for: key(.dropped), digest: 7, here: nil) == .copy)
        rules.origin.flushes += 1
        #expect(rules.step(for: key(.dropped), digest: 7, here: nil) == .undecided(.refilled))
        #expect(rules.step(for: key(.copy), digest: 8, here: nil) == .undecided(.refilled))
        #expect(rules.step(for: key(.copy), digest: 7, here: nil) == .copy)
        rules.origin.servers += 1
        #expect(rules.step(forMissing: key(.copy)) == .undecided(.otherSource))
        #expect(rules.step(for: key(.copy), digest: 8, here: nil) == .undecided(.otherValue))
        #expect(rules.step(for: key(.dropped), digest: 7, here: nil) == .undecided(.deleted))
    }

    @Test(
        "only a reset of the statistics after the copy hides losses",
        arguments: ["config", "config|resetstat"]
    )
    mutating func resets(command: String) {
        func source(_ count: Int) -> SourceServer {
            server("cmdstat_\(command):calls=1 total_connections_received:\(count)")
        }
        rules.lastReset = source(950).lastReset(before: 1_000)
        #expect(rules.step(forMissing: key(.copy)) == .drop)
        for later: UInt64 in [1_000, 0] {
            rules.lastReset = source(949).lastReset(before: later)
            #expect(rules.step(forMissing: key(.copy)) == .undecided(.lost))
        }
        #expect(server("cmdstat_config|get:calls=1").lastReset(before: 0) == nil)
        #expect(source(2).continues(source(2)) && !source(1).continues(source(2)))
        let hello = RESPValue.array([.text("proto"), .integer(2), .text("id"), .integer(7)])
        #expect([hello, .integer(8), .null].map(SourceServer.connectionID) == [7, 8, nil])
    }

    @Test("a flush during a run shows in the number of keys, not in INFO alone")
    func flushes() {
        func continues(_ old: Int64, _ new: Int64, _ info: String = "") -> Bool {
            server(info, keys: new).continues(server("", keys: old))
        }
        #expect(!continues(600, 0) && !continues(20, 9) && continues(20, 10) && continues(19, 0))
        let flushed = "cmdstat_flushdb:calls=1"
        #expect(!continues(2, 0, flushed) && continues(600, 600, flushed))
        #expect(continues(600, 600, "redis_version:8.0.1 lazyfreed_objects:9000"))
    }

    @Test("a source that lacks most keys counts as emptied")
    mutating func emptied() {
        func isEmptied(_ missing: Int, of count: Int) -> Bool {
            var survey = CopySurvey()
            for index in 0..<count { survey.add(key(.copy), isMissing: index < missing, by: rules) }
            return survey.isEmptied
        }
        #expect(isEmptied(100, of: 199) && !isEmptied(100, of: 200) && !isEmptied(99, of: 99))
        rules.origin.servers = 0
        #expect(isEmptied(2, of: 3) && !isEmptied(1, of: 3))
    }

    @Test("a copy that remains from the previous source does not make it current again")
    mutating func previousSource() {
        var remaining = key(.copy)
        remaining.note?.origin.servers = 9
        let (old, new) = (Origin.Source(servers: 9, database: 3), Self.origin.source)
        for servers: UInt64 in [1, 5, 9] {
            rules.origin.servers = servers
            var survey = CopySurvey()
            for copy in [key(.copy), remaining, remaining] {
                survey.add(copy, isMissing: false, by: rules)
            }
            #expect(survey.isNew(rules.origin.source, replaced: [old]) == (servers != 1))
            #expect(survey.isNew(rules.origin.source, replaced: []))
        }
        #expect([old, new].map { CopySurvey().isNew($0, replaced: [old]) } == [true, false])
    }

    @Test("a new source does not undo a logout by EXPIRE")
    mutating func deadlines() {
        rules.origin.servers += 1
        for state in [ImportState.copy, .renewed, .changed] {
            let steps = [-1, 50_000, 61_000, 900_000].map {
                rules.step(for: key(state), digest: 7, deadline: $0, here: nil)
            }
            #expect(steps.map { $0 == .undecided(.otherValue) } == [true, true, false, true])
        }
        #expect(rules.step(for: key(.absent), digest: 7, here: nil) == .undecided(.deleted))
        #expect(rules.step(for: KeyHistory(state: .absent), digest: 7, here: nil) == .copy)
    }

    @Test("a copy without a note is not deleted")
    func noNote() {
        #expect(rules.step(forMissing: KeyHistory(state: .copy)) == .undecided(.unrecorded))
    }

    @Test("an unreadable note counts as that of another source", arguments: [1, 32, 41])
    func unreadableNote(length: Int) {
        let copy = KeyHistory(state: .copy, note: CopyNote(ArraySlice(repeating: 0, count: length)))
        #expect(rules.step(forMissing: copy) == .undecided(.otherSource))
        #expect(rules.step(for: copy, digest: 7, here: nil) == .undecided(.otherValue))
        #expect(CopyNote([]) == nil)
    }

    @Test("INFO shows whether a server is current, and still the same")
    func servers() {
        let replica = "run_id:a role:slave master_link_status:up"
        #expect(server(replica).problem == nil)
        for lines in [
            "loading:1", "role:slave", "role:slave master_link_status:down",
            replica + " master_last_io_seconds_ago:30",
        ] {
            #expect(server(lines).problem != nil, "\(lines)")
        }
        let origins = [
            "run_id:a", "run_id:b", "run_id:a cmdstat_swapdb:calls=1", "run_id:a evicted_keys:1",
            "run_id:a cmdstat_flushdb:calls=1", replica + " master_replid:1",
            replica + " master_replid:2", "run_id:a role:master master_replid:3",
        ].map { Origin([server($0)], database: 0) }
        #expect(origins.allSatisfy { origin in origins.count { $0 == origin } == 1 })
    }

    @Test("each slot of a Redis Cluster must rest at one master")
    func slots() {
        func masters(_ slots: String) -> [SourceNode] {
            SourceNode.masters(
                in: """
                    a ::1:7001@17001 myself,master - 0 0 1 connected \(slots)
                    b 127.0.0.1:7002@17002,b.example master - 0 0 2 connected 10-16383
                    c 127.0.0.1:7003@17003 slave b 0 0 2 connected
                    """
            )
        }
        #expect(masters("0-9").map(\.host) == ["::1", "b.example"])
        #expect(SourceNode.owners(masters("0 1-9"))?[9...10] == [0, 1])
        for slots in ["0-8", "0-10", "0-9 [9->-b]", "9-0", "0-99999", "-"] {
            #expect(SourceNode.owners(masters(slots)) == nil, "\(slots)")
        }
    }

    @Test("a source's error is not quoted", arguments: ["NOPERM ", "ERR unknown command ", ""])
    func errors(start: String) {
        #expect(!ImportConnection.explain(ErrorReply(start + "secret")).contains("secret"))
    }
}
