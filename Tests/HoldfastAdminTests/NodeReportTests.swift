// Tests that a node's report is complete after a round trip through INFO.

import Bytes
import ClusterConfig
import ClusterStatus
import RaftCore
import Testing

@Suite("A node's report")
struct NodeReportTests {
    private var report: NodeReport {
        var report = NodeReport()
        report.name = "n2"
        report.id = 2
        report.clusterID = "11"
        report.disk = .low
        report.diskFreeBytes = 5
        report.repairing = 1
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
        group.matches = [(1, 9), (3, 0)]
        group.sessions = 12
        report.groups = [group]
        return report
    }

    @Test("is parsed from INFO as it was written")
    func roundTrip() {
        let text = (report.holdfastLines + report.latencyLines).joined(separator: "\r\n")
        let node = NodeConfiguration(
            name: "n2",
            id: NodeID(2),
            host: "h",
            clusterPort: 1,
            standalonePort: 2,
            peerPort: 3
        )
        let read = NodeReport(of: node, InfoReply(text))
        #expect(
            read.holdfastLines == report.holdfastLines && read.latencyLines == report.latencyLines
        )
        #expect(read.reads == report.reads && read.roundTrips == report.roundTrips)
        #expect(read.events == report.events && read.errors == report.errors)
        #expect(read.certificateSeconds == 60 && read.origin == "ab" && read.sessions == 12)
    }

    @Test("has the fields that scripts for the first release use")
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
