// Checks a data directory for `holdfast verify`: LogStore's files, the state machine in every
// snapshot, and the files `peers` (the known nodes) and `founders` (the initial members). The
// checks are a superset of those at startup.

import ClusterConfig
package import LogStore
import NodeBasics
import NodeData
import PeerWire
import RaftCore
package import Sealing
import StateMachine

package struct DataCheck: Sendable {
    package let report: DirectoryReport
    /// Data that is damaged or inconsistent, ordered by its location.
    package private(set) var problems: [(text: String, consequence: DirectoryReport.Consequence)]

    /// The cluster and node that the directory belongs to; `nil` if they cannot be read.
    package var owner: (cluster: String, node: UInt64)? {
        report.node.map { ($0.cluster.text, $0.node.rawValue) }
    }
    /// Whether some data is unencrypted.
    package var isClear: Bool { report.keys.contains(nil) }
    /// The sorted ids of the keys that are needed to read the data.
    package var keys: [String] { report.keys.compactMap { $0?.description }.sorted() }

    /// Reads the whole directory at `path` without changing it. `source` has the keys for encrypted
    /// data. Throws if the directory cannot be checked.
    package init(_ path: String, keys source: KeySource?, progress: @escaping ProgressHandler)
        throws
    {
        let keys = try AtRest(source: source, seals: false).readKeys()
        report = try DirectoryCheck.run(path, keys: keys, progress: progress) {
            (reader) throws(LogStoreError) in
            _ = try StateMachine.load(reader)
        }
        problems = report.findings.map { ("\($0.damage)", $0.consequence) }
        for check in [checkPeersFile, checkFoundersFile] {
            do {
                try check(path)
            } catch FatalReason.damage(let text) {
                problems.append((text, .refused))
            }
        }
    }

    /// Throws if a group has no snapshot and the founders file, the only other record of its
    /// initial members, is missing or damaged.
    private func checkFoundersFile(in path: String) throws {
        // An interrupted first startup may not have written the file yet.
        guard report.groupsWithoutSnapshot > 0, report.rows > 0 || !report.isReadable else {
            return
        }
        let file = InitialMembersFile(directory: path)
        guard try file.read() != nil else { throw file.startError(fileIs: "missing") }
    }

    /// Throws if the file of known peers is missing or damaged, or the restore record is damaged.
    private func checkPeersFile(in path: String) throws {
        // An interrupted first startup may not have written the file yet.
        guard let node = report.node, report.rows > 0 else { return }
        let hello = Hello(of: node, groupCount: report.groupCount, incarnation: report.incarnation)
        _ = try RestoreRecord.read(in: path)
        guard try PeersFile(directory: path).read(own: hello) == nil else { return }
        throw FatalReason.damage("\(path)/peers is missing.")
    }
}
