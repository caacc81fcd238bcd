// The operator's command-line tool. It reads the state of a cluster through `HoldfastAdmin` and
// changes sessions and policies through the client library.

import ArgumentParser
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastAdmin

@main
struct Holdfast: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "holdfast",
        abstract: "Administers a Holdfast cluster.",
        discussion: """
            Exit codes: 0 done, 1 refused or a negative result (for 'status', 'ready' and other \
            checks, also if the configured nodes do not answer), 64 wrong arguments, 65 damaged \
            data, 69 the cluster does not answer, 70 a bug, 73 a data directory is in use or \
            another version wrote it, 74 a disk cannot be read or written, 75 still in progress, \
            run the command again ('members'), 78 an error in the configuration, 130 interrupted.

            Commands for a running cluster take --config FILE or --node HOST:PORT. Without either, \
            they use the configuration file that the environment variable HOLDFAST_CONFIG names, \
            or else /etc/holdfast/holdfast.yaml.
            """,
        version: Release.version,
        groupedSubcommands: [
            CommandGroup(
                name: "Set-up",
                subcommands: [
                    Dev.self, Tour.self, Init.self, Invite.self, Join.self, Apply.self, Doctor.self,
                ]
            ),
            CommandGroup(
                name: "Session",
                subcommands: [SessionCommand.self, PolicyCommand.self, SessionKeysCommand.self]
            ),
            CommandGroup(
                name: "Redis",
                subcommands: [ProxyCommand.self, ImportCommand.self, ExportCommand.self]
            ),
            CommandGroup(
                name: "Security",
                subcommands: [
                    UsersCommand.self, AppsCommand.self, Keys.self, Certs.self, AuditCommand.self,
                ]
            ),
            CommandGroup(
                name: "Monitoring",
                subcommands: [
                    Status.self, Top.self, Ready.self, Leader.self, Nodes.self, Bench.self,
                    ReportCommand.self,
                ]
            ),
            CommandGroup(
                name: "Maintenance",
                subcommands: [CanStop.self, Members.self, RebalanceCommand.self, Upgrade.self]
            ),
            CommandGroup(
                name: "Backup",
                subcommands: [Backup.self, Verify.self, RestoreCommand.self]
            ),
        ]
    )

    static func main() async {
        do {
            var command = try parseAsRoot(SessionRevoke.withHandleLast(CommandLine.arguments))
            for option in type(of: command).overriddenOptions(in: CommandLine.arguments) {
                reportError("warning: \(option) is given more than once; only the last counts")
            }
            guard var waiting = command as? any AsyncParsableCommand else {
                return try command.run()
            }
            try await waiting.run()
        } catch {
            CommandFailure(from: error)?.exit()
            CommandFailure(message(for: error), code: exitCode(for: error).rawValue).printJSON()
            exit(withError: error)
        }
    }
}

extension ParsableCommand {
    /// Returns the repeated options that take one value. The parser drops the earlier values
    /// silently, and describes its options only in the help.
    static func overriddenOptions(in arguments: [String]) -> [String] {
        let names = arguments.prefix { $0 != "--" }.filter { $0.hasPrefix("--") }.map {
            String($0.prefix { $0 != "=" })
        }
        return Dictionary(grouping: names, by: \.self).filter { $1.count > 1 }.keys.sorted().filter
        { name in
            helpMessage(columns: 10_000).split(separator: "\n  --").contains {
                $0.hasPrefix("\(name.dropFirst(2)) <") && !$0.contains("Can be repeated")
            }
        }
    }
}

struct Nodes: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Prints the configured nodes: name, id, host, cluster, standalone and peer port."
    )

    @OptionGroup var cluster: ConfigurationOptions

    func run() {
        for node in cluster.load().nodes {
            printOutput(
                "\(node.name) \(node.number) \(node.host) \(node.clusterPort) "
                    + "\(node.standalonePort) \(node.peerPort)"
            )
        }
    }
}

struct Ready: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Exit code 0 if every shard group has a leader that all nodes know, else 1.",
        discussion: "If the cluster is not ready, prints the reasons to standard error."
    )

    @OptionGroup var cluster: ClusterOptions

    func run() async throws {
        let known = await cluster.discover()
        let status = await poll {
            await ClusterStatus.fetchAllMembers(known)
        } until: {
            $0.isReady || $0.nodes.contains { $0.problem != nil || $0.isStopping }
        }
        let notReadyReasons = status.notReadyReasons
        guard notReadyReasons.isEmpty else {
            throw CommandFailure("not ready: \(notReadyReasons.joined(separator: "; "))")
        }
    }
}

struct Leader: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Prints the leader of the group that has a key, subject, session id or handle."
    )

    @OptionGroup var cluster: ClusterOptions

    @Argument(help: "The key.")
    var key: String

    @Option(help: "The Redis database that has the key. Needed if that database is together.")
    var database: Int?

    func validate() throws {
        guard 0...15 ~= database ?? 0 else { throw ValidationError("--database must be 0 to 15") }
    }

    func run() async throws {
        let known = await cluster.discover().withAllMembers()
        let status = await poll {
            await known.requireAccess()
        } until: {
            $0.hasAllLeaders || $0.nodes.allSatisfy { $0.problem != nil }
        }
        let isTogether = status.nodes.contains(where: \.isTogether)
        var group = status.group(of: key)
        if let database, database > 0 || isTogether {
            group = database % status.groupCount
        } else if isTogether, isatty(STDERR_FILENO) == 1 {
            reportError("this is for sessions; for a Redis key, pass --database")
        }
        guard let leader = status.leader(of: group) else {
            throw CommandFailure("group \(group) has no reachable leader; check 'holdfast status'")
        }
        printOutput(leader.name)
    }
}
