// Declares how the disk thread and the snapshot thread report to the reactor that runs a group.

package import NIOCore
package import RaftCore
package import Replica

/// The reactor of a group. Its methods are called on the storage threads.
package protocol GroupOwner: AnyObject, Sendable {
    var loop: any EventLoop { get }
    /// Reports that batches are durable.
    func stored(_ marks: [(group: GroupID, mark: PersistMark)])
    /// Passes a result to a group's replica.
    func notify(_ group: GroupID, _ input: @escaping @Sendable (inout Replica) -> Void)
    func snapshotStored(_ mark: SnapshotMark, of group: GroupID)
    func snapshotAbandoned(of group: GroupID)
    /// Frees a group's state for a received snapshot, and blocks until then. Returns `false` if the
    /// group still needs its state.
    func freeState(of id: GroupID, for mark: SnapshotMark) -> Bool
    /// Reports that a dropped replica has only an empty snapshot.
    func dropped(_ group: GroupID)
}
