// Tests that a node's report is complete after a round trip through INFO.

import Bytes
import ClusterConfig
import ClusterStatus
import RaftCore
import Testing

@Suite("A node's report")
struct NodeReportTests {
    private let node = NodeConfiguration(
        name: "n2",
        id: NodeID(2),
        host: "h",
        clusterPort: 1,
        standalonePort: 2,
        peerPort: 3
    )

    private var report: NodeReport {
        var report = NodeReport()
        report.name = "n2"
        report.id = 2
        report.clusterID = "11"
        report.disk = .low
        report.diskFreeBytes = 5
        report.repairing = 1
        (report.upgradeInSeconds, report.isUpgradeHeld, report.outdatedPeers) = (0, true, [1, 3])
        report.memoryWarnings = [.nearlyOut, .slowed]
        report.certificateSeconds = 60
        report.waitsFor = ["n1", "n3"]
        report.restored = "state=ab,cluster=11"
        report.denials.total = 7
        report.denials.byAddress = [("::1", 4), ("10.0.0.1", 3)]
        report.reads.add(microseconds: 100)
        report.syncs.add(microseconds: 2_000)
        report.roundTrips = [1: 80, 3: 900]
        report.errors = ["ERR": 2, "MOVED": 1]
        report.events = ["created": 9]
        var group = NodeReport.Group()
        group.role = "leader"
        group.term = 4
        group.leader = 2
        group.commit = 9
        group.members = [1, 2, 3]
        group.voterSets = [[1, 2], [2, 3]]
        group.matches = [(1, 9), (3, 0)]
        group.sessions = 12
        report.groups = [group]
        return report
    }

    @Test("is parsed from INFO as it was written")
    func roundTrip() {
        let text = NodeReport.Section.allCases.flatMap(report.lines).joined(separator: "\r\n")
        let read = NodeReport(of: node, InfoReply(text))
        for section in NodeReport.Section.allCases {
            #expect(read.lines(of: section) == report.lines(of: section))
        }
        #expect(read.upgradeInSeconds == 0 && read.isUpgradeHeld && read.outdatedPeers == [1, 3])
        #expect(read.reads == report.reads && read.roundTrips == report.roundTrips)
        #expect(read.events == report.events && read.errors == report.errors)
        #expect(read.certificateSeconds == 60 && read.origin == "ab" && read.sessions == 12)
    }

    @Test("has the forms that the previous release reads, and leaves out what is not the case")
    func forms() {
        let lines = report.lines(of: .holdfast)
        for line in [
            "node:2", "disk:low", "waits_for:n1,n3", "memory_warnings:nearly-out=1,slowed=1",
            "denials_by_address:::1=4,10.0.0.1=3", "level_rises_in_seconds:0", "level_held:1",
            "outdated_peers:1,3", "config_needs_restart:",
            "group0:role=leader,term=4,leader=2,commit=9,applied=0,last=0,last-term=0,"
                + "members=1/2/3,sessions=12,values=0,voters=1/2+2/3,match=1=9/3=0",
        ] { #expect(lines.contains(line), "\(line) in \(lines)") }
        #expect(!lines.contains { $0.hasPrefix("stopping") || $0.hasPrefix("unfit") })
    }

    @Test("is read from damaged text, and then written as it was read", arguments: 0..<8)
    func damaged(seed: UInt64) {
        var random = seed
        func next(below bound: Int) -> Int {
            random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(random >> 33) % bound
        }
        func text(of report: NodeReport) -> String {
            NodeReport.Section.allCases.flatMap(report.lines).joined(separator: "\n")
        }
        let alphabet = Array(",=/+:-9a\n".utf8)
        for _ in 0..<30 {
            var bytes = Array(text(of: report).utf8)
            for _ in 0..<20 {
                bytes[next(below: bytes.count)] = alphabet[next(below: alphabet.count)]
            }
            var read = NodeReport(of: node, InfoReply(String(decoding: bytes, as: UTF8.self)))
            // A set without a valid id has no text.
            for index in read.groups.indices {
                read.groups[index].voterSets.removeAll(where: \.isEmpty)
            }
            read.groups.removeAll { $0.role.isEmpty }
            #expect(text(of: NodeReport(of: node, InfoReply(text(of: read)))) == text(of: read))
        }
    }

    @Test("has the fields that scripts use")
    func json() {
        let json = ClusterStatus(nodes: [report], groupCount: 1).json.encoded
        for field in [
            "\"name\":\"n2\"", "\"id\":2", "\"address\":", "\"up\":true", "\"leads\":1",
            "\"disk\":\"low\"", "\"repairing\":1", "\"behind\":9", "\"state\":",
            "\"restored\":\"ab\"",
            "\"group\":0,\"leader\":\"n2\",\"term\":4,\"committed\":9",
        ] { #expect(json.contains(field), "\(field) in \(json)") }
    }
}
