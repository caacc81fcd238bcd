// Names and deletes the files of `holdfast backup DIRECTORY --keep COUNT`.
//
//     holdfast-CLUSTER-20261220T080000.000Z.hfbk    a backup, and when it began
//     THE SAME.unfinished-PID                       left by a run that was killed
//     holdfast-logouts-2026-12-20.txt               a part of the list for `restore --revoked`,
//                                                   which holdfast-logouts.service writes
//
// It deletes only after a new backup is complete and durable. It must never delete that backup,
// count an incomplete one, or touch a file with another name, a link, or another cluster's file.

package import ClusterStatus
import FoundationEssentials
import Glibc
import LogStore
import NodeBasics
import RaftCore
import Sealing

package struct BackupDirectory {
    /// The result of `prune`.
    package struct Pruning: Equatable {
        /// The names of the deleted files.
        package var deleted: [String] = []
        /// Describes each file that should have been deleted or counted, and was not.
        package var problems: [String] = []
    }

    /// An unfinished file of this age belongs to no running backup, also of another machine.
    private static let abandonedAfter: TimeInterval = 86_400
    /// Enough for the first header of a list of logouts.
    private static let listHeaderBytes = 256

    private let path: String
    private let cluster: String
    private let now: Date

    package init(_ path: String, of known: KnownCluster) {
        self.init(path, cluster: known.id.text, at: Date())
    }

    init(_ path: String, cluster: String, at now: Date) {
        self.path = path.utf8.last == UInt8(ascii: "/") ? path : path + "/"
        self.cluster = cluster
        self.now = now
    }

    /// Whether a directory has backups, and no log of a node.
    package static func holdsOnlyBackups(_ path: String) -> Bool {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
        return !names.contains("log.db")
            && names.contains { $0.utf8.suffix(5).elementsEqual(".hfbk".utf8) }
    }

    /// The path for the new backup.
    package var newBackup: String { path + name(at: now) }

    /// Returns a backup's name. The names sort by time.
    private func name(at time: Date) -> String {
        let style = Date.ISO8601FormatStyle(
            dateSeparator: .omitted,
            timeSeparator: .omitted,
            includingFractionalSeconds: true
        )
        return "holdfast-\(cluster)-\(style.format(time)).hfbk"
    }

    /// Returns whether the name is `pattern` with a digit for each `#`.
    private static func matches(_ name: some Collection<UInt8>, _ pattern: String) -> Bool {
        name.elementsEqual(pattern.utf8) { byte, wanted in
            wanted == UInt8(ascii: "#") ? isdigit(CInt(byte)) != 0 : byte == wanted
        }
    }

    private var backupPattern: String { "holdfast-\(cluster)-########T######.###Z.hfbk" }

    // MARK: Deleting

    /// Deletes all backups except `newBackup` and the newest before it, `count` in all, and the
    /// files that these do not need.
    package func prune(keeping count: Int) -> Pruning {
        var result = Pruning()
        let names: [String]
        var oldestKept: CreationTime
        do {
            oldestKept = try header(of: name(at: now)).taken
            names = try FileManager.default.contentsOfDirectory(atPath: path).sorted()
        } catch {
            return Pruning(problems: ["no old backup was deleted: \(error)"])
        }
        var obsolete = names.filter(isAbandoned)
        var kept = 1
        let backups = names.filter { Self.matches($0.utf8, backupPattern) && isRegularFile($0) }
        // A later name is from another run, or from a clock that was ahead. If it counted, it could
        // displace all recent backups.
        for older in backups.reversed() where older < name(at: now) {
            do {
                let header = try header(of: older)
                guard header.cluster.text == cluster else { continue }
                if kept < count {
                    kept += 1
                    oldestKept = min(oldestKept, header.taken)
                } else {
                    obsolete.append(older)
                }
            } catch {
                result.problems.append("\(older) is neither counted nor deleted: \(error)")
            }
        }
        for name in obsolete + lists(in: names, before: oldestKept) {
            if unlink(path + name) == 0 {
                result.deleted.append(name)
            } else if errno != ENOENT {
                let reason = String(cString: strerror(errno))
                result.problems.append("\(path + name) cannot be deleted: \(reason)")
            }
        }
        return result
    }

    /// Returns the header of a backup. Throws if the file is incomplete.
    private func header(of name: String) throws(LogStoreError) -> BackupHeader {
        try BackupReader(path: path + name, keys: nil).header
    }

    private func isRegularFile(_ name: String) -> Bool {
        var status = stat()
        return lstat(path + name, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    }

    private func isAbandoned(_ file: String) -> Bool {
        let pattern = backupPattern + ".unfinished-"
        let digits = String(repeating: "#", count: max(1, file.utf8.count - pattern.utf8.count))
        return Self.matches(file.utf8, pattern + digits) && isRegularFile(file)
            && file < name(at: now - Self.abandonedAfter)
    }

    /// Returns the parts of the list of logouts that no backup from `time` on needs: those before
    /// the last part with which `restore` lets the list begin.
    private func lists(in names: [String], before time: CreationTime) -> [String] {
        let parts: [(name: String, start: CreationTime)] = names.compactMap { name in
            guard Self.matches(name.utf8, "holdfast-logouts-####-##-##.txt"), isRegularFile(name),
                let bytes = try? DurableFile.read(path + name, bytesMax: Self.listHeaderBytes),
                let start = EndedSessions.start(of: bytes, in: cluster)
            else { return nil }
            return (name, start)
        }
        // Within the second of the backup, the order is unknown.
        return parts.prefix(parts.lastIndex { $0.start < time } ?? 0).map(\.name)
    }
}
