// Logs the uses of sessions before their touches are due (`TouchRule`). Each replica collects the
// uses that it has answered, and passes them to the leader once a second.
//
// No reply may ever depend on a batch: any of them can be dropped.

package import Bytes
package import Keyspace
import RaftCore
import StateMachine

/// The uses that a replica has answered since its last batch.
struct NotedUses: Sendable {
    private var handles: Set<SessionHandle> = []
    private var earliest = MachineTime.latest

    var isEmpty: Bool { handles.isEmpty }

    /// Returns `false` if the batch is full.
    mutating func add(_ handle: SessionHandle, at time: MachineTime) -> Bool {
        guard handles.count < Limits.usesPerBatchMax else { return handles.contains(handle) }
        handles.insert(handle)
        earliest = min(earliest, time)
        return true
    }

    mutating func take() -> Uses {
        defer { self = NotedUses() }
        return Uses(time: earliest, handles: handles.sorted())
    }
}

extension Replica {
    /// Notes a validation whose reply has an `unloggedUse`. The replica needs no turn.
    @inline(never)
    package mutating func noteUse(of handle: SessionHandle, at time: MachineTime) {
        if !notedUses.add(handle, at: time) { droppedUseCount += 1 }
    }

    /// Called each tick. All groups count the same ticks, so their batches share a sync.
    mutating func passOnUses() {
        guard ticks.isMultiple(of: tuning.useBatchTicks), !notedUses.isEmpty else { return }
        let uses = notedUses.take()
        guard let leader = remoteLeader else { return propose(uses) }
        var writer = ByteWriter()
        uses.encode(into: &writer)
        raftEffects.send.append(
            Message(from: raft.id, to: leader, term: raft.term, body: .uses(writer.bytes[...]))
        )
    }

    mutating func receive(uses bytes: ArraySlice<UInt8>) {
        var reader = ByteReader(bytes)
        guard let uses = try? Uses(from: &reader) else { return droppedUseCount += 1 }
        propose(uses)
    }

    private mutating func propose(_ uses: Uses) {
        let hasRoom =
            space == .ample && !areCommitsSlow && !isApplyLagging
            && memoryLimit?.permissions.allowsSmallWrites != false
        guard isServing, hasRoom, proposals.enqueue(uses) else {
            return droppedUseCount += uses.handles.count
        }
    }
}
