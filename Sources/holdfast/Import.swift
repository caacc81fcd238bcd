// Implements `holdfast import`: copies the keys of a Redis server into the cluster.

import ArgumentParser
import ClusterStatus
import Glibc
import HoldfastAdmin
import NodeBasics
import Synchronization
import UnixSignals

struct ImportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Copies the strings, hashes and sets of a Redis server, with their deadlines.",
        discussion: """
            The source is only read. Run this before the applications switch over, and again \
            afterwards: a repeat copies what has changed, and deletes the copies of keys that the \
            source has deleted. It never replaces or revives a key that a client has written or \
            deleted in the cluster. Repeats are possible for three days, or until --finish.

            Exit codes: 0 done, 1 keys were skipped or differ, 64 wrong arguments, 69 the source \
            or the cluster has failed or refused, 130 interrupted.
            """
    )

    @OptionGroup var cluster: ClusterOptions

    @Argument(help: "redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS.")
    var source: String?

    @Option(
        help: "A file with the source's password, which the list of processes then does not show.",
        completion: .file()
    )
    var sourcePasswordFile: String?

    @Option(
        help: "A PEM file with the source's certificate authority (default: the system's).",
        completion: .file()
    )
    var sourceCa: String?

    @Option(help: "The cluster's database, 0 to 15 (default: that of the source).")
    var database: Int?

    @Option(help: "Only the keys that match this pattern.")
    var match = "*"

    @Option(help: "Continues at the position that an interrupted run has printed.")
    var resume: UInt64 = 0

    @Flag(help: "Changes nothing, and reports the keys that differ.")
    var compare = false

    @Flag(help: "Ends the import, and frees the memory that its repeats need. Needs no source.")
    var finish = false

    @Flag(
        help:
            "Imports into a database whose import has ended. Keys that were deleted here come back."
    )
    var again = false

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    private var url: RedisURL? { source.flatMap(RedisURL.init) }
    private var number: Int { database ?? url?.database ?? 0 }

    func validate() throws {
        guard url != nil || source == nil && finish else {
            throw ValidationError(
                "the source must be redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE], or the same "
                    + "with rediss://"
            )
        }
        guard [compare, finish, again].count(where: \.self) <= 1 else {
            throw ValidationError("--compare, --finish and --again cannot be combined")
        }
        guard 0...15 ~= number else {
            throw ValidationError(
                "the cluster has the databases 0 to 15; choose one with --database"
            )
        }
        guard sourceCa == nil || url?.usesTLS == true else {
            throw ValidationError("--source-ca needs rediss://")
        }
    }

    private static let position = Mutex("0")

    private static var resumeAdvice: String {
        position.withLock {
            $0 == "0"
                ? "run the command again" : "run the command again, or continue with --resume \($0)"
        }
    }

    func run() async throws {
        var url = url
        if let sourcePasswordFile { url?.use(password: readPassword(sourcePasswordFile)) }
        let known = await cluster.discover()
        let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
        let signalHandler = Task {
            for await signal in signals {
                reportError("interrupted; \(Self.resumeAdvice)")
                _exit(128 + signal.rawValue)
            }
        }
        defer { signalHandler.cancel() }
        var bar = ProgressBar()
        let report: Import.Report
        do throws(ProbeError) {
            var run = try await Import(into: known, database: number)
            (run.pattern, run.cursor) = (match, "\(resume)")
            run.progress = { label, done, total, cursor in
                bar.show(label, done, of: total)
                Self.position.withLock { $0 = cursor }
            }
            guard let url, !finish else {
                guard try await run.finish() else {
                    reportError(
                        "no import is running in database \(number); --database names another one"
                    )
                    Glibc.exit(1)
                }
                return printOutput(
                    json ? "{\"finished\":true}" : "the import into database \(number) has ended"
                )
            }
            if compare {
                try await run.compare(with: url, authority: sourceCa)
            } else {
                try await run.copy(from: url, authority: sourceCa, again: again)
            }
            report = run.report
        } catch {
            bar.clear()
            fail(
                .unavailable(
                    Self.position.withLock { $0 == "0" }
                        ? "\(error)" : "\(error); \(Self.resumeAdvice)"
                )
            )
        }
        bar.clear()
        show(report)
        if again {
            reportError(
                "warning: the copies of the import that has ended are neither updated nor deleted, "
                    + "so users who have logged out at the source may still be logged in here. "
                    + "Run --compare. If no application uses this database yet, run FLUSHDB and "
                    + "import with --again"
            )
        }
        guard Self.problems.allSatisfy({ report.counts[$0] == nil }) else { throw ExitCode(1) }
    }

    private static var problems: [Import.Report.Result] {
        [.skipped, .different, .missing, .extra]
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
                (.copied, "copied"), (.deleted, "deleted, as at the source"),
                (.kept, "left as they were written or deleted here"),
                (.skipped, "cannot be copied"),
            ]
        guard !json else {
            let members = results.map { "\"\($0.0.rawValue)\":\(report.counts[$0.0] ?? 0)" }
            return printOutput("{\(members.joined(separator: ","))}")
        }
        for (result, text) in results {
            let examples = Self.problems.contains(result) ? report.examples[result] ?? [] : []
            printOutput(["\(report.counts[result] ?? 0) keys \(text)"] + examples.map { "  \($0)" })
        }
    }
}
