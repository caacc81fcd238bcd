// A risk in a node's set-up. The node logs it, and `holdfast doctor` makes a finding of it.

/// The checks of `holdfast doctor`. Scripts waive these names, so they stay.
package enum DoctorCheck: String, CaseIterable, Sendable {
    case nodes, clocks, failures, zones, tls, encryption, users, certificates, memory, backup
    case sessions, rules, settings, upgrade, `import`, keys, unchecked
    case setup, swap, gateway, reads, ports, commands
}

package struct SetupWarning: Equatable, Sendable {
    /// What brings the remedy into force.
    package enum Activation: String, Sendable { case reload, restart }

    package let check: DoctorCheck
    package let activation: Activation
    /// Fixed text, which is only shown. It is sent, because the tool may be older than the node.
    package let message: String
    package let details: [String: String]
}

extension [SetupWarning] {
    package mutating func warning(
        _ message: String,
        check: DoctorCheck = .setup,
        mendedBy activation: SetupWarning.Activation = .restart,
        _ details: [String: String] = [:]
    ) {
        append(
            SetupWarning(check: check, activation: activation, message: message, details: details)
        )
    }
}
