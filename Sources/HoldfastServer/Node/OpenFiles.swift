// Raises the process's limit of open files, and lowers the client limit to fit it. Clients must not
// use up the descriptors that the links to other nodes need: a cluster whose nodes cannot reach
// each other serves no client.

import Glibc
import Logging

enum OpenFiles {
    /// Raises the limit as far as this process may, and returns it.
    static func raiseLimit() -> Int {
        var limit = rlimit()
        guard getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0 else {
            return .max
        }
        let before = limit.rlim_cur
        limit.rlim_cur = limit.rlim_max
        let isRaised = setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0
        return Int(clamping: isRaised ? limit.rlim_max : before)
    }

    /// Returns how many of the `configured` clients can connect.
    static func clientsMax(_ configured: Int, limit: Int, _ logger: Logger) -> Int {
        let available = max(limit - Limits.filesReserved, 1)
        guard configured > available else { return configured }
        logger.warning(
            """
            fewer clients than configured can connect (limits.clients): raise the limit of open \
            files, such as LimitNOFILE= in a systemd unit
            """,
            metadata: [
                "clients": "\(available)", "configured": "\(configured)", "open-files": "\(limit)",
            ]
        )
        return available
    }
}
