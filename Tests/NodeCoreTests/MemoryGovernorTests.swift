// Tests the table of `MemoryGovernor`. All sizes are in MiB.

import Replica
import Testing

@testable import NodeCore

@Suite("The governor of memory")
struct MemoryGovernorTests {
    /// Its process may grow to 416 MiB, and its backlog to 51.
    private func full(
        resident: Int,
        backlog: Int = 0,
        clients: Int = 0,
        limit: Int = 256,
        host: Int = 8_192
    ) -> MemoryGovernor {
        var governor = MemoryGovernor(groupCount: 1, logFloor: 64 << 20)
        var (use, reading) = (MemoryUse(), ProcessReading())
        (use.data, use.backlog, use.freeable) = (256 << 20, backlog << 20, backlog << 20)
        (reading.residentBytes, reading.hostBytes) = (resident << 20, host << 20)
        governor.limit = limit << 20
        governor.count(use, insteadOf: MemoryUse())
        governor.clients.record(clients << 20, of: ClientID(reactor: 0, connection: 1))
        governor.read(reading)
        return governor
    }

    @Test("without a limit, only the clients are bounded")
    func noLimit() {
        let permissions = full(resident: 9_000, backlog: 900, limit: 0).permissions
        #expect(permissions.groups == GroupPermissions())
        #expect(permissions.clientBytes == 1 << 30)
    }

    @Test(
        "a growing backlog stops large writes, then followers, and then small writes",
        arguments: [
            (30, true, .always, true), (40, false, .always, true), (55, false, .ifNeeded, true),
            (70, false, .ifNeeded, false),
        ] as [(Int, Bool, GroupPermissions.Appends, Bool)]
    )
    func backlog(bytes: Int, large: Bool, appends: GroupPermissions.Appends, small: Bool) {
        let permissions = full(resident: 290 + bytes, backlog: bytes).permissions.groups
        #expect((permissions.logBytes > 0) == large)
        #expect(permissions.appends == appends)
        #expect(permissions.allowsSmallWrites == small)
    }

    @Test("a full process halves the budget, but stops no small write, and no empty log")
    func fullProcess() {
        let permissions = full(resident: 450, backlog: 30).permissions.groups
        #expect(permissions.logBytes < 0 && permissions.appends == .never)
        #expect(permissions.allowsSmallWrites)
        let empty = full(resident: 900).permissions.groups
        #expect(empty.logBytes >> 20 == 19 && empty.appends == .always)
    }

    @Test("a process that is large for other reasons stops no follower for an ordinary snapshot")
    func manyConnections() {
        let permissions = full(resident: 900, backlog: 15).permissions.groups
        #expect(permissions.isFreeing && permissions.appends == .always && permissions.logBytes > 0)
    }

    @Test(
        "clients give way, and take no room from the writes of others",
        arguments: [(380, 128), (416, 100), (436, 80), (480, 36), (510, 32)]
    )
    func clients(resident: Int, kept: Int) {
        let permissions = full(resident: resident, backlog: 10, clients: 100).permissions
        #expect(permissions.clientBytes >> 20 == kept)
        #expect(permissions.slowsClients && permissions.groups.logBytes > 0)
    }

    @Test("the clients' minimum shrinks with the margin", arguments: [(426, 23), (900, 16)])
    func minimum(resident: Int, kept: Int) {
        #expect(full(resident: resident).permissions.clientBytes >> 20 == kept)
    }

    @Test("what was counted since the reading takes room too")
    func growth() {
        var governor = full(resident: 300)
        governor.clients.record(50 << 20, of: ClientID(reactor: 0, connection: 2))
        #expect(governor.permissions.groups.copiedBytes >> 20 == 66)
    }

    @Test("long work runs side by side only while the largest would still fit")
    func longWork() {
        var governor = full(resident: 290)
        let waits = [20, 20, 30].map { governor.beginLongWork(copying: $0 << 20) }
        #expect(waits == [false, true, true])
        #expect(governor.permissions.readBytes >> 20 == 56)
        for bytes in [20, 20, 30] { governor.endLongWork(copying: bytes << 20) }
        #expect(governor.permissions.readBytes == .max)
        #expect(full(resident: 900).permissions.readBytes >> 20 == 16)
    }

    @Test(
        "an overdue read may take the margin, but never the last tenth of the host",
        arguments: [(360, nil), (400, 60), (433, 27), (900, 16)] as [(Int, Int?)]
    )
    func overdueRead(resident: Int, allowed: Int?) {
        let permissions = full(resident: resident).permissions
        #expect(permissions.readBytes < .max)
        #expect(permissions.overdueReadBytes >> 20 == (allowed ?? Int.max >> 20))
    }

    @Test("a command that waits for room stops large writes, but no small ones")
    func waitingCommand() {
        var (governor, use) = (full(resident: 340, backlog: 30), MemoryUse())
        use.wanted = 120 << 20
        governor.count(use, insteadOf: MemoryUse())
        let permissions = governor.permissions
        #expect(permissions.groups.logBytes < 0 && permissions.groups.allowsSmallWrites)
        #expect(permissions.groups.appends == .ifNeeded && permissions.groups.isFreeing)
        #expect(permissions.hurriesSnapshots && permissions.clientBytes >> 20 == 32)
        #expect(!full(resident: 340, backlog: 10).permissions.groups.isFreeing)
    }

    @Test("a half-full node takes its snapshots late, unless long work waits for room")
    func lateSnapshots() {
        var (governor, use) = (full(resident: 200, backlog: 60), MemoryUse())
        use.data = -128 << 20
        governor.count(use, insteadOf: MemoryUse())
        governor.record(LogUse(log: 60 << 20, state: 128 << 20), ofGroup: 0)
        for isWaiting in [false, true, false] {
            governor.hasWaitingRead = isWaiting
            governor.read(governor.reading)
            #expect(governor.permissions.groups.isFreeing == isWaiting)
            #expect((governor.groupToShrink == 0) == isWaiting)
        }
    }

    @Test("a host with less memory than the manual asks for bounds the process")
    func smallHost() {
        #expect(full(resident: 300, limit: 1_024).permissions.groups.copiedBytes >> 20 == 1_499)
        let small = full(resident: 300, limit: 1_024, host: 400).permissions.groups
        #expect(small.copiedBytes >> 20 == 16 && small.logBytes >> 20 == 12)
    }
}
