// Keeps a node's `RiseSchedule` across restarts, in the file `upgrade` of its data directory:
//
//     level=7 seconds=3600 held=0
//
// The previous release ignores the file. Without it the day begins again, and the other nodes pass
// their hold on.

import Bytes
package import LogStore
import Logging
import NIOConcurrencyHelpers
package import PeerWire

package final class LevelRise: Sendable {
    /// A restart loses at most so many seconds of the count.
    private static let storedSeconds = 600

    private let path: String
    private let current: NIOLockedValueBox<RiseSchedule>
    private let stored: NIOLockedValueBox<RiseSchedule>
    /// Held during a write, which no event loop may wait for.
    private let writing = NIOLock()

    /// A new cluster has no release to return to, so it does not wait.
    init(directory: String, isNewCluster: Bool, _ logger: Logger) {
        path = directory + "/upgrade"
        var schedule = RiseSchedule(seconds: isNewCluster ? RiseSchedule.seconds : 0)
        do {
            if let bytes = try DurableFile.read(path, bytesMax: 256) {
                schedule = Self.schedule(in: bytes)
            }
        } catch {
            logger.warning(
                "cannot read when the format rises; the day begins again",
                metadata: ["reason": "\(error)"]
            )
        }
        (current, stored) = (NIOLockedValueBox(schedule), NIOLockedValueBox(schedule))
    }

    /// The file of an earlier upgrade names another level, and counts as none.
    private static func schedule(in bytes: [UInt8]) -> RiseSchedule {
        let numbers = bytes.split { !(UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
            .compactMap { Int(String(decoding: $0, as: UTF8.self)) }
        guard numbers.count == 3, numbers[0] == ClusterLevel.latest.rawValue else {
            return RiseSchedule()
        }
        return RiseSchedule(seconds: numbers[1], isHeld: numbers[2] != 0)
    }

    package var schedule: RiseSchedule { current.withLockedValue { $0 } }

    package func update<Result>(_ body: (inout RiseSchedule) -> Result) -> Result {
        current.withLockedValue(body)
    }

    /// Whether the file lacks a hold or a reset, or is far behind the count.
    package var needsStoring: Bool {
        let (new, old) = (schedule, stored.withLockedValue { $0 })
        return new.isHeld != old.isHeld
            || !(0..<Self.storedSeconds).contains(new.countedSeconds - old.countedSeconds)
    }

    /// Writes the file durably. Blocks.
    package func store() throws(LogStoreError) {
        writing.lock()
        defer { writing.unlock() }
        let new = schedule
        let text = "level=\(ClusterLevel.latest) seconds=\(new.countedSeconds) "
        try DurableFile.replace(path, with: Array((text + "held=\(new.isHeld ? 1 : 0)\n").utf8))
        stored.withLockedValue { $0 = new }
    }
}
