// Tests that groups which are split hold what they would hold if there had always been that many.

import Bytes
import HoldfastWire
import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Splitting groups")
struct SplitTests {
    /// Applies the same commands to a cluster with this many groups.
    private func cluster(of count: Int, isTogether: Bool) -> [StateMachine] {
        var groups = (0..<count).map { _ in StateMachine.fresh() }
        for index in groups.indices { _ = groups[index].apply(.raiseLevel(.third)) }
        if isTogether { _ = groups[0].apply(.keepTogether) }
        for number in 0..<300 {
            let home = HashSlot.group(of: handle(number).slot, groupCount: count)
            _ = groups[home].apply(.create(login(number, "user-\(handle(number).slot)")))
            if number % 3 == 0 {
                _ = groups[home].apply(.revoke(RevokeSession(handle: handle(number))))
            }
            let (name, database) = ("key-\(number)", number % 5 == 0 ? number % 16 : 0)
            let line = ["SET \(name) v PX 5000", "HSET \(name) a 1 b 2", "SADD \(name) x y z"][
                number % 3
            ]
            guard var call = Call(bytes(line).split(separator: 0x20)) else {
                preconditionFailure(line)
            }
            call.database = UInt8(database)
            let bySlot = HashSlot.group(of: HashSlot.of(bytes(name)), groupCount: count)
            _ = groups[database > 0 || isTogether ? database % count : bySlot].apply(.call(call))
        }
        return groups
    }

    private func content(_ machine: StateMachine) -> [String] {
        (0..<RecordID(machine.records.slots)).filter { !machine.records.isFree($0) }.compactMap {
            record in
            let (keys, kind) = (machine.keyspace, machine.records.kind(record))
            let head = "\(kind) \(machine.records.deadline(record) ?? .zero)"
            guard kind != .member else { return nil }
            guard kind.isKey else {
                return "\(head) \(SessionLayout.handle(of: machine.records.payload(record)))"
            }
            let parts = kind.isString ? [record] : keys.members(of: record)
            return
                "\(head) \(keys.key(of: record)) "
                + "\(parts.map { [keys.name(of: $0), keys.value(of: $0) ?? []] })"
        }.sorted()
    }

    @Test(
        "each session, tombstone and key is in the group where requests look for it",
        arguments: [false, true]
    )
    func split(isTogether: Bool) throws {
        let (old, expected) = (
            cluster(of: 3, isTogether: isTogether), cluster(of: 12, isTogether: isTogether)
        )
        var created: UInt64 = 0
        for number in 0..<12 {
            let split = StateMachine.split(number, of: 12, oldCount: 3, isTogether: isTogether) {
                old[$0]
            }
            var child = try StateMachine(snapshot: split.encodedSnapshot())
            #expect(
                child.checkInvariants() == [] && child.isTogether == expected[number].isTogether
            )
            #expect(content(child) == content(expected[number]) && child.gauges.sessions > 0)
            created += child.counters.created
            for _ in 0..<100 { child.at(20_000_000) }
            #expect(child.gauges.sessions == 0)
        }
        #expect(created == 300)
    }
}
