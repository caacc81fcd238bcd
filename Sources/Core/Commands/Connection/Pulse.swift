// The reply to HOLDFAST PULSE, by which a proxy chooses its nodes. It needs no login, so it has
// only what a Sentinel port reveals too.

package import Bytes
package import HoldfastWire
import Keyspace

package struct Pulse: Equatable, Sendable {
    /// A member, and its standalone port.
    package struct Member: Hashable, Sendable {
        package var id: UInt64
        package var host: String
        package var port: Int

        package init(id: UInt64, host: String, port: Int) {
            (self.id, self.host, self.port) = (id, host, port)
        }
    }

    package var cluster: String
    /// The cluster from whose backup the node was restored; empty if there is none.
    package var restoredFrom = ""
    package var node: UInt64
    /// The level of the cluster, as far as the node knows.
    package var level = ClusterLevel.first
    /// Whether the node is a member that can serve, and is not stopping.
    package var isReady = false
    /// Whether database 0 is in group 0.
    package var isTogether = false
    /// Whether the node has a slack for timeouts, and so may answer a save without the log.
    package var hasSlack = false
    /// The leader of group 0, which every node has, and its term; 0 if the node knows none.
    package var leader: UInt64 = 0
    package var term: UInt64 = 0
    package var members: [Member] = []
    /// A bit for each database whose group the node leads, or would lead if it were together.
    private var ledDatabases: UInt64 = 0

    package init(cluster: String, node: UInt64) { (self.cluster, self.node) = (cluster, node) }

    /// Takes the leader of each group.
    package mutating func setLeaders(_ leaders: [UInt64?]) {
        for database in 0..<Database.selectable where leaders[database % leaders.count] == node {
            ledDatabases |= 1 << database
        }
    }

    /// Whether the node forwards nothing for this database.
    package func leads(database: Int64) -> Bool {
        database == 0 ? isTogether && leader == node : ledDatabases >> database & 1 == 1
    }

    package var reply: RESPValue {
        let members = members.map {
            RESPValue.array([.number($0.id), .text($0.host), .number($0.port)])
        }
        return .map([
            .init("cluster", .text(cluster)), .init("node", .number(node)),
            .init("level", .number(level.rawValue)), .init("ready", .integer(isReady ? 1 : 0)),
            .init("together", .integer(isTogether ? 1 : 0)), .init("leader", .number(leader)),
            .init("term", .number(term)), .init("members", .array(members)),
            .init("restored-from", .text(restoredFrom)), .init("databases", .number(ledDatabases)),
            .init("slack", .integer(hasSlack ? 1 : 0)),
        ])
    }

    /// Reads the reply in either version of RESP; `nil` if it is none.
    package init?(_ reply: RESPValue) {
        var words: [RESPValue] = []
        if case .array(let values) = reply { words = values }
        if case .map(let pairs) = reply { words = pairs.flatMap { [$0.key, $0.value] } }
        func field(_ name: String) -> RESPValue? {
            stride(from: 1, to: words.count, by: 2).first { words[$0 - 1] == .text(name) }
                .map { words[$0] }
        }
        func number(_ name: String) -> UInt64 {
            if case .integer(let value)? = field(name) { UInt64(clamping: value) } else { 0 }
        }
        guard case .bulk(let id)? = field("cluster"), case .array(let rows)? = field("members")
        else { return nil }
        self.init(cluster: String(decoding: id, as: UTF8.self), node: number("node"))
        if case .bulk(let id)? = field("restored-from") {
            restoredFrom = String(decoding: id, as: UTF8.self)
        }
        level = ClusterLevel(rawValue: UInt8(clamping: number("level")))
        (isReady, isTogether) = (number("ready") == 1, number("together") == 1)
        hasSlack = number("slack") == 1
        (leader, term, ledDatabases) = (number("leader"), number("term"), number("databases"))
        for case .array(let row) in rows where row.count >= 3 {
            guard
                case (.integer(let id), .bulk(let host), .integer(let port)) = (
                    row[0], row[1], row[2]
                ),
                id > 0, 1...65_535 ~= port
            else { return nil }
            members.append(
                Member(id: UInt64(id), host: String(decoding: host, as: UTF8.self), port: Int(port))
            )
        }
    }
}
