// Tests the verdict on a cluster and its count of sessions, from the INFO replies of its nodes.

import Bytes
import ClusterConfig
import ClusterStatus
import RaftCore
import Testing

@Suite("The verdict on a cluster")
struct ClusterVerdictTests {
    /// Returns the status of a cluster with two groups. Each node is `down`, or has the leader that
    /// it knows in each group, and then further lines of INFO: `1 2 disk:low`.
    private func status(_ nodes: [String], members: String = "members=1/2/3,voters=1/2/3")
        -> ClusterStatus
    {
        let reports = nodes.enumerated().map { index, text in
            let id = index + 1
            let words = text.split(separator: " ").map(String.init)
            let groups = words.prefix(2).enumerated().map { group, leader in
                let role = leader == "\(id)" ? "leader" : "follower"
                return
                    "group\(group):role=\(role),term=\(id),leader=\(leader),sessions=25,\(members)"
            }
            let lines = text == "down" ? [] : groups + words.dropFirst(2)
            var report = NodeReport(of: address(id), InfoReply(lines.joined(separator: "\r\n")))
            if text == "down" { report.problem = ProbeError("not reachable") }
            return report
        }
        return ClusterStatus(nodes: reports, groupCount: 2)
    }

    private func address(_ id: Int) -> NodeConfiguration {
        NodeConfiguration(
            name: "n\(id)",
            id: NodeID(UInt64(id)),
            host: "h",
            clusterPort: 1,
            standalonePort: 2,
            peerPort: 3
        )
    }

    @Test("a cluster is not ready while a member admits no clients")
    func awaitingUsers() {
        let reasons = status(["1 2", "1 2", "1 2 awaiting_users:1"]).notReadyReasons
        #expect(reasons == ["n3 does not know the users yet"])
    }

    @Test("an unfinished upgrade is named, but not the level of a node that catches up")
    func upgrade() {
        let old = "1 2 level:6 level_max:7"
        let verdict = ClusterVerdict(status([old, "1 2", "1 2"]))
        #expect(verdict.level == .ok && verdict.reasons.map(\.cause) == [.upgrade])
        #expect(status([old, old, "1 2 level:7 level_max:7"]).pendingUpgrade == nil)
        #expect(status([old + " awaiting_users:1", "1 2", "1 2"]).pendingUpgrade == nil)
    }

    @Test("the latest rise of the level is a note, and a hold is a warning")
    func rise() {
        let old = "1 2 level:6 level_max:7"
        let times = [7_380, 60].map { "\(old) level_rises_in_seconds:\($0)" }
        let rising = status(times + [old])
        #expect(rising.warnings.isEmpty && ClusterVerdict(rising).reasons.isEmpty)
        #expect(rising.notes.map { $0.contains("from 6 to 7 by itself in 2 h 3 min") } == [true])
        #expect(rising.json.encoded.contains(#""held":false,"risesInSeconds":7380"#))
        let held = status(times + [old + " level_held:1"])
        #expect(held.notes.isEmpty && held.warnings.map { $0.contains("finalize") } == [true])
    }

    @Test(
        "a node that is too old is named with the remedy, and the cluster is not ready",
        arguments: [
            (["1 2 outdated_peers:3", "1 2", "down"], "n3"),
            (["1 2 outdated_peers:3,9", "1 2", "1 2"], "n3, node 9"),
            (["1 2", "1 2", "1 2 holdfast_version:0.5.0 level:5 level_max:6"], "n3"),
            (
                ["1 2", "1 2 holdfast_version:0.4.0 level_max:5", "1 2 holdfast_version:0.1.0"],
                "n2, n3"
            ),
        ]
    )
    func outdated(nodes: [String], names: String) throws {
        let status = status(nodes)
        let reason = try #require(status.notReadyReasons.first)
        #expect(reason.hasPrefix("\(names): runs a release") && reason.contains("stop all nodes"))
        #expect(ClusterVerdict(status).level == .warning)
        let replaying = "1 2 holdfast_version:0.5.0 level:1 level_max:6"
        #expect(self.status(["1 2 level:6", "1 2", replaying]).isReady)
    }

    @Test("an application that is nearly full on any current node is a warning")
    func fullShare() {
        let (low, high) = ("1 2 app_memory_percent:a=89,b=91", "1 2 app_memory_percent:b=99")
        let verdict = ClusterVerdict(status([low, high, "1 2"]))
        #expect(verdict.level == .warning && verdict.text == "Serving; it survives one failure")
        #expect(verdict.reasons.map { $0.text.hasPrefix("application b uses 99 %") } == [true])
        #expect(status([high + " awaiting_users:1", "1 2", "1 2"]).warnings.isEmpty)
    }

    @Test("a node's warnings about its memory are in the verdict")
    func memory() {
        let verdict = ClusterVerdict(
            status(["1 2", "1 2 memory_warnings:later=1,slowed=1", "1 2"])
        )
        #expect(verdict.level == .warning)
        #expect(verdict.reasons.map(\.text) == ["n2: \(MemoryWarning.slowed.text)"])
    }

