// The lookups that wait at one group's barriers. Those of a turn form a batch, which the replica
// sees as one read.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import NIOCore
import Replica
import StateMachine

final class LookupQueue {
    final class Batch {
        var requests: [ClientRequest?] = []
        fileprivate var next = 0
        fileprivate(set) var answer = Answer.noLeader
        /// Set if a follower answers.
        fileprivate(set) var leaderTime: MachineTime?
    }

    /// The low half of each token: an index that `RequestTable` never reaches.
    private static let mark: UInt64 = 0xffff_ffff

    /// The batches of this turn: one that only a leader may answer, and one that suits a follower.
    private var open: (Batch?, Batch?)
    private var waiting: [RequestToken: Batch] = [:]
    private var answered = CircularBuffer<Batch>()
    /// The answered batch that is being served.
    private(set) var current: Batch?
    private var lastToken = mark

    /// Returns the token under which the replica must get a read, if the request opens a batch.
    func add(_ request: ClientRequest, suitsFollower: Bool) -> RequestToken? {
        if let batch = suitsFollower ? open.1 : open.0 {
            batch.requests.append(request)
            return nil
        }
        let batch = Batch()
        batch.requests.reserveCapacity(60)
        batch.requests.append(request)
        if suitsFollower { open.1 = batch } else { open.0 = batch }
        lastToken &+= 1 << 32
        let token = RequestToken(rawValue: lastToken)
        waiting[token] = batch
        return token
    }

    func closeBatches() { open = (nil, nil) }

    /// Returns the batch that has got the answer; `nil` if the token is a step's.
    func receive(_ answer: Answer, for token: RequestToken, leaderTime: MachineTime?) -> Batch? {
        guard token.rawValue & Self.mark == Self.mark,
            let batch = waiting.removeValue(forKey: token)
        else { return nil }
        (batch.answer, batch.leaderTime) = (answer, leaderTime)
        if current == nil { current = batch } else { answered.append(batch) }
        return batch
    }

    /// Removes the next request of the `current` batch.
    func take(from batch: Batch) -> ClientRequest? {
        batch.next += 1
        if batch.next == batch.requests.count { current = answered.popFirst() }
        return batch.requests[batch.next - 1].take()
    }
}

extension LookupQueue.Batch {
    /// Loads the records into the processor's cache.
    func prefetch(in machine: StateMachine) {
        var hashes: [UInt32] = []
        var handles: [SessionHandle] = []
        // Nearly always a batch has only one database.
        var database: UInt8 = 0
        hashes.reserveCapacity(requests.count)
        handles.reserveCapacity(requests.count)
        for case let request? in requests {
            switch request.lookup?.target {
            case .string(_, let number):
                database = number
                let hash = request.frame.withBytes(1) { machine.keyspace.hash(raw: $0) }
                request.keyHash = hash
                hashes.append(hash)
            case .session(let session): handles.append(session.proof.handle)
            case nil: break
            }
        }
        machine.prefetch(hashes, in: database)
        machine.prefetch(sessions: handles)
    }
}

/// A lookup with its result. A client may react to it with another request, so it is delivered only
/// when the replica is no longer in use.
package struct FinishedLookup {
    let client: any DispatchClient
    let request: ClientRequest
    let finding: Lookup.Finding

    package func deliver() {
        request.isReplyShared = true
        switch finding {
        case .value(let reply): client.answer(request, with: reply)
        case .session(let session): client.answer(request, with: session)
        }
    }
}
