// The lasting errors of a node's storage that do not stop the node.

/// The raw value is the word in INFO, JSON and metrics.
package enum StorageFault: String, CaseIterable, Sendable {
    case lostLog = "lost-log"
    case lostFiles = "lost-files"
    case snapshots
    case transfers
    case unreadable
    case resealing
    case freeSpace = "free-space"
    case ballast
    case applyRecord = "apply-record"

    /// Whether the cluster cannot rely on the node's data with this fault.
    package var spoilsCopy: Bool { [.lostLog, .lostFiles, .snapshots, .transfers].contains(self) }

    package var text: String {
        switch self {
        case .lostLog:
            "its log was deleted or moved: do not stop it before it has written that again"
        case .lostFiles: "it cannot write deleted files of its data directory again"
        case .snapshots: "it cannot store snapshots"
        case .transfers: "it cannot store the snapshots that it needs from a leader"
        case .unreadable: "it cannot read its snapshots"
        case .resealing: "it cannot encrypt a snapshot with the new key"
        case .freeSpace: "it cannot measure its free disk space"
        case .ballast: "it cannot create or remove its ballast"
        case .applyRecord: "it cannot write the file 'applying'"
        }
    }
}
