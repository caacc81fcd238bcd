// Holds back messages until the disk has what they depend on. Votes, vote requests and
// acknowledgements may only be sent once their term, vote and entries are durable. Until then they
// wait here, and the driver (the caller of `RaftNode`, which does all I/O) does not see them.
//
// At most one batch is written at a time. Changes that arrive meanwhile form the next batch and
// share one sync (group commit without timers). A held message is released:
//
//   - when the next batch is durable, if some changes are not yet in a batch;
//   - otherwise when the batch in flight is durable;
//   - by the next `flush`, if there is nothing to write and no batch in flight.

/// Tracks the state that is not durable yet, and the messages that wait for it.
struct Durability: Sendable {
    /// The batch that is being written, and the messages that wait for it.
    struct InFlight: Sendable {
        var mark: PersistMark
        var hardState: HardState
        var held: [Message]
    }

    /// The hard state on the disk.
    var stored: HardState
    var inFlight: InFlight?
    /// Messages that wait for the next batch.
    var held: [Message] = []
    /// The new start of the log after a compaction or a snapshot; `nil` once a batch includes it.
    var base: LogPosition?
    /// Whether the disk needs `base` before the next vote or acknowledgement: an installed snapshot
    /// has replaced entries, or they are purged.
    var mustPersistBase = false
    /// Ticks since the write of the batch in flight started.
    var ticksInFlight = 0

    /// Drops held acknowledgements to earlier leaders after a truncation, because the truncated
    /// entries may never become durable. Those leaders cannot commit the entries anyway: a majority
    /// has elected a leader without them.
    mutating func dropAcknowledgements(before term: Term) {
        held.removeAll { message in
            if case .appendResponse(.accepted) = message.body { message.term < term } else { false }
        }
    }

    mutating func hold(_ message: Message) { Self.hold(message, in: &held) }

    /// Adds a message. An acknowledgement replaces the last waiting message if that is one for the
    /// same leader and term, with no higher index. This keeps the queue short during a disk stall.
    private static func hold(_ message: Message, in waiting: inout [Message]) {
        if case .appendResponse(.accepted(let match)) = message.body, let last = waiting.last,
            last.to == message.to, last.term == message.term,
            case .appendResponse(.accepted(let before)) = last.body, before <= match
        {
            waiting.removeLast()
        }
        waiting.append(message)
    }

    /// Moves the waiting messages to the batch in flight, because there is nothing else to write.
    mutating func holdForBatchInFlight() {
        guard var batch = inFlight else { return }
        // Clear `inFlight` first, so that appending to `batch.held` does not copy the array.
        inFlight = nil
        for message in held { Self.hold(message, in: &batch.held) }
        inFlight = batch
        held.removeAll(keepingCapacity: true)
    }

    /// The hard state on the disk after the batch in flight.
    var submittedHardState: HardState { inFlight?.hardState ?? stored }
}

extension RaftNode {
    /// Sends `message` as soon as all changes made so far are durable.
    mutating func sendWhenDurable(_ message: Message) {
        durability.hold(message)
    }

    /// Forms the next batch if the disk is free and there are changes. Releases messages that have
    /// nothing to wait for.
    mutating func submitBatch(_ effects: inout Effects) {
        // Releasing a candidate's own vote can make it the leader, which appends an entry. So check
        // for changes again after each release.
        while true {
            guard durability.inFlight == nil else {
                if !isDirty {
                    // The batch in flight has everything that the messages depend on.
                    durability.holdForBatchInFlight()
                }
                return
            }
            guard !isDirty else { break }
            if durability.held.isEmpty { return }
            let ready = durability.held
            durability.held = []
            release(ready, &effects)
        }
        let entries = log.unsubmitted
        let mark = PersistMark(hardStateTerm: term, last: log.last)
        let state = hardState
        effects.persist = PersistBatch(
            mark: mark,
            hardState: state,
            base: durability.base,
            entries: entries
        )
        durability.base = nil
        durability.mustPersistBase = false
        durability.ticksInFlight = 0
        durability.inFlight = Durability.InFlight(
            mark: mark,
            hardState: state,
            held: durability.held
        )
        durability.held = []
        log.markSubmitted()
    }

    /// Whether there are changes to write before the next vote or acknowledgement. A new commit
    /// index or a compaction alone does not count: both are written with the next batch.
    var isDirty: Bool {
        let submitted = durability.submittedHardState
        return term != submitted.term || vote != submitted.vote || log.submitted < log.last.index
            || durability.mustPersistBase || (repair != nil) != submitted.isRepairing
    }

    /// Whether the batch in flight has taken too long. Time spent behind other groups' batches
    /// counts, because all groups share the disk.
    var isDiskStalled: Bool {
        durability.inFlight != nil && durability.ticksInFlight >= configuration.diskStallTicks
    }

    /// Whether the disk can persist votes and entries without a long delay.
    var canStore: Bool { !isDiskStalled && !isDiskFull }

    /// Completes the batch in flight, and releases the messages that waited for it.
    mutating func persisted(_ mark: PersistMark, _ effects: inout Effects) {
        guard let batch = durability.inFlight else {
            preconditionFailure("persisted without a batch in flight")
        }
        precondition(batch.mark == mark, "persisted a batch that is not in flight")
        durability.stored = batch.hardState
        durability.inFlight = nil
        log.markDurable()
        recordOwnDurableLog()
        release(batch.held, &effects)
        sendTimeoutNowIfCaughtUp(&effects)
    }

    private mutating func release(_ messages: [Message], _ effects: inout Effects) {
        for message in messages {
            if message.to != id {
                effects.send.append(message)
            } else if message.term == term, case .voteResponse(let vote) = message.body {
                // A candidate's own vote, now durable.
                countVote(vote, from: id, &effects)
            }
        }
    }
}
