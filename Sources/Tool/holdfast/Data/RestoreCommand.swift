// Implements `holdfast restore`: creates a node's data directory for a new cluster from a backup.

import ArgumentParser
import Bytes
import ClusterConfig
import HoldfastAdmin
import NodeBasics
import Sealing
import TextFiles

struct RestoreCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Creates a node's data directory for a new cluster from a backup.",
        discussion: """
            Give the new cluster a configuration with a new 'cluster-id', the same number of \
            groups as the old one (or see --groups) and, if the backup is encrypted, its keys. Run \
            this for every node, with the same file and the same options, before you start any of \
            them. To keep the certificate authority, set 'authority-id' to the old 'cluster-id'. A \
            backup from standard input needs its size in $TMPDIR, or else in /var/tmp.

            Sessions that ended after the backup was taken are valid in it. End them with \
            --revoked, or all sessions with --end-all. 'holdfast session events --handles' writes \
            the file for --revoked; a file with a gap is refused. The output says up to when the \
            file is known to be complete. Policies are those of the backup.

            A restored node refuses nodes that were not restored from the same backup with the \
            same options. To add a node that gets its data from the restored ones, start it with \
            --join or 'join: true'. All nodes of the configuration are members, also those.

            Exit codes: 0 done, 64 wrong arguments, 65 the backup is damaged, 73 the directory is \
            not empty, 74 a disk cannot be read or written, 78 the configuration does not match, \
            or a key is missing.
            """
    )

    @OptionGroup var cluster: ConfigurationOptions

    @Argument(help: "The backup, or '-' for standard input.", completion: .file())
    var file: String

    @Option(help: "The node's name in the configuration.")
    var node: String

    @Option(help: "The directory to create. Default: the node's configured data directory.")
    var data: String?

    @Option(
        help: """
            A file of sessions ended since the backup, one per line: HANDLE or 'HANDLE rotated'. \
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
            A further keys file for reading the backup, such as one that 'keys remove' wrote. Not \
            needed if that is still beside the configuration's keys file. Can be repeated.
            """,
        completion: .file()
    )
    var keys: [String] = []

    @Flag(help: "End all sessions, and delete all session keys; other keys are kept.")
    var endAll = false

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func validate() throws {
        guard revoked.isEmpty || !endAll else {
            throw ValidationError("--revoked and --end-all cannot be combined")
        }
    }

    func run() throws {
        let configuration = cluster.load()
        guard let nodeConfiguration = configuration.node(named: node) else {
            let names = configuration.nodes.map(\.name).joined(separator: ", ")
            throw ValidationError("the configuration has no node '\(node)'; its nodes are \(names)")
        }
        if let groups, groups != configuration.groupCount {
            fail(
                .configuration(
                    "--groups is \(groups), but the configuration has "
                        + "\(configuration.groupCount) groups"
                )
            )
        }
        var bar = ProgressBar()
        let directory: String
        do {
            directory = try nodeConfiguration.directory(overriddenBy: data.map(absolutePath))
        } catch {
            fail(.configuration(error.problem))
        }
        let ending = ending()
        let restore = Restore(
            file: file,
            oldKeys: keys,
            configuration: configuration,
            node: nodeConfiguration,
            directory: directory,
            ending: ending,
            splitsGroups: groups != nil,
            progress: { bar.show($0, $1, of: $2) }
        )
        let summary: Restore.Summary
        do {
            summary = try restore.run()
        } catch .reason(let reason) {
            bar.clear()
            fail(reason)
        }
        bar.clear()
        if !revoked.isEmpty, summary.ended == 0 {
            reportError("no session in the list is live in the backup: is it the right list?")
        }
        var completeUntil: CreationTime?
        if case .listed(let list) = ending {
            completeUntil = list.completeUntil(in: summary.cluster)
        }
        if let completeUntil, completeUntil.unixSeconds < summary.takenAt {
            reportError(
                "warning: the list is known to be complete only until \(completeUntil), which is "
                    + "before the backup: sessions that ended after the backup may be valid again. "
                    + "Restore into an empty directory with a newer list, or with --end-all"
            )
        }
        if let transport = configuration.transport, transport.files == nil,
            configuration.authority == configuration.cluster
        {
            reportError(
                "clients with TLS need the new cluster's authority: 'holdfast certs ca'. To keep "
                    + "the old one instead, add 'authority-id: \(summary.cluster)' to the "
                    + "configuration before the nodes start; if the old configuration has an "
                    + "'authority-id', copy that"
            )
        }
        printOutput(json ? [summary.json(completeUntil).encoded] : summary.lines(directory, ending))
    }

    private func ending() -> Restore.Ending {
        if endAll { return .all }
        guard !revoked.isEmpty else { return .none }
        var text = ""
        for path in revoked {
            if !text.isEmpty, text.utf8.last != UInt8(ascii: "\n") { text += "\n" }
            do {
                text += try FileText.read(path, bytesMax: Self.revokedBytesMax)
            } catch {
                fail(.usage("\(path) cannot be read: \(error.reason)"))
            }
        }
        do {
            return .listed(try EndedSessions(text))
        } catch {
            fail(.usage("\(revoked.joined(separator: " + ")): \(error)"))
        }
    }

    /// Maximum size of the `--revoked` file: enough for twenty million handles.
    private static let revokedBytesMax = 1024 * 1024 * 1024
}

extension Restore.Summary {
    private var firstDatabase: String { isTogether ? "together" : "spread" }

    fileprivate func lines(_ directory: String, _ ending: Restore.Ending) -> [String] {
        let taken = CreationTime(unixSeconds: takenAt).map { "\($0)" } ?? "an unknown time"
        var lines = [
            "\(directory): \(groupCount) groups, \(sessions) sessions, \(values) values",
            "from the backup of \(taken), of cluster \(cluster)",
            "database 0 is \(firstDatabase), as in the backup",
        ]
        if case .none = ending {
            lines.append(
                "sessions ended after the backup are valid again: see --revoked, --end-all"
            )
        } else {
            lines.append(
                "ended \(ended) sessions; \(unknown) others of the list were not live in the "
                    + "backup, and need nothing"
            )
        }
        if case .listed(let list) = ending {
            lines.append(
                list.completeUntil(in: cluster).map {
                    "the list is complete until \($0): sessions that ended later may be valid again"
                } ?? "it is unknown up to when the list is complete: it does not say"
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
        lines.append("restored state \(state): it must be the same on every node")
        return lines
    }

    fileprivate func json(_ completeUntil: CreationTime?) -> JSON {
        [
            "cluster": .text(cluster), "takenAt": .number(takenAt), "groups": .number(groupCount),
            "sessions": .number(sessions), "values": .number(values), "ended": .number(ended),
            "unknown": .number(unknown), "state": .text(state), "database0": .text(firstDatabase),
            "uncoveredKeys": .number(uncoveredKeys),
            "listCompleteUntil": .number(completeUntil?.unixSeconds),
        ]
    }
}
