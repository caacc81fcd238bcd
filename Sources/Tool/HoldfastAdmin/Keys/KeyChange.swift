// Decides the next step of a change of keys, from a keys file and the keys that the nodes report.
//
//     new -> copy -> rotate -> copy -> wait -> remove -> copy -> done
//
// It must never advise a step after which a node lacks a key that any node uses, or a key that
// has encrypted data is in no file. If the operator has skipped a step, it leads back.

package import ClusterStatus
package import Sealing

package struct KeyChange: Hashable, Sendable {
    package struct Node: Hashable, Sendable {
        package var name: String
        package var keys: HeldKeys
        /// The keys that its files need; `nil` if unknown.
        package var inUse: [KeyID]?

        func needs(_ key: KeyID) -> Bool { key == keys.active || (inUse ?? keys.all).contains(key) }
    }

    package struct Unknown: Hashable, Sendable {
        package var name: String
        package var problem: ProbeError
    }

    package enum Step: Hashable, Sendable {
        /// No step is safe until all nodes report their keys.
        case reachNodes
        /// The file has nothing in common with the nodes.
        case otherFile
        /// The file lacks a key that `node` must not lose.
        case add(KeyID, node: String)
        /// Some node lacks the file's active key, so the file must return to this one.
        case rotateBack(KeyID)
        /// These nodes must read the file. `activates`: that changes an active key.
        case copy(to: [String], activates: Bool)
        case rotate(KeyID)
        /// These nodes still have data under other keys.
        case wait(for: [String])
        case remove([KeyID])
        case done
    }

    package var file: HeldKeys
    /// The keys that are kept beside the file (`RemovedKeys`), oldest first.
    package var removed: [KeyID] = []
    package var nodes: [Node] = []
    package var unknown: [Unknown] = []

    package var next: Step {
        guard unknown.isEmpty, !nodes.isEmpty else { return .reachNodes }
        guard isRelated else { return .otherFile }
        if let correction { return correction }
        // A node need not get an old key that it has already dropped.
        let outdated = nodes.filter {
            $0.keys.active != file.active || !$0.keys.all.allSatisfy(file.all.contains)
                || !(file.newer + neededKeys).allSatisfy($0.keys.all.contains)
        }
        guard outdated.isEmpty else {
            let activates = outdated.contains { $0.keys.active != file.active }
            return .copy(to: outdated.map(\.name), activates: activates)
        }
        if let newest = file.newer.last { return .rotate(newest) }
        let busy = nodes.filter { file.older.contains(where: $0.needs) }
        guard busy.isEmpty else { return .wait(for: busy.map(\.name)) }
        return file.older.isEmpty ? .done : .remove(file.older)
    }

    /// Whether any node has a key that is or was in the file.
    var isRelated: Bool {
        nodes.contains { $0.keys.all.contains(where: (file.all + removed).contains) }
    }

    private var neededKeys: [KeyID] { file.all.filter { key in nodes.contains { $0.needs(key) } } }

    /// The change that the file needs before any node may get it.
    private var correction: Step? {
        for node in nodes {
            for key in node.keys.all where !file.all.contains(key) {
                // A newer key that was not removed here was added to another copy of the file.
                let isOfOtherCopy = node.keys.newer.contains(key) && !removed.contains(key)
                if node.needs(key) || isOfOtherCopy { return .add(key, node: node.name) }
            }
        }
        guard !isOnAllNodes(file.active) else { return nil }
        return nodes.map(\.keys.active).first(where: isOnAllNodes).map { .rotateBack($0) }
    }

    private func isOnAllNodes(_ key: KeyID) -> Bool {
        nodes.allSatisfy { $0.keys.all.contains(key) }
    }
}

extension KeyChange {
    /// Compares the file with the nodes' `at-rest` keys, or with their keys for connections.
    init(file: HeldKeys, removed: [KeyID], _ status: ClusterStatus, isAtRest: Bool) {
        self.init(file: file, removed: removed)
        // A node that waits to be added needs the keys too; a removed one that is gone does not.
        for node in status.nodes where node.isMember || node.problem == nil {
            guard let keys = isAtRest ? node.atRestKeys : node.transportKeys else {
                let problem =
                    node.problem ?? ProbeError("reports no keys: it has none, or needs an upgrade")
                unknown.append(Unknown(name: node.name, problem: problem))
                continue
            }
            let words = isAtRest ? node.sealingKeysInUse.split(separator: ",") : []
            let inUse = words == ["unknown"] ? nil : words.compactMap { KeyID(String($0)) }
            nodes.append(Node(name: node.name, keys: keys, inUse: inUse))
        }
        for id in status.unaskedMembers {
            unknown.append(
                Unknown(
                    name: "node \(id)",
                    problem: ProbeError("is a member, but not in the configuration")
                )
            )
        }
    }
}
