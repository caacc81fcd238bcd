// The fatal errors of the server and the tools. Each has its own exit code, so that supervisors and
// operators can distinguish a failed disk from a wrong configuration. The codes follow sysexits.h
// when possible.

/// The reason why the process must end. If a start throws it, parts of the node may still run.
package enum FatalReason: Error, CustomStringConvertible {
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

    package var description: String { message }

    package var message: String {
        switch self {
        case .usage(let text), .damage(let text), .unavailable(let text), .violation(let text),
            .diverged(let text), .bug(let text), .refused(let text), .disk(let text),
            .configuration(let text):
            text
        }
    }
}
