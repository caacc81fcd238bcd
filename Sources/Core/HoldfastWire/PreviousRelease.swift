// Errors without a code, which a rolling upgrade from 0.5.0 needs. Delete this file when the floor
// rises. Until then the texts that it names must stay, because that release compares them too.

package import Bytes

extension ClusterLevel {
    /// Whether no node can run a release that lacks the codes.
    package var hasErrorCodes: Bool { self > .floor }
}

extension ErrorReply {
    var meaningOfText: (error: ErrorReply, isDecided: Bool) {
        let known: [ErrorReply] = [.unconfirmed, .recalled, .early, .unnumbered, .removedNode]
        if let error = known.first(where: { $0 == self }) { return (error, false) }
        if starts(with: "UNAVAILABLE no leader") { return (marked(.noLeader), false) }
        // Others, such as OOM and EXECABORT, may come from the leader instead of the state machine.
        let isDecided = ["ERR", "WRONGTYPE", "CONFLICT", "LIMIT"].contains(code)
        // A script can return any error.
        return (self, isDecided || code == "UNAVAILABLE" && !statesEffect)
    }
}
