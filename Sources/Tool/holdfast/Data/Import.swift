// Implements `holdfast import`: copies the keys of a Redis server into the cluster.

import ArgumentParser
import Bytes
import ClusterStatus
import Glibc
import HoldfastAdmin
import NodeBasics
import UnixSignals

extension ImportPreference: ExpressibleByArgument {}

struct ImportCommand: AsyncParsableCommand, RedisSide {
    static let side = "source"
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Copies the keys of a Redis server, with their deadlines.",
        discussion: """
            The source is only read. Run this before the applications switch over, and again \
            afterwards: a repeat carries over changes and deletions. See docs/guides/import.md. \
            Any node of a Redis Cluster stands for all of it. With --node it needs the role \
            operator.

            Exit codes: 0 done, 1 keys were skipped, are undecided or differ, or --node has \
            refused the user, 64 wrong arguments, 69 the source or the cluster has failed or \
            refused, or the source has changed, 130 interrupted.
            """
    )

    @Argument(help: "redis://[USER@]HOST[:PORT][/DATABASE], or rediss:// for TLS.")
    var source: String?

    @OptionGroup var options: RedisOptions<Self>

    @Flag(help: "Continues with a source that has restarted, failed over or moved.")
    var newSource = false

    @Option(help: "The side that wins undecided keys. 'source' may delete, replace or revive them.")
    var prefer: ImportPreference?

    @Option(
        help: "A new file for the names of the keys that are skipped, undecided or different.",
        completion: .file()
    )
    var list: String?

    @Flag(help: "Changes nothing, and reports the keys that differ.")
    var compare = false

    @Flag(help: "Ends the import from all sources, and frees the memory that its repeats need.")
    var finish = false

    @Flag(
        help: "Imports after an import has ended, or after a restore. Deleted keys come back."
    )
    var again = false

    func validate() throws {
        _ = try options.check(source ?? (finish ? nil : ""))
        guard [compare, finish, again].count(where: \.self) <= 1 else {
            throw ValidationError("--compare, --finish and --again cannot be combined")
        }
        guard !(compare || finish) || prefer == nil && !newSource else {
            throw ValidationError("--prefer and --new-source do not apply to --compare or --finish")
        }
    }

    func run() async throws {
        let (url, number) = try options.read(source)
        let signalHandler = await exitAtSignal(saying: "interrupted; run the command again")
        defer { signalHandler.cancel() }
        let report: Import.Report
        var canRepeat = false
        do throws(ProbeError) {
            let run = Import(into: try await options.connect(to: number))
            (run.preference, run.isAgain, run.acceptsNewSource) = (prefer, again, newSource)
            if let file = list.map(KeyList.init) { run.onProblem = { file.add($0.rawValue, $1) } }
            run.scan = options.scan
            run.onWarning = { reportWarnings([$0]) }
            defer { canRepeat = run.canRepeat }
            guard let url, !finish else {
                guard try await run.finish() else {
                    CommandFailure(
                        "no import is running in database \(number); --database names another one"
                    ).exit()
                }
                return printOutput(
                    ["finished": .flag(true)],
                    if: options.json,
                    else: "the import into database \(number) has ended"
                )
            }
            if compare {
                try await run.compare(with: url, tls: options.server.tls)
            } else {
                try await run.copy(from: url, tls: options.server.tls)
            }
            report = run.report
        } catch {
            fail(.unavailable(canRepeat ? "\(error); run the command again" : "\(error)"))
        }
        show(report)
        if report.counts.keys.contains(where: \.isProblem) { throw CommandFailure.negative }
    }

    private func show(_ report: Import.Report) {
        let results: [(Import.Report.Result, String)] =
            compare
            ? [
                (.equal, "are equal"), (.different, "differ"), (.missing, "are only at the source"),
                (.extra, "are only here"),
                (.skipped, "cannot be copied"),
            ]
            : [
                (.copied, "copied, or up to date already"), (.deleted, "deleted, as at the source"),
                (
                    .kept,
                    "left as they "
                        + (prefer == .cluster ? "are here" : "were written or deleted here")
                ),
                (.skipped, "cannot be copied"), (.undecided, "are undecided, and were left alone"),
            ]
        guard !options.json else {
            let members = results.map { ($0.0.rawValue, JSON.number(report.counts[$0.0] ?? 0)) }
            return printOutput(json: .object(members))
        }
        for (result, text) in results {
            let reasons = report.reasons[result, default: [:]].sorted { $0.key < $1.key }
            printOutput(
                ["\(report.counts[result] ?? 0) keys \(text)"] + reasons.map { "  \($1): \($0)" }
            )
        }
        if report.counts[.undecided] != nil {
            printOutput(
                "Repeat with --prefer source to make the undecided keys match the source, which "
                    + "may log users out or undo logouts that the source lacks, or with --prefer "
                    + "cluster, which may miss logouts, and which later runs may need too."
            )
        }
        if list == nil, report.counts.keys.contains(where: \.isProblem) {
            printOutput("--list FILE writes the names of these keys to a file.")
        }
    }
}

/// Ends the process with a message at SIGINT or SIGTERM, until the task is cancelled.
func exitAtSignal(saying text: String) async -> Task<Void, Never> {
    let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
    return Task {
        for await signal in signals {
            _exit(CommandFailure(text, code: 128 + signal.rawValue).report())
        }
    }
}
