// Implements `holdfast apply`: makes policies, applications, users and rules match a file.

import ArgumentParser
import Bytes
import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import HoldfastWire
import NodeBasics
import Secrets

struct Apply: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Makes the policies, applications, users and rules match a YAML file.",
        discussion: """
            It checks the whole file first, prints each change, and removes nothing. A second run \
            changes nothing, or finishes an interrupted one. The format is in \
            docs/operations/apply.md. Exit codes: 0 done, 1 refused, 69 the cluster could not be \
            reached, 78 an error in the file.
            """
    )

    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The file.", completion: .file())
    var file: String?

    @Flag(help: "Only print the changes.")
    var dryRun = false

    @Flag(
        name: .customLong("print"),
        help: "Print such a file from the cluster, without passwords."
    )
    var isPrinting = false

    func validate() throws {
        guard isPrinting ? file == nil && !options.json : file != nil else {
            throw ValidationError("name a file, or pass --print without a file and --json")
        }
    }

    func run() async throws {
        let file = file.map(SettingsFile.load)
        let cluster = await options.cluster.connect()
        guard let file else {
            do { return printOutput(try await StoredSettings(of: cluster).settings.yaml) } catch {
                throw CommandFailure(from: error)
            }
        }
        let plan = try await file.apply(to: cluster, as: options.cluster.login.name, isDry: dryRun)
        {
            if !options.json { printOutput($0.text) }
        }
        let changes = plan.steps.map { step -> JSON in
            [
                "action": .text(step.isNew ? "add" : "change"), "item": .text(step.title),
                "details": .texts(step.details),
            ]
        }
        guard !options.json else {
            return printOutput(json: [
                "changed": .flag(!changes.isEmpty), "dryRun": .flag(dryRun),
                "changes": .list(changes), "notInFile": .texts(plan.unlisted),
            ])
        }
        printOutput(plan.unlisted.map { "not in the file, and kept: \($0)" })
        printOutput(
            changes.isEmpty
                ? "nothing to change" : dryRun ? "nothing was changed (--dry-run)" : "done"
        )
    }
}

extension SettingsFile {
    /// Calls `show` after each step.
    func apply(
        to cluster: KnownCluster,
        as caller: String? = nil,
        isDry: Bool = false,
        show: (SettingsPlan.Step) -> Void
    ) async throws(CommandFailure) -> SettingsPlan {
        let status = await ClusterStatus.fetch(cluster)
        // A node that does not answer would delay each step.
        var cluster = cluster
        let silent = status.nodes.filter { $0.problem != nil }.map(\.id)
        _ = cluster.nodes.partition { silent.contains($0.number) }
        let plan = try await plan(for: cluster, status, caller)
        if !isDry, plan.steps.contains(where: { $0.subcommand.contains("DATABASES") }),
            let node = status.nodes.first(where: { $0.isMember && $0.problem != nil })
        {
            throw CommandFailure(
                .unavailable(
                    "databases move only while all nodes answer; nothing was changed "
                        + "(\(node.name): \(node.condition))"
                )
            )
        }
        for step in plan.steps {
            if !isDry { try await Self.send(step, to: cluster) }
            show(step)
        }
        if !isDry, !plan.steps.isEmpty {
            await UserChangeWatch(before: status).finish(cluster, changing: "settings")
        }
        return plan
    }

    private func plan(for cluster: KnownCluster, _ status: ClusterStatus, _ caller: String?)
        async throws(CommandFailure) -> SettingsPlan
    {
        let stored: StoredSettings
        var (verifiers, bar) = ([String: String](), ProgressBar())
        defer { bar.clear() }
        do throws(AdminFailure) {
            stored = try await StoredSettings(of: cluster)
            let present = Set(stored.settings.users.map(\.name))
            for (index, user) in settings.users.enumerated() {
                bar.show("comparing passwords", index, of: settings.users.count)
                guard let password = user.password else { continue }
                if present.contains(user.name),
                    try await Users(of: cluster).verifier(of: user.name, for: password) != nil
                {
                    continue
                }
                verifiers[user.name] = PasswordVerifier.scrypt(password: Array(password.utf8)).text
            }
        } catch {
            throw CommandFailure(from: error)
        }
        do {
            let level = status.nodes.compactMap { $0.levels?.active }.max() ?? .max
            return try SettingsPlan(
                self,
                stored,
                level: level,
                verifiers: verifiers,
                caller: caller
            )
        } catch {
            throw CommandFailure(.configuration("\(error)"))
        }
    }

    private static func send(_ step: SettingsPlan.Step, to cluster: KnownCluster)
        async throws(CommandFailure)
    {
        let notice = startWaitingNotice()
        defer { notice.cancel() }
        let failure = await poll(for: .seconds(60)) { () -> AdminFailure? in
            do throws(AdminFailure) {
                let reply = try await cluster.administer(step.subcommand, timeout: .seconds(30))
                return reply == .null ? .refused("another command has changed it meanwhile") : nil
            } catch {
                return error
            }
        } until: {
            // The previous change of a policy may still be on its way to the sessions.
            ErrorReply($0?.description ?? "").code != "TRYAGAIN"
        }
        guard let failure else { return }
        reportError("stopped at \(step.title); the next run continues there")
        throw CommandFailure(from: failure)
    }
}
