// A risk that `holdfast doctor` reports.

import ArgumentParser
package import NodeBasics

package struct Finding: Sendable {
    /// What the operator runs next. It must be safe to run now.
    package enum Step: Equatable, Sendable {
        /// A command of this tool, for the same cluster.
        case tool(String)
        case shell(String)
        case systemctl(String)
        /// Restarts a node only if its files are valid, and the others can spare it.
        case guardedRestart

        package var needsSystemd: Bool {
            if case .systemctl = self { true } else { self == .guardedRestart }
        }

        /// `options` make the tool reach the same cluster.
        package func command(options: String) -> String {
            switch self {
            case .tool(let words): "holdfast \(words)\(options)"
            case .shell(let command): command
            case .systemctl(let words): "systemctl \(words)"
            case .guardedRestart:
                "holdfastd --check && holdfast can-stop NODE\(options) && "
                    + "systemctl restart holdfast"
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
