// Encodes the reports of nodes as JSON, for `holdfast status --json`, the HTTP port and the
// dashboard.

package import Bytes
import Fitness

extension NodeReport {
    package var json: JSON { stateJSON + countersJSON }

    private var stateJSON: JSON {
        [
            "name": .text(name), "id": .number(id), "address": .text(address),
            "up": .flag(problem == nil), "state": .text(condition), "version": .text(version),
            "uptimeSeconds": .number(uptimeSeconds), "disk": .text(disk.rawValue),
            "diskFreeBytes": .number(diskFreeBytes),
            "memoryBytes": .number(memoryBytes), "memoryBytesMax": .number(memoryBytesMax),
            "certificateSeconds": .number(certificateSeconds),
            "clients": .number(clients.connected), "clientsMax": .number(clients.max),
            "clientsRefused": .number(clients.refused), "repairing": .number(repairing),
            "restored": .text(origin), "sessions": .number(sessions), "values": .number(values),
            "lastBackupSeconds": .number(lastBackup), "unfit": .text(ailment?.name),
            "onProbation": .flag(isOnProbation), "badLinks": .texts(badLinks),
            "storageFaults": .list(storageFaults.map { .text($0.rawValue) }),
            "residentBytes": .number(residentBytes),
            "roundTripMicroseconds": Self.json(roundTrips.map { ("\($0.key)", $0.value) }),
        ]
    }

    /// The counters from which the dashboard computes rates.
    package var countersJSON: JSON {
        [
            "uptimeMilliseconds": .number(uptimeMilliseconds),
            "reads": reads.json, "writes": writes.json, "syncs": syncs.json,
            "errors": Self.json(errors.map { ($0.key, $0.value) }),
            "events": Self.json(events.map { ($0.key, $0.value) }),
            "unknownIDs": unknownIDs.json, "denials": denials.json,
        ]
    }

    private static func json(_ counts: [(name: String, count: UInt64)]) -> JSON {
        .object(counts.sorted { $0.name < $1.name }.map { ($0.name, .number($0.count)) })
    }
}

extension NodeReport.RefusedAttempts {
    fileprivate var json: JSON {
        [
            "total": .number(total),
            "lastMinute": .object(byAddress.map { ($0.address, .number($0.count)) }),
        ]
    }
}

extension Histogram {
    /// `buckets` contains pairs of a bucket's upper limit, in microseconds, and its count.
    fileprivate var json: JSON {
        let buckets: [JSON] = counts.enumerated().filter { $0.element > 0 }
            .map { [.number(end(of: $0.offset)), .number($0.element)] }
        return ["sumMicroseconds": .number(sum), "buckets": .list(buckets)]
    }
}

extension PendingUpgrade {
    fileprivate var json: JSON {
        [
            "format": .number(level), "target": .number(target), "held": .flag(state == .held),
            "risesInSeconds": .number(seconds),
        ]
    }
}

extension ClusterStatus {
    package var json: JSON {
        let nodes: [JSON] = nodes.map { node in
            node.json + [
                "leads": .number(leaderCount(of: node)), "behind": .number(lag(of: node)),
                "member": .flag(node.isMember), "outdated": .flag(node.isOutdated),
            ]
        }
        let groups: [JSON] = (0..<groupCount).map { group in
            let (voters, learners) = holders(of: group)
            let names = { (nodes: [NodeReport]) in JSON.list(nodes.map { .text($0.name) }) }
            guard let leader = leader(of: group) else {
                return [
                    "group": .number(group), "leader": .null, "voters": names(voters),
                    "learners": names(learners),
                ]
            }
            let status = leader.groups[group]
            return [
                "group": .number(group), "leader": .text(leader.name), "term": .number(status.term),
                "committed": .number(status.commit), "members": .number(status.members.count),
                "voters": names(voters), "learners": names(learners),
            ]
        }
        let verdict = ClusterVerdict(self)
        return [
            "nodes": .list(nodes), "groups": .list(groups),
            "sessions": .number(sessions),
            "verdict": [
                "level": .text(verdict.level.rawValue), "text": .text(verdict.text),
                "reasons": .list(verdict.reasons.map { .text($0.text) }), "notes": .texts(notes),
            ],
            "upgrade": pendingUpgrade?.json ?? .null,
        ]
    }

    package func holders(of group: Int) -> (voters: [NodeReport], learners: [NodeReport]) {
        guard let view = view(of: group) else { return ([], []) }
        let members = nodes.filter { view.members.contains($0.id) }
        let votes = { (node: NodeReport) in view.voterSets.joined().contains(node.id) }
        return (members.filter(votes), members.filter { !votes($0) })
    }

    /// Returns how many groups a node leads.
    package func leaderCount(of node: NodeReport) -> Int {
        (0..<groupCount).count { leader(of: $0)?.id == node.id }
    }
}
