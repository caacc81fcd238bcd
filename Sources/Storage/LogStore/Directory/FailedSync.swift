// After a directory's sync has failed, a later one may wrongly report success, also for the names
// of other files. So a node ends right there, even if it could do without the file at hand.

import NodeBasics
import Synchronization

package enum FailedSync {
    /// Set by a node. The tool reports the error itself.
    private static let isFatal = Atomic(false)

    package static func makeFatal() { isFatal.store(true, ordering: .relaxed) }

    static func report(_ error: LogStoreError) -> LogStoreError {
        if isFatal.load(ordering: .relaxed) { fatal(FatalReason(error)) }
        return error
    }
}
