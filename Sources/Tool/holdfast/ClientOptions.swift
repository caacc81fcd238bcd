// The options of the commands that use the client library, and how those run and fail.

import ArgumentParser
import Bytes
import HoldfastClient
import HoldfastWire
import Logging
import NodeBasics

struct SessionOptionsGroup: ClientOptions {
    @OptionGroup var cluster: ClusterOptions

    @Option(
        name: .customLong("app"),
        help:
            "For operators: the application whose sessions are meant; needed if there are several."
    )
    var application: String?

    @Flag(help: "Print JSON instead of text.")
    var json = false

    /// Otherwise a logout would succeed in `default`, and end nothing.
    func requireApplication(_ client: HoldfastClient) async throws {
        guard application == nil else { return }
        // Unlike the list of applications, this is open to every role. The leader of
        // slot 0 has the current list.
        let words = ["CLIENT", "INFO"].map { Array($0.utf8) }
        guard case .bulk(let info) = try await client.command(words, slot: 0, effect: .read) else {
            return
        }
        let field = info.split { $0 <= UInt8(ascii: " ") }.first { $0.starts(with: "apps=".utf8) }
        guard field?.elementsEqual("apps=1".utf8) == false else { return }
        throw FatalReason.usage(
            "nothing was done: the cluster has several applications. Name one with --app, such "
                + "as --app default; 'holdfast apps list' shows them"
        )
    }
}

/// Those of the commands that concern all applications.
struct ClusterWideOptions: ClientOptions {
    @OptionGroup var cluster: ClusterOptions

    @Flag(help: "Print JSON instead of text.")
    var json = false

    var application: String? { nil }

    func requireApplication(_: HoldfastClient) {}
}

/// Options shared by the commands that use the client library.
protocol ClientOptions: ParsableArguments {
    var cluster: ClusterOptions { get }
    var application: String? { get }
    var json: Bool { get }

    /// Throws if the command concerns one application, and could mean several.
    func requireApplication(_ client: HoldfastClient) async throws
}

/// Prints a notice after three seconds, unless the task is cancelled.
func startWaitingNotice() -> Task<Void, any Error> {
    Task {
        // Cancelled if the reply arrives in time.
        try await Task.sleep(for: .seconds(3))
        reportError("waiting for the cluster to answer")
    }
}

extension ClientOptions {
    /// Runs `body` with a client of the cluster. Prints a waiting notice after three seconds,
    /// unless `isStreaming` is set.
    func run(
        isStreaming: Bool = false,
        spansApplications: Bool = false,
        settings: HoldfastClient.Configuration? = nil,
        _ body: (HoldfastClient) async throws -> Void
    ) async throws {
        let notice = isStreaming ? nil : startWaitingNotice()
        defer { notice?.cancel() }
        let logger = Logger(label: "session") { _ in SwiftLogNoOpLogHandler() }
        var settings = settings ?? cluster.clientConfiguration()
        settings.application = application
        do {
            try await HoldfastClient.withClient(configuration: settings, logger: logger) { client in
                if !spansApplications { try await requireApplication(client) }
                try await body(client)
            }
        } catch let session as InvalidSession {
            show(session.report)
            throw CommandFailure.negative
        } catch let error as HoldfastError {
            let text = error.explanation
            if error.refusal == .otherCluster { throw FatalReason.configuration(text) }
            if error.code == .refused { throw CommandFailure(text) }
            throw error.code == .invalidArgument ? FatalReason.usage(text) : .unavailable(text)
        }
    }

    func show(_ result: JSON, or lines: [String]) { printOutput(json ? [result.encoded] : lines) }

    func show(_ report: Report) { show(report.json, or: report.lines) }

    func show(_ page: [Report], cursor: String?) {
        guard json else {
            return show(page + (cursor.map { [["cursor": .text($0)] as Report] } ?? []))
        }
        printOutput(json: ["cursor": .text(cursor), "sessions": .list(page.map(\.json))])
    }

    func show(_ reports: [Report]) {
        show(.list(reports.map(\.json)), or: Array(reports.map(\.lines).joined(separator: [""])))
    }
}

extension HoldfastError {
    /// Describes for operators what happened, whether the call took effect, and what to check.
    var explanation: String {
        let effect = outcome == .notDone ? "nothing was done" : "the outcome is unknown"
        switch code {
        case .refused where refusal?.isAboutLogin == true:
            return refusal == .loginRequired
                ? "\(effect): the cluster needs a login. Pass --user and --password-file, or run "
                    + "this on a node, as a user who can read this cluster's keys"
                : "\(message) (\(effect); check --user and the password, or the keys)"
        case .refused, .invalidArgument: return message
        case .deadlineExceeded:
            return "the cluster did not answer in time; \(effect) (\(message)). 'holdfast status' "
                + "shows which nodes and groups are missing"
        case .tlsFailed:
            return "\(message); \(effect). Check that --ca names the authority of the nodes' "
                + "certificates ('holdfast certs ca'), and that they contain the host; without "
                + "--ca, check the keys and 'cluster-id' of the configuration"
        case .outcomeUnknown:
            return "the connection was lost before the reply; \(effect) (\(message))"
        default: return "\(message); \(effect)"
        }
    }
}
