// Implements `holdfast restore`: creates a node's data directory for a new cluster from a backup.

import ArgumentParser
import Bytes
import ClusterConfig
import Glibc
import HoldfastAdmin
import NodeBasics
import Sealing
import TextFiles
import Transport

struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Sets this machine's node up from a backup, for a new cluster.",
        discussion: """
            Run it on every node, with the same backup and options (docs/operations/backup.md). It \
            writes the data directory and the configuration, with a new 'cluster-id'; a file that \
            has another id than the backup is used as it is. Under systemd it then starts the \
            package's node.

            A restored node refuses nodes that were restored differently. A node with --join or \
            'join: true' may start empty instead. A backup from standard input needs its size in \
            $TMPDIR, or else in /var/tmp.

            Exit codes: 0 done, 1 the unit has failed, 64 wrong or missing arguments, 65 the \
            backup is damaged, 73 the directory is not empty, 74 a disk cannot be read or written, \
            78 the configuration does not match, or a key is missing.
            """
    )

    @OptionGroup var cluster: ConfigurationOptions

    @Argument(
        help: "A directory of backups, one file, or '-' for standard input.",
        completion: .file()
    )
    var file: String

    @Option(help: "This machine's node, if neither its name nor its address shows that.")
    var node: String?

    @Option(help: .init("The new machines, in the order of the nodes.", valueName: "host,..."))
    var hosts: String?

    @Option(help: "The directory to create. Default: the node's configured data directory.")
    var data: String?

    @Option(
        help: """
            A list of logouts from an earlier release, whose sessions are ended. \
            Can be repeated, the oldest first: the files and their lines count as one list.
            """
    )
    var revoked: [String] = []

    @Option(
        help: """
            Split the backup's groups into this many: a multiple of their number, and the 'groups' \
            of the new configuration.
            """
    )
    var groups: Int?

    @Option(
        help: """
            A keys file, if this machine has none yet; it is installed. Repeat it for a file that \
            'keys remove' wrote, unless that is still beside the keys.
            """,
        completion: .file()
    )
    var keys: [String] = []

    @Flag(help: "End all sessions, and delete all session keys; other keys are kept.")
    var endAll = false

    @Flag(help: "Keep the sessions, although those that ended after the backup are valid again.")
    var keepSessions = false

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func validate() throws {
        guard !endAll || revoked.isEmpty && !keepSessions else {
            throw ValidationError("--end-all cannot be combined with --revoked or --keep-sessions")
        }
    }

    func run() async throws {
        let path = absolutePath(cluster.config ?? ClusterConfiguration.defaultPath)
        var ending = Restore.Ending()
        (ending.endsAll, ending.keepsOthers, ending.list) = (endAll, keepSessions, try readList())
        var files = try Installation(in: splitPath(path).directory)
        let (backup, summary, directory): (OpenBackup, Restore.Summary, String)
        let configuration: ClusterConfiguration
        do {
            backup = try BackupInput(file).open(keys: ownKeys(beside: path), oldKeys: keys)
            configuration = try backup.installConfiguration(
                at: path,
                hosts: (hosts ?? "").utf8.split(separator: UInt8(ascii: ",")).compactMap {
                    String($0)
                },
                keys: keys,
                with: &files
            )
            if let groups, groups != configuration.groupCount {
                throw FatalReason.configuration(
                    "--groups is \(groups), but the configuration has "
                        + "\(configuration.groupCount) groups"
                )
            }
            let own = try NodeChoice(option: node, in: configuration).require().node
            directory = try own.directory(overriddenBy: data.map(absolutePath))
            summary = try Restore(
                backup,
                configuration: configuration,
                node: own,
                directory: directory,
                ending: ending,
                splitsGroups: groups != nil,
                progress: showProgress
            ).run()
        } catch {
            files.undo()
            throw (error as? InvalidValue).map { FatalReason.configuration($0.problem) } ?? error
        }
        let starts =
            files.paths.contains(ClusterConfiguration.packagePath) && data == nil
            && Systemd.isRunning
        if starts { try await Systemd.prepareNode(named: node, data: directory, &files) }
        try files.finish(keeping: path)
        if let gap = backup.gap { reportError("warning: \(gap)") }
        if !revoked.isEmpty, summary.ended == 0 {
            reportError("no session in the list is live in the backup: is it the right list?")
        }
        if let transport = configuration.transport, transport.files == nil,
            configuration.authority == configuration.cluster
        {
            reportError(
                "the configuration has no 'authority-id', so clients with TLS need the new "
                    + "authority: 'holdfast certs ca'"
            )
        }
        printOutput(
            json
                ? [summary.json(backup.completeUntil, ending, files.paths).encoded]
                : files.paths.map { "Wrote \($0)." }
                    + summary.lines(directory, backup.completeUntil, ending)
        )
        if starts { try await Systemd.run([["enable", "holdfast"], ["restart", "holdfast"]]) }
    }

    /// Returns the keys that this machine has already.
    private func ownKeys(beside path: String) -> KeySource? {
        let source =
            access(path, F_OK) == 0
            ? cluster.load().atRest.source : .file(splitPath(path).directory + "/keys")
        if case .file(let file)? = source, access(file, F_OK) != 0 { return nil }
        return source
    }

    private func readList() throws -> EndedSessions? {
        guard !revoked.isEmpty else { return nil }
        var text = ""
        for path in revoked {
            if !text.isEmpty, text.utf8.last != UInt8(ascii: "\n") { text += "\n" }
            do {
                text += try FileText.read(path, bytesMax: Self.revokedBytesMax)
            } catch {
                throw FatalReason.usage("\(path) cannot be read: \(error.reason)")
            }
        }
        do {
            return try EndedSessions(text)
        } catch {
            throw FatalReason.usage("\(revoked.joined(separator: " + ")): \(error)")
        }
    }

    /// Maximum size of the `--revoked` file: enough for twenty million handles.
    private static let revokedBytesMax = 1024 * 1024 * 1024
}

