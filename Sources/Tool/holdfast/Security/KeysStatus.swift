// Implements `holdfast keys status`: where a change of keys stands, and its next step.

import ArgumentParser
import Bytes
import ClusterStatus
import HoldfastAdmin
import Sealing

struct KeysStatus: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Compares a keys file with the running nodes, and prints the next step.",
        discussion: """
            It changes nothing. Exit codes: 0 done, 1 the keys of a node are unknown, the file is \
            another cluster's, or the step of --until was not reached.
            """
    )

    enum Goal: String, CaseIterable, ExpressibleByArgument {
        case rotate, remove, done
    }

    @OptionGroup var keys: KeysFile
    @OptionGroup var cluster: ConfigurationOptions
    @OptionGroup var connection: ConnectionOptions

    @Option(help: "Wait until this is the next step.")
    var until: Goal?

    @Option(help: "How long --until waits at most (default: 10m).", transform: Seconds.count)
    var timeout: UInt32 = 600

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func run() async throws {
        let (ring, configuration) = (keys.read(), cluster.load())
        let nodes = connection.cluster(of: configuration)
        let start = ContinuousClock.now
        var reported = ""
        let (change, advice) = await poll(for: .seconds(timeout), every: .milliseconds(250)) {
            let survey = await KeySurvey(ring, in: keys.file, configuration, nodes)
            return (survey.change, KeyAdvice(survey, file: keys.file, config: cluster.path ?? ""))
        } until: { change, advice in
            guard until != nil, change.isUpToNodes else { return true }
            if ContinuousClock.now - start > .seconds(2), advice.state != reported {
                reported = advice.state
                reportError("waiting: \(reported)")
            }
            return false
        }
        try finish(change, advice)
    }

    private func finish(_ change: KeyChange, _ advice: KeyAdvice) throws {
        printOutput(json ? [change.json(advice).encoded] : change.lines(advice))
        if let until, advice.name != until.rawValue {
            throw CommandFailure("the next step is '\(advice.name)', not '\(until.rawValue)'")
        }
        if [.reachNodes, .otherFile].contains(change.next) { throw CommandFailure.negative }
    }
}

extension KeyChange {
    /// Whether the next step can change while the file stays as it is. A refused login is final.
    fileprivate var isUpToNodes: Bool {
        switch next {
        case .copy, .wait: true
        case .reachNodes:
            !unknown.contains(where: \.problem.isLockedOut)
        case .otherFile, .add, .rotateBack, .rotate, .remove, .done: false
        }
    }

    fileprivate func lines(_ advice: KeyAdvice) -> [String] {
        func list(_ keys: [KeyID]) -> String {
            keys.isEmpty ? "-" : keys.map(\.description).joined(separator: ",")
        }
        func row(_ name: String, _ keys: HeldKeys, _ inUse: String) -> [String] {
            [name, "\(keys.active)", list(keys.older + keys.newer), inUse]
        }
        var rows = [["", "active", "other keys", "data needs"], row("the file", file, "-")]
        rows += nodes.map { row($0.name, $0.keys, $0.inUse.map(list) ?? "unknown") }
        var lines = columns(rows + unknown.map { [$0.name, $0.problem.description] })
        lines += ["", advice.state]
        for (number, action) in zip(1..., advice.actions) {
            lines += ["\(number). \(action.text)"] + action.commands.map { "     " + $0 }
        }
        return lines + (next == .done ? [] : ["Then run this command again."])
    }

    fileprivate func json(_ advice: KeyAdvice) -> JSON {
        func list(_ keys: [KeyID]) -> JSON { .list(keys.map { .text($0.description) }) }
        let nodes = nodes.map { node -> JSON in
            [
                "name": .text(node.name), "active": .text(node.keys.active.description),
                "keys": list(node.keys.all), "inUse": node.inUse.map(list) ?? .null,
            ]
        }
        let unknown = unknown.map {
            ["name": .text($0.name), "problem": .text($0.problem.description)] as JSON
        }
        let actions = advice.actions.map { action -> JSON in
            ["text": .text(action.text), "commands": .list(action.commands.map { .text($0) })]
        }
        return [
            "next": .text(advice.name), "active": .text(file.active.description),
            "keys": list(file.all), "nodes": .list(nodes), "unknown": .list(unknown),
            "actions": .list(actions),
        ]
    }
}
