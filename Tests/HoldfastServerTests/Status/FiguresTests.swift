// Tests which requests a node counts, and how it collects events for the dashboard.

import Commands
import HoldfastWire
import Keyspace
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import StateMachine
import Testing

@testable import ClusterStatus
@testable import HoldfastServer
@testable import Requests
@testable import Transport

@Suite("A node's figures")
struct FiguresTests {
    @Test(
        "requests and errors count for clients, but not for other nodes",
        arguments: ["app", NodeNames.forwarder, NodeNames.probe]
    )
    func counted(name: String) throws {
        let count: UInt64 = name == "app" ? 1 : 0
        let errors: [String: UInt64] = name == "app" ? ["ERR": 1, "OVERLOADED": 1] : [:]
        let bench = try TestNode(peers: [5, 6])
        bench.receive("HOLDFAST NONCE\r\nHELLO 2 SETNAME \(name)\r\nnonsense\r\nGET a\r\n")
        bench.complete(bench.target(3), with: .error("OVERLOADED"))
        #expect(try bench.written().hasSuffix("-OVERLOADED\r\n"))
        let report = bench.node.report()
        #expect(report.reads.count == count)
        #expect(report.errors == errors)
        #expect(bench.node.answeredRequests == count + count)
        #expect(bench.node.commandReports.isEmpty == (count == 0))
    }

    @Test("a probe that must log in counts no error, but a wrong password does")
    func beforeLogin() throws {
        let bench = try TestNode()
        bench.setAccess(.member, .users)
        bench.receive("HELLO 2 SETNAME \(NodeNames.probe)\r\nINFO\r\n")
        bench.receive("AUTH \(NodeNames.user) wrong\r\n")
        #expect(try bench.written().contains("-NOAUTH Authentication"))
        #expect(bench.node.report().errors == ["WRONGPASS": 1])
    }

    @Test("many logins do not displace newer ones of another group")
    func events() {
        var lists = EventLists()
        for times: [Int64] in [[900, 1], Array(451...500).reversed()] {
            let rows = times.map { RESPValue.map([.init("at", .integer($0))]) }
            lists.add(.map([.init("routine", .array(rows))]))
        }
        let times = lists.rows[.routine, default: []].compactMap { ReplyFields($0).number("at") }
        #expect(times.starts(with: [900, 500, 499]))
        #expect(times.count == 50)
    }

    @Test("many viewers share the readings of events, and none gets one from before its request")
    func viewers() async {
        let readings = NIOLockedValueBox(0)
        let pause = Duration.milliseconds(50)
        let events = Batched<Int>(pause: pause) {
            readings.withLockedValue { count in
                count += 1
                return count
            }
        }
        let start = ContinuousClock.now
        await withTaskGroup(of: Void.self) { tasks in
            for _ in 0..<200 {
                tasks.addTask {
                    let before = readings.withLockedValue { $0 }
                    #expect(await events.value() > before)
                }
            }
        }
        let pauses = readings.withLockedValue { $0 } - 1
        #expect(pause * pauses <= start.duration(to: .now))
    }
}