    @Test("the verdict names a clock that differs, and dates that are ahead")
    func clocks() {
        let lines = [
            "clock_offset_seconds:9", "clock_offset_seconds:-10", "logged_time_ahead_seconds:99",
        ]
        let verdict = ClusterVerdict(status(lines.map { "1 2 " + $0 }))
        #expect(verdict.level == .warning)
        #expect(
            verdict.reasons.map { $0.text.prefix(28) } == [
                "n2: its clock is 10 s behind", "the cluster's dates are wron",
            ]
        )
    }

    @Test("the verdict blames no node if the clocks disagree, and reports dates that are behind")
    func disputedClocks() {
        let lines = ["clock_dispute_seconds:60", "logged_time_behind_seconds:99", ""]
        let verdict = ClusterVerdict(status(lines.map { "1 2 " + $0 }))
        #expect(verdict.level == .warning)
        #expect(
            verdict.reasons.map { $0.text.prefix(33) } == [
                "the cluster's dates are wrong by ", "the machines' clocks disagree by ",
            ]
        )
    }

    @Test("a node that its peers refuse is not up, and not counted, whatever it reports itself")
    func refused() {
        let status = status(["1 2 refuses_disks_of:3", "1 2 refuses_disks_of:3", "1 2"])
        let condition = "refused by n1, n2: put its previous disk back, or replace it"
        #expect(status.nodes.map(\.condition) == ["up", "up", condition])
        #expect(status.notReadyReasons == ["n3 is \(condition)"])
        #expect(ClusterVerdict(status).text == "Serving; one more failure stops it")
    }

    @Test(
        "an unasked voter, and a change that has reached only some groups, are warnings"
    )
    func members() {
        #expect(line(status(["1 2", "1 2"])) == "warning: Serving; one more failure stops it")
        for isPlaced in [false, true] {
            var nodes = status(["1 2", "1 2", "1 2"]).nodes
            nodes[0].isPlaced = isPlaced
            nodes[0].groups[0].members = [1, 2]
            let changed = ClusterStatus(nodes: nodes, groupCount: 2)
            #expect(ClusterVerdict(changed).level == .warning)
            #expect(changed.unfinishedChanges.map { $0.hasSuffix("--node id:3") } == [isPlaced])
        }
    }

    private func line(_ status: ClusterStatus) -> String {
        let verdict = ClusterVerdict(status)
        return "\(verdict.level): \(verdict.text)"
    }

    @Test("says whether three nodes serve, and what they survive")
    func threeNodes() {
        let last = "warning: Serving; one more failure stops it"
        let cases: [([String], String)] = [
            (["1 2", "1 2", "1 2"], "ok: Serving; it survives one failure"),
            (["1 2", "1 2", "down"], last),
            (["1 2", "1 2", "0 0"], last),
            (["1 2", "1 2", "1 2 groups_repairing:1"], last),
            (["1 2", "1 2", "1 2 disk:full"], last),
            (["1 2", "1 2", "1 2 disk:low"], "warning: Serving; it survives one more failure"),
            // A leader that does not answer the question, but its followers.
            (["1 3", "1 3", "down"], last),
            // A fourth node that was removed.
            (["1 2", "1 2", "1 2", "down"], "ok: Serving; it survives one failure"),
            (["1 0", "1 0", "down"], "partial: Partly serving: 1 of 2 shard groups has no leader"),
            (
                ["1 2 disk:low", "1 2", "1 2"],
                "partial: Partly serving: a leader is out of space, and refuses logins"
            ),
            (["0 0", "0 0", "down"], "down: Not serving: a majority is up, but has no leader"),
            (["0 0", "down", "down"], "down: Not serving: no majority"),
            // The others have just crashed, or are too busy to answer.
            (
                ["1 2", "down", "down"],
                "partial: Uncertain: all shard groups have leaders, but no majority answers"
            ),
            (
                ["down", "down", "down"],
                "down: Unknown: no node answers (if they run at other addresses, name one with "
                    + "--node)"
            ),
        ]
        for (nodes, expected) in cases { #expect(line(status(nodes)) == expected, "\(nodes)") }
        #expect(
            ClusterVerdict(status(["1 2", "1 2", "down"])).reasons.map(\.text) == [
                "n3: not reachable"
            ]
        )
    }

    @Test("counts only voters, and both majorities during a change of members")
    func voters() {
        let nodes = ["1 2", "1 2", "down", "1 2", "1 2"]
        for (voters, margin) in [
            ("1/2/3/4/5", "it survives one more failure"), ("1/2/3", "one more failure stops it"),
            ("1/2/4+1/2/3", "one more failure stops it"),
        ] {
            let status = status(nodes, members: "members=1/2/3/4/5,voters=\(voters)")
            #expect(line(status) == "warning: Serving; \(margin)")
        }
        #expect(
            line(status(["1 1"], members: "members=1,voters=1"))
                == "ok: Serving; one failure stops it"
        )
    }

    @Test("counts each session once, and gives no count while a group has no leader")
    func sessions() {
        #expect(status(["1 2", "1 2", "down"]).sessions == 50)
        // Node 1 was deposed, and has not noticed it yet.
        #expect(status(["1 1", "2 3", "2 3"]).sessions == 50)
        #expect(status(["1 0", "1 0", "down"]).sessions == nil)
        #expect(status(["0 0", "down", "down"]).sessions == nil)
    }

    @Test("a node's history is bounded, and is parsed from INFO as it was recorded")
    func history() {
        var history = NodeHistory()
        var report = NodeReport()
        for number in 1...200 {
            report.uptimeMilliseconds = UInt64(number)
            report.reads.add(microseconds: UInt64(number))
            report.errors = ["OOM": UInt64(number)]
            report.denials.total = number
            history.record(report)
        }
        let read = NodeHistory(InfoReply(history.lines.joined(separator: "\r\n")))
            .reports(of: address(1))
        #expect(history.lines.count == NodeHistory.samplesMax && read.count == history.lines.count)
        #expect(read.last?.uptimeMilliseconds == 200 && read.last?.denials.total == 200)
        #expect(read.last?.reads == report.reads && read.last?.errors == report.errors)
    }
}
