// Turns the next step of a change of keys into instructions, with commands that run as printed.

import ClusterStatus
import Sealing

package struct KeyAdvice {
    package struct Action {
        package var text: String
        package var commands: [String] = []
    }

    /// The step's name, for scripts.
    package let name: String
    /// Where the change stands.
    package let state: String
    /// What to do, in this order.
    package let actions: [Action]

    package init(_ survey: KeySurvey, file path: String, config: String) {
        let (change, file) = (survey.change, path.shellWord)
        let printAuthority =
            "holdfast certs ca --keys \(file) --config \(config.shellWord) > ca.pem"
        func forClients(_ text: String) -> [Action] {
            survey.isAuthority ? [Action(text: text, commands: [printAuthority])] : []
        }
        let preparation =
            [Action(text: "Keep a copy of \(path) apart from the data, beside earlier copies.")]
            + forClients(
                "Make sure that every client and proxy with TLS uses this ca.pem; any other will "
                    + "be locked out:"
            )
        switch change.next {
        case .reachNodes:
            (name, state) = ("reach-nodes", "The keys of some nodes are unknown: no step is safe.")
            actions = Self.toReachNodes(change, file)
        case .otherFile:
            (name, state) = ("other-file", "No node has any key of \(path): give it to none.")
            actions = [Action(text: "Use the keys file of a node instead.")]
        case .add(let key, let node):
            (name, state) = ("add", "\(path) lacks the key \(key) of \(node): give it to no node.")
            let add = "holdfast keys add \(file) \(key)"
            let fetch =
                "Copy a file with that key to \(path).other: the one that \(node) has read, or "
                + "the one that 'keys remove' wrote. Then add the key:"
            actions = [
                change.removed.contains(key)
                    ? Action(text: "It was removed too early. Add it again:", commands: [add])
                    : Action(text: fetch, commands: ["\(add) --from \(file).other"])
            ]
        case .rotateBack(let key):
            name = "rotate-back"
            state = "Not all nodes have the active key of \(path): give the file to no node."
            let rotate = "holdfast keys rotate \(file) \(key)"
            actions = [Action(text: "Activate a key that all nodes have:", commands: [rotate])]
        case .copy(let nodes, let activates):
            (name, state) = ("copy", "\(path) is not in force on \(nodes.joined(separator: ", ")).")
            actions = (activates ? preparation : []) + Self.toCopy
        case .rotate(let key):
            (name, state) = ("rotate", "All nodes have the new key \(key), which is not active.")
            let rotate = "holdfast keys rotate \(file) \(key)"
            actions = preparation + [Action(text: "Only then activate it:", commands: [rotate])]
        case .wait(let nodes):
            name = "wait"
            state = "Data on \(nodes.joined(separator: ", ")) still needs an old key."
            let text = "Wait while it is encrypted again. If that does not end, see the node's log:"
            let wait = "holdfast keys status \(file) --until remove --config \(config.shellWord)"
            actions = [Action(text: text, commands: [wait])]
        case .remove(let keys):
            (name, state) = ("remove", "No node needs an old key any more.")
            let commands = keys.map { "holdfast keys remove \(file) \($0)" }
            let text = "Move each old key to a file of its own, which older backups need:"
            actions = [Action(text: text, commands: commands)]
        case .done:
            (name, state) = ("done", "All nodes have only the key \(change.file.active).")
            let files = change.removed.map(RemovedKeys(of: path).path).joined(separator: ", ")
            let keep =
                "Move \(files) to your copy of the keys: 'restore --keys' needs it for "
                + "older backups."
            actions =
                files.isEmpty
                ? []
                : [Action(text: keep)]
                    + forClients("Give clients this ca.pem, so that they trust no old key:")
        }
    }

    private static var toCopy: [Action] {
        [
            Action(text: "Copy the file to all nodes, or their vault, and to the tools with keys."),
            Action(
                text: "Send SIGHUP to each holdfastd; its log says if it refuses the file. With "
                    + "the package:",
                commands: ["systemctl reload holdfast"]
            ),
        ]
    }

    private static func toReachNodes(_ change: KeyChange, _ file: String) -> [Action] {
        guard change.unknown.contains(where: \.problem.isLockedOut) else {
            return [Action(text: "Correct what is listed above. Replace a node that is lost.")]
        }
        guard let key = change.removed.last(where: { !change.file.all.contains($0) }) else {
            return [Action(text: "Run this on a node's machine, with its configuration and keys.")]
        }
        let text =
            "Check any --user, its password and --ca. If they are right, the nodes may still use "
            + "a key that was removed. Add it again:"
        return [Action(text: text, commands: ["holdfast keys add \(file) \(key)"])]
    }
}
