// What a node reports to systemd.

import NIOConcurrencyHelpers
import NIOEmbedded
import RaftCore
import TestKit
import Testing

@testable import HoldfastServer

@Suite("Notifications for systemd")
struct ServiceManagerTests {
    private let log = RecordedLog()

    private func manager(_ variables: [String: String]) -> ServiceManager {
        ServiceManager({ variables[$0] }, log.logger)
    }

    @Test("startup asks for time once a second, and for each new step", arguments: [false, true])
    func startup(isAbstract: Bool) {
        let socket = NotifySocket(isAbstract: isAbstract)
        let manager = manager(["NOTIFY_SOCKET": socket.name])
        for (status, milliseconds) in [("a", 0), ("a", 999), ("a", 1_000), ("b", 1_001)] {
            manager.starting(status, at: Instant(UInt64(milliseconds) * 1_000_000))
        }
        #expect(
            socket.take() == ["a", "a", "b"].map { "EXTEND_TIMEOUT_USEC=90000000\nSTATUS=\($0)" }
        )
        manager.show("b")
        manager.show("c\nREADY=1")
        #expect(socket.take() == ["STATUS=c\\nREADY=1"])
    }

    @Test("an unusable socket is logged once")
    func unusable() {
        for name in ["/no/such/socket", "vsock:2:9", "/" + String(repeating: "x", count: 200)] {
            let manager = manager(["NOTIFY_SOCKET": name])
            manager.ready("a")
            manager.alive()
            #expect(log.all(with: name).count == 1)
        }
    }

    @Test("the watchdog is fed only while every event loop runs, and only by the watched process")
    func watchdog() throws {
        let socket = NotifySocket(isAbstract: true)
        let bench = try TestNode(loops: [EmbeddedEventLoop()])
        var variables = ["NOTIFY_SOCKET": socket.name, "WATCHDOG_USEC": "1000000"]
        var watch = ServiceWatch(bench.node, manager(variables))
        var time: UInt64 = 0
        func isFed(afterTicksOf reactors: [Int]) -> Bool {
            time += 1
            let now = Instant(time)
            for index in reactors {
                bench.node.meters[index].counts.withLockedValue { $0.lastTick = now }
            }
            watch.report()
            return socket.take().contains("WATCHDOG=1")
        }
        let fed = [[], [0, 1], [], [0], [0], [1]].map(isFed)
        #expect(fed == [false, true, false, false, false, true])
        variables["WATCHDOG_PID"] = "0"
        watch = ServiceWatch(bench.node, manager(variables))
        check(isFed(afterTicksOf: [0, 1]), false)
    }
}
