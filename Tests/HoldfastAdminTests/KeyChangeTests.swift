// Tests the advice on a change of keys against a model of the nodes.

import ClusterStatus
import Sealing
import Testing

@testable import HoldfastAdmin

@Suite("The next step of a change of keys")
struct KeyChangeTests {
    private let keys = (1...3).map { KeyID(rawValue: $0) }
    private var first: HeldKeys { HeldKeys(all: [keys[0]], active: keys[0]) }

    private var start: KeyChange {
        KeyChange(
            file: first,
            nodes: ["n1", "n2"].map { .init(name: $0, keys: first, inUse: first.all) }
        )
    }

    /// Returns all states that commands and reloads in any order can leave.
    private func reachable() -> Set<KeyChange> {
        let steps: [KeyChange.Step] =
            keys.flatMap { [.add($0, node: ""), .rotate($0), .remove([$0])] }
            + ["n1", "n2"].flatMap { [.copy(to: [$0], activates: false), .wait(for: [$0])] }
        var (seen, open) = (Set([start]), [start])
        while let state = open.popLast() {
            open += steps.compactMap(state.after).filter { seen.insert($0).inserted }
        }
        return seen
    }

    @Test("after any mistakes, the advice is accepted, cuts off no node, and ends with one key")
    func converges() throws {
        let states = reachable()
        #expect(states.count > 1_000)
        for var state in states {
            for _ in 0..<20 where state.next != .done {
                var step = state.next
                // Nodes reload one by one, and the cluster must work in between.
                if case .copy(let nodes, let activates) = step {
                    step = .copy(to: [nodes[0]], activates: activates)
                }
                let next = try #require(state.after(step), "\(step) in \(state)")
                try #require(next.isConnected || !state.isConnected, "\(step) in \(state)")
                if next.nodes.map(\.keys.active) != state.nodes.map(\.keys.active) {
                    guard case .copy(_, activates: true) = step else {
                        Issue.record("clients are not prepared for \(step) in \(state)")
                        return
                    }
                }
                state = next
            }
            try #require(state.next == .done, "\(state)")
            let key = [state.file.active]
            try #require(state.nodes.allSatisfy { $0.keys.all == key && $0.inUse == key })
        }
    }

    @Test("an outdated file, or that of another cluster, is not copied to the nodes")
    func wrongFile() {
        var state = start
        state.nodes[1].keys.all.append(keys[1])
        #expect(state.next == .add(keys[1], node: "n2"))
        state.file = HeldKeys(all: [keys[2]], active: keys[2])
        #expect(state.next == .otherFile)
    }

    @Test("no key is removed while anything about a member is unknown")
    func unknown() {
        let file = HeldKeys(all: [keys[0], keys[1]], active: keys[1])
        func next(_ edit: (inout NodeReport) -> Void) -> KeyChange.Step {
            var node = NodeReport()
            (node.name, node.id, node.groups) = ("n1", 1, [.init()])
            (node.atRestKeys, node.sealingKeysInUse) = (file, "\(keys[1])")
            node.groups[0].members = [1]
            edit(&node)
            let status = ClusterStatus(nodes: [node], groupCount: 1)
            return KeyChange(file: file, removed: [], status, isAtRest: true).next
        }
        #expect(next { _ in } == .remove([keys[0]]))
        #expect(next { $0.sealingKeysInUse = "unknown" } == .wait(for: ["n1"]))
        #expect(next { $0.atRestKeys = nil } == .reachNodes)
        #expect(next { $0.groups[0].members = [1, 2] } == .reachNodes)
    }
}

extension KeyChange {
    /// Whether each node can verify and read all that the others send.
    fileprivate var isConnected: Bool {
        nodes.flatMap { $0.inUse ?? [] }.allSatisfy { key in
            nodes.allSatisfy { $0.keys.all.contains(key) }
        }
    }

    /// Returns the state after a step; `nil` if a command or a node refuses it.
    fileprivate func after(_ step: Step) -> KeyChange? {
        func union(_ one: [KeyID], _ other: [KeyID]) -> [KeyID] {
            Set(one + other).sorted { $0.rawValue < $1.rawValue }
        }
        var next = self
        switch step {
        case .add(let key, _):
            next.file.all = union(file.all, [key])
            next.removed.removeAll { $0 == key }
        case .rotate(let key), .rotateBack(let key): next.file.active = key
        case .remove(let keys):
            next.file.all.removeAll(where: keys.contains)
            next.removed = union(removed, keys)
        case .copy(let names, _):
            for (index, node) in nodes.enumerated() where names.contains(node.name) {
                let inUse = union(node.inUse ?? [], [file.active])
                guard inUse.allSatisfy(file.all.contains) else { return nil }
                next.nodes[index] = Node(name: node.name, keys: file, inUse: inUse)
            }
        case .wait(let names):
            for (index, node) in nodes.enumerated() where names.contains(node.name) {
                next.nodes[index].inUse = [node.keys.active]
            }
        case .reachNodes, .otherFile, .done: return nil
        }
        return next.file.all.contains(next.file.active) ? next : nil
    }
}
