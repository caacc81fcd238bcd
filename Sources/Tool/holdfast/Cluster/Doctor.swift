// Implements `holdfast doctor`: says whether a cluster is ready for production.

import ArgumentParser
import Bytes
import HoldfastAdmin
import NodeBasics
import Sealing

struct Doctor: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Checks whether a cluster is ready for production.",
        discussion: """
            Each finding says what can happen, and how to mend it. The command changes nothing, \
            and prints no key's name. It needs the cluster's keys or the role 'operator'. Exit \
            codes: 0 ready, 1 a finding that was not waived, 69 no --node could be reached.
            """
    )

    @OptionGroup var options: ClusterWideOptions

    @Option(help: "A check whose findings you accept. Can be repeated.")
    var waive: [DoctorCheck] = []

    @Option(help: "The prefix of keys that are no sessions, and need no rule. Can be repeated.")
    var otherKeys: [String] = []

    func validate() throws {
        guard !otherKeys.contains("") else { throw ValidationError("--other-keys is empty") }
    }

    func run() async throws {
        let notice = startWaitingNotice()
        let cluster = await options.cluster.connect()
        let checkup = await poll(every: .milliseconds(500)) {
            Checkup(await ClusterFacts(of: cluster, otherKeys: otherKeys))
        } until: { checkup in
            // The nodes report a new backup, and the keys of a new rule, a moment later.
            !checkup.findings.contains {
                [.backup, .rules].contains($0.check) && !waive.contains($0.check)
            }
        }
        notice.cancel()
        let (findings, notes) = (checkup.findings, checkup.notes)
        let open = findings.filter { !waive.contains($0.check) }
        if options.json {
            let list = findings.map { finding -> JSON in
                [
                    "check": .text(finding.check.rawValue),
                    "waived": .flag(waive.contains(finding.check)),
                    "problem": .text(finding.problem), "remedy": .text(finding.remedy),
                    "command": .text(
                        finding.step.command(on: checkup.platform, options: connection)
                    ),
                ]
            }
            printOutput(json: [
                "ready": .flag(open.isEmpty), "findings": .list(list), "notes": .texts(notes),
            ])
        } else {
            printOutput(
                open.flatMap {
                    [
                        "[\($0.check.rawValue)] \($0.problem).", "  \($0.remedy):",
                        "    \($0.step.command(on: checkup.platform, options: connection))", "",
                    ]
                }
            )
            printOutput(notes.map { "Note: \($0)." })
            let waived = waive.filter(findings.map(\.check).contains).map(\.rawValue)
            if !waived.isEmpty { printOutput("Waived: \(waived.joined(separator: ", ")).") }
            printOutput(
                open.isEmpty
                    ? "Ready for production."
                    : "Not ready for production. '--waive CHECK' accepts a risk."
            )
        }
        if !open.isEmpty { throw CommandFailure.negative }
    }

    /// The options by which a suggested command reaches the same cluster.
    private var connection: String {
        let cluster = options.cluster
        return cluster.nodes.map { " --node " + "\($0)".shellWord }.joined()
            + cluster.connection.words(with: cluster.file)
    }
}
