// A risk that `holdfast doctor` reports.

import ArgumentParser

package struct Finding: Sendable {
    /// Scripts waive these names, so they stay.
    package enum Check: String, CaseIterable, ExpressibleByArgument, Sendable {
        case nodes, clocks, failures, zones, tls, encryption, users, certificates, memory, backup
        case logouts, sessions, rules, settings, upgrade, `import`, keys, unchecked
        case setup, swap, gateway, reads
    }

    package let check: Check
    /// What is wrong, and what can happen.
    package let problem: String
    package let remedy: String
    /// It must be safe to run now.
    package let command: String
}
