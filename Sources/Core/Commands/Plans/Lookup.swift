// The plan of the two reads that precede every page: GET and SESSION VALIDATE. Their arguments stay
// in the request's frame, and they read this node's replica once its barrier allows that.
//
// A lookup can become an ordinary step at any time. It must give the reply that its step would.

package import HoldfastWire
package import Keyspace
package import StateMachine

package struct Lookup {
    package enum Target {
        /// Rows live as long as the process. All threads would contend for their reference counts.
        case string(Unmanaged<RedisCommand>, database: UInt8)
        case session(SessionLookup)
    }

    package enum Finding {
        case value(RESPValue)
        case session(SessionLookup)
    }

    package let target: Target
    package let slot: UInt16
    /// Whether the slot is that of the database, and not of the key.
    package let isPinned: Bool

    /// Returns `nil` if the lookup must become a step. `now` is the leader's clock.
    package func find(
        _ frame: RequestFrame,
        keyHash: UInt32?,
        in machine: StateMachine,
        now: MachineTime
    ) -> Finding? {
        switch target {
        case .string(_, let database):
            frame.withBytes(1) {
                // The client must learn of a mark (`SeenMarks`).
                machine.keyspace.reusableMark(named: $0, in: database) != nil
                    ? nil : .value(machine.keyspace.string(named: $0, hash: keyHash, in: database))
            }
        case .session(let session): session.find(in: machine, now: now) ? .session(session) : nil
        }
    }

    package func step(_ frame: RequestFrame, _ reader: RequestReader) -> KeyedOperation {
        switch target {
        case .session(let session): return session.step
        case .string(let command, let database):
            var call = Call(
                command.takeUnretainedValue(),
                frame,
                valueBytesMax: reader.bounds.valueBytesMax
            )
            call.database = database
            return isPinned
                ? .pinned(to: slot, Action(call)) : KeyedOperation(slot: slot, action: Action(call))
        }
    }
}

extension RequestReader {
    /// Returns `nil` for other commands, and for a long or invalid request: `read` decides those.
    package func lookup(
        _ frame: RequestFrame,
        of command: CommandSpec,
        in scope: KeyScope = KeyScope()
    ) -> Lookup? {
        guard case .lookup = command.handling, frame.byteCount <= RequestBounds.keyBytesMax else {
            return nil
        }
        if let redis = command.row.redis {
            return Lookup(
                target: .string(.passUnretained(redis), database: scope.database),
                slot: scope.homeSlot ?? frame.slot(1),
                isPinned: scope.homeSlot != nil
            )
        }
        guard let session = try? sessionLookup(frame) else { return nil }
        return Lookup(target: .session(session), slot: session.proof.handle.slot, isPinned: false)
    }
}
