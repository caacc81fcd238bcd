// Implements `holdfast backup`: saves a cluster's sessions and values to a file or a pipe.

import ArgumentParser
import Bytes
import ClusterStatus
import Glibc
import HoldfastAdmin
import LogStore
import NodeBasics
import UnixSignals

struct Backup: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Writes a running cluster to a file, or keeps a directory current.",
        discussion: """
            The cluster continues to serve. Keep a copy of its keys too: an encrypted backup \
            cannot be read without them. See docs/operations/backup.md, and for --from \
            docs/operations/damage.md.

            The cluster records the time of a backup that is in a file, for its metrics. It does \
            not for '-', because the reader may fail to store it: read the stored copy back with \
            'holdfast verify - --record'. '-' needs the backup's size in $TMPDIR, or else in \
            /var/tmp, and prints its messages to standard error.

            Exit codes: 0 done, 1 the cluster does not answer as expected, 64 wrong arguments, 65 \
            a node's data is damaged, 73 a process has the directory open, 74 the file or the pipe \
            cannot be written, 78 the configuration is another cluster's, 130 interrupted.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    @Argument(
        help:
            "The file to create, '-' for standard output, or with --follow or --keep a directory.",
        completion: .file()
    )
    var file: String

    @Flag(help: "Keep the directory current: a backup each hour, and the log after it.")
    var follow = false

    @Option(
        help: """
            Create a file named by the cluster and the time in the directory. When it is complete, \
            keep only this many of the cluster's backups with such names (with --follow: 24).
            """
    )
    var keep: Int?

    @Option(
        help: """
            The data directory of a stopped node, to read instead of the cluster. Needs the \
            configuration. Can be repeated; with 'replicas', the directories together must have \
            every group.
            """,
        completion: .directory
    )
    var from: [String] = []

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func validate() throws {
        guard !from.contains("") else { throw ValidationError("--from is empty") }
        guard from.isEmpty || cluster.nodes.isEmpty else {
            throw ValidationError("--from needs --config and cannot be combined with --node")
        }
        guard !isPipe || isatty(STDOUT_FILENO) == 0 else {
            throw ValidationError(
                "a backup is not written to a terminal: redirect standard output, or name a file"
            )
        }
        guard keep != nil || follow else {
            guard isPipe || access(file, F_OK) != 0 else {
                throw ValidationError("\(file) exists already")
            }
            return
        }
        guard keep ?? 1 >= 1 else { throw ValidationError("--keep must be at least 1") }
        guard from.isEmpty else {
            throw ValidationError("--from cannot be combined with --keep or --follow")
        }
        guard !isPipe, !file.isEmpty, access(file + "/", F_OK) == 0 || follow && errno == ENOENT
        else {
            throw ValidationError("--keep and --follow need a directory, but '\(file)' is none")
        }
    }

    private var isPipe: Bool { file == BackupInput.pipe }

    func run() async throws {
        if follow { return try await runFollower() }
        let knownCluster = await from.isEmpty ? cluster.connect() : cluster.discover()
        let started = ContinuousClock.now
        let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
        let directory = keep == nil ? nil : BackupDirectory(file, of: knownCluster)
        let outgoing = try isPipe ? OutgoingBackup() : nil
        let path = outgoing?.path ?? directory?.newBackup ?? file
        let signalHandler = Task {
            for await signal in signals {
                BackupRun.abandon(path)
                outgoing?.remove()
                // The exit code that shells use for signals.
                _exit(128 + signal.rawValue)
            }
        }
        defer { signalHandler.cancel() }
        let size: UInt64
        do {
            if from.isEmpty {
                size = try await BackupRun(knownCluster, progress: showProgress).run(to: path)
            } else {
                let salvage = Salvage(cluster.file.load(), from: from, progress: showProgress)
                size = try await salvage.run(to: path)
            }
            if let outgoing { try await send(outgoing) }
        } catch {
            outgoing?.remove()
            throw error is ProbeError ? CommandFailure("\(error)") : error
        }
        let seconds = (ContinuousClock.now - started).components.seconds
        let isRecorded = !isPipe && from.isEmpty ? await knownCluster.recordBackup() : false
        let pruning = keep.flatMap { directory?.prune(keeping: $0) }
        reportWarnings(pruning?.problems ?? [])
        let (groups, deleted) = (knownCluster.groupCount, pruning?.deleted ?? [])
        let result: JSON = [
            "file": .text(isPipe ? file : path), "groups": .number(groups), "bytes": .number(size),
            "recorded": .flag(isRecorded), "deleted": .texts(deleted),
        ]
        let summary =
            "\(isPipe ? "standard output" : path): \(groups) groups, \(size) bytes, in \(seconds) s"
        let lines = json ? [result.encoded] : [summary] + deleted.map { "deleted \($0)" }
        if isPipe { printToStandardError(lines) } else { printOutput(lines) }
    }

    private func send(_ outgoing: OutgoingBackup) async throws {
        // Otherwise a closed pipe would kill the process without a message.
        signal(SIGPIPE, SIG_IGN)
        let code = try await outgoing.send(to: STDOUT_FILENO)
        guard code != 0 else { return }
        throw FatalReason.disk(
            "standard output cannot be written: \(String(cString: strerror(code))). The backup "
                + "there is incomplete: delete it, check its destination, and run this again"
        )
    }
}
