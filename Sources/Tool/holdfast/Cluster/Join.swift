// Implements `holdfast join`: installs an invitation, checks it, and starts its units. If a check
// fails, the machine keeps the files that it had.

import ArgumentParser
import Bytes
import ClusterConfig
import Glibc
import HoldfastAdmin
import NodeBasics
import Sealing
import TextFiles
import Transport

struct Join: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Sets this machine up from the output of 'holdfast invite', and starts its part.",
        discussion: """
            Run it as root. It replaces no file of another cluster, and is safe to repeat.

            Exit codes: 0 done, 1 a unit has failed, 64 wrong arguments, 65 the invitation is \
            damaged, 69 the cluster does not answer, 73 the invitation is outdated or another \
            cluster's, 74 a file cannot be written, 78 the node would not start.
            """
    )

    @Argument(help: "The invitation, or - for standard input.", completion: .file())
    var file: String

    @Option(help: "This machine's node, if neither its name nor its address shows that.")
    var node: String?

    @Option(help: "Write the files there, and start nothing.", completion: .directory)
    var directory: String?

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    /// What is left to do after the files are installed.
    private struct Outcome {
        var part: String
        /// The commands that start the part under systemd.
        var units: [[String]]
        var withoutSystemd: String
        var next: String?
        /// Runs after those commands.
        var finish: () async throws -> Void = {}
    }

    private var usesSystemd: Bool { directory == nil && Systemd.isRunning }

    func run() async throws {
        let invitation = try Invitation(parsing: read())
        let usual =
            switch invitation.kind {
            case .node: ClusterConfiguration.packageDirectory
            case .proxy: ClusterConfiguration.packageDirectory + "-proxy"
            case .backups: ClusterConfiguration.packageDirectory + "/backups"
            }
        let directory = absolutePath(directory ?? usual)
        var files = try Installation(in: directory)
        let outcome: Outcome
        do {
            outcome =
                switch invitation.kind {
                case .node: try await installNode(invitation, in: directory, &files)
                case .proxy:
                    try await installProxy(ClientInvitation(invitation, in: directory), &files)
                case .backups:
                    try await installBackups(ClientInvitation(invitation, in: directory), &files)
                }
        } catch {
            files.undo()
            guard let reason = error as? FatalReason else { throw error }
            throw CommandFailure(reason, after: "nothing was changed: ")
        }
        try files.finish(keeping: "\(directory)/\(ClusterConfiguration.fileName)")
        if usesSystemd { try await Systemd.run(outcome.units) }
        try await outcome.finish()
        let steps = [usesSystemd ? nil : outcome.withoutSystemd, outcome.next].compactMap(\.self)
        guard !json else {
            return printOutput(json: [
                "kind": .text(invitation.kind.rawValue), "clusterId": .text(invitation.cluster),
                "written": .texts(files.paths), "started": .flag(usesSystemd),
                "next": .texts(steps),
            ])
        }
        printOutput(files.paths.map { "Wrote \($0)." })
        printOutput("This machine \(usesSystemd ? "runs" : "is set up for") \(outcome.part).")
        if !steps.isEmpty { printOutput(["Next, run:"] + steps.map { "  " + $0 }) }
    }

    private func read() throws -> String {
        do {
            guard file == "-" else { return try FileText.read(file, bytesMax: Invitation.bytesMax) }
            // Under ssh the input may be a socket, which has no path.
            return String(
                decoding: try FileText.bytes(of: STDIN_FILENO, bytesMax: Invitation.bytesMax),
                as: UTF8.self
            )
        } catch {
            throw FatalReason.usage("the invitation cannot be read: \(error.reason)")
        }
    }

    private func installNode(
        _ invitation: Invitation,
        in directory: String,
        _ files: inout Installation
    ) async throws -> Outcome {
        let part = try NodeInvitation(invitation, in: directory, name: node)
        try part.install(with: &files)
        let next = try await part.checkWithCluster()
        if usesSystemd { try await Systemd.prepareNode(named: node, data: part.data, &files) }
        let arguments = ["--config", part.path, "--node", part.node.name]
        guard try await Systemd.execute([DevNodes.program, "--check"] + arguments) else {
            let advice = next == nil ? "" : ". A new node needs an empty \(part.data)"
            throw FatalReason.configuration(
                "the node would not start, for the reason above\(advice)"
            )
        }
        let option = self.directory == nil ? "" : " --config \(part.path.shellWord)"
        return Outcome(
            part: "the node \(part.node.name)",
            units: [["enable", "holdfast"], ["reload-or-restart", "holdfast"]],
            withoutSystemd: (["holdfastd"] + arguments).map(\.shellWord).joined(separator: " "),
            next: next.map { "holdfast \($0)\(option)" }
        )
    }

    private func installProxy(_ part: ClientInvitation, _ files: inout Installation) async throws
        -> Outcome
    {
        let hasOptions = access(ClusterConfiguration.packageDirectory + "/proxy.env", F_OK) == 0
        let port = usesSystemd && !hasOptions ? part.port : nil
        // Another server there would get the application's sessions, and the unit would only retry.
        if let port, Ports.isInUse(port),
            try await !Systemd.execute(["systemctl", "--quiet", "is-active", "holdfast-proxy"])
        {
            throw FatalReason.unavailable(
                "port \(port) is in use. Stop the Redis there. Or put the proxy in front of it: "
                    + "invite it with '--others redis://127.0.0.1:\(port) --listen 6380'"
            )
        }
        try await part.install(with: &files)
        let address = part.port.map { ", by default at 127.0.0.1:\($0)" } ?? ""
        return Outcome(
            part: "the proxy for Redis clients\(address)",
            units: [
                ["enable", "holdfast-proxy"],
                [
                    part.isUpdate && !part.changesOthers ? "reload-or-restart" : "restart",
                    "holdfast-proxy",
                ],
            ],
            withoutSystemd: "holdfast proxy \(part.words)\(part.othersWords.map { " \($0)" } ?? "")"
        ) {
            guard let port else { return }
            let listens = await poll(for: .seconds(15), every: .milliseconds(50)) {
                Ports.isInUse(port)
            } until: {
                $0
            }
            guard listens else {
                throw CommandFailure(
                    "the proxy does not listen: see 'journalctl -u holdfast-proxy'"
                )
            }
        }
    }

    private func installBackups(_ part: ClientInvitation, _ files: inout Installation) async throws
        -> Outcome
    {
        try await part.install(with: &files)
        return Outcome(
            part: "the backups",
            units: [["enable", "holdfast-backup"], ["restart", "holdfast-backup"]],
            withoutSystemd: "holdfast backup DIRECTORY --follow \(part.words)",
            next: part.previousUser.map { "holdfast users remove \($0.shellWord)    # on a node" }
        )
    }
}
