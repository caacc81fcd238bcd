// Implements `holdfast verify`: checks a data directory. `VerifyBackup.swift` checks a backup.

import ArgumentParser
import Bytes
import ClusterConfig
import Glibc
import HoldfastAdmin
import LogStore
import NodeBasics
import Sealing

struct Verify: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Checks a backup, or the data directory of a stopped node, without changing it.",
        discussion: """
            For a data directory, reads the whole log and all snapshots. Lists damaged data in the \
            order of its position, and says whether the node would start with it.

            For a backup, decrypts and loads every group, as a restore does. Of a directory of \
            backups it checks the newest and the log after it; without keys, their checksums. A \
            backup from standard input needs its size in $TMPDIR, or else in /var/tmp.

            Exit codes: 0 no damage, 1 --record refuses the backup, 64 wrong arguments, 65 damaged \
            data, 69 no --node answers, 73 a process has the directory open or another version \
            wrote it, 74 it cannot be read, 78 a key is missing.
            """
    )

    @Argument(
        help:
            "A data directory, a backup, a directory of backups, or '-' for standard input.",
        completion: .file()
    )
    var path: String

    @Option(help: "The keys file, if the data is encrypted.")
    var keys: String?

    @Flag(
        help: """
            Report an intact backup to its cluster as the last good one. It must be at most two \
            hours old. Only this option connects to the cluster.
            """
    )
    var record = false

    @OptionGroup var cluster: ClusterOptions

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func validate() throws {
        guard keys == nil || cluster.file.config == nil else {
            throw ValidationError("--keys and --config cannot be combined")
        }
        guard isBackup || !record else {
            throw ValidationError("--record needs a backup, but \(path) is a directory or missing")
        }
    }

    private var isBackup: Bool {
        var status = stat()
        return path == BackupInput.pipe || BackupDirectory.holdsOnlyBackups(path)
            || stat(path, &status) == 0 && status.st_mode & S_IFMT != S_IFDIR
    }

    private var source: KeySource? {
        if let keys { return .file(keys) }
        return cluster.file.path == nil ? nil : cluster.file.load().atRest.source
    }

    func run() async throws {
        let source = source
        if case .file(let path)? = source, access(path, F_OK) != 0, errno == ENOENT {
            throw FatalReason.configuration(
                "there is no keys file \(path): run this on a node, or name a copy with --keys"
            )
        }
        guard !isBackup else { return try await verifyBackup(keys: source) }
        let check = try DataCheck(path, keys: source, progress: showProgress)
        printOutput(json ? [check.json.encoded] : check.lines(path))
        if !check.problems.isEmpty { throw FatalReason.damage("") }
    }
}

extension DataCheck {
    fileprivate func lines(_ path: String) -> [String] {
        var lines: [String] = []
        if let owner {
            lines.append(
                "\(path): node \(owner.node) of cluster \(owner.cluster), "
                    + "\(report.groupCount) groups"
            )
        }
        lines += [
            "log: \(report.rows) rows, \(report.rowBytes) bytes, \(report.entries) entries",
            "snapshots: \(report.snapshots), \(report.snapshotBytes) bytes",
            "encrypted with: \(keys.isEmpty ? "nothing" : keys.joined(separator: ", "))"
                + (isClear && !keys.isEmpty ? "; some data is unencrypted" : ""),
        ]
        for problem in problems { lines.append("DAMAGED: \(problem.text)") }
        lines.append(verdict)
        return lines
    }

    private var verdict: String {
        switch worstConsequence {
        case nil: "no damage found"
        case .tolerated: "the node starts with it: the data exists elsewhere in the directory"
        case .repaired:
            "the node gets the lost data from other nodes when it starts, if there are any"
        case .refused:
            "the node does not start with it: keep the directory, and replace the node with one "
                + "that has a new id ('holdfast members replace')"
        }
    }

    /// The most severe consequence; `nil` if there is no damage.
    private var worstConsequence: DirectoryReport.Consequence? {
        let order: [DirectoryReport.Consequence] = [.refused, .repaired, .tolerated]
        return order.first { consequence in problems.contains { $0.consequence == consequence } }
    }

    fileprivate var json: JSON {
        let list: [JSON] = problems.map {
            ["problem": .text($0.text), "consequence": .text("\($0.consequence)")]
        }
        let node: JSON? = owner.map { ["node": .number($0.node), "cluster": .text($0.cluster)] }
        let rest: JSON = [
            "groups": .number(report.groupCount), "rows": .number(report.rows),
            "rowBytes": .number(report.rowBytes), "entries": .number(report.entries),
            "snapshots": .number(report.snapshots), "snapshotBytes": .number(report.snapshotBytes),
            "keys": .texts(keys), "clear": .flag(isClear), "sound": .flag(problems.isEmpty),
            "problems": .list(list),
        ]
        return (node ?? [:]) + rest
    }
}
