// Implements `holdfast apply`: makes policies, applications, users and rules match a file.

import ArgumentParser
import Bytes
import ClusterStatus
import HoldfastAdmin

struct Apply: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Makes the policies, applications, users and rules match a YAML file.",
        discussion: """
            It checks the whole file first, warns of what a change ends, prints each change, and \
            removes nothing. A second run changes nothing, or finishes an interrupted one. The \
            format is in docs/operations/apply.md. Exit codes: 0 done, 1 refused, 69 the cluster \
            could not be reached, 78 an error in the file.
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
        let file = try file.map(SettingsFile.init)
        let cluster = await options.cluster.connect()
        guard let file else {
            return printOutput(try await StoredSettings(of: cluster).settings.yaml)
        }
        let plan = try await file.apply(
            to: cluster,
            as: options.cluster.connection.userName,
            isDry: dryRun
        ) {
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
                "warnings": .texts(plan.warnings),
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
    ) async throws -> SettingsPlan {
        let run = await SettingsRun(self, on: cluster)
        var sending: (title: String, notice: Task<Void, any Error>)?
        let plan: SettingsPlan
        do {
            plan = try await run.run(as: caller, isDry: isDry) { event in
                switch event {
                case .comparing(let user, let count):
                    showProgress("comparing passwords", user, count)
                case .warning(let text): reportWarnings([text])
                case .sending(let step): sending = (step.title, startWaitingNotice())
                case .done(let step):
                    sending.take()?.notice.cancel()
                    show(step)
                }
            }
        } catch {
            if let sending {
                reportError("stopped at \(sending.title); the next run continues there")
            }
            throw error
        }
        if !isDry, !plan.steps.isEmpty {
            await UserChangeWatch(before: run.before).finish(cluster, changing: "settings")
        }
        return plan
    }
}

extension Setting {
    /// Prints the warnings that `apply` would give, or throws its refusal.
    func check(replacing old: Self?, in stored: Settings = Settings()) throws(CommandFailure) {
        do {
            reportWarnings(try review(replacing: old, in: stored).map { "\(title): \($0)" })
        } catch {
            throw CommandFailure("\(title): \(error)")
        }
    }

    /// Prints what a command has replaced.
    func reportChanges(from old: Self?) {
        guard let changes = old.map(changes), !changes.isEmpty else { return }
        reportError("changed \(title): \(changes.joined(separator: ", "))")
    }
}