extension Restore.Summary {
    private var firstDatabase: String { isTogether ? "together" : "spread" }

    fileprivate func lines(_ directory: String, _ end: CreationTime, _ ending: Restore.Ending)
        -> [String]
    {
        var lines = [
            "\(directory): \(groupCount) groups, \(sessions) sessions, \(values) values",
            "the data of cluster \(cluster) is complete until \(end)",
            "database 0 is \(firstDatabase), as in the backup",
        ]
        if !ending.endsAll, !ending.keepsOthers {
            lines.append(
                "the backup lost contact then. If the nodes served clients later, their logouts "
                    + "are undone: restore again with --end-all"
            )
        }
        guard ending.endsAll || ending.list != nil else { return lines + [stateLine] }
        lines.append(
            "ended \(ended) sessions; repeat later changes of users and policies before "
                + "clients connect"
        )
        if let listEnd = ending.list?.completeUntil(in: cluster) {
            lines.append(
                "the list is complete until \(listEnd): sessions that ended later may be "
                    + "valid again"
            )
        }
        if uncoveredKeys > 0 {
            lines.append(
                "warning: \(uncoveredKeys) keys of the backup do not count as sessions, "
                    + "or a rule of their database was removed or changed later. "
                    + "If they are sessions of a middleware, later logouts are "
                    + "undone. To log all their users out instead, delete those keys before "
                    + "clients connect. They are in "
                    + uncoveredDatabases.sorted().map { "database \($0)" }.joined(separator: ", ")
            )
        }
        return lines + [stateLine]
    }

    private var stateLine: String { "restored state \(state): it must be the same on every node" }

    fileprivate func json(_ end: CreationTime, _ ending: Restore.Ending, _ written: [String])
        -> JSON
    {
        [
            "cluster": .text(cluster), "takenAt": .number(takenAt), "groups": .number(groupCount),
            "sessions": .number(sessions), "values": .number(values), "ended": .number(ended),
            "unknown": .number(unknown), "state": .text(state), "database0": .text(firstDatabase),
            "uncoveredKeys": .number(uncoveredKeys),
            "completeUntil": .number(end.unixSeconds), "written": .texts(written),
            "listCompleteUntil": .number(ending.list?.completeUntil(in: cluster)?.unixSeconds),
        ]
    }
}
