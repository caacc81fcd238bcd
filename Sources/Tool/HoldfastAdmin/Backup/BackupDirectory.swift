// Names, finds and deletes the files of `holdfast backup DIRECTORY`.
//
//     holdfast-CLUSTER-20261220T080000.000Z.hfbk    a backup, and when it began
//     THE SAME.unfinished-PID                       left by a run that was killed
//     holdfast-CLUSTER-0000000001.hflog             a part of the log, with `--follow`
//
// It deletes only after a new backup is complete and durable. It must never delete that backup,
// count an incomplete one, or delete a file with another name, a link, or another cluster's file.

package import ClusterStatus
import FoundationEssentials
import Glibc
import LogStore
import NodeBasics
import RaftCore
import Sealing

package struct BackupDirectory {
    package struct Pruning: Equatable {
        /// The names of the deleted files.
        package var deleted: [String] = []
        /// Describes each file that should have been deleted or counted, and was not.
        package var problems: [String] = []
    }

    /// An unfinished file of this age belongs to no running backup, also of another machine.
    private static let abandonedAfter: TimeInterval = 86_400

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

    private static func names(in path: String) throws(LogStoreError) -> [String] {
        do {
            return try FileManager.default.contentsOfDirectory(atPath: path).sorted()
        } catch {
            throw .io(call: "listing of \(path)", reason: String(cString: strerror(errno)))
        }
    }

    private static func isOurs(_ name: String) -> Bool {
        has(name, suffix: ".hfbk") || has(name, suffix: ".hflog")
    }

    private static func has(_ name: String, suffix: String) -> Bool {
        name.utf8.reversed().starts(with: suffix.utf8.reversed())
    }

    /// Whether a directory has backups, and no log of a node.
    package static func holdsOnlyBackups(_ path: String) -> Bool {
        let names = (try? names(in: path)) ?? []
        return !names.contains("log.db") && names.contains(where: isOurs)
    }

    /// Opens the newest backup and the log after it. Throws `FatalReason` or `LogStoreError`.
    static func open(_ path: String, keys: SealingKeys?) throws -> OpenBackup {
        let names = try names(in: path).filter(isOurs)
        var (newest, clusters): (BackupReader?, [String: String]) = (nil, [:])
        for name in names where has(name, suffix: ".hfbk") {
            let backup = try BackupReader(path: "\(path)/\(name)", keys: keys)
            clusters[name] = backup.header.cluster.text
            // The clock that has named the files may have been set back.
            if backup.entryCount >= newest?.entryCount ?? 0 { newest = backup }
        }
        guard let newest else {
            let advice = "Those of an earlier cluster are in its folder before-TIME, if it has one"
            throw FatalReason.usage("\(path) has no backup. \(advice)")
        }
        let own = Self(path, cluster: newest.header.cluster.text, at: Date())
        if let name = names.first(where: {
            clusters[$0] != own.cluster && own.number(ofLog: $0) == nil
        }) {
            throw FatalReason.usage(
                "\(own.path + name) does not belong to cluster \(own.cluster), as other "
                    + "files there do. Move the files of one cluster away"
            )
        }
        let log = try BackupLog(
            names.filter { clusters[$0] == nil }.map { own.path + $0 },
            after: newest
        )
        return OpenBackup(name: path, snapshots: newest, log: log)
    }

    /// Moves the files of other clusters, or else all, to a new folder. Returns its path.
    func putAside(all: Bool) throws(LogStoreError) -> String? {
        let moved = try Self.names(in: path).filter {
            Self.isOurs($0) && (all || !$0.utf8.starts(with: "holdfast-\(cluster)-".utf8))
        }
        guard !moved.isEmpty else { return nil }
        let folder = path + "before-" + stamp(now)
        mkdir(folder, 0o700)
        for name in moved where rename(path + name, "\(folder)/\(name)") != 0 {
            throw .io(call: "moving \(name) to \(folder)", reason: String(cString: strerror(errno)))
        }
        return folder
    }

    /// The numbers of the log's files, in order.
    var logs: [Int] { ((try? Self.names(in: path)) ?? []).compactMap(number(ofLog:)) }

    func path(ofLog number: Int) -> String {
        path + "holdfast-\(cluster)-\(String(10_000_000_000 + number).dropFirst()).hflog"
    }

    private func number(ofLog name: String) -> Int? {
        Self.matches(name.utf8, "holdfast-\(cluster)-##########.hflog")
            ? Int(name.dropLast(6).suffix(10)) : nil
    }

    package var newBackup: String { path + name(at: now) }

    /// Returns a backup's name. The names sort by time.
    private func name(at time: Date) -> String { "holdfast-\(cluster)-\(stamp(time)).hfbk" }

    private func stamp(_ time: Date) -> String {
        Date.ISO8601FormatStyle(
            dateSeparator: .omitted,
            timeSeparator: .omitted,
            includingFractionalSeconds: true
        ).format(time)
    }

    /// Returns whether the name is `pattern` with a digit for each `#`.
    private static func matches(_ name: some Collection<UInt8>, _ pattern: String) -> Bool {
        name.elementsEqual(pattern.utf8) { byte, wanted in
            wanted == UInt8(ascii: "#") ? isdigit(CInt(byte)) != 0 : byte == wanted
        }
    }

    private var backupPattern: String { "holdfast-\(cluster)-########T######.###Z.hfbk" }

    // MARK: Deleting

    /// Deletes all backups except `newBackup` and the newest before it, `count` in all.
    package func prune(keeping count: Int) -> Pruning {
        var result = Pruning()
        let names: [String]
        do {
            _ = try header(of: name(at: now))
            names = try Self.names(in: path)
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
                guard try header(of: older).cluster.text == cluster else { continue }
                if kept < count { kept += 1 } else { obsolete.append(older) }
            } catch {
                result.problems.append("\(older) is neither counted nor deleted: \(error)")
            }
        }
        for name in obsolete {
            if unlink(path + name) == 0 {
                result.deleted.append(name)
            } else if errno != ENOENT {
                let reason = String(cString: strerror(errno))
                result.problems.append("\(path + name) cannot be deleted: \(reason)")
            }
        }
        return result
    }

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
}

extension BackupReader {
    fileprivate var entryCount: UInt64 { positions.reduce(0) { $0 &+ $1.index.rawValue } }
}
