// Checks a data directory for `holdfast verify`: LogStore's files, the state machine in every
// snapshot, and the files `peers` (the known nodes) and `founders` (the initial members). The
// checks are a superset of those at startup.

import ClusterConfig
import LogStore
package import NodeBasics
import NodeData
import PeerWire
import RaftCore
package import Sealing
import StateMachine

package struct DataCheck: Sendable {
    /// Data that is damaged or inconsistent.
    package struct Problem: Hashable, Sendable {
        package var text: String
        package var consequence: Consequence
    }

    /// The effect of a problem at startup.
    package enum Consequence: Sendable {
        /// The node starts: the data exists elsewhere in the directory.
        case tolerated
        /// The node gets the lost data from other nodes, if there are any.
        case repaired
        /// The node refuses to start.
        case refused

        fileprivate init(_ consequence: DirectoryReport.Consequence) {
            self =
                switch consequence {
                case .tolerated: .tolerated
                case .repaired: .repaired
                case .refused: .refused
                }
        }
    }

    /// The cluster and node that the directory belongs to; `nil` if they cannot be read.
    package let owner: (cluster: String, node: UInt64)?
    package let groupCount: Int
    /// Intact rows of the log, and their total size.
    package let rows: Int
    package let rowBytes: Int
    package let entries: Int
    /// Intact snapshots, and their total size.
    package let snapshots: Int
    package let snapshotBytes: UInt64
    /// Whether some data is unencrypted.
    package let isClear: Bool
    /// The sorted ids of the keys that are needed to read the data.
    package let keys: [String]
    /// The problems, ordered by their location in the data.
    package private(set) var problems: [Problem]

    /// Reads the whole directory at `path` without changing it. `progress` receives the kind of
    /// data, how many parts are done, and their total number. `source` has the keys for encrypted
    /// data. Throws if the directory cannot be checked.
    package static func run(
        _ path: String,
        keys source: KeySource?,
        progress: @escaping (_ what: String, _ done: Int, _ total: Int) -> Void
    ) throws(StartError) -> DataCheck {
        let keys = try AtRest(source: source, seals: false).loadKeys()
        let report: DirectoryReport
        do {
            report = try DirectoryCheck.run(path, keys: keys, progress: progress) {
                (reader) throws(LogStoreError) in
                _ = try StateMachine.load(reader)
            }
        } catch {
            throw .reason(FatalReason(error))
        }
        var check = DataCheck(report)
        if let problem = try checkPeersFile(path, report) { check.problems.append(problem) }
        if let problem = try checkFoundersFile(path, report) { check.problems.append(problem) }
        return check
    }

    private init(_ report: DirectoryReport) {
        owner = report.node.map { ($0.cluster.text, $0.node.rawValue) }
        groupCount = report.groupCount
        rows = report.rows
        rowBytes = report.rowBytes
        entries = report.entries
        snapshots = report.snapshots
        snapshotBytes = report.snapshotBytes
        isClear = report.keys.contains(nil)
        keys = report.keys.compactMap { $0.map { "\($0)" } }.sorted()
        problems = report.findings.map {
            Problem(text: "\($0.damage)", consequence: Consequence($0.consequence))
        }
    }

    /// Returns a problem if a group has no snapshot and the founders file, the only other record of
    /// its initial members, is missing or damaged.
    private static func checkFoundersFile(
        _ path: String,
        _ report: DirectoryReport
    ) throws(StartError) -> Problem? {
        // An interrupted first startup may not have written the file yet.
        guard report.groupsWithoutSnapshot > 0, report.rows > 0 || !report.isReadable else {
            return nil
        }
        let file = InitialMembersFile(directory: path)
        do throws(StartError) {
            guard try file.read() == nil else { return nil }
            throw file.startError(fileIs: "missing")
        } catch {
            guard case .reason(.damage(let text)) = error else { throw error }
            return Problem(text: text, consequence: .refused)
        }
    }

    /// Returns a problem if the file of known peers is missing or damaged, or the restore record is
    /// damaged.
    private static func checkPeersFile(
        _ path: String,
        _ report: DirectoryReport
    ) throws(StartError) -> Problem? {
        // An interrupted first startup may not have written the file yet.
        guard let identity = report.node, report.rows > 0 else { return nil }
        let hello = Hello(
            of: identity,
            groupCount: report.groupCount,
            incarnation: report.incarnation
        )
        do {
            _ = try RestoreRecord.read(in: path)
            guard try PeersFile(directory: path).read(own: hello) == nil else { return nil }
            return Problem(text: "\(path)/peers is missing.", consequence: .refused)
        } catch {
            guard case .reason(.damage(let text)) = error else { throw error }
            return Problem(text: text, consequence: .refused)
        }
    }
}

extension AtRest {
    /// Reads the keys for a command that needs them.
    func loadKeys() throws(StartError) -> SealingKeys {
        do {
            return try readKeys()
        } catch {
            throw .reason(FatalReason(error))
        }
    }
}
