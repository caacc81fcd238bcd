// Classifies calls by whether they are safe to execute twice, and attempts by how they failed. A
// call's effect decides whether an attempt with an unknown outcome is retried, so it must match
// what the server does with the command.

/// The retry safety of a call. A call is one command, sent in one or more attempts.
package enum CallEffect: Hashable, Sendable {
    /// Changes nothing. Retried even if a reply was lost, and a failure is reported as `notDone`.
    case read
    /// Changes something, and a second execution is harmless or accepted by the caller. Retried
    /// even if the outcome is unknown.
    case idempotent
    /// A second execution could do harm, such as overwriting what another client wrote in between.
    /// Retried only if it is certain that nothing was done.
    case atMostOnce
}

/// Why an attempt got no reply.
enum AttemptFailure: Error, Hashable, Sendable {
    /// No bytes were sent.
    case notSent(String)
    /// The connection ended after the request was sent and before the reply.
    case lost(String)
    /// The call's deadline passed.
    case expired(sent: Bool)
    /// The calling task was cancelled.
    case cancelled(sent: Bool)
}
