// The fatal errors of the server and the tools. Each has its own exit code, so that supervisors and
// operators can distinguish a failed disk from a wrong configuration. The codes follow sysexits.h
// when possible.

package import Sealing

/// The reason why the process stops at once.
package enum FatalReason: Sendable {
    /// A flag or argument is invalid.
    case usage(String)
    /// Durable data in the data directory is missing or changed.
    case damage(String)
    /// A port cannot be opened, or a tool cannot reach the cluster.
    case unavailable(String)
    /// A safety rule of consensus was violated; if the node continued, replicas could diverge.
    case violation(String)
    /// This node's state differs from the other nodes': its memory or disk corrupted it.
    case diverged(String)
    /// An internal error, not caused by the operator.
    case bug(String)
    /// The data directory cannot be used: for example, it belongs to another node, is in use, or
    /// needs a newer release.
    case refused(String)
    /// The disk failed; it is unknown which data reached it.
    case disk(String)
    /// The configuration file is invalid.
    case configuration(String)

    package var exitCode: Int32 {
        switch self {
        case .usage: 64
        case .damage: 65
        case .unavailable: 69
        case .violation, .bug: 70
        case .refused: 73
        case .disk: 74
        case .diverged: 76
        case .configuration: 78
        }
    }

    package var message: String {
        switch self {
        case .usage(let text), .damage(let text), .unavailable(let text), .violation(let text),
            .diverged(let text), .bug(let text), .refused(let text), .disk(let text),
            .configuration(let text):
            text
        }
    }
}

extension FatalReason {
    /// Converts the error of a small file that cannot be read or written; the log is not affected.
    static func smallFile(_ error: LogStoreError) -> FatalReason {
        if case .damage(let damage) = error { .disk("\(damage)") } else { .disk("\(error)") }
    }

    /// Converts a failure to read the keys. This is a configuration error, because the keys are not
    /// stored with the data.
    package init(_ error: KeySourceError) { self = .configuration("\(error)") }

    /// Converts an error of the log store.
    package init(_ error: LogStoreError) {
        let text = "\(error)"
        switch error {
        case .damage: self = .damage(text)
        case .missingKey, .noSpaceToSeal: self = .configuration(text)
        case .io, .noSpace, .namesNotDurable: self = .disk(text)
        case .otherCluster, .otherNode, .otherGroupCount, .unknownFormat, .inUse, .setting,
            .unfinishedRestore:
            self = .refused(text)
        case .entryTooLarge, .invalidSnapshot, .closed: self = .bug(text)
        }
    }
}

/// The reason why a node did not start. Parts of the node may still be running, so the process must
/// exit.
package enum StartError: Error {
    case reason(FatalReason)
}
