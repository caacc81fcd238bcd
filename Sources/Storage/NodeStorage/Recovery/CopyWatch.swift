// Adds locking, connections and two files to `CopyCheck`:
//
//     progress   the peers' progress, and the file's own birth time. It is replaced regularly, so
//                that even a copy over the existing file names another birth time
//     copied     exists from the detection of a copy until all groups are repaired. An operator
//                deletes it to declare the files current
//
// `copied` must be durable before `progress` loses the evidence.

import LogStore
import Logging
package import NIOConcurrencyHelpers
package import NIOCore
package import PeerWire
package import RaftCore

package final class CopyWatch: Sendable {
    package let check = NIOLockedValueBox(CopyCheck())
    private let files = NIOLockedValueBox((areCopies: false, needMark: false))
    private let open = NIOLockedValueBox<[(node: NodeID, process: UInt64, via: any Channel)]>([])
    private let path: (progress: String, mark: String)
    private let logger: Logger

    /// Reads the directory. An unreadable `progress` costs at most a repair. If the log may be new,
    /// because the last one was damaged, its rows have started again at 0.
    init(directory: String, mayHaveNewLog: Bool, _ logger: Logger) {
        (path, self.logger) = ((directory + "/progress", directory + "/copied"), logger)
        let bytes = (try? DurableFile.read(path.progress, bytesMax: Limits.progressBytesMax)) ?? []
        let birth = FileStatus.birth(of: path.progress)
        let isCopy = check.withLockedValue { (try? $0.load(bytes, birth: birth)) == true }
        if isCopy || FileStatus(path.mark) != nil { beginRepair() }
        store { if mayHaveNewLog { $0.skip(past: 0) } }
    }

    /// Whether this node's files are a copy that is not repaired yet.
    package var hasCopiedFiles: Bool { files.withLockedValue(\.areCopies) }

    /// Notes a connection of a process. A link to it closes those of the node's other processes.
    package func opened(_ channel: any Channel, of node: NodeID, process: UInt64, isLink: Bool) {
        if isLink { check.withLockedValue { $0.reached(node, process: process) } }
        open.withLockedValue { $0.append((node, process, channel)) }
        for other in open.withLockedValue({ $0 }) where isLink && other.node == node {
            if other.process != process { other.via.close(promise: nil) }
        }
        channel.closeFuture.whenComplete { [open, check] _ in
            open.withLockedValue { $0.removeAll { $0.via === channel } }
            if isLink { check.withLockedValue { $0.lostLink(to: node, process: process) } }
        }
    }

    // MARK: Files. These methods block, and run on one thread at a time.

    /// Stores the check with a change of its base. An error, such as a full disk, leaves the
    /// evidence of a copy in place, and the next call tries again.
    package func store(_ change: (inout CopyCheck) -> Void = { _ in }) {
        var next = check.withLockedValue { $0 }
        change(&next)
        do {
            if files.withLockedValue(\.needMark) { try DurableFile.replace(path.mark, with: []) }
            files.withLockedValue { $0.needMark = false }
            try DurableFile.replace(path.progress) { next.encoded(birth: FileStatus.birth(of: $0)) }
            check.withLockedValue { $0.base = next.base }
        } catch {
            logger.debug("progress not stored", metadata: ["reason": "\(error)"])
        }
    }

    /// Notes that all groups distrust their logs. `store` makes that durable.
    package func beginRepair() {
        guard !hasCopiedFiles else { return }
        files.withLockedValue { $0 = (true, true) }
        logger.error(
            """
            this node runs on copied or older files, and does not vote until a leader has repaired \
            them. If most nodes do, the cluster serves nothing until you choose to keep or end the \
            sessions: see docs/operations/copies.md
            """,
            metadata: ["mark": "\(path.mark)"]
        )
    }

    /// Notes that all groups are repaired. After an error, the next call tries again.
    package func endRepair() {
        guard (try? DurableFile.remove(path.mark)) != nil else { return }
        files.withLockedValue { $0 = (false, false) }
    }
}
