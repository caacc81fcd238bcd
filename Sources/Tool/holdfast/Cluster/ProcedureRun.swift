// Connects a `Procedure` to the nodes and the terminal.

import ArgumentParser
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastAdmin
import HoldfastWire
import NodeBasics
import Routing
import Sealing

struct ProcedureRun {
    private let cluster: KnownCluster
    private var procedure: Procedure
    private var line = ProgressLine()

    init(
        _ goal: Procedure.Goal,
        _ configuration: ClusterConfiguration,
        _ cluster: KnownCluster,
        waits: Bool = true,
        oldName: String? = nil,
        options: String
    ) {
        self.cluster = cluster
        // More than one check, so that a leader that was just elected is asked again.
        let limit: MembershipWatch.Limit = waits ? .untilIdle(.seconds(60)) : .checks(5)
        procedure = Procedure(goal, configuration, limit: limit, options: options, at: .now)
        procedure.oldName = oldName
    }

    /// Returns the view that shows the result, or throws the exit code. `announce` gets each plan
    /// before its first step.
    @discardableResult
    mutating func untilDone(announce: (Rebalance) throws -> Void) async throws -> MembershipView {
        var view = await MembershipView.fetch(cluster)
        while true {
            let hadPlan = procedure.rebalance != nil
            let commands = procedure.begin(view, at: .now)
            if !hadPlan, let plan = procedure.rebalance {
                line.end()
                for note in plan.notes { reportError("warning: \(note)") }
                try announce(plan)
            }
            var replies: [(Procedure.Command, RESPValue)] = []
            for command in commands {
                let reply = try? await NodeProbe.send(
                    command.leader,
                    command.arguments,
                    using: cluster.encryption
                )
                if let reply { replies.append((command, reply)) }
            }
            let ending = procedure.end(view, replies: replies, at: .now)
            showProgress(view)
            if let ending {
                line.end()
                try exit(unlessDone: ending)
                return view
            }
            // No node announces the progress of a change, so they are polled.
            try await Task.sleep(for: .milliseconds(procedure.rebalance == nil ? 200 : 100))
            view = await MembershipView.fetch(
                cluster,
                known: view.members.compactMap(\.node),
                skipping: procedure.dispensable(in: view)
            )
        }
    }

    private mutating func showProgress(_ view: MembershipView) {
        guard let plan = procedure.rebalance else {
            return procedure.progress.isEmpty ? () : line.show(procedure.progress.summary)
        }
        let total = zip(plan.before, plan.plans).reduce(0) {
            $0 + Set($1.1.voters).subtracting($1.0.voters).count
        }
        guard total > 0, view.leaderless.isEmpty else { return }
        line.show("\(max(0, total - plan.remaining(view))) of \(total) replicas moved")
    }

    private func exit(unlessDone ending: Procedure.Ending) throws {
        switch ending {
        case .done: return
        case .begun:
            printOutput("begun; 'holdfast members list' shows the progress")
            throw ExitCode.success
        case .misused(let text): fail(.usage(text))
        case .refused(let text):
            throw CommandFailure(text)
        case .unfinished(let text):
            throw CommandFailure(unfinished: text)
        }
    }
}

extension ConnectionOptions {
    /// Returns the options with which another command reaches the same cluster.
    func words(with file: ConfigurationOptions) -> String {
        [("config", file.config), ("ca", ca), ("user", user), ("password-file", passwordFile)]
            .compactMap { name, value in value.map { " --\(name) \($0.shellWord)" } }.joined()
            + (insecure ? " --insecure" : "")
    }
}

/// One line that is updated in place on a terminal; elsewhere each change is a new line.
private struct ProgressLine {
    private let isTerminal = isatty(STDERR_FILENO) == 1
    private var shown = ""

    mutating func show(_ text: String) {
        guard text != shown else { return }
        writeToStandardError(isTerminal ? "\r\u{1b}[K" + text : text + "\n")
        shown = text
    }

    mutating func end() {
        if isTerminal, !shown.isEmpty { writeToStandardError("\n") }
        shown = ""
    }
}
