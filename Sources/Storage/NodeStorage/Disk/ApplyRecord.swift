// Records which entry and command each group is applying, in the file `applying`, and counts how
// often the process has died there. A process that is killed for its memory can log nothing, but
// its stores to a mapped file survive it, and cost no system call.
//
// In: each replica's `ApplyStep`s. Out: at startup, the entries at which the node keeps dying.
//
// The file is never synced and may contain anything. It must never change the result of a command.

package import LogStore
package import RaftCore
package import Replica

/// Unchecked: after `init`, only the reactor of a group uses that group's slot.
package final class ApplyRecord: @unchecked Sendable {
    /// An entry at which the process has died, without applying it in between.
    package struct Deaths: Equatable {
        package var count: UInt64
        package var entry: LogPosition
        /// The command of the latest death; `nil` if that was before the entry's first command.
        package var offset: Int?
    }

    private struct Place {
        static let idle: UInt64 = 0
        static let beforeCommands: UInt64 = 1
        static let firstCommand: UInt64 = 2

        var term: UInt64
        var index: UInt64
        /// `idle`, `beforeCommands`, or `firstCommand` plus the command's offset.
        var step: UInt64

        var entry: LogPosition { LogPosition(term: Term(term), index: LogIndex(index)) }
    }

    private struct Slot {
        var current: Place
        var lastDeath: Place
        var deathCount: UInt64
    }

    /// One cache line, so that reactors do not contend.
    private static let slotBytes = 64

    private let memory: UnsafeMutableRawBufferPointer

    /// Maps the file, and counts the deaths that the previous process has left in it.
    package init(directory: String, groupCount: Int) throws(LogStoreError) {
        memory = try MappedFile.map(directory + "/applying", bytes: groupCount * Self.slotBytes)
        for number in 0..<groupCount {
            let slot = slot(of: GroupID(UInt16(number)))
            let (current, last) = (slot.pointee.current, slot.pointee.lastDeath)
            guard current.step != Place.idle else { continue }
            // Memory may run out at another command of the entry each time.
            let isSameEntry = (current.term, current.index) == (last.term, last.index)
            slot.pointee.current.step = Place.idle
            slot.pointee.lastDeath = current
            slot.pointee.deathCount = isSameEntry ? slot.pointee.deathCount &+ 1 : 1
        }
    }

    deinit { MappedFile.unmap(memory) }

    private func slot(of group: GroupID) -> UnsafeMutablePointer<Slot> {
        let start = Int(group.rawValue) * Self.slotBytes
        let bytes = UnsafeMutableRawBufferPointer(rebasing: memory[start..<start + Self.slotBytes])
        // The slice is not empty.
        return bytes.baseAddress!.assumingMemoryBound(to: Slot.self)
    }

    package func record(_ step: ApplyStep, of group: GroupID) {
        let slot = slot(of: group)
        switch step {
        case .entry(let entry):
            slot.pointee.current = Place(
                term: entry.term.rawValue,
                index: entry.index.rawValue,
                step: Place.beforeCommands
            )
        case .command(let offset):
            slot.pointee.current.step = Place.firstCommand + UInt64(offset)
        case .paused:
            slot.pointee.current.step = Place.idle
        case .finished:
            slot.pointee.current.step = Place.idle
            if slot.pointee.current.index >= slot.pointee.lastDeath.index {
                slot.pointee.deathCount = 0
            }
        }
    }

    /// Returns the entry of the latest death, unless it has been applied since.
    package func suspectedEntry(of group: GroupID) -> LogPosition? {
        let slot = slot(of: group).pointee
        return slot.deathCount > 0 ? slot.lastDeath.entry : nil
    }

    /// Returns the entry at which the process has died at least twice. One death says nothing: a
    /// busy node that is killed is often applying some entry.
    package func repeatedDeaths(of group: GroupID) -> Deaths? {
        let slot = slot(of: group).pointee
        guard slot.deathCount >= 2 else { return nil }
        let place = slot.lastDeath
        return Deaths(
            count: slot.deathCount,
            entry: place.entry,
            offset: place.step < Place.firstCommand
                ? nil : Int(clamping: place.step - Place.firstCommand)
        )
    }

    /// Forgets the deaths of a group, because their entry has changed.
    package func forgetDeaths(of group: GroupID) { slot(of: group).pointee.deathCount = 0 }
}
