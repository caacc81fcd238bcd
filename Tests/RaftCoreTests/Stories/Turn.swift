// Passes several inputs to a node in one turn, like a driver under load; `Cluster.step` ends a turn
// after each input. Such a turn may send messages, write a batch and answer clients. Other effects
// (entries to apply, snapshots) are not supported, and fail the story.

import RaftCore
import RaftInvariants
import TestKit

extension Cluster {
    mutating func turn(_ id: NodeID, _ inputs: [Input]) {
        let index = index(of: id)
        guard members[index].isUp, failure == nil, let last = inputs.last else { return }
        let before = members[index].node
        var effects = Effects()
        members[index].node.setClock(members[index].clock)
        for input in inputs { members[index].node.step(input, into: &effects) }
        members[index].node.flush(into: &effects)
        let after = members[index].node
        steps += 1
        record?.append(Step(id: id, input: last, before: before, after: after, effects: effects))
        carryOutTurn(effects, at: index)
        if let broken = after.brokenInvariant() ?? after.brokenTransition(from: before) {
            fail("node \(id.rawValue): \(broken)")
        }
    }

    private mutating func carryOutTurn(_ effects: Effects, at index: Int) {
        let isMore =
            effects.applyThrough != nil || effects.restore != nil || effects.violation != nil
            || !effects.fetch.isEmpty || !effects.chunks.isEmpty
        if isMore { fail("this turn has effects that a story does not support") }
        let id = members[index].node.id
        network += effects.send
        if let batch = effects.persist {
            if members[index].writing != nil { fail("two batches are written at the same time") }
            members[index].writing = batch
        }
        accepted += effects.accepted.map(\.position)
        refused += effects.refused.map(\.reason)
        changes += effects.changes.map(\.answer)
        readable += effects.readable.map { ($0.token, $0.index, id, $0.validUntil) }
        unreadable += effects.unreadable
    }
}
