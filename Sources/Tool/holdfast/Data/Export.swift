// Implements `holdfast export`: copies the cluster's keys to a Redis server.

import ArgumentParser
import Bytes
import HoldfastAdmin
import NodeBasics

struct ExportCommand: AsyncParsableCommand, RedisSide {
    static let side = "target"
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Copies the keys of one database to a Redis server, with their deadlines.",
        discussion: """
            The cluster is only read. Hold the traffic until the applications have switched: later \
            logins and logouts do not reach the copy. Any node of a Redis Cluster stands for all \
            of it. See docs/guides/going-back.md.

            Exit codes: 0 done, 1 refused because it could do harm, 64 wrong arguments, 69 the \
            target or the cluster has failed or refused, 130 interrupted.
            """
    )

    @Argument(help: "redis://[USER@]HOST[:PORT][/DATABASE], or rediss:// for TLS.")
    var target: String

    @OptionGroup var options: RedisOptions<Self>

    @Flag(
        help: "Overwrites keys; deletes sessions (with --match, any keys) that the cluster lacks."
    )
    var replace = false

    @Flag(help: "Only tries a temporary key, and counts what would be copied and deleted.")
    var dryRun = false

    private static let advice = "The target is incomplete; run the command again with --replace"

    func validate() throws { _ = try options.check(target) }

    func run() async throws {
        guard case (let url?, let database) = try options.read(target) else { return }
        let signalHandler = await exitAtSignal(
            saying: dryRun ? "interrupted" : "interrupted. \(Self.advice)"
        )
        defer { signalHandler.cancel() }
        let here = try await options.connect(to: database)
        let export = try await Export(from: here, to: url, tls: options.server.tls)
        (export.scan, export.replaces, export.isDryRun) = (options.scan, replace, dryRun)
        do {
            try await export.run()
        } catch {
            let text = "\(error). " + (export.hasWritten ? Self.advice : "Nothing was changed")
            throw export.isRefused ? CommandFailure(text) : CommandFailure(.unavailable(text))
        }
        if export.kept > 0 {
            reportError(
                "warning: \(export.kept) keys that only the target has stay, because they are not "
                    + "known as sessions; if some are, name them with --match"
            )
        }
        let verb = dryRun ? " would be" : ""
        printOutput(
            [
                "copied": .number(export.copied), "deleted": .number(export.deleted),
                "kept": .number(export.kept), "dryRun": .flag(dryRun),
            ],
            if: options.json,
            else: "\(export.copied) keys\(verb) copied, and \(export.deleted)\(verb) deleted at "
                + "the target"
        )
    }
}
