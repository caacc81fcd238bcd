// A risk that `holdfast doctor` reports.

import ArgumentParser
package import NodeBasics

package struct Finding: Sendable {
    /// What the operator runs next. It must be safe to run now.
    package enum Step: Equatable, Sendable {
        /// A command of this tool, for the same cluster.
        case tool(String)
        case shell(String)
        case reload, start, restart
        /// Restarts a node only if its files are valid, and the others can spare it.
        case guardedRestart
        case backups

        /// `options` make the tool reach the same cluster.
        package func command(on platform: Platform, options: String) -> String {
            switch (self, platform) {
            case (.tool(let words), _): "holdfast \(words)\(options)"
            case (.shell(let command), _): command
            case (.start, .kubernetes): "kubectl describe pod NODE"
            case (_, .kubernetes): "helm upgrade RELEASE CHART --values YOUR-VALUES"
            case (.reload, .systemd): "systemctl reload holdfast"
            case (.reload, .container): "docker compose kill --signal HUP NODE"
            case (.reload, .other): "kill -HUP PID"
            case (.start, .systemd): "systemctl start holdfast"
            case (.start, .container): "docker compose up --detach NODE"
            case (.start, .other): "holdfastd --node NODE"
            case (.restart, .systemd): "systemctl restart holdfast"
            case (.restart, .container): "docker compose restart NODE"
            case (.restart, .other): "kill PID    # then start it again"
            case (.guardedRestart, _):
                (platform == .systemd ? "holdfastd --check && " : "")
                    + "holdfast can-stop NODE\(options) && "
                    + Step.restart.command(on: platform, options: options)
            case (.backups, .systemd):
                "holdfast invite backups | ssh root@HOST holdfast join -"
            case (.backups, .container): "docker compose up --detach backup"
            case (.backups, .other): "holdfast backup DIRECTORY --follow\(options)"
            }
        }
    }

    package let check: DoctorCheck
    /// What is wrong, and what can happen.
    package let problem: String
    package let remedy: String
    package let step: Step
}

extension DoctorCheck: ExpressibleByArgument {}
